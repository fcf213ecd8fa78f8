//! IP addresses, address ranges, and the pool of an Eip.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

pub use ipnet::IpNet as Prefix;

/// IPv4 or IPv6.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum IpFamily {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

impl IpFamily {
    /// The family of one address.
    #[must_use]
    pub fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(_) => Self::V4,
            IpAddr::V6(_) => Self::V6,
        }
    }

    /// The value for this family.
    pub fn choose<T>(self, v4: T, v6: T) -> T {
        if self == Self::V4 { v4 } else { v6 }
    }
}

impl fmt::Display for IpFamily {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        })
    }
}

/// Number of addresses in a pool. `u128::MAX` also stands for `::/0`, which has one address more.
pub type PoolSize = u128;

fn to_number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(a) => u128::from(u32::from(a)),
        IpAddr::V6(a) => u128::from(a),
    }
}

/// The address of `family` with this number. An IPv4 number that is too large gives 255.255.255.255.
fn from_number(family: IpFamily, number: u128) -> IpAddr {
    match family {
        IpFamily::V4 => IpAddr::V4(Ipv4Addr::from(u32::try_from(number).unwrap_or(u32::MAX))),
        IpFamily::V6 => IpAddr::V6(Ipv6Addr::from(number)),
    }
}

/// True if the prefix is a subnet and not a single address. kube-proxy in IPVS mode binds each vip with the full prefix
/// length.
#[must_use]
pub fn is_subnet(prefix: &Prefix) -> bool {
    prefix.prefix_len() < prefix.max_prefix_len()
}

/// The next address. The first IPv6 address follows the last IPv4 address.
#[must_use]
pub fn successor(address: IpAddr) -> Option<IpAddr> {
    match address {
        IpAddr::V4(Ipv4Addr::BROADCAST) => Some(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
        IpAddr::V4(a) => u32::from(a).checked_add(1).map(|n| IpAddr::V4(n.into())),
        IpAddr::V6(a) => u128::from(a).checked_add(1).map(|n| IpAddr::V6(n.into())),
    }
}

/// The previous address. The last IPv4 address precedes the first IPv6 address.
#[must_use]
pub fn predecessor(address: IpAddr) -> Option<IpAddr> {
    match address {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Some(IpAddr::V4(Ipv4Addr::BROADCAST)),
        IpAddr::V4(a) => u32::from(a).checked_sub(1).map(|n| IpAddr::V4(n.into())),
        IpAddr::V6(a) => u128::from(a).checked_sub(1).map(|n| IpAddr::V6(n.into())),
    }
}

/// A range of addresses of one family. Both ends are included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AddressRange {
    family: IpFamily,
    first: u128,
    last: u128,
}

impl AddressRange {
    /// The range from `first` to `last`. `None` if the families differ or `last` is lower than `first`.
    #[must_use]
    pub fn new(first: IpAddr, last: IpAddr) -> Option<Self> {
        let family = IpFamily::of(first);
        if family != IpFamily::of(last) || last < first {
            return None;
        }
        Some(Self { family, first: to_number(first), last: to_number(last) })
    }

    /// The range with only this address.
    #[must_use]
    pub fn single(address: IpAddr) -> Self {
        let number = to_number(address);
        Self { family: IpFamily::of(address), first: number, last: number }
    }

    /// Every address of a prefix, with the network and the broadcast address. Host bits are ignored.
    #[must_use]
    pub fn prefix(prefix: Prefix) -> Self {
        let first = prefix.network();
        let last = prefix.broadcast();
        Self { family: IpFamily::of(first), first: to_number(first), last: to_number(last) }
    }

    /// The family of the addresses.
    #[must_use]
    pub fn family(&self) -> IpFamily {
        self.family
    }

    /// The lowest address.
    #[must_use]
    pub fn first(&self) -> IpAddr {
        from_number(self.family, self.first)
    }

    /// The highest address.
    #[must_use]
    pub fn last(&self) -> IpAddr {
        from_number(self.family, self.last)
    }

    /// The address in the middle. Of two, it is the lower one.
    #[must_use]
    pub fn middle(&self) -> IpAddr {
        from_number(self.family, self.first.midpoint(self.last))
    }

    /// True if the range has this address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        let number = to_number(address);
        self.family == IpFamily::of(address) && self.first <= number && number <= self.last
    }

    /// True if the two ranges have an address in common.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.family == other.family && self.first <= other.last && other.first <= self.last
    }

    /// Number of addresses in the range.
    #[must_use]
    pub fn size(&self) -> PoolSize {
        (self.last - self.first).saturating_add(1)
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "{}", self.first())
        } else {
            write!(f, "{}-{}", self.first(), self.last())
        }
    }
}

/// The addresses that an Eip can give to Services: sorted, disjoint ranges, IPv4 before IPv6, without the excluded
/// addresses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Pool {
    ranges: Vec<AddressRange>,
}

