//! Names of error codes, and the texts of RFC 9003.

use super::*;

//= https://www.rfc-editor.org/rfc/rfc9003#section-2
//= type=test
//# MUST be encoded using UTF-8.
#[test]
fn long_text_is_cut_between_characters() {
    for text in ["", "maintenance", &"ö".repeat(200), &"x".repeat(255), &"x".repeat(300)] {
        let notification = Notification::shutdown(cease::ADMINISTRATIVE_SHUTDOWN, text);
        assert!(notification.data.len() <= 256, "{text:?}");
        let back = notification.shutdown_text();
        assert_eq!(back.is_none(), text.is_empty(), "{text:?}");
        assert!(text.starts_with(&back.unwrap_or_default()), "{text:?}");
    }
    let cut = Notification::shutdown(cease::ADMINISTRATIVE_RESET, &"ö".repeat(200)).shutdown_text().expect("a text");
    assert_eq!(cut.len(), 254);
}

//= https://www.rfc-editor.org/rfc/rfc9003#section-2
//= type=test
//# MUST NOT interpret invalid UTF-8 sequences.
#[test]
fn text_from_the_network_has_no_control_characters() {
    let notification = Notification::new(6, 2, vec![5, 0x1b, b'[', b'2', b'J', 0xff]);
    assert_eq!(notification.shutdown_text().as_deref(), Some("[2J\u{fffd}"));
    for data in [vec![], vec![9, b'x'], vec![0]] {
        assert_eq!(Notification::new(6, 2, data.clone()).shutdown_text(), None, "{data:?}");
    }
}

#[test]
fn hard_reset_contains_the_inner_notification() {
    let inner = Notification::shutdown(cease::ADMINISTRATIVE_SHUTDOWN, "bye");
    let hard = inner.hard_reset();
    assert_eq!(hard.code, 6);
    assert_eq!(hard.subcode, 9);
    assert_eq!(hard.inner(), inner);
    assert_eq!(hard.to_string(), "Cease/Hard Reset (Cease/Administrative Shutdown): bye");
    assert_eq!(Notification::cease(cease::HARD_RESET).inner(), Notification::cease(cease::HARD_RESET));
}

#[test]
fn known_codes_have_names_and_unknown_codes_stay_numbers() {
    let text = |code, subcode| Notification::new(code, subcode, vec![]).to_string();
    assert_eq!(text(2, 2), "OPEN Message Error/Bad Peer AS");
    assert_eq!(text(4, 0), "Hold Timer Expired");
    assert_eq!(text(6, 10), "Cease/BFD Down");
    assert_eq!(text(8, 0), "Send Hold Timer Expired");
    assert_eq!(text(6, 77), "Cease/77");
    assert_eq!(text(99, 1), "error 99/1");
}

#[test]
fn every_registered_subcode_has_a_name() {
    struct Row {
        code: u8,
        subcodes: std::ops::RangeInclusive<u8>,
    }
    let rows = [
        Row { code: 1, subcodes: 1..=3 },
        Row { code: 3, subcodes: 1..=6 },
        Row { code: 3, subcodes: 8..=11 },
        Row { code: 2, subcodes: 1..=4 },
        Row { code: 2, subcodes: 6..=7 },
        Row { code: 5, subcodes: 1..=3 },
        Row { code: 6, subcodes: 1..=10 },
        Row { code: 7, subcodes: 1..=1 },
    ];

    for Row { code, subcodes } in rows {
        for subcode in subcodes {
            assert!(subcode_name(code, subcode).is_some(), "{code}/{subcode}");
        }
    }
}

#[test]
fn data_that_does_not_fit_is_cut() {
    let message = Notification::new(1, 2, vec![0; 5000]).encode();
    assert_eq!(message.len(), 4096);
}
