//! Checks received UPDATEs for errors and reads their prefixes. The attributes are not stored.
//!
//! ironlb does not use the peer's routes. But it must still choose one of the three reactions of RFC 7606 to an error:
//! ignore the attribute ("attribute discard"), count the routes as withdrawn ("treat-as-withdraw"), or end the session
//! ("session reset").

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};

use ironlb_model::{IpFamily, Prefix};

use super::attribute::flag;
use super::iana::{attribute as kind, error, family_of, segment, update};
use super::notification::Notification;
use super::reader::Reader;

/// The negotiated values that are needed to read an UPDATE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpdateContext {
    /// True if the peer is in our autonomous system.
    pub internal: bool,
    /// True if AS numbers in AS_PATH have four octets.
    pub four_octet_as: bool,
}

/// The kind of error in an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum AttributeFault {
    /// The length does not match the RFC of the attribute, or the attribute is longer than the rest of the list.
    #[error("has an invalid length")]
    Length,
    /// The Optional bit or the Transitive bit has the wrong value.
    #[error("has invalid flags")]
    Flags,
    #[error("has an invalid value")]
    Value,
    #[error("is repeated")]
    Repeated,
    #[error("is missing")]
    Missing,
    #[error("is not allowed from an external peer")]
    FromExternal,
}

/// An attribute with an error. `attribute` is the attribute type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("the attribute of type {attribute} {fault}")]
pub struct Fault {
    pub attribute: u8,
    pub fault: AttributeFault,
}

/// The result of [`inspect`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspected {
    /// The prefixes that the UPDATE announces.
    pub announced: Vec<Prefix>,
    /// The prefixes that the UPDATE withdraws. After an error, also those that it announces ("treat-as-withdraw" in RFC
    /// 7606).
    pub withdrawn: Vec<Prefix>,
    /// The UPDATE is the End-of-RIB marker of this address family.
    pub end_of_rib: Option<IpFamily>,
    /// The error because of which the announcements count as withdrawals.
    pub treated_as_withdraw: Option<Fault>,
    /// The attributes that were ignored because of an error.
    pub discarded: Vec<Fault>,
}

/// An error that ends the session ("session reset" in RFC 7606).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    #[error("the UPDATE has inconsistent length fields")]
    Lengths,
    /// The UPDATE has MP_REACH_NLRI or MP_UNREACH_NLRI twice.
    #[error("duplicate attribute {0} in the UPDATE")]
    Repeated(u8),
    /// MP_REACH_NLRI or MP_UNREACH_NLRI is invalid, so its prefixes are unknown.
    #[error("malformed attribute {attribute} in the UPDATE")]
    Multiprotocol { attribute: u8, bytes: Vec<u8> },
    /// The attribute is marked as well-known, but ironlb does not know it.
    #[error("unrecognized well-known attribute {attribute} in the UPDATE")]
    WellKnown { attribute: u8, bytes: Vec<u8> },
    #[error("malformed prefix in the UPDATE")]
    Network,
    /// The routes should count as withdrawn, but the UPDATE announces none.
    #[error("attribute {} of the UPDATE is invalid, and there is no prefix to withdraw", .0.attribute)]
    NothingToWithdraw(Fault),
}

impl UpdateError {
    pub(crate) fn notification(&self) -> Notification {
        let (subcode, data) = match self {
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.3
            //# If the Withdrawn Routes Length or Total Attribute Length is too large
            //# (i.e., if Withdrawn Routes Length + Total Attribute Length + 23
            //# exceeds the message Length), then the Error Subcode MUST be set to
            //# Malformed Attribute List.
            Self::Lengths | Self::NothingToWithdraw(_) => (update::MALFORMED_ATTRIBUTE_LIST, Vec::new()),
            //= https://www.rfc-editor.org/rfc/rfc7606#section-3
            //# If the MP_REACH_NLRI attribute or the MP_UNREACH_NLRI [RFC4760]
            //# attribute appears more than once in the UPDATE message, then a
            //# NOTIFICATION message MUST be sent with the Error Subcode "Malformed
            //# Attribute List".
            Self::Repeated(_) => (update::MALFORMED_ATTRIBUTE_LIST, Vec::new()),
            Self::Multiprotocol { bytes, .. } => (update::OPTIONAL_ATTRIBUTE, bytes.clone()),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.3
            //# If any of the well-known mandatory attributes are not recognized,
            //# then the Error Subcode MUST be set to Unrecognized Well-known
            //# Attribute.  The Data field MUST contain the unrecognized attribute
            Self::WellKnown { bytes, .. } => (update::UNRECOGNIZED_WELL_KNOWN, bytes.clone()),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.3
            //# If the field is syntactically incorrect, then the Error Subcode MUST be
            //# set to Invalid Network Field.
            Self::Network => (update::INVALID_NETWORK_FIELD, Vec::new()),
        };
        Notification::new(error::UPDATE, subcode, data)
    }
}

