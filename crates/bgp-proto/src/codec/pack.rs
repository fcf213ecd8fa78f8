//! Encodes UPDATEs. Each UPDATE gets as many prefixes as fit into it.

use ironlb_model::{IpFamily, RouteKey};

use super::attribute::{EncodedAttributes, UNREACH_OVERHEAD, mp_reach, mp_unreach, nlri_len, put_nlri, reach_overhead};
use super::frame::{HEADER_LEN, MessageKind, emit};

/// The bytes of both length fields of an UPDATE.
const LENGTHS: usize = 4;

/// Returns an UPDATE of at most `limit` bytes, and the number of `keys` in it. `None` if not even one fits.
pub(crate) fn announce(
    family: IpFamily,
    encoded: &EncodedAttributes,
    keys: impl Iterator<Item = RouteKey>,
    add_path: bool,
    limit: u16,
) -> Option<(Vec<u8>, usize)> {
    let classic = encoded.next_hop.is_classic(family);
    let overhead = if classic { 0 } else { reach_overhead(encoded.next_hop) };
    let room = usize::from(limit).checked_sub(HEADER_LEN + LENGTHS + overhead + encoded.attributes.len())?;
    let (nlri, taken) = fill_nlri(keys, add_path, room)?;

    let mut attributes = Vec::new();
    if !classic {
        //= https://www.rfc-editor.org/rfc/rfc7606#section-5.1
        //# The MP_REACH_NLRI or MP_UNREACH_NLRI attribute (if present) SHALL be
        //# encoded as the very first path attribute in an UPDATE message.
        attributes = mp_reach(family, encoded.next_hop, &nlri);
    }
    //= https://www.rfc-editor.org/rfc/rfc4760#section-3
    //# An UPDATE message that carries the MP_REACH_NLRI MUST also carry the ORIGIN
    //# and the AS_PATH attributes (both in EBGP and in IBGP exchanges).
    attributes.extend(&encoded.attributes);

    let tail: &[u8] = if classic { &nlri } else { &[] };
    Some((encode_update(&[], &attributes, tail), taken))
}

/// As [`announce`], for withdrawals.
pub(crate) fn withdraw(
    family: IpFamily,
    keys: impl Iterator<Item = RouteKey>,
    add_path: bool,
    limit: u16,
) -> Option<(Vec<u8>, usize)> {
    let overhead = match family {
        IpFamily::V4 => 0,
        IpFamily::V6 => UNREACH_OVERHEAD,
    };
    let room = usize::from(limit).checked_sub(HEADER_LEN + LENGTHS + overhead)?;
    let (nlri, taken) = fill_nlri(keys, add_path, room)?;

    let message = match family {
        IpFamily::V4 => encode_update(&nlri, &[], &[]),
        IpFamily::V6 => encode_update(&[], &mp_unreach(family, &nlri), &[]),
    };
    Some((message, taken))
}

pub(crate) fn end_of_rib(family: IpFamily) -> Vec<u8> {
    match family {
        IpFamily::V4 => encode_update(&[], &[], &[]),
        IpFamily::V6 => encode_update(&[], &mp_unreach(family, &[]), &[]),
    }
}

/// Encodes as many keys as fit into `room` bytes, and returns their number too. `None` if not even one fits.
fn fill_nlri(keys: impl Iterator<Item = RouteKey>, add_path: bool, room: usize) -> Option<(Vec<u8>, usize)> {
    let mut nlri = Vec::new();
    let mut taken = 0;
    for key in keys {
        if nlri.len() + nlri_len(key, add_path) > room {
            break;
        }
        put_nlri(&mut nlri, key, add_path);
        taken += 1;
    }
    (taken > 0).then_some((nlri, taken))
}

fn encode_update(withdrawn: &[u8], attributes: &[u8], nlri: &[u8]) -> Vec<u8> {
    let mut body = Vec::with_capacity(LENGTHS + withdrawn.len() + attributes.len() + nlri.len());
    body.extend(u16::try_from(withdrawn.len()).unwrap_or(u16::MAX).to_be_bytes());
    body.extend(withdrawn);
    body.extend(u16::try_from(attributes.len()).unwrap_or(u16::MAX).to_be_bytes());
    body.extend(attributes);
    body.extend(nlri);
    emit(MessageKind::Update, &body)
}
