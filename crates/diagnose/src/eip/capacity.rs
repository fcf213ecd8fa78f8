//! How many addresses of one family an Eip has left.

use std::net::IpAddr;

use ironlb_ipam::{buggy_in, is_buggy};
use ironlb_model::{Eip, IpFamily, Pool, PoolSize, ServiceId};

/// An Eip with fewer addresses for any Service is full by design. Chosen: such an Eip has used 90 % only when it is
/// full, and then the alert for a Service that waits says more.
const SMALL: PoolSize = 10;

/// How Services use one Eip.
pub(super) struct Usage<'a> {
    /// The addresses and holders that fit into `status.used`.
    pub(super) listed: Vec<(IpAddr, &'a ServiceId)>,
    /// Each address in use once, sorted.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) capacities: Vec<Capacity>,
}

/// The addresses of one family in an Eip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    pub family: IpFamily,
    /// The addresses that the Eip can allocate.
    pub size: PoolSize,
    /// The addresses that Services hold, also if the Eip could not allocate them now.
    pub used: usize,
    /// The part of `size` without a reservation.
    pub open: PoolSize,
    /// The part of `open` that no Service holds.
    pub free: PoolSize,
    /// True if it is normal that the Eip is full, for example because it is very small.
    pub is_full_by_design: bool,
}

impl Capacity {
    /// `pool` has the addresses that the Eip can allocate, `open` those without a reservation, and `used` those that
    /// Services hold.
    pub(super) fn all(eip: &Eip, pool: &Pool, open: &Pool, used: &[IpAddr]) -> Vec<Self> {
        let all = [IpFamily::V4, IpFamily::V6].into_iter().map(|family| Self::of_family(family, eip, pool, open, used));
        all.filter(|one| one.used > 0 || eip.span.size_of(one.family) > 0).collect()
    }

    fn of_family(family: IpFamily, eip: &Eip, pool: &Pool, open: &Pool, used: &[IpAddr]) -> Self {
        let used = used.iter().copied().filter(|address| IpFamily::of(*address) == family);
        let is_avoided = |address| eip.avoid_buggy_ips && is_buggy(address);
        let taken = used.clone().filter(|address| open.contains(*address) && !is_avoided(*address)).count();

        let open_size = usable_size(open, family, eip);
        Self {
            family,
            size: usable_size(pool, family, eip),
            used: used.count(),
            open: open_size,
            free: open_size.saturating_sub(PoolSize::try_from(taken).unwrap_or(PoolSize::MAX)),
            is_full_by_design: is_full_by_design(eip, open_size),
        }
    }
}

/// The number of addresses of this family in `pool`, without those that the Eip avoids.
fn usable_size(pool: &Pool, family: IpFamily, eip: &Eip) -> PoolSize {
    let mut size: PoolSize = 0;
    for range in pool.ranges().iter().filter(|range| range.family() == family) {
        let avoided = if eip.avoid_buggy_ips { buggy_in(*range) } else { 0 };
        size = size.saturating_add(range.size() - avoided);
    }
    size
}

/// True if nobody expects free addresses in an Eip of this size: it is small, lists only single addresses, or gives out
/// no new ones.
#[must_use]
fn is_full_by_design(eip: &Eip, size: PoolSize) -> bool {
    size < SMALL || eip.disabled || eip.deleting || eip.address_text.split(',').all(is_single_address)
}

fn is_single_address(text: &str) -> bool {
    if text.contains('-') {
        return false;
    }
    let Some((address, length)) = text.split_once('/') else { return true };
    let full_length = if address.contains(':') { "128" } else { "32" };
    length.trim() == full_length
}
