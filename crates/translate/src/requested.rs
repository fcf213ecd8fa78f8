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
    #[error("found two {0} addresses, but ironlb allocates only one per IP family")]
    TwoOfAFamily(IpFamily),
    #[error("found more than {MAX_LISTED} addresses, but ironlb allocates only one per IP family")]
    TooMany,
}

/// Reads a request: empty, one address, or one of each family with a comma between them. Keeps the order.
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
        if of_family().count() > 1 && !of_family().all(|address| had.contains(address)) {
            return Err(RequestError::TwoOfAFamily(family));
        }
    }
    Ok(requested)
}

/// Reads addresses of any families, with commas between them.
///
/// # Errors
/// [`RequestError`] if a part is not an address, or if the list is too long.
pub(crate) fn parse_list(text: &str) -> Result<Vec<IpAddr>, RequestError> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    if text.split(',').nth(MAX_LISTED).is_some() {
        return Err(RequestError::TooMany);
    }
    text.split(',').map(|part| Ok(address::parse_address(part.trim())?)).collect()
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
        ] {
            assert_eq!(parse(text, &[]), Ok(addresses(want)), "{text:?}");
        }
    }

    #[test]
    fn anything_else_is_a_problem_and_not_an_empty_request() {
        for (text, want) in [
            ("192.0.2.7,192.0.2.8", "two IPv4 addresses"),
            ("2001:db8::1,2001:db8::2", "two IPv6 addresses"),
            ("192.0.2.7,2001:db8::1,192.0.2.8", "two IPv4 addresses"),
            (&["192.0.2.7"; MAX_LISTED + 1].join(","), "more than 64"),
            ("192.0.2.7,", "\"\" is not an IP address"),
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
