//! A situation with the fixes of its message, and what must hold for each fix.

use std::net::IpAddr;

use ironlb_model::{IpFamily, Service, Snapshot, TrafficPolicy};

use super::cluster::{Cluster, s};
use crate::testing::*;

/// A clause that begins with one of these words is advice.
const VERBS: &str = "accept add allow ask change copy correct create delete exclude expand extend follow free give hand \
    limit list make move name put raise recreate release remove request restart run set share start stop to \
    uninstall use wait";

/// These two do not count toward the limit of fixes. The first needs no action, and the second follows all causes.
pub(super) const ONCE_FREE: &str = "this Service gets the address once it is free";
const OWN_EIP: &str = "to get an address from Eip";

pub(super) struct Row {
    name: &'static str,
    cluster: Cluster,
    fixes: Vec<Fix>,
}

struct Fix {
    words: &'static str,
    /// True if the words are in the table of reasons, not in the message.
    is_in_table: bool,
    /// `None` if the fix is outside of what a plan decides.
    change: Option<fn(&mut Cluster)>,
    gets: Vec<IpAddr>,
    /// An address that a Service loses, and the words that say so.
    loses: Vec<(IpAddr, &'static str)>,
}

pub(super) fn row(name: &'static str, cluster: Cluster) -> Row {
    Row { name, cluster, fixes: Vec::new() }
}

impl Row {
    /// The next fix of the message, and all addresses of `n/s` after it.
    pub(super) fn fix(mut self, words: &'static str, change: fn(&mut Cluster), gets: &[&str]) -> Self {
        self.fixes.push(Fix { words, is_in_table: false, change: Some(change), gets: ips(gets), loses: Vec::new() });
        self
    }

    /// A fix that only the table of reasons has.
    pub(super) fn fix_in_table(self, words: &'static str, change: fn(&mut Cluster), gets: &[&str]) -> Self {
        let mut row = self.fix(words, change, gets);
        row.fixes.last_mut().unwrap().is_in_table = true;
        row
    }

    /// The next fix of the message, after which ironlb no longer runs.
    pub(super) fn fix_without_ironlb(mut self, words: &'static str) -> Self {
        self.fixes.push(Fix { words, is_in_table: false, change: None, gets: Vec::new(), loses: Vec::new() });
        self
    }

    /// The last fix takes this address from a Service, and the message says so with these words.
    pub(super) fn loses(mut self, address: &str, words: &'static str) -> Self {
        self.fixes.last_mut().unwrap().loses.push((ip(address), words));
        self
    }

    /// What is wrong with the advice. `cause` is the name of the variant that the situation must produce.
    pub(super) fn problems(&self, cause: &str) -> Vec<String> {
        let verdict = self.cluster.verdict();
        let message = self.cluster.message();
        let mut problems = Vec::new();
        if !verdict.unmet.iter().chain(&verdict.notes).any(|one| variant(one) == cause) {
            problems.push("the situation has another cause".to_owned());
        }
        problems.extend(self.check_words(&message).err());
        for (position, fix) in self.fixes.iter().enumerate() {
            let result = self.follow(fix, position == 0, cause);
            problems.extend(result.err().map(|problem| format!("after \"{}\", {problem}", fix.words)));
        }
        problems.iter().map(|problem| format!("{cause}, {}: {problem}\n    message: {message}", self.name)).collect()
    }

    /// The message begins with the cause, has the fixes in their order, and has no other advice.
    fn check_words(&self, message: &str) -> Result<(), String> {
        let (in_table, in_message): (Vec<&Fix>, Vec<&Fix>) = self.fixes.iter().partition(|fix| fix.is_in_table);
        let is_of_cause = |fix: &&&Fix| ![ONCE_FREE, OWN_EIP].iter().any(|words| fix.words.starts_with(words));
        let count = in_message.iter().filter(is_of_cause).count();
        check(matches!(count, 1 | 2), || format!("the cause has {count} fixes"))?;
        for Fix { words, .. } in in_table {
            check(self.cluster.verdict().reason().fix().contains(words), || format!("the table lacks \"{words}\""))?;
        }

        let mut unread = message;
        let mut between = Vec::new();
        for Fix { words, loses, .. } in in_message {
            let (before, after) = unread.split_once(words).ok_or(format!("the message lacks \"{words}\""))?;
            check(loses.iter().all(|(_, warning)| words.contains(warning)), || "a loss has no warning".to_owned())?;
            between.push(before);
            unread = after;
        }
        check(between[0].contains("; "), || "the message does not begin with the cause".to_owned())?;

        for clause in between.into_iter().chain([unread]).flat_map(|text| text.split([';', ','])) {
            let first = clause.split_whitespace().find(|word| !["or", "and", "then", "else"].contains(word));
            let is_advice = VERBS.split_whitespace().any(|verb| Some(verb) == first);
            check(!is_advice, || format!("no fix of the row follows \"{}\"", clause.trim()))?;
        }
        Ok(())
    }

