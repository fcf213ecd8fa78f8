//! Applies a policy to a route for one peer.
//!
//! As in GoBGP, a route of this node passes the import chain, and then the export chain for each peer. The first
//! statement with a decision ends a chain. The next chain sees the changes that a statement made.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use ironlb_model::{
    Chain, Comparison, Disposition, IpFamily, MatchOption, NextHop, Pattern, Policy, Prefix, PrefixRange, RouteAction,
    RouteAttributes, RouteCondition, is_link_local, is_next_hop,
};

/// Stands for the link-local address of an unnumbered peer, because its routes must be right before it is found.
const ANY_LINK_LOCAL: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0));

#[derive(Debug, Clone, Copy)]
pub(super) struct SessionAddresses {
    pub(super) local: IpAddr,
    /// `None` for an unnumbered peer.
    pub(super) peer: Option<IpAddr>,
}

/// Returns the changed attributes; `None` if the policy rejects the route.
///
/// The attributes must be complete: an address as next hop, and our own AS number in the path.
pub(super) fn apply(
    policy: &Policy,
    prefix: Prefix,
    mut attributes: RouteAttributes,
    addresses: SessionAddresses,
) -> Option<RouteAttributes> {
    // As in GoBGP, a route of this node has neither a session nor an AS path at import. Policies rely on this to tell
    // it from the routes of a router.
    let own_path = std::mem::take(&mut attributes.as_path);
    let mut evaluation = Evaluation { prefix, attributes, session: None };
    if evaluation.run_chain(&policy.import) == Disposition::Reject {
        return None;
    }

    evaluation.attributes.as_path.splice(..0, own_path);
    evaluation.session = Some(addresses);
    if evaluation.run_chain(&policy.export) == Disposition::Reject {
        return None;
    }
    Some(evaluation.attributes)
}

struct Evaluation {
    prefix: Prefix,
    attributes: RouteAttributes,
    /// `None` in the import chain.
    session: Option<SessionAddresses>,
}

impl Evaluation {
    fn run_chain(&mut self, chain: &Chain) -> Disposition {
        for statement in &chain.statements {
            if !statement.conditions.iter().all(|condition| self.matches(condition)) {
                continue;
            }
            for action in &statement.actions {
                self.apply_action(action);
            }
            if let Some(disposition) = statement.disposition {
                return disposition;
            }
        }
        chain.default
    }

    fn matches(&self, condition: &RouteCondition) -> bool {
        match condition {
            RouteCondition::Prefix(option, ranges) => prefix_matches(*option, ranges, self.prefix),
            // GoBGP: an empty set matches every neighbor.
            RouteCondition::Neighbor(_, prefixes) if prefixes.is_empty() => true,
            RouteCondition::Neighbor(option, prefixes) => {
                self.session.is_some_and(|session| neighbor_matches(*option, prefixes, session.peer))
            }
            RouteCondition::AsPathLength(comparison, length) => {
                let own = u32::try_from(self.attributes.as_path.len()).unwrap_or(u32::MAX);
                match comparison {
                    Comparison::Equal => own == *length,
                    Comparison::AtLeast => own >= *length,
                    Comparison::AtMost => own <= *length,
                }
            }
            // In GoBGP, this holds only for AS paths, and not for communities.
            RouteCondition::AsPath(MatchOption::All, patterns) if patterns.is_empty() => true,
            RouteCondition::AsPath(option, patterns) => {
                let path: Vec<String> = self.attributes.as_path.iter().map(ToString::to_string).collect();
                patterns_match(*option, patterns, &[path.join(" ")])
            }
            RouteCondition::Community(option, patterns) => {
                let texts: Vec<String> =
                    self.attributes.communities.iter().map(|c| format!("{}:{}", c >> 16, c & 0xFFFF)).collect();
                patterns_match(*option, patterns, &texts)
            }
            RouteCondition::LargeCommunity(option, patterns) => {
                let texts: Vec<String> =
                    self.attributes.large_communities.iter().map(|[a, b, c]| format!("{a}:{b}:{c}")).collect();
                patterns_match(*option, patterns, &texts)
            }
            RouteCondition::ExtCommunity(option, patterns) => {
                let texts: BTreeSet<(u8, String)> =
                    self.attributes.ext_communities.iter().filter_map(subtype_and_text).collect();
                let matches = |(subtype, pattern): &(u8, Pattern)| {
                    texts.iter().any(|(other, text)| other == subtype && pattern.is_match(text))
                };
                option.holds(patterns, matches)
            }
            // Every route originates on this node.
            RouteCondition::IsLocal(is_local) => *is_local,
            RouteCondition::NextHop(prefixes) => match self.attributes.next_hop {
                NextHop::Address(address) => prefixes.iter().any(|prefix| prefix.contains(&address)),
                NextHop::Own => false,
            },
            RouteCondition::Family(families) => families.contains(&IpFamily::of(self.prefix.network())),
        }
    }

