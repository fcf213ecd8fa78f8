//! The format of `spec.address` and `spec.exclude`: all forms of OpenELB, and lists of them.
//!
//! ```text
//! list  = part *( sep part )            at most 512 parts and 4096 characters
//! sep   = "," | line break              empty parts are ignored
//! part  = address | prefix | range      spaces around a part and around the dash are ignored
//! prefix = address "/" length           host bits are ignored
//! range = address "-" address           both of one family, the lower one first
//! ```

use std::net::{IpAddr, Ipv4Addr};

use ironlb_model::{AddressRange, IpFamily, Prefix};

use crate::quote::quoted;

/// Longest list in characters: the limit of the CRD.
pub(crate) const MAX_CHARACTERS: usize = ironlb_api::rules::MAX_ADDRESS_CHARACTERS;

/// Largest number of parts: the limit of the CRD.
pub(crate) const MAX_PARTS: usize = ironlb_api::rules::MAX_ADDRESS_PARTS;

/// An error in a list of addresses, and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AddressError {
    #[error("the value is {0} characters long, but the limit is {MAX_CHARACTERS}: use shorter forms or several Eips")]
    TooLong(usize),
    #[error("the list has {0} entries, but the limit is {MAX_PARTS}: use prefixes and ranges, or several Eips")]
    TooManyParts(usize),
    #[error(
        "the value is empty: expected an address, a prefix such as 192.0.2.0/24, \
         or a range such as 192.0.2.10-192.0.2.20"
    )]
    Empty,
    #[error("{} is not an IP address", quoted(.0))]
    NotAnAddress(String),
    #[error("in {}, {} is not an IP address", quoted(entry), quoted(text))]
    NotAnAddressIn { entry: String, text: String },
    #[error("{} has a zone ID, which is not supported: remove the '%' and everything after it", quoted(.0))]
    Zone(String),
    #[error("{} is an IPv4 address in IPv6 form: use {plain}", quoted(text))]
    Mapped { text: String, plain: Ipv4Addr },
    #[error("{} has an invalid prefix length: expected 0 to {most}", quoted(text))]
    PrefixLength { text: String, most: u8 },
    #[error("{} has a netmask instead of a prefix length: use {prefix}", quoted(text))]
    Mask { text: String, prefix: Prefix },
    #[error("{} has more than one dash: expected a range in the form first-last", quoted(.0))]
    ManyDashes(String),
    #[error("{} mixes IPv4 and IPv6: both ends of a range must have the same IP family", quoted(.0))]
    MixedFamilies(String),
    #[error("the range {first}-{last} is reversed: use {last}-{first}")]
    Reversed { first: IpAddr, last: IpAddr },
}

/// The entries of a list that a user has typed, without blanks. The rule and the pattern in the CRD must split alike.
pub(crate) fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n']).map(str::trim).filter(|entry| !entry.is_empty())
}

/// Reads a list. Returns the valid ranges and the errors of the other parts.
pub(crate) fn parse_list(text: &str) -> (Vec<AddressRange>, Vec<AddressError>) {
    let characters = text.chars().count();
    if characters > MAX_CHARACTERS {
        return (Vec::new(), vec![AddressError::TooLong(characters)]);
    }
    match entries(text).count() {
        0 => return (Vec::new(), vec![AddressError::Empty]),
        parts if parts > MAX_PARTS => return (Vec::new(), vec![AddressError::TooManyParts(parts)]),
        _ => {}
    }

    let mut ranges = Vec::new();
    let mut problems = Vec::new();
    for entry in entries(text) {
        match parse_part(entry) {
            Ok(range) => ranges.push(range),
            Err(AddressError::NotAnAddress(text)) if text != entry => {
                problems.push(AddressError::NotAnAddressIn { entry: entry.to_owned(), text });
            }
            Err(problem) => problems.push(problem),
        }
    }
    (ranges, problems)
}

/// The first prefix in a list that has host bits.
pub(crate) fn prefix_with_host_bits(text: &str) -> Option<Prefix> {
    let mut prefixes = entries(text).take(MAX_PARTS).filter_map(|entry| parse_prefix(entry).ok());
    prefixes.find(|prefix| *prefix != prefix.trunc())
}

/// One address, prefix or range.
fn parse_part(text: &str) -> Result<AddressRange, AddressError> {
    if text.contains('/') {
        return parse_prefix(text).map(AddressRange::prefix);
    }
    match text.split_once('-') {
        None => parse_address(text).map(AddressRange::single),
        Some((_, rest)) if rest.contains('-') => Err(AddressError::ManyDashes(text.to_owned())),
        Some((first, last)) => {
            let first = parse_address(first.trim())?;
            let last = parse_address(last.trim())?;
            if IpFamily::of(first) != IpFamily::of(last) {
                return Err(AddressError::MixedFamilies(text.to_owned()));
            }
            AddressRange::new(first, last).ok_or(AddressError::Reversed { first, last })
        }
    }
}

/// Reads `address/length`. The result keeps the host bits.
fn parse_prefix(text: &str) -> Result<Prefix, AddressError> {
    let (address, length) = text.split_once('/').unwrap_or((text, ""));
    let address = parse_address(address)?;
    let most = match IpFamily::of(address) {
        IpFamily::V4 => 32,
        IpFamily::V6 => 128,
    };

    // Rust also reads `+8` as a number, OpenELB does not.
    if length.is_empty() || !length.bytes().all(|b| b.is_ascii_digit()) {
        return Err(
            mask_error(text, address, length).unwrap_or(AddressError::PrefixLength { text: text.to_owned(), most })
        );
    }
    let prefix = length.parse().ok().and_then(|length| Prefix::new(address, length).ok());
    prefix.ok_or(AddressError::PrefixLength { text: text.to_owned(), most })
}

/// The error for a dotted mask in place of the length. `None` if the text is not a dotted mask.
fn mask_error(text: &str, address: IpAddr, length: &str) -> Option<AddressError> {
    let bits = u32::from(length.parse::<Ipv4Addr>().ok()?);
    let ones = u8::try_from(bits.leading_ones()).ok()?;
    let is_contiguous = bits.leading_ones() + bits.trailing_zeros() == 32;
    if !is_contiguous || !address.is_ipv4() {
        return None;
    }
    let prefix = Prefix::new(address, ones).ok()?.trunc();
    Some(AddressError::Mask { text: text.to_owned(), prefix })
}

/// Reads one address. Accepts the same forms as the rule in the CRD.
pub(crate) fn parse_address(text: &str) -> Result<IpAddr, AddressError> {
    match text.parse::<IpAddr>() {
        Ok(IpAddr::V6(v6)) => match v6.to_ipv4_mapped() {
            Some(plain) => Err(AddressError::Mapped { text: text.to_owned(), plain }),
            None => Ok(IpAddr::V6(v6)),
        },
        Ok(v4) => Ok(v4),
        Err(_) if text.contains('%') => Err(AddressError::Zone(text.to_owned())),
        Err(_) => Err(AddressError::NotAnAddress(text.to_owned())),
    }
}

#[cfg(test)]
mod tests;