/// Checks an UPDATE and reads its prefixes. `body` is the message without the header.
///
/// # Errors
/// The UPDATE has an error that ends the session (RFC 7606).
pub fn inspect(body: &[u8], context: UpdateContext) -> Result<Inspected, UpdateError> {
    let mut reader = Reader::new(body);
    let withdrawn = reader.read_u16_prefixed().ok_or(UpdateError::Lengths)?;
    let attributes = reader.read_u16_prefixed().ok_or(UpdateError::Lengths)?;
    let announced = read_prefixes(IpFamily::V4, reader.rest())?;
    let withdrawn = read_prefixes(IpFamily::V4, withdrawn)?;

    let mut found = Attributes::new(context);
    found.read(attributes)?;
    found.check_mandatory(!announced.is_empty());

    // The End-of-RIB of IPv4 is an empty UPDATE (RFC 4724 §2).
    let end_of_rib = if !announced.is_empty() || !withdrawn.is_empty() {
        None
    } else if attributes.is_empty() {
        Some(IpFamily::V4)
    } else {
        found.multiprotocol_end_of_rib()
    };

    let mut inspected =
        Inspected { announced, withdrawn, end_of_rib, treated_as_withdraw: found.withdraw, discarded: found.discarded };
    inspected.announced.extend(found.reached);
    inspected.withdrawn.extend(found.unreached);

    if let Some(fault) = inspected.treated_as_withdraw {
        //= https://www.rfc-editor.org/rfc/rfc7606#section-5.2
        //# if any path attribute errors are encountered in such an UPDATE message
        //# and if any encountered error specifies an error-handling approach other
        //# than "attribute discard", then the "session reset" approach MUST be
        //# used.
        if inspected.announced.is_empty() && !found.announces_unknown_family {
            return Err(UpdateError::NothingToWithdraw(fault));
        }
        inspected.withdrawn.append(&mut inspected.announced);
    }
    Ok(inspected)
}

/// Reads prefixes without path identifiers, because our OPEN never offers to receive several paths (RFC 7911).
fn read_prefixes(family: IpFamily, bytes: &[u8]) -> Result<Vec<Prefix>, UpdateError> {
    let mut reader = Reader::new(bytes);
    let mut found = Vec::new();
    while let Some(length) = reader.read_u8() {
        let octets = reader.read_bytes(usize::from(length.div_ceil(8))).ok_or(UpdateError::Network)?;
        let prefix = match family {
            IpFamily::V4 => Prefix::new(Ipv4Addr::from(padded::<4>(octets)?).into(), length),
            IpFamily::V6 => Prefix::new(Ipv6Addr::from(padded::<16>(octets)?).into(), length),
        };
        found.push(prefix.map_err(|_| UpdateError::Network)?.trunc());
    }
    Ok(found)
}

fn padded<const N: usize>(octets: &[u8]) -> Result<[u8; N], UpdateError> {
    let mut address = [0; N];
    address.get_mut(..octets.len()).ok_or(UpdateError::Network)?.copy_from_slice(octets);
    Ok(address)
}

enum Treatment {
    Withdraw(AttributeFault),
    Discard(AttributeFault),
}

use AttributeFault::{Flags, FromExternal, Length, Missing, Repeated, Value};
use Treatment::{Discard, Withdraw};

/// One attribute of an UPDATE, before any check.
struct RawAttribute<'a> {
    flags: u8,
    number: u8,
    value: &'a [u8],
    /// The header and the value, which a NOTIFICATION quotes.
    bytes: &'a [u8],
}

