//! Decoding of OPENs from other speakers.

use super::*;
use crate::codec::capability::GracefulRestart;

fn body(parameters: &[u8]) -> Vec<u8> {
    let mut body = vec![4, 0xfc, 0, 0, 90, 192, 0, 2, 1, u8::try_from(parameters.len()).expect("short")];
    body.extend(parameters);
    body
}

#[test]
fn open_may_have_no_parameters() {
    let open = Open::decode(&body(&[])).expect("an OPEN");
    assert_eq!(open, Open { my_as: 64_512, hold_time: 90, identifier: 0xc000_0201, capabilities: vec![] });
    assert_eq!(open.encode().len(), 29);
}

//= https://www.rfc-editor.org/rfc/rfc5492#section-4
//= type=test
//# MUST be prepared to accept such multiple instances.
#[test]
fn capabilities_may_be_in_one_or_several_parameters() {
    let one = body(&[2, 8, 2, 0, 65, 4, 0, 0, 0xfc, 0]);
    let many = body(&[2, 2, 2, 0, 2, 6, 65, 4, 0, 0, 0xfc, 0]);
    let wanted = vec![Capability::RouteRefresh, Capability::FourOctetAs(64_512)];
    for (name, bytes) in [("one parameter", one), ("several parameters", many)] {
        assert_eq!(Open::decode(&bytes).expect(name).capabilities, wanted, "{name}");
    }
}

//= https://www.rfc-editor.org/rfc/rfc9072#section-2
//= type=test
//# If the value of the "Non-Ext OP Type" field is 255, then the encoding
//# described above is used
#[test]
fn long_parameters_have_two_octet_lengths() {
    let unknown = Capability::Unknown { code: 200, value: vec![7; 200] };
    let open = Open { my_as: 1, hold_time: 90, identifier: 1, capabilities: vec![unknown.clone(), unknown] };
    let bytes = open.encode();
    assert_eq!(bytes[28], 255, "Non-Ext OP Len.");
    assert_eq!(bytes[29], 255, "Non-Ext OP Type");
    assert_eq!(Open::decode(&bytes[19..]), Ok(open));
}

//= https://www.rfc-editor.org/rfc/rfc9072#section-2
//= type=test
//# MUST accept an OPEN message that uses the encoding of this specification
//# even if the length of the Optional Parameters is 255 or less.
#[test]
fn two_octet_lengths_are_accepted_for_short_parameters() {
    // "Non-Ext OP Len.", "Non-Ext OP Type", and a parameter of four octets with a length of two.
    for length in [255, 1, 9] {
        let mut bytes = body(&[]);
        bytes[9] = length;
        bytes.extend([255, 0, 5, 2, 0, 2, 2, 0]);
        assert_eq!(Open::decode(&bytes).expect("an OPEN").capabilities, [Capability::RouteRefresh], "{length}");
    }
}

//= https://www.rfc-editor.org/rfc/rfc4724#section-3
//= type=test
//# MUST ignore all but the last instance
#[test]
fn last_graceful_restart_capability_counts() {
    let capability = |restart_time| GracefulRestart {
        restarted: false,
        notification: false,
        restart_time,
        families: vec![(1, 1, false)],
    };
    let all = [capability(7), capability(9)].map(Capability::GracefulRestart);
    let gathered = crate::codec::Abilities::gather(&all).graceful_restart;
    assert_eq!(gathered, Some(capability(9)));
}

//= https://www.rfc-editor.org/rfc/rfc5492#section-3
//= type=test
//# the BGP session MUST NOT be terminated in response to reception of a
//# capability that is not supported by the local speaker.
#[test]
fn unknown_capabilities_are_kept_and_ignored() {
    struct Row {
        code: u8,
        value: Vec<u8>,
    }
    let rows = [
        Row { code: 9, value: vec![3] },
        Row { code: 65, value: vec![1, 2] },
        Row { code: 64, value: vec![] },
        Row { code: 1, value: vec![0, 1, 0] },
        Row { code: 69, value: vec![0, 1, 1] },
    ];

    for Row { code, value } in rows {
        let mut parameter =
            vec![2, u8::try_from(value.len() + 2).expect("short"), code, u8::try_from(value.len()).expect("short")];
        parameter.extend(&value);

        assert_eq!(
            Open::decode(&body(&parameter)).expect("an OPEN").capabilities,
            [Capability::Unknown { code, value }]
        );
    }
}

#[test]
fn capabilities_stay_equal_after_encoding_and_decoding() {
    let capabilities = vec![
        Capability::Multiprotocol { afi: 2, safi: 1 },
        Capability::RouteRefresh,
        Capability::EnhancedRouteRefresh,
        Capability::FourOctetAs(4_200_000_001),
        Capability::ExtendedNextHop(vec![(1, 1, 2)]),
        Capability::AddPath(vec![(1, 1, 2), (2, 1, 3)]),
        Capability::GracefulRestart(GracefulRestart {
            restarted: true,
            notification: true,
            restart_time: 4095,
            families: vec![(1, 1, true), (2, 1, false)],
        }),
    ];
    let open = Open { my_as: 23_456, hold_time: 9, identifier: 7, capabilities };

    assert_eq!(Open::decode(&open.encode()[19..]), Ok(open));
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
//= type=test
//# is recognized, but is malformed, then the Error Subcode MUST be set to 0
//# (Unspecific).
//= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
//= type=test
//# the Error Subcode MUST be set to Unsupported Optional Parameters.
#[test]
fn invalid_open_is_refused() {
    let mut too_long = body(&[]);
    too_long[9] = 4;
    let mut version = body(&[]);
    version[0] = 5;

    for (bytes, error) in [
        (vec![], OpenError::Malformed),
        (vec![4, 0, 1], OpenError::Malformed),
        (too_long, OpenError::Malformed),
        (body(&[2, 9, 1]), OpenError::Malformed),
        (body(&[2, 3, 65, 4, 0]), OpenError::Malformed),
        ([body(&[]), vec![1]].concat(), OpenError::Malformed),
        (body(&[1, 1, 0]), OpenError::Parameter(1)),
        (version, OpenError::Version(5)),
    ] {
        assert_eq!(Open::decode(&bytes), Err(error), "{bytes:?}");

        let sent = error.notification();
        let wanted = match error {
            OpenError::Malformed => 0,
            OpenError::Parameter(_) => 4,
            OpenError::Version(_) => 1,
        };
        assert_eq!(sent.code, 2, "{bytes:?}");
        assert_eq!(sent.subcode, wanted, "{bytes:?}");
    }
}