impl Pool {
    /// The addresses of `include` that are not in `exclude`. The ranges of each list may overlap.
    #[must_use]
    pub fn new(include: &[AddressRange], exclude: &[AddressRange]) -> Self {
        let cuts = merged(exclude);
        let mut ranges = Vec::new();
        for range in merged(include) {
            let mut rest = Some(range);
            for cut in overlapping(&cuts, range) {
                let Some(uncut) = rest else { break };
                let (before, after) = split_around(uncut, *cut);
                ranges.extend(before);
                rest = after;
            }
            ranges.extend(rest);
        }
        Self { ranges }
    }

    /// The addresses that both pools have.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut ranges = Vec::new();
        for range in &self.ranges {
            for shared in overlapping(&other.ranges, *range) {
                let first = range.first.max(shared.first);
                let last = range.last.min(shared.last);
                ranges.push(AddressRange { family: range.family, first, last });
            }
        }
        Self { ranges }
    }

    /// True if the pool has no address.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The ranges, sorted and disjoint.
    #[must_use]
    pub fn ranges(&self) -> &[AddressRange] {
        &self.ranges
    }

    /// True if the pool has this address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.range_containing(IpFamily::of(address), to_number(address)).is_some()
    }

    fn range_containing(&self, family: IpFamily, number: u128) -> Option<&AddressRange> {
        let after = self.ranges.partition_point(|range| (range.family, range.first) <= (family, number));
        let range = self.ranges.get(after.checked_sub(1)?)?;
        (range.family == family && number <= range.last).then_some(range)
    }

    /// True if the pool has every address of this prefix. The first and the last address may be missing: no host uses
    /// them in an IPv4 subnet.
    pub(crate) fn covers(&self, prefix: Prefix) -> bool {
        let wanted = AddressRange::prefix(prefix);
        // A prefix of two addresses is a link without a network and a broadcast address (RFC 3021).
        let margin = u128::from(wanted.size() > 2);
        let first = wanted.first + margin;
        let last = wanted.last - margin;
        self.range_containing(wanted.family, first).is_some_and(|range| last <= range.last)
    }

    /// Number of addresses in the pool.
    #[must_use]
    pub fn size(&self) -> PoolSize {
        self.ranges.iter().fold(0, |sum, r| sum.saturating_add(r.size()))
    }

    /// Number of addresses of one family.
    #[must_use]
    pub fn size_of(&self, family: IpFamily) -> PoolSize {
        self.ranges.iter().filter(|r| r.family == family).fold(0, |sum, r| sum.saturating_add(r.size()))
    }

    /// The lowest address. `None` if the pool is empty.
    #[must_use]
    pub fn first(&self) -> Option<IpAddr> {
        self.ranges.first().map(AddressRange::first)
    }

    /// The highest address. `None` if the pool is empty.
    #[must_use]
    pub fn last(&self) -> Option<IpAddr> {
        self.ranges.last().map(AddressRange::last)
    }

    /// The lowest address of `family` that is not in `taken`.
    ///
    /// `taken` must be sorted; duplicates are allowed. The cost grows with the number of taken addresses, not with the
    /// size of the pool.
    pub fn lowest_free<'a>(&self, family: IpFamily, taken: impl IntoIterator<Item = &'a IpAddr>) -> Option<IpAddr> {
        let mut taken = taken.into_iter().filter(|a| IpFamily::of(**a) == family).map(|a| to_number(*a)).peekable();
        for range in self.ranges.iter().filter(|r| r.family == family) {
            for number in range.first..=range.last {
                while taken.peek().is_some_and(|t| *t < number) {
                    taken.next();
                }
                if taken.peek() != Some(&number) {
                    return Some(from_number(family, number));
                }
            }
        }
        None
    }
}

/// The ranges in `sorted` that overlap `range`. `sorted` must be disjoint, so that these ranges follow each other.
fn overlapping(sorted: &[AddressRange], range: AddressRange) -> impl Iterator<Item = &AddressRange> {
    let first = sorted.partition_point(|other| (other.family, other.last) < (range.family, range.first));
    sorted.iter().skip(first).take_while(move |other| other.overlaps(&range))
}

/// Sorts the ranges and merges those that touch or overlap.
fn merged(ranges: &[AddressRange]) -> Vec<AddressRange> {
    let mut sorted = ranges.to_vec();
    sorted.sort_unstable();

    let mut out: Vec<AddressRange> = Vec::with_capacity(sorted.len());
    for range in sorted {
        match out.last_mut() {
            Some(previous) if previous.family == range.family && range.first <= previous.last.saturating_add(1) => {
                previous.last = previous.last.max(range.last);
            }
            _ => out.push(range),
        }
    }
    out
}

/// The parts of `range` before and after `cut`. `cut` must overlap `range`.
fn split_around(range: AddressRange, cut: AddressRange) -> (Option<AddressRange>, Option<AddressRange>) {
    let before = (range.first < cut.first).then(|| AddressRange { last: cut.first - 1, ..range });
    let after = (cut.last < range.last).then(|| AddressRange { first: cut.last + 1, ..range });
    (before, after)
}

#[cfg(test)]
mod tests;