impl RawAttribute<'_> {
    fn multiprotocol_error(&self) -> UpdateError {
        UpdateError::Multiprotocol { attribute: self.number, bytes: self.bytes.to_vec() }
    }
}

/// The result of reading the attributes of an UPDATE.
struct Attributes {
    context: UpdateContext,
    seen: BTreeSet<u8>,
    /// The prefixes of MP_REACH_NLRI.
    reached: Vec<Prefix>,
    announces_unknown_family: bool,
    /// The prefixes of MP_UNREACH_NLRI.
    unreached: Vec<Prefix>,
    unreached_family: Option<IpFamily>,
    withdraw: Option<Fault>,
    discarded: Vec<Fault>,
}

impl Attributes {
    const fn new(context: UpdateContext) -> Self {
        Self {
            context,
            seen: BTreeSet::new(),
            reached: Vec::new(),
            announces_unknown_family: false,
            unreached: Vec::new(),
            unreached_family: None,
            withdraw: None,
            discarded: Vec::new(),
        }
    }

    /// Records an error. Of the errors that withdraw the routes, the first one is kept, because the operator needs it.
    fn record_fault(&mut self, attribute: u8, treatment: Treatment) {
        match treatment {
            Withdraw(fault) => {
                self.withdraw.get_or_insert(Fault { attribute, fault });
            }
            Discard(fault) => self.discarded.push(Fault { attribute, fault }),
        }
    }

    fn read(&mut self, bytes: &[u8]) -> Result<(), UpdateError> {
        let mut reader = Reader::new(bytes);
        //= https://www.rfc-editor.org/rfc/rfc4271#section-5
        //# The receiver of an UPDATE message MUST be prepared to handle path attributes
        //# within UPDATE messages that are out of order.
        while !reader.is_empty() {
            let start = reader.rest();
            let Some([flags, number]) = reader.take() else {
                // The type is unknown here. No attribute has type 0.
                self.record_fault(0, Withdraw(Length));
                return Ok(());
            };

            let value =
                if flags & flag::EXTENDED == 0 { reader.read_u8_prefixed() } else { reader.read_u16_prefixed() };
            let Some(value) = value else {
                if is_multiprotocol(number) {
                    return Err(UpdateError::Multiprotocol { attribute: number, bytes: start.to_vec() });
                }
                //= https://www.rfc-editor.org/rfc/rfc7606#section-4
                //# the Total Attribute Length MUST be relied upon to enable the beginning
                //# of the NLRI field to be located.
                self.record_fault(number, Withdraw(Length));
                return Ok(());
            };

            let length = start.len().saturating_sub(reader.rest().len());
            let bytes = start.get(..length).unwrap_or(start);
            self.read_attribute(&RawAttribute { flags, number, value, bytes })?;
        }
        Ok(())
    }

    fn read_attribute(&mut self, attribute: &RawAttribute<'_>) -> Result<(), UpdateError> {
        let RawAttribute { flags, number, value, bytes } = *attribute;
        let is_first = self.seen.insert(number);
        if !is_first {
            if is_multiprotocol(number) {
                return Err(UpdateError::Repeated(number));
            }
            //= https://www.rfc-editor.org/rfc/rfc7606#section-3
            //# If any other attribute (whether recognized or unrecognized) appears
            //# more than once in an UPDATE message, then all the occurrences of the
            //# attribute other than the first one SHALL be discarded and the UPDATE
            //# message will continue to be processed.
            self.record_fault(number, Discard(Repeated));
            return Ok(());
        }

        let Some(expected) = expected_flags(number) else {
            // An unknown attribute is allowed only if it is optional.
            if flags & flag::OPTIONAL == 0 {
                return Err(UpdateError::WellKnown { attribute: number, bytes: bytes.to_vec() });
            }
            return Ok(());
        };
        let has_valid_flags = flags & (flag::OPTIONAL | flag::TRANSITIVE) == expected;

        if is_multiprotocol(number) {
            //= https://www.rfc-editor.org/rfc/rfc7606#section-5.3
            //# the MP_REACH_NLRI or MP_UNREACH_NLRI attribute of an update SHALL be
            //# considered to be incorrect if any of the following are true:
            if !has_valid_flags {
                return Err(attribute.multiprotocol_error());
            }
            return self.read_multiprotocol(attribute);
        }

        if !has_valid_flags {
            //= https://www.rfc-editor.org/rfc/rfc7606#section-3
            //# If the value of either the Optional or Transitive bits in the
            //# Attribute Flags is in conflict with their specified values, then the
            //# attribute MUST be treated as malformed and the "treat-as-withdraw"
            //# approach used, unless the specification for the attribute mandates
            //# different handling for incorrect Attribute Flags.
            self.record_fault(number, Withdraw(Flags));
        } else if let Err(treatment) = check_value(number, value, self.context) {
            self.record_fault(number, treatment);
        }
        Ok(())
    }