    fn follow(&self, fix: &Fix, is_first: bool, cause: &str) -> Result<(), String> {
        let Some(change) = fix.change else { return Ok(()) };
        let mut before = self.cluster.clone();
        before.forget_history();
        let after = before.clone().then(change);

        let verdict = after.verdict();
        let remains = !verdict.unmet.is_empty() || verdict.notes.iter().any(|note| variant(note) == cause);
        check(!remains, || format!("the Service shows: {}", after.message()))?;
        let mut addresses: Vec<IpAddr> = after.service().addresses().collect();
        addresses.sort_unstable();
        check(addresses == fix.gets, || format!("the Service has {addresses:?}"))?;

        for (id, address) in after.lost() {
            let is_expected = fix.loses.iter().any(|(lost, _)| *lost == address)
                || (id == s().id && has_asked_to_leave(&before, address));
            check(is_expected, || format!("{id} loses {address}"))?;
        }
        let has_joined = verdict.vips.iter().any(|vip| vip.shared_with.is_some());
        let needs_own_pod = has_joined && after.service().traffic_policy == TrafficPolicy::Local;
        let is_warned = self.cluster.message().contains("pods on the same nodes");
        check(!needs_own_pod || is_warned, || "the Service may have no pod on the node of its address".to_owned())?;
        let widens = is_first && widens_access(&before.snapshot, &after.snapshot);
        check(!widens, || "the first fix has widened access".to_owned())?;

        let (old, new) = (before.service(), after.service());
        let gives_up_address = fix.loses.iter().any(|(lost, _)| old.has_in_status(*lost));
        // Then the order of Eips decides on a copy as it did before, and the advice has no part in that.
        let had = |address: &IpAddr| old.addresses().chain(old.past.record.all()).any(|own| own == *address);
        let only_keeps_addresses = fix.gets.iter().all(had) && fresh_copy(old) == fresh_copy(new);
        if gives_up_address || only_keeps_addresses { Ok(()) } else { check_fresh_copy(&after) }
    }
}

/// The Service after a user has deleted it, and applied its manifest again.
fn fresh_copy(service: &Service) -> Service {
    service.clone().with(|s| (s.ingress, s.past, s.has_openelb_finalizer) = Default::default())
}

/// A fresh copy gets each family from the present Eip, or no address. That also holds if one of these Eips is full.
fn check_fresh_copy(cluster: &Cluster) -> Result<(), String> {
    let sources = |cluster: &Cluster| {
        let vips = cluster.verdict().vips.into_iter();
        Vec::from_iter(vips.map(|vip| (IpFamily::of(vip.address), vip.eip.unwrap())))
    };
    let present = sources(cluster);
    for full in present.iter().map(Some).chain([None]) {
        let again = cluster.clone().then(|c| {
            c.edit("n/s", |s| fresh_copy(&s));
            full.into_iter().for_each(|(family, eip)| c.fill(eip, *family));
        });
        for source @ (family, eip) in &sources(&again) {
            check(present.contains(source), || format!("a fresh copy gets {family} from Eip {eip} (full: {full:?})"))?;
        }
    }
    Ok(())
}

/// True if `n/s` has requested another address or Eip in place of this address, and was refused.
fn has_asked_to_leave(cluster: &Cluster, address: IpAddr) -> bool {
    let verdict = cluster.verdict();
    let replaces = |requested: &IpAddr| *requested != address && IpFamily::of(*requested) == IpFamily::of(address);
    !verdict.unmet.is_empty()
        && (verdict.outdated.contains(&address) || cluster.service().requested.iter().any(replaces))
}

/// True if a limit of an Eip has changed, a Service has a new sharing key, or an allowlist has got a `/0`.
fn widens_access(before: &Snapshot, after: &Snapshot) -> bool {
    let changes_limit = before.eips.values().any(|old| {
        let new = &after.eips[&old.name];
        (old.sharing, old.enforce_selectors, old.addresses_per_namespace)
            != (new.sharing, new.enforce_selectors, new.addresses_per_namespace)
            || (&old.namespaces, &old.namespace_selector) != (&new.namespaces, &new.namespace_selector)
            || (&old.service_selector, &old.reservations) != (&new.service_selector, &new.reservations)
            || old.node_addresses != new.node_addresses
    });
    let opens = |old: &Service, new: &Service| {
        old.sharing_key() != new.sharing_key()
            || IpFamily::ALL.into_iter().any(|family| new.admits_all_clients(family) && !old.admits_all_clients(family))
    };
    changes_limit || before.services.values().any(|old| after.services.get(&old.id).is_some_and(|new| opens(old, new)))
}
