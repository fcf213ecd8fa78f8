//! The addresses that a Service requests.

use std::net::IpAddr;

use ironlb_model::IpFamily;

use crate::address::{self, AddressError};

/// Chosen: far more than ironlb serves for a Service, and few enough to compare two lists of a tenant.
const MAX_LISTED: usize = 64;

/// An error in a request, and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(
        "{0} is a second {family} address, but ironlb allocates no second address of a family, so a longer list may \
         name only addresses that the Service has",
        family = IpFamily::of(*.0)
    )]
    SecondOfAFamily(IpAddr),
    #[error("found more than {MAX_LISTED} addresses, but ironlb allocates only one per IP family")]
    TooMany,
}

/// Reads a request: empty, one address, or one of each family. Keeps the order.
///
/// The text may name several addresses of one family if all of them are in `had`, because that needs no allocation.
///
/// # Errors
/// [`RequestError`] if the text is invalid. It must not be treated as empty: then the Service would get an address that
/// the user did not request.
pub(crate) fn parse(text: &str, had: &[IpAddr]) -> Result<Vec<IpAddr>, RequestError> {
    let requested = parse_list(text)?;
    for family in IpFamily::ALL {
        let of_family = || requested.iter().filter(|address| IpFamily::of(**address) == family);
        if of_family().count() > 1
            && let Some(new) = of_family().rfind(|address| !had.contains(address))
        {
            return Err(RequestError::SecondOfAFamily(*new));
        }
    }
    Ok(requested)
}

/// Reads addresses of any families. A repeated address counts once, also if it is repeated in IPv6 form.
///
/// # Errors
/// [`RequestError`] if a part is not an address, or if the list is too long.
pub(crate) fn parse_list(text: &str) -> Result<Vec<IpAddr>, RequestError> {
    let entries: Vec<_> = address::entries(text).take(MAX_LISTED + 1).map(address::parse_address).collect();
    if entries.len() > MAX_LISTED {
        return Err(RequestError::TooMany);
    }
    // A template whose values are missing leaves only commas. Its Service must not get just any address.
    if entries.is_empty() && !text.trim().is_empty() {
        return Err(AddressError::NotAnAddress(text.to_owned()).into());
    }

    let mut addresses = Vec::new();
    for entry in &entries {
        match entry {
            Ok(address) if addresses.contains(address) => {}
            Ok(address) => addresses.push(*address),
            Err(AddressError::Mapped { plain, .. }) if entries.contains(&Ok((*plain).into())) => {}
            Err(error) => return Err(error.clone().into()),
        }
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn one_of_each_family_in_canonical_form() {
        for (text, want) in [
            ("", &[][..]),
            (" ", &[]),
            ("192.0.2.7", &["192.0.2.7"]),
            ("2001:DB8:0:0::0007", &["2001:db8::7"]),
            (" 2001:db8::7 , 192.0.2.7 ", &["2001:db8::7", "192.0.2.7"]),
            ("192.0.2.7,", &["192.0.2.7"]),
            ("192.0.2.7\r\n2001:db8::7\r\n", &["192.0.2.7", "2001:db8::7"]),
            ("192.0.2.7,\n2001:db8::7,\n", &["192.0.2.7", "2001:db8::7"]),
            ("192.0.2.7,192.0.2.7", &["192.0.2.7"]),
            ("192.0.2.7,::ffff:192.0.2.7", &["192.0.2.7"]),
            ("::FFFF:c000:207,2001:db8::7,192.0.2.7", &["2001:db8::7", "192.0.2.7"]),
        ] {
            assert_eq!(parse(text, &[]), Ok(addresses(want)), "{text:?}");
        }
    }

    #[test]
    fn anything_else_is_a_problem_and_not_an_empty_request() {
        for (text, want) in [
            ("192.0.2.8,192.0.2.7", "192.0.2.8 is a second IPv4 address"),
            ("2001:db8::1,2001:db8::2", "2001:db8::2 is a second IPv6 address"),
            ("192.0.2.7,2001:db8::1,192.0.2.8", "192.0.2.8 is a second IPv4 address"),
            (&["192.0.2.7"; MAX_LISTED + 1].join(","), "more than 64"),
            (",", "\",\" is not an IP address"),
            ("192.0.2.7,::ffff:192.0.2.8", "use 192.0.2.8"),
            ("192.0.2.0/24", "is not an IP address"),
            ("192.0.2.1-192.0.2.9", "is not an IP address"),
            ("any", "\"any\" is not an IP address"),
            ("::ffff:192.0.2.1", "use 192.0.2.1"),
        ] {
            let message = parse(text, &addresses(&["192.0.2.7"])).map_err(|problem| problem.to_string());
            assert!(message.as_ref().is_err_and(|message| message.contains(want)), "{text:?}: {message:?}");
        }
    }
}
