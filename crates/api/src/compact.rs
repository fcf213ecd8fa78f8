//! The fields `moreOwned` and `moreAdvertised` of a Speaker, which name thousands of addresses in one string.
//!
//! With BGP, each node writes its field for each new Service. So it has ranges, which stay short in a pool that fills
//! from the lowest address. The readers skip what they cannot parse.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{AddressRange, Pool, successor};

/// An address, its interface, and the epoch of its claim if that is valid.
pub type Owned<'a> = (IpAddr, &'a str, Option<u32>);

/// The text of `moreOwned`. `None` without any address.
pub fn write_owned<'a>(owned: impl Iterator<Item = Owned<'a>>) -> Option<String> {
    let mut lines: BTreeMap<&str, String> = BTreeMap::new();
    for (vip, interface, epoch) in owned {
        let line = lines.entry(interface).or_insert_with(|| interface.to_owned());
        *line += &epoch.map_or_else(|| format!(" {vip}"), |epoch| format!(" {vip}={epoch}"));
    }
    (!lines.is_empty()).then(|| Vec::from_iter(lines.into_values()).join("\n"))
}

/// The entries of `moreOwned`.
pub fn read_owned(text: &str) -> impl Iterator<Item = Owned<'_>> {
    // Linux allows no space in a name, and at most 15 bytes. Each entry gets a copy of it.
    let lines = text.lines().filter_map(|line| line.split_once(' ')).filter(|(interface, _)| interface.len() <= 15);
    lines.flat_map(|(interface, entries)| {
        entries.split(' ').filter_map(move |entry| {
            let (vip, epoch) = entry.split_once('=').unwrap_or((entry, ""));
            Some((vip.parse().ok()?, interface, epoch.parse().ok()))
        })
    })
}

/// The text of `moreAdvertised`. `None` without any address.
pub fn write_advertised(vips: impl Iterator<Item = IpAddr>) -> Option<String> {
    let pool = Pool::new(&Vec::from_iter(vips.map(AddressRange::single)), &[]);
    let words = pool.ranges().iter().map(|range| match (range.first(), range.last()) {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first}-{last}"),
    });
    (!pool.is_empty()).then(|| Vec::from_iter(words).join(" "))
}

/// The addresses of `moreAdvertised`. The caller must limit their number, because a node can write any range.
pub fn read_advertised(text: &str) -> impl Iterator<Item = IpAddr> {
    let ranges = text.split(' ').filter_map(|word| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        AddressRange::new(first.parse().ok()?, last.parse().ok()?)
    });
    ranges.flat_map(|range| {
        std::iter::successors(Some(range.first()), move |vip| successor(*vip).filter(|next| range.contains(*next)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_as_they_were_written() {
        let owned = "eth0 192.0.2.7=1 fd00::1\neth0.7 192.0.2.9=4294967295";
        assert_eq!(write_owned(read_owned(owned)).unwrap(), owned);
        let advertised = "192.0.2.1 192.0.2.254-192.0.3.1 fd00::1-fd00::2";
        assert_eq!(write_advertised(read_advertised(advertised)).unwrap(), advertised);
        assert_eq!(read_advertised(advertised).count(), 7);
        assert_eq!(read_advertised("x 192.0.2.9-192.0.2.1 192.0.2.1-fd00::1 -").count(), 0);
    }
}
