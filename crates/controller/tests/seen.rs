//! The test `lagging` can find a double address. This is a program of its own because it needs no API server.

#[path = "lagging/seen.rs"]
mod seen;

use seen::Seen;

#[test]
fn double_address_is_found() {
    let mut seen = Seen::default();
    seen.shows("a", Some("10.0.0.1".to_owned()));
    seen.gone("a");
    seen.shows("b", Some("10.0.0.1".to_owned()));
    assert!(seen.doubles.is_empty());
    seen.shows("c", Some("10.0.0.1".to_owned()));
    assert_eq!(seen.doubles, ["10.0.0.1: b and c"]);
}
