//! Encodes the attributes of a route for one session (RFC 4271 §5).

use ironlb_model::{Asn, IpFamily, NextHop, RouteAttributes, SentAttributes, is_next_hop};

use crate::codec::attribute::{AttributeWriter, EncodedAttributes, WireNextHop, two_octets};
use crate::{Negotiated, OwnAddresses};

/// The LOCAL_PREF of a route without one. Most routers have the same default.
const DEFAULT_LOCAL_PREF: u32 = 100;

/// The session for which attributes are encoded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Export<'a> {
    pub(crate) session: &'a Negotiated,
    pub(crate) own: OwnAddresses,
}

/// Why a route cannot be advertised in a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Withheld {
    /// The session does not carry the route's address family.
    #[error("the session does not carry this address family")]
    Family,
    /// This node has no address that can be the next hop.
    #[error("this node has no usable next hop address")]
    NoNextHop,
    /// Next hop and prefix have different address families, and the peer does not accept this.
    #[error("the peer does not accept a next hop from a different address family than the prefix")]
    NextHopFamily,
    /// Attributes and one prefix together are longer than the longest message.
    #[error("the attributes do not fit into a message")]
    TooLong,
}

impl Withheld {
    /// The name in metric labels.
    #[must_use]
    pub const fn category(self) -> &'static str {
        match self {
            Self::Family => "family",
            Self::NoNextHop => "no_next_hop",
            Self::NextHopFamily => "next_hop_family",
            Self::TooLong => "too_long",
        }
    }
}

/// Encodes the attributes of a route.
///
/// # Errors
/// The session cannot carry the next hop.
#[deny(unused_variables, reason = "an attribute that is not sent must not compile")]
pub(crate) fn encode_attributes(
    attributes: &RouteAttributes,
    family: IpFamily,
    export: Export<'_>,
) -> Result<EncodedAttributes, Withheld> {
    let RouteAttributes {
        next_hop: wanted_next_hop,
        local_pref,
        med,
        as_path,
        communities,
        large_communities,
        ext_communities,
        link_bandwidth: bandwidth,
        lowered_because: _,
    } = attributes;
    let session = export.session;
    let next_hop = choose_next_hop(*wanted_next_hop, family, export)?;
    let path = path_to_send(as_path, session);

    // The attributes are sorted by type (RFC 4271 §5).
    let mut writer = AttributeWriter::default();
    writer.put_origin();
    writer.put_as_path(&path, session.four_octet_as);
    if let WireNextHop::V4(address) = next_hop
        && next_hop.is_classic(family)
    {
        writer.put_next_hop(address);
    }
    if let Some(med) = *med {
        writer.put_med(med);
    }
    //= https://www.rfc-editor.org/rfc/rfc4271#section-5.1.5
    //# A BGP speaker MUST NOT include this attribute in UPDATE messages it
    //# sends to external peers
    if let Some(preference) = local_pref_to_send(*local_pref, session) {
        //= https://www.rfc-editor.org/rfc/rfc4271#section-5.1.5
        //# LOCAL_PREF is a well-known attribute that SHALL be included in all UPDATE
        //# messages that a given BGP speaker sends to other internal peers.
        writer.put_local_pref(preference);
    }

    writer.put_communities(communities.iter().copied());
    let mut extended = ext_communities.clone();
    if let Some(bytes_per_second) = *bandwidth {
        extended.insert(link_bandwidth(bytes_per_second, export));
    }
    writer.put_extended_communities(extended.into_iter());

    //= https://www.rfc-editor.org/rfc/rfc6793#section-4.2.2
    //# The NEW BGP speaker MUST also send the AS path information in the
    //# AS4_PATH attribute (encoded with four-octet AS numbers), except for
    //# the case where all of the AS path information is composed of mappable
    //# four-octet AS numbers only.
    //= https://www.rfc-editor.org/rfc/rfc6793#section-4.1
    //# The new attributes, AS4_PATH and AS4_AGGREGATOR, MUST NOT be carried in an
    //# UPDATE message between NEW BGP speakers.
    if !session.four_octet_as && path.iter().any(|asn| u16::try_from(asn.get()).is_err()) {
        writer.put_as4_path(&path);
    }
    writer.put_large_communities(large_communities.iter().copied());

    Ok(EncodedAttributes { next_hop, attributes: writer.finish() })
}

