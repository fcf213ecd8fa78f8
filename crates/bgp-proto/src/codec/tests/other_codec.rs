//! Compares this codec with the one of `rustbgpd-wire`: it reads our messages, and handles received errors in the same
//! way.

use proptest::prelude::*;
use rustbgpd_wire::validate::ErrorDisposition;
use rustbgpd_wire::{Capability as Theirs, Message, RouteRefreshSubtype, decode_message};

use super::properties::{opens, updates};
use crate::codec::update::AttributeFault;
use crate::codec::*;

fn read(bytes: Vec<u8>) -> Message {
    decode_message(&mut bytes.into(), 4096).expect("the other codec reads it")
}

/// The effect of an UPDATE on its routes. An ignored attribute has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Fine,
    Withdraw,
    Reset,
}

fn ours(body: &[u8], context: UpdateContext) -> Verdict {
    match inspect(body, context) {
        // The other codec does not check whether there is a prefix to withdraw. Its caller does.
        Err(UpdateError::NothingToWithdraw(_)) => Verdict::Withdraw,
        Err(_) => Verdict::Reset,
        Ok(update) if update.treated_as_withdraw.is_some() => Verdict::Withdraw,
        Ok(_) => Verdict::Fine,
    }
}

fn theirs(body: &[u8], context: UpdateContext) -> Option<Verdict> {
    let update = rustbgpd_wire::UpdateMessage::decode(&mut &*body, body.len()).ok()?;
    let parsed = update.parse_revised(context.four_octet_as, context.internal, false, &[]).ok()?;
    let worst = parsed.malformed.iter().map(|wrong| match wrong.disposition {
        ErrorDisposition::AttributeDiscard => Verdict::Fine,
        ErrorDisposition::TreatAsWithdraw => Verdict::Withdraw,
        _ => Verdict::Reset,
    });
    Some(worst.max().unwrap_or(Verdict::Fine))
}

/// True if the other codec differs from RFC 7606 for this UPDATE.
fn is_exception(body: &[u8], context: UpdateContext) -> bool {
    let is_missing = match inspect(body, context) {
        // The other codec does not check unknown well-known attributes and missing attributes.
        Err(UpdateError::WellKnown { .. }) => true,
        Err(UpdateError::NothingToWithdraw(fault)) => fault.fault == AttributeFault::Missing,
        Err(_) => false,
        Ok(update) => update.treated_as_withdraw.is_some_and(|fault| fault.fault == AttributeFault::Missing),
    };
    // The other codec ends the session if it does not know an address family.
    let known = [0x80_u8, 15, 8, 0, 2, 1];
    let families = body.windows(2).filter(|bytes| *bytes == &known[..2]).count();
    // The other codec withdraws routes with an AS_SET in their path (RFC 9774). ironlb does not, because it uses no
    // received route.
    let has_set = body.windows(4).any(|bytes| matches!(bytes, [0x40, 2, _, 1 | 3 | 4]));
    is_missing || has_set || families != body.windows(6).filter(|bytes| *bytes == known).count()
}

proptest! {
    #[test]
    fn other_codec_reads_our_open(open in opens()) {
        // The other codec refuses some values that the format allows but no speaker sends.
        if open.encode().len() > 4096 || matches!(open.hold_time, 1 | 2) {
            return Ok(());
        }

        let Message::Open(read) = read(open.encode()) else { panic!("not an OPEN") };

        prop_assert_eq!(read.my_as, open.my_as);
        prop_assert_eq!(read.hold_time, open.hold_time);
        prop_assert_eq!(u32::from(read.bgp_identifier), open.identifier);
        prop_assert_eq!(read.capabilities.len(), open.capabilities.len());
        for (theirs, ours) in read.capabilities.iter().zip(&open.capabilities) {
            prop_assert_eq!(theirs.code(), ours.to_wire().0);
            match (theirs, ours) {
                (Theirs::FourOctetAs { asn }, Capability::FourOctetAs(number)) => prop_assert_eq!(asn, number),
                (Theirs::GracefulRestart { restart_state, notification, restart_time, .. }, Capability::GracefulRestart(ours)) => {
                    prop_assert_eq!(*restart_state, ours.restarted);
                    prop_assert_eq!(*notification, ours.notification);
                    prop_assert_eq!(*restart_time, ours.restart_time);
                }
                (Theirs::Unknown { data, .. }, Capability::Unknown { value, .. }) => prop_assert_eq!(&data[..], &value[..]),
                _ => {}
            }
        }
    }

    #[test]
    fn our_codec_reads_open_of_other_codec(mut open in opens()) {
        if open.encode().len() > 4096 || matches!(open.hold_time, 1 | 2) {
            return Ok(());
        }
        // The other codec removes unknown address families.
        let known = |afi: u16, safi: u8| matches!(afi, 1 | 2) && safi == 1;
        open.capabilities.retain(|capability| match capability {
            Capability::GracefulRestart(restart) => restart.families.iter().all(|(afi, safi, _)| known(*afi, *safi)),
            Capability::AddPath(all) => all.iter().all(|(afi, safi, mode)| known(*afi, *safi) && matches!(mode, 1..=3)),
            _ => true,
        });

        let message = read(open.encode());
        // The other codec encodes the message again. The result must be equal to our OPEN.
        if let Ok(bytes) = rustbgpd_wire::encode_message(&message) {
            prop_assert_eq!(Open::decode(&bytes[19..]), Ok(open));
        }
    }

    /// Both codecs handle an UPDATE with up to two changed bytes in the same way.
    #[test]
    fn other_codec_handles_errors_in_the_same_way(
        update in updates(),
        changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..3),
        internal in any::<bool>(),
    ) {
        let mut body = update[19..].to_vec();
        for (at, to) in changes {
            let at = at.index(body.len());
            // Small values do not set the Partial bit, which only the other codec checks. They also avoid attributes
            // that only it knows.
            body[at] = to % 19;
        }
        let context = UpdateContext { internal, four_octet_as: true };
        if is_exception(&body, context) {
            return Ok(());
        }

        let (ours, theirs) = (ours(&body, context), theirs(&body, context));

        prop_assert_eq!(ours, theirs.unwrap_or(Verdict::Reset), "{:02x?}", body);
    }
}

#[test]
fn other_codec_reads_our_notifications_and_refreshes() {
    for notification in
        [Notification::shutdown(2, "bye"), Notification::new(1, 2, vec![0, 18]), Notification::new(8, 0, vec![])]
    {
        let Message::Notification(read) = read(notification.encode()) else { panic!("not a NOTIFICATION") };
        assert_eq!(read.code.as_u8(), notification.code);
        assert_eq!(read.subcode, notification.subcode);
        assert_eq!(read.data.to_vec(), notification.data);
    }

    for (kind, theirs) in [
        (RefreshKind::Request, RouteRefreshSubtype::Normal),
        (RefreshKind::Begin, RouteRefreshSubtype::BoRR),
        (RefreshKind::End, RouteRefreshSubtype::EoRR),
    ] {
        let Message::RouteRefresh(read) = read(RouteRefresh { afi: 2, safi: 1, kind }.encode()) else {
            panic!("not a ROUTE-REFRESH")
        };
        assert_eq!(read.afi_raw, 2);
        assert_eq!(read.safi_raw, 1);
        assert_eq!(read.subtype(), theirs);
    }

    assert_eq!(read(keepalive()), Message::Keepalive);
}