    /// Reads the prefixes of MP_REACH_NLRI or MP_UNREACH_NLRI. Ignores prefixes of unknown address families.
    fn read_multiprotocol(&mut self, attribute: &RawAttribute<'_>) -> Result<(), UpdateError> {
        let mut reader = Reader::new(attribute.value);
        let afi = reader.read_u16().ok_or_else(|| attribute.multiprotocol_error())?;
        let safi = reader.read_u8().ok_or_else(|| attribute.multiprotocol_error())?;
        let family = family_of(afi, safi);

        if attribute.number == kind::MP_REACH_NLRI {
            skip_next_hop(&mut reader, family).ok_or_else(|| attribute.multiprotocol_error())?;
            match family {
                Some(family) => self.reached = read_prefixes(family, reader.rest())?,
                None => self.announces_unknown_family = true,
            }
        } else if let Some(family) = family {
            self.unreached = read_prefixes(family, reader.rest())?;
            self.unreached_family = Some(family);
        }
        Ok(())
    }

    /// The family of MP_UNREACH_NLRI, if this attribute is empty and the only one (RFC 4724 §2).
    fn multiprotocol_end_of_rib(&self) -> Option<IpFamily> {
        if self.seen.len() == 1 && self.unreached.is_empty() { self.unreached_family } else { None }
    }

    //= https://www.rfc-editor.org/rfc/rfc7606#section-3
    //# If any of the well-known mandatory attributes are not present in an
    //# UPDATE message, then "treat-as-withdraw" MUST be used.
    fn check_mandatory(&mut self, has_nlri: bool) {
        if !has_nlri && self.reached.is_empty() {
            return;
        }

        let mandatory = [
            (kind::ORIGIN, true),
            (kind::AS_PATH, true),
            (kind::NEXT_HOP, has_nlri),
            (kind::LOCAL_PREF, self.context.internal),
        ];
        for (number, is_needed) in mandatory {
            if is_needed && !self.seen.contains(&number) {
                self.record_fault(number, Withdraw(Missing));
            }
        }
    }
}

const fn is_multiprotocol(number: u8) -> bool {
    matches!(number, kind::MP_REACH_NLRI | kind::MP_UNREACH_NLRI)
}

/// Skips the next hop of MP_REACH_NLRI and the reserved byte after it. `None` if they are malformed.
fn skip_next_hop(reader: &mut Reader<'_>, family: Option<IpFamily>) -> Option<()> {
    let next_hop = reader.read_u8_prefixed()?;
    let _reserved = reader.read_u8()?;

    //= https://www.rfc-editor.org/rfc/rfc7606#section-7.11
    //# If the Length of Next Hop Network Address field of the MP_REACH
    //# attribute is inconsistent with that which was expected, the attribute
    //# is considered malformed.
    let has_valid_length = match family {
        Some(IpFamily::V4) => matches!(next_hop.len(), 4 | 16 | 32),
        Some(IpFamily::V6) => matches!(next_hop.len(), 16 | 32),
        None => true,
    };
    has_valid_length.then_some(())
}

/// The valid flags of a known attribute. `None` if the attribute is unknown.
const fn expected_flags(number: u8) -> Option<u8> {
    Some(match number {
        kind::ORIGIN | kind::AS_PATH | kind::NEXT_HOP | kind::LOCAL_PREF | kind::ATOMIC_AGGREGATE => flag::TRANSITIVE,
        kind::MULTI_EXIT_DISC
        | kind::ORIGINATOR_ID
        | kind::CLUSTER_LIST
        | kind::MP_REACH_NLRI
        | kind::MP_UNREACH_NLRI => flag::OPTIONAL,
        kind::AGGREGATOR
        | kind::COMMUNITIES
        | kind::EXTENDED_COMMUNITIES
        | kind::AS4_PATH
        | kind::AS4_AGGREGATOR
        | kind::LARGE_COMMUNITY => flag::OPTIONAL | flag::TRANSITIVE,
        _ => return None,
    })
}

