//! How many addresses of one family an Eip has left.

use std::net::IpAddr;

use ironlb_ipam::{buggy_in, is_buggy};
use ironlb_model::{Eip, IpFamily, Pool, PoolSize};

/// An Eip with fewer addresses for any Service is full by design. Chosen: such an Eip has used 90 % only when it is full, and then the
/// alert for a Service that waits says more.
const SMALL: PoolSize = 10;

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
    /// `pool` has the addresses that the Eip can allocate, `open` those without a reservation, and `used` those that Services hold.
    pub(super) fn all(eip: &Eip, pool: &Pool, open: &Pool, used: &[IpAddr]) -> Vec<Self> {
        let avoid = eip.avoid_buggy_ips;
        let of_family = |family| {
            let size = |pool: &Pool| {
                let ranges = pool.ranges().iter().filter(|range| range.family() == family);
                ranges
                    .map(|range| range.size() - if avoid { buggy_in(*range) } else { 0 })
                    .fold(0, PoolSize::saturating_add)
            };
            let used = || used.iter().filter(|address| IpFamily::of(**address) == family);
            let taken = used().filter(|address| open.contains(**address) && !(avoid && is_buggy(**address))).count();
            let (size, open) = (size(pool), size(open));
            let free = open.saturating_sub(PoolSize::try_from(taken).unwrap_or(PoolSize::MAX));
            Self { family, size, used: used().count(), open, free, is_full_by_design: is_full_by_design(eip, open) }
        };
        let all = [IpFamily::V4, IpFamily::V6].into_iter().map(of_family);
        all.filter(|one| one.used > 0 || eip.span.size_of(one.family) > 0).collect()
    }
}

/// True if nobody expects free addresses in an Eip of this size: it is small, lists only single addresses, or gives out no new ones.
#[must_use]
fn is_full_by_design(eip: &Eip, size: PoolSize) -> bool {
    let is_single = |part: &str| {
        let prefix = part.split_once('/').map(|(address, length)| (address.contains(':'), length.trim()));
        !part.contains('-') && matches!(prefix, None | Some((false, "32") | (true, "128")))
    };
    size < SMALL || eip.disabled || eip.deleting || eip.address_text.split(',').all(is_single)
}
