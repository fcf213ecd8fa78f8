//! Adj-RIB-Out: the routes that the peer has, the routes that it should have, and the messages that are needed.
//!
//! There is no queue of changes. Each route has two values: the one that was sent last, and the desired one. If they
//! differ, the route is pending. So the memory for a slow peer depends only on the number of routes, not on the number
//! of changes. The peer never gets a value that was replaced before it was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use ironlb_model::{IpFamily, RouteAttributes, RouteKey, Routes, SentRoute};

use crate::codec::attribute::EncodedAttributes;
use crate::codec::iana::afi_safi;
use crate::codec::{MAX_MESSAGE_LEN, RefreshKind, RouteRefresh, pack};
use crate::export::{Export, describe, encode_attributes};
use crate::{Negotiated, OwnAddresses, Withheld};

/// The number of an [`EncodedAttributes`] in [`Sets`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct AttributesId(NonZeroU32);

/// The value of a route in the peer's table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Held {
    /// The peer does not have the route.
    #[default]
    Nothing,
    /// The peer has the route with these attributes.
    Attributes(AttributesId),
    /// The peer requested all routes again, so it may or may not have this one.
    Unknown,
}

impl Held {
    fn matches(self, wanted: Option<AttributesId>) -> bool {
        match (self, wanted) {
            (Self::Nothing, None) => true,
            (Self::Attributes(held), Some(wanted)) => held == wanted,
            (Self::Nothing | Self::Attributes(_) | Self::Unknown, _) => false,
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Entry {
    held: Held,
    wanted: Option<AttributesId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refresh {
    /// The peer requested it. BoRR is not sent yet.
    Requested,
    /// BoRR is sent, EoRR is not. `again` is true if the peer sent another request meanwhile.
    Running { again: bool },
}

/// The marks that must still be sent for one address family.
#[derive(Debug, Clone, Copy, Default)]
struct Marks {
    needs_end_of_rib: bool,
    refresh: Option<Refresh>,
}

impl Marks {
    fn is_any_due(self) -> bool {
        self.needs_end_of_rib || self.refresh.is_some()
    }

    fn can_begin_refresh(self) -> bool {
        self.refresh == Some(Refresh::Requested) && !self.needs_end_of_rib
    }
}

/// The content of a message, with the number of routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sent {
    Announced(usize),
    Withdrawn(usize),
    EndOfRib(IpFamily),
    /// BoRR or EoRR, the marks around a route refresh.
    Mark(IpFamily),
}

#[derive(Debug, Clone)]
struct Session {
    negotiated: Arc<Negotiated>,
    own: OwnAddresses,
}

impl Session {
    /// Encodes attributes, and checks that they leave room for a prefix in a message.
    fn encode(&self, attributes: &RouteAttributes, family: IpFamily) -> Result<EncodedAttributes, Withheld> {
        let encoded = encode_attributes(attributes, family, Export { session: &self.negotiated, own: self.own })?;

        let route = std::iter::once(RouteKey::own(longest_prefix(family)));
        //= https://www.rfc-editor.org/rfc/rfc4271#section-9.2
        //# the BGP speaker MUST not advertise the route to its peers
        if pack::announce(family, &encoded, route, self.has_add_path(family), MAX_MESSAGE_LEN).is_none() {
            return Err(Withheld::TooLong);
        }
        Ok(encoded)
    }

    fn has_add_path(&self, family: IpFamily) -> bool {
        self.negotiated.families.get(&family).is_some_and(|family| family.add_path.is_some())
    }
}

/// All encoded attributes in use. Attributes with the same encoding have the same number, because the peer sees no
/// difference.
#[derive(Debug, Clone, Default)]
struct Sets {
    by_attributes: BTreeMap<(IpFamily, Arc<EncodedAttributes>), AttributesId>,
    /// Each entry also has the attributes from which it was encoded, for [`RibOut::sent`].
    by_id: BTreeMap<AttributesId, (IpFamily, Arc<EncodedAttributes>, Arc<RouteAttributes>)>,
    last: u32,
}

impl Sets {
    fn intern(&mut self, family: IpFamily, encoded: EncodedAttributes, source: &Arc<RouteAttributes>) -> AttributesId {
        let key = (family, Arc::new(encoded));
        if let Some(known) = self.by_attributes.get(&key) {
            return *known;
        }

        // The numbers suffice: a session that needs a new one each millisecond has used all of them after 49 days.
        self.last = self.last.saturating_add(1);
        let id = AttributesId(NonZeroU32::new(self.last).unwrap_or(NonZeroU32::MAX));
        self.by_attributes.insert(key.clone(), id);
        self.by_id.insert(id, (family, key.1, Arc::clone(source)));
        id
    }

    /// Removes all attributes that are not in `used`.
    fn retain(&mut self, used: &BTreeSet<AttributesId>) {
        self.by_attributes.retain(|_, id| used.contains(id));
        self.by_id.retain(|id, _| used.contains(id));
    }
}

/// Many routes share one allocation of attributes, so the key is its address. Valid only while the routes exist.
#[derive(Default)]
struct EncodingCache(BTreeMap<(IpFamily, *const RouteAttributes), Result<AttributesId, Withheld>>);

impl EncodingCache {
    fn encode_once(
        &mut self,
        attributes: &Arc<RouteAttributes>,
        family: IpFamily,
        session: &Session,
        sets: &mut Sets,
    ) -> Result<AttributesId, Withheld> {
        *self.0.entry((family, Arc::as_ptr(attributes))).or_insert_with(|| {
            let encoded = session.encode(attributes, family)?;
            Ok(sets.intern(family, encoded, attributes))
        })
    }
}

/// Adj-RIB-Out of one peer.
#[derive(Debug, Clone, Default)]
pub struct RibOut {
    desired: Arc<Routes>,
    session: Option<Session>,
    entries: BTreeMap<RouteKey, Entry>,
    sets: Sets,
    announce: BTreeMap<AttributesId, BTreeSet<RouteKey>>,
    withdraw: BTreeSet<RouteKey>,
    /// Paths to withdraw whose prefix gets another path. They are withdrawn after the new path is sent, so that the
    /// prefix always has a path.
    replaced: BTreeSet<RouteKey>,
    marks: BTreeMap<IpFamily, Marks>,
    withheld: BTreeMap<Withheld, usize>,
}

impl RibOut {
    /// Returns an Adj-RIB-Out without routes and without a session.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets all routes that the peer should have from now on.
    pub fn set_desired(&mut self, desired: Arc<Routes>) {
        if !Arc::ptr_eq(&self.desired, &desired) {
            self.desired = desired;
            self.compare_with_desired();
        }
    }

    /// Starts a new session. The peer has no routes yet, and gets an End-of-RIB for each address family.
    pub fn start(&mut self, negotiated: Arc<Negotiated>, own: OwnAddresses) {
        self.stop();
        let marks = Marks { needs_end_of_rib: true, refresh: None };
        self.marks = negotiated.families.keys().map(|family| (*family, marks)).collect();
        self.session = Some(Session { negotiated, own });
        self.compare_with_desired();
    }

    /// Sets this node's addresses in an existing session. A change sends routes again.
    pub(crate) fn set_own(&mut self, own: OwnAddresses) {
        if let Some(session) = self.session.as_mut().filter(|session| session.own != own) {
            session.own = own;
            self.compare_with_desired();
        }
    }

    /// Ends the session. The peer's table counts as empty.
    pub fn stop(&mut self) {
        let desired = std::mem::take(&mut self.desired);
        *self = Self { desired, ..Self::default() };
    }

    /// Sends all routes of an address family again, because the peer requested them. False if the session does not
    /// carry the family.
    pub(crate) fn refresh(&mut self, family: IpFamily) -> bool {
        let enhanced = self.session.as_ref().is_some_and(|session| session.negotiated.enhanced_route_refresh);
        let Some(marks) = self.marks.get_mut(&family) else { return false };

        if enhanced {
            // The routes become pending when BoRR is sent.
            marks.refresh = match marks.refresh {
                None | Some(Refresh::Requested) => Some(Refresh::Requested),
                Some(Refresh::Running { .. }) => Some(Refresh::Running { again: true }),
            };
        } else {
            self.send_again(family);
        }
        true
    }

    /// The next message for the peer. `None` if the peer has all routes, or if there is no session.
    ///
    /// Call this function only while the socket can take more bytes. Until then, the routes can still change.
    pub fn next_message(&mut self) -> Option<(Vec<u8>, Sent)> {
        self.next_message_within(MAX_MESSAGE_LEN)
    }

    /// Tests use a short `limit`, so that even a few routes need several messages.
    fn next_message_within(&mut self, limit: u16) -> Option<(Vec<u8>, Sent)> {
        self.session.as_ref()?;
        if let Some(family) = self.begin_next_refresh() {
            return Some((encode_mark(family, RefreshKind::Begin), Sent::Mark(family)));
        }
        let routes = self.next_withdrawal(limit).or_else(|| self.next_announcement(limit));
        routes.or_else(|| self.next_end_mark())
    }

    /// True if no message is left to send.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.pending() == 0 && !self.marks.values().any(|marks| marks.is_any_due())
    }

    /// The number of routes that differ from the peer's table.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.withdraw.len() + self.replaced.len() + self.announce.values().map(BTreeSet::len).sum::<usize>()
    }

    /// The number of prefixes of an address family that were advertised to the peer and not withdrawn.
    #[must_use]
    pub fn advertised(&self, family: IpFamily) -> usize {
        let known = self.entries.iter().filter(|(key, entry)| key.family() == family && entry.held != Held::Nothing);
        let mut prefixes: Vec<_> = known.map(|(key, _)| key.prefix).collect();
        prefixes.dedup();
        prefixes.len()
    }

    /// The routes that were advertised to the peer and not withdrawn. `None` without a session.
    #[must_use]
    pub fn sent(&self) -> Option<Vec<SentRoute>> {
        let session = self.session.as_ref()?;
        let mut described = BTreeMap::new();
        let routes = self.entries.iter().filter_map(|(key, entry)| {
            let id = match entry.held {
                Held::Nothing => return None,
                Held::Attributes(id) => id,
                Held::Unknown => entry.wanted?,
            };
            let (_, encoded, source) = self.sets.by_id.get(&id)?;
            let attributes =
                described.entry(id).or_insert_with(|| Arc::new(describe(source, encoded, &session.negotiated)));
            // Different causes can have one encoding, so the desired route knows better than `source`.
            let current = self.desired.get(key).filter(|_| entry.wanted == Some(id)).unwrap_or(source);
            let lowered_because = current.lowered_because.map(Into::into);
            Some(SentRoute {
                prefix: key.prefix,
                path_id: key.path_id,
                attributes: Arc::clone(attributes),
                lowered_because,
            })
        });
        Some(routes.collect())
    }

    /// The number of desired routes that this session cannot carry, by reason.
    #[must_use]
    pub fn withheld(&self) -> &BTreeMap<Withheld, usize> {
        &self.withheld
    }

    /// Finds the desired value of each route, and the routes that are pending.
    fn compare_with_desired(&mut self) {
        let Some(session) = self.session.clone() else { return };
        for entry in self.entries.values_mut() {
            entry.wanted = None;
        }
        self.withheld.clear();
        self.set_wanted_attributes(&session);

        self.entries.retain(|_, entry| entry.wanted.is_some() || entry.held != Held::Nothing);
        self.find_pending_routes();
    }

    /// Sets `wanted` for each desired route that the session can carry, and counts the withheld routes.
    fn set_wanted_attributes(&mut self, session: &Session) {
        let mut cache = EncodingCache::default();
        let mut current_prefix = None;
        let mut paths_of_prefix = 0;

        for (key, attributes) in self.desired.iter() {
            let family = key.family();
            let Some(negotiated) = session.negotiated.families.get(&family) else {
                *self.withheld.entry(Withheld::Family).or_default() += 1;
                continue;
            };

            // The session may carry fewer paths of a prefix than desired. The ones with the lowest path identifiers are
            // sent.
            let prefix = key.prefix.trunc();
            if current_prefix != Some(prefix) {
                current_prefix = Some(prefix);
                paths_of_prefix = 0;
            }
            let max_paths = negotiated.add_path.map_or(1, |limit| limit.get());
            if paths_of_prefix >= max_paths {
                continue;
            }

            match cache.encode_once(attributes, family, session, &mut self.sets) {
                Ok(id) => {
                    paths_of_prefix += 1;
                    let path_id = if negotiated.add_path.is_some() { key.path_id } else { 0 };
                    self.entries.entry(RouteKey { prefix, path_id }).or_default().wanted = Some(id);
                }
                Err(reason) => *self.withheld.entry(reason).or_default() += 1,
            }
        }
    }

    /// Sorts the routes that differ from the peer's table by the message that they need. Drops unused attributes.
    fn find_pending_routes(&mut self) {
        self.announce.clear();
        self.withdraw.clear();
        self.replaced.clear();

        let mut used = BTreeSet::new();
        for (key, entry) in &self.entries {
            used.extend(entry.wanted);
            if let Held::Attributes(held) = entry.held {
                used.insert(held);
            }

            if entry.held.matches(entry.wanted) {
                continue;
            }
            match entry.wanted {
                Some(wanted) => {
                    self.announce.entry(wanted).or_default().insert(*key);
                }
                None if self.gets_another_path(*key) => {
                    self.replaced.insert(*key);
                }
                //= https://www.rfc-editor.org/rfc/rfc4271#section-9.1.3
                //# the previously advertised route in that Adj-RIB-Out MUST be withdrawn from
                //# service by means of an UPDATE message
                None => {
                    self.withdraw.insert(*key);
                }
            }
        }

        self.sets.retain(&used);
    }

    /// Makes all advertised routes of an address family pending.
    fn send_again(&mut self, family: IpFamily) {
        for (_, entry) in self.entries.iter_mut().filter(|(key, _)| key.family() == family) {
            if entry.held != Held::Nothing {
                entry.held = Held::Unknown;
            }
        }
        self.find_pending_routes();
    }

    //= https://www.rfc-editor.org/rfc/rfc7313#section-4
    //# it MUST NOT send a BoRR for an <AFI, SAFI> to a neighbor before it sends
    //# the EoR for the <AFI, SAFI> to the neighbor.
    fn begin_next_refresh(&mut self) -> Option<IpFamily> {
        let (family, marks) = self.marks.iter_mut().find(|(_, marks)| marks.can_begin_refresh())?;
        //= https://www.rfc-editor.org/rfc/rfc7313#section-4
        //# the speaker MUST send a BoRR message.
        marks.refresh = Some(Refresh::Running { again: false });
        let family = *family;
        self.send_again(family);
        Some(family)
    }

    fn next_withdrawal(&mut self, limit: u16) -> Option<(Vec<u8>, Sent)> {
        let session = self.session.as_ref()?;
        // Replaced paths come last, because their prefixes must get the new paths first.
        let are_only_replaced_left = self.withdraw.is_empty() && self.announce.is_empty();
        let from = if are_only_replaced_left { &mut self.replaced } else { &mut self.withdraw };

        let family = from.first()?.family();
        let add_path = session.has_add_path(family);
        let keys = from.iter().copied().take_while(|key| key.family() == family);
        let (message, taken) = pack::withdraw(family, keys, add_path, limit)?;

        for _ in 0..taken {
            if let Some(key) = from.pop_first() {
                self.entries.remove(&key);
            }
        }
        Some((message, Sent::Withdrawn(taken)))
    }

    /// True if a new path of the same prefix will be sent.
    fn gets_another_path(&self, key: RouteKey) -> bool {
        let paths = RouteKey { path_id: 0, ..key }..=RouteKey { path_id: u32::MAX, ..key };
        self.entries.range(paths).any(|(_, entry)| entry.wanted.is_some() && entry.held == Held::Nothing)
    }

    fn next_announcement(&mut self, limit: u16) -> Option<(Vec<u8>, Sent)> {
        let session = self.session.as_ref()?;
        let mut pending = self.announce.first_entry()?;
        let id = *pending.key();
        let (family, encoded, _) = self.sets.by_id.get(&id)?;
        let add_path = session.has_add_path(*family);
        let (message, taken) = pack::announce(*family, encoded, pending.get().iter().copied(), add_path, limit)?;

        for _ in 0..taken {
            if let Some(key) = pending.get_mut().pop_first() {
                self.entries.entry(key).or_default().held = Held::Attributes(id);
            }
        }
        if pending.get().is_empty() {
            pending.remove();
        }
        Some((message, Sent::Announced(taken)))
    }

    fn next_end_mark(&mut self) -> Option<(Vec<u8>, Sent)> {
        let (family, marks) = self.marks.iter_mut().find(|(_, marks)| marks.is_any_due())?;
        if marks.needs_end_of_rib {
            //= https://www.rfc-editor.org/rfc/rfc4724#section-4.1
            //# Once the initial update is complete for an address family (including the
            //# case that there is no routing update to send), the End-of-RIB marker MUST be
            //# sent.
            marks.needs_end_of_rib = false;
            return Some((pack::end_of_rib(*family), Sent::EndOfRib(*family)));
        }

        let again = marks.refresh == Some(Refresh::Running { again: true });
        marks.refresh = again.then_some(Refresh::Requested);
        //= https://www.rfc-editor.org/rfc/rfc7313#section-4
        //# it MUST send an EoRR message.
        Some((encode_mark(*family, RefreshKind::End), Sent::Mark(*family)))
    }
}

fn encode_mark(family: IpFamily, kind: RefreshKind) -> Vec<u8> {
    let (afi, safi) = afi_safi(family);
    RouteRefresh { afi, safi, kind }.encode()
}

/// A prefix of the greatest length, to test whether attributes leave room for any prefix.
fn longest_prefix(family: IpFamily) -> ironlb_model::Prefix {
    match family {
        IpFamily::V4 => std::net::IpAddr::from(std::net::Ipv4Addr::UNSPECIFIED).into(),
        IpFamily::V6 => std::net::IpAddr::from(std::net::Ipv6Addr::UNSPECIFIED).into(),
    }
}

#[cfg(test)]
mod tests;