/// What [`encode_attributes`] has encoded, for users.
pub(crate) fn describe(
    attributes: &RouteAttributes,
    encoded: &EncodedAttributes,
    session: &Negotiated,
) -> SentAttributes {
    let (next_hop, link_local_next_hop) = match encoded.next_hop {
        WireNextHop::V4(address) => (address.into(), None),
        WireNextHop::V6(address, link_local) => (address.into(), link_local.map(Into::into)),
    };
    let RouteAttributes { communities, large_communities, ext_communities, .. } = attributes;
    SentAttributes {
        next_hop,
        link_local_next_hop,
        as_path: path_to_send(&attributes.as_path, session).into_iter().map(Asn::get).collect(),
        local_pref: local_pref_to_send(attributes.local_pref, session),
        med: attributes.med,
        communities: communities.iter().map(|value| format!("{}:{}", value >> 16, value & 0xFFFF)).collect(),
        large_communities: large_communities.iter().map(|[global, a, b]| format!("{global}:{a}:{b}")).collect(),
        extended_communities: ext_communities.iter().map(|one| format!("{:#018x}", u64::from_be_bytes(*one))).collect(),
        link_bandwidth: attributes.link_bandwidth,
    }
}

fn local_pref_to_send(local_pref: Option<u32>, session: &Negotiated) -> Option<u32> {
    session.is_internal().then(|| local_pref.unwrap_or(DEFAULT_LOCAL_PREF))
}

fn path_to_send(as_path: &[Asn], session: &Negotiated) -> Vec<Asn> {
    //= https://www.rfc-editor.org/rfc/rfc4271#section-5.1.2
    //# the originating speaker includes its own AS number in a path segment, of
    //# type AS_SEQUENCE, in the AS_PATH attribute of all UPDATE messages sent
    //# to an external peer.
    if session.is_internal() { as_path.to_vec() } else { [&[session.local_as], as_path].concat() }
}

fn choose_next_hop(wanted: NextHop, family: IpFamily, export: Export<'_>) -> Result<WireNextHop, Withheld> {
    //= https://www.rfc-editor.org/rfc/rfc8950#section-4
    //# A BGP speaker MUST only advertise the IPv4 or VPN-IPv4 NLRI with an IPv6
    //# next hop to a BGP peer if the BGP speaker has first ascertained via the BGP
    //# Capability Advertisement that the BGP peer supports the Extended Next Hop
    //# Encoding capability
    let allows_ipv6 = family == IpFamily::V6 || export.session.extended_next_hop;
    let allows_ipv4 = family == IpFamily::V4;

    match wanted {
        NextHop::Own => {
            let ipv4 = if allows_ipv4 { own_ipv4_next_hop(export.own) } else { None };
            let ipv6 = if allows_ipv6 { own_ipv6_next_hop(export.own) } else { None };
            ipv4.or(ipv6).ok_or(Withheld::NoNextHop)
        }
        NextHop::Address(address) if !is_next_hop(address) => Err(Withheld::NoNextHop),
        NextHop::Address(address) => {
            let is_allowed = if address.is_ipv4() { allows_ipv4 } else { allows_ipv6 };
            if is_allowed { Ok(WireNextHop::of(address)) } else { Err(Withheld::NextHopFamily) }
        }
    }
}

fn own_ipv4_next_hop(own: OwnAddresses) -> Option<WireNextHop> {
    own.ipv4.filter(|address| is_next_hop((*address).into())).map(WireNextHop::V4)
}

fn own_ipv6_next_hop(own: OwnAddresses) -> Option<WireNextHop> {
    match own.ipv6 {
        Some(global) if is_next_hop(global.into()) => Some(WireNextHop::V6(global, own.link_local)),
        _ => own.link_local.map(|link_local| WireNextHop::V6(link_local, None)),
    }
}

/// The extended community of draft-ietf-idr-link-bandwidth §2: our AS number in two octets, then bytes per second as a
/// 32-bit float.
fn link_bandwidth(bytes_per_second: u64, export: Export<'_>) -> [u8; 8] {
    // Non-transitive to internal peers, transitive to external ones.
    let kind = if export.session.is_internal() { 0x40 } else { 0x00 };
    let [high, low] = two_octets(export.session.local_as).to_be_bytes();
    #[expect(clippy::cast_precision_loss, reason = "the field is a 32-bit float; a weight keeps its 24 leading bits")]
    let [a, b, c, d] = (bytes_per_second as f32).to_be_bytes();
    [kind, 0x04, high, low, a, b, c, d]
}