/// Checks the value of an attribute: RFC 7606 §7, RFC 8092 §6 for large communities, RFC 6793 §6 for AS4_PATH and
/// AS4_AGGREGATOR.
fn check_value(number: u8, value: &[u8], context: UpdateContext) -> Result<(), Treatment> {
    let length = value.len();
    match number {
        kind::ORIGIN => {
            require(length == 1, Withdraw(Length))?;
            require(value.first().is_some_and(|origin| *origin <= 2), Withdraw(Value))
        }
        kind::AS_PATH => require(is_valid_path(value, context.four_octet_as, context.internal), Withdraw(Value)),
        kind::NEXT_HOP | kind::MULTI_EXIT_DISC => require(length == 4, Withdraw(Length)),
        //= https://www.rfc-editor.org/rfc/rfc7606#section-7.5
        //# if the LOCAL_PREF attribute is received from an external neighbor, it
        //# SHALL be discarded using the approach of "attribute discard"
        kind::LOCAL_PREF | kind::ORIGINATOR_ID | kind::CLUSTER_LIST if !context.internal => Err(Discard(FromExternal)),
        kind::LOCAL_PREF | kind::ORIGINATOR_ID => require(length == 4, Withdraw(Length)),
        kind::CLUSTER_LIST | kind::COMMUNITIES => require(is_multiple(length, 4), Withdraw(Length)),
        kind::EXTENDED_COMMUNITIES => require(is_multiple(length, 8), Withdraw(Length)),
        kind::LARGE_COMMUNITY => require(is_multiple(length, 12), Withdraw(Length)),
        kind::ATOMIC_AGGREGATE => require(length == 0, Discard(Length)),
        kind::AGGREGATOR => {
            // An AS number other than zero, then an IPv4 address.
            let octets = if context.four_octet_as { 4 } else { 2 };
            require(length == octets + 4, Discard(Length))?;
            require(value.iter().take(octets).any(|octet| *octet != 0), Discard(Value))
        }
        // Not allowed if both speakers support AS numbers of four octets. Otherwise an invalid one is ignored (RFC 6793
        // §6).
        kind::AS4_PATH => {
            require(!context.four_octet_as && is_valid_path(value, true, context.internal), Discard(Value))
        }
        kind::AS4_AGGREGATOR => require(!context.four_octet_as && length == 8, Discard(Length)),
        _ => Ok(()),
    }
}

fn require(holds: bool, otherwise: Treatment) -> Result<(), Treatment> {
    if holds { Ok(()) } else { Err(otherwise) }
}

const fn is_multiple(length: usize, unit: usize) -> bool {
    length != 0 && length.is_multiple_of(unit)
}

/// True if `value` is a valid AS_PATH (RFC 4271). It must not contain AS 0 (RFC 7607). From an external peer, it must
/// not contain segments of a confederation (RFC 5065 §5.3).
fn is_valid_path(value: &[u8], four_octets: bool, internal: bool) -> bool {
    let mut reader = Reader::new(value);
    while let Some(kind) = reader.read_u8() {
        let is_allowed = match kind {
            segment::AS_SET | segment::AS_SEQUENCE => true,
            segment::AS_CONFED_SEQUENCE | segment::AS_CONFED_SET => internal,
            _ => false,
        };
        let Some(count) = reader.read_u8() else { return false };
        if !is_allowed || count == 0 {
            return false;
        }

        for _ in 0..count {
            let number = if four_octets { reader.read_u32() } else { reader.read_u16().map(u32::from) };
            //= https://www.rfc-editor.org/rfc/rfc7607#section-2
            //# An UPDATE message that contains the AS number zero in the AS_PATH or
            //# AGGREGATOR attribute MUST be considered as malformed and be handled
            //# by the procedures specified in [RFC7606].
            if number.is_none_or(|number| number == 0) {
                return false;
            }
        }
    }
    true
}

#[cfg(test)]
mod tests;