    fn apply_action(&mut self, action: &RouteAction) {
        let attributes = &mut self.attributes;
        match action {
            RouteAction::Communities(option, members) => option.change(&mut attributes.communities, members),
            RouteAction::ExtCommunities(option, members) => option.change(&mut attributes.ext_communities, members),
            RouteAction::LargeCommunities(option, members) => option.change(&mut attributes.large_communities, members),
            RouteAction::Med(number) => attributes.med = Some(*number),
            RouteAction::MedBy(difference) => {
                // RFC 4271 section 5.1.4: a missing MED is the lowest.
                let changed = i64::from(attributes.med.unwrap_or(0)).saturating_add(*difference);
                // As in GoBGP, a result that is out of range changes nothing.
                if let Ok(changed) = u32::try_from(changed) {
                    attributes.med = Some(changed);
                }
            }
            RouteAction::Prepend(number, times) => {
                if let Some(number) = number.or_else(|| attributes.as_path.first().copied()) {
                    let mut path = vec![number; usize::from(*times)];
                    path.append(&mut attributes.as_path);
                    attributes.as_path = path;
                }
            }
            RouteAction::NextHop(address) => {
                let Some(address) = address.or(self.session.map(|session| session.local)) else { return };
                // With an address that no router can use, the route keeps its next hop.
                if is_next_hop(address) {
                    attributes.next_hop = NextHop::Address(address);
                }
            }
            RouteAction::LocalPref(number) => attributes.local_pref = Some(*number),
        }
    }
}

fn prefix_matches(option: MatchOption, ranges: &[PrefixRange], prefix: Prefix) -> bool {
    // As in GoBGP, a set says nothing about the other family. But an empty allowlist must not let every route out.
    let has_family = ranges.iter().any(|range| IpFamily::of(range.prefix.addr()) == IpFamily::of(prefix.addr()));
    if !has_family && !ranges.is_empty() {
        return false;
    }
    let length = prefix.prefix_len();
    let is_in =
        ranges.iter().any(|range| (range.least..=range.most).contains(&length) && range.prefix.contains(&prefix));
    invert_if_requested(option, is_in)
}

fn neighbor_matches(option: MatchOption, prefixes: &[Prefix], peer: Option<IpAddr>) -> bool {
    // If the set has only a part of fe80::/64, an unnumbered peer can be in it or not.
    if peer.is_none() && prefixes.iter().any(|prefix| is_link_local(prefix) && prefix.prefix_len() > 64) {
        return false;
    }
    let peer = peer.unwrap_or(ANY_LINK_LOCAL);
    invert_if_requested(option, prefixes.iter().any(|prefix| prefix.contains(&peer)))
}

fn invert_if_requested(option: MatchOption, is_match: bool) -> bool {
    if option == MatchOption::Invert { !is_match } else { is_match }
}

fn patterns_match(option: MatchOption, patterns: &[Pattern], texts: &[String]) -> bool {
    option.holds(patterns, |pattern| texts.iter().any(|text| pattern.is_match(text)))
}

/// The sub-type and the value of an extended community of two or four octets of AS number (RFC 4360, RFC 5668).
/// As in GoBGP, conditions see only the transitive types.
fn subtype_and_text(community: &[u8; 8]) -> Option<(u8, String)> {
    let [kind, subtype, a, b, c, d, e, f] = *community;
    match kind {
        0x00 => Some((subtype, format!("{}:{}", u16::from_be_bytes([a, b]), u32::from_be_bytes([c, d, e, f])))),
        0x02 => Some((subtype, format!("{}:{}", u32::from_be_bytes([a, b, c, d]), u16::from_be_bytes([e, f])))),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
