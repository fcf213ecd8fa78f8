//! OPEN: the peer's AS number, BGP Identifier, hold time and capabilities.

use super::capability::Capability;
use super::frame::{MessageKind, emit};
use super::iana::{error, open};
use super::notification::Notification;
use super::reader::Reader;

const VERSION: u8 = 4;

/// The optional parameter that holds capabilities (RFC 5492 §4).
const CAPABILITIES: u8 = 2;

/// If the first parameter has this type, lengths have two octets (RFC 9072 §2).
const EXTENDED_LENGTH: u8 = 255;

/// An OPEN (RFC 4271 §4.2). Its values are not checked yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Open {
    /// The AS number in two octets.
    pub my_as: u16,
    /// The proposed hold time, in seconds.
    pub hold_time: u16,
    /// The BGP Identifier.
    pub identifier: u32,
    /// All capabilities, in the order of the message.
    pub capabilities: Vec<Capability>,
}

/// Why an OPEN cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The message is shorter than its fixed fields, or its lengths contradict each other.
    #[error("the OPEN has inconsistent length fields")]
    Malformed,
    #[error("the peer's OPEN has BGP version {0}, but ironlb only supports version 4")]
    Version(u8),
    #[error("the peer's OPEN has an unsupported optional parameter (type {0})")]
    Parameter(u8),
}

impl OpenError {
    pub(crate) fn notification(self) -> Notification {
        match self {
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
            //# If one of the Optional Parameters in the OPEN message is recognized,
            //# but is malformed, then the Error Subcode MUST be set to 0
            //# (Unspecific).
            Self::Malformed => Notification::new(error::OPEN, open::UNSPECIFIC, Vec::new()),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
            //# If the version number in the Version field of the received OPEN
            //# message is not supported, then the Error Subcode MUST be set to
            //# Unsupported Version Number.  The Data field is a 2-octet unsigned
            //# integer, which indicates the largest, locally-supported version
            //# number
            Self::Version(_) => Notification::new(error::OPEN, open::UNSUPPORTED_VERSION, vec![0, VERSION]),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
            //# If one of the Optional Parameters in the OPEN message is not
            //# recognized, then the Error Subcode MUST be set to Unsupported
            //# Optional Parameters.
            Self::Parameter(_) => Notification::new(error::OPEN, open::UNSUPPORTED_PARAMETER, Vec::new()),
        }
    }
}

impl Open {
    /// Decodes an OPEN. `body` is the message without the header.
    ///
    /// # Errors
    /// The lengths are wrong, a parameter is unknown, or the BGP version is not 4.
    pub fn decode(body: &[u8]) -> Result<Self, OpenError> {
        let mut reader = Reader::new(body);
        let version = reader.read_u8().ok_or(OpenError::Malformed)?;
        if version != VERSION {
            return Err(OpenError::Version(version));
        }

        let my_as = reader.read_u16().ok_or(OpenError::Malformed)?;
        let hold_time = reader.read_u16().ok_or(OpenError::Malformed)?;
        let identifier = reader.read_u32().ok_or(OpenError::Malformed)?;
        let (parameters, wide) = read_parameters(&mut reader).ok_or(OpenError::Malformed)?;
        let capabilities = read_capabilities(parameters, wide)?;
        Ok(Self { my_as, hold_time, identifier, capabilities })
    }

    /// Returns the message with its header.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut body = vec![VERSION];
        body.extend(self.my_as.to_be_bytes());
        body.extend(self.hold_time.to_be_bytes());
        body.extend(self.identifier.to_be_bytes());

        let mut capabilities = Vec::new();
        for capability in &self.capabilities {
            let (number, value) = capability.to_wire();
            let length = u8::try_from(value.len()).unwrap_or(u8::MAX);
            capabilities.extend([number, length]);
            capabilities.extend(value.iter().take(usize::from(length)));
        }

        body.extend(parameters_header(capabilities.len()));
        body.extend(capabilities);
        emit(MessageKind::Open, &body)
    }
}

/// The bytes before the capabilities: the length of all parameters, then the type and the length of the only parameter.
fn parameters_header(capabilities_len: usize) -> Vec<u8> {
    if capabilities_len == 0 {
        return vec![0];
    }

    // Use the short form if the capabilities fit into it (RFC 9072 §2). Old speakers know only this form.
    if let Ok(length) = u8::try_from(capabilities_len)
        && let Some(total) = length.checked_add(2)
    {
        return vec![total, CAPABILITIES, length];
    }

    let length = u16::try_from(capabilities_len).unwrap_or(u16::MAX);
    let total = length.saturating_add(3);
    let mut header = vec![EXTENDED_LENGTH, EXTENDED_LENGTH];
    header.extend(total.to_be_bytes());
    header.push(CAPABILITIES);
    header.extend(length.to_be_bytes());
    header
}

/// Reads the bytes of the parameters, which end the message. The `bool` is true if the parameters have lengths of two
/// octets.
fn read_parameters<'a>(reader: &mut Reader<'a>) -> Option<(&'a [u8], bool)> {
    let length = reader.read_u8()?;
    //= https://www.rfc-editor.org/rfc/rfc9072#section-2
    //# If the value of the "Non-Ext OP Type" field is 255, then the encoding
    //# described above is used for the Optional Parameters length
    //= https://www.rfc-editor.org/rfc/rfc9072#section-2
    //# an implementation MUST accept an OPEN message that uses the encoding of this
    //# specification even if the length of the Optional Parameters is 255 or less.
    let wide = length != 0 && reader.rest().first() == Some(&EXTENDED_LENGTH);

    let parameters = if wide {
        let _extended_length_type = reader.read_u8()?;
        reader.read_u16_prefixed()?
    } else {
        reader.read_bytes(usize::from(length))?
    };
    reader.is_empty().then_some((parameters, wide))
}

fn read_capabilities(parameters: &[u8], wide: bool) -> Result<Vec<Capability>, OpenError> {
    let mut reader = Reader::new(parameters);
    let mut capabilities = Vec::new();
    while let Some(kind) = reader.read_u8() {
        let value = if wide { reader.read_u16_prefixed() } else { reader.read_u8_prefixed() };
        let value = value.ok_or(OpenError::Malformed)?;
        if kind != CAPABILITIES {
            return Err(OpenError::Parameter(kind));
        }

        //= https://www.rfc-editor.org/rfc/rfc5492#section-4
        //# a BGP speaker MUST be prepared to accept such multiple instances.
        let mut inside = Reader::new(value);
        while let Some(number) = inside.read_u8() {
            let value = inside.read_u8_prefixed().ok_or(OpenError::Malformed)?;
            capabilities.push(Capability::from_wire(number, value));
        }
    }
    Ok(capabilities)
}

#[cfg(test)]
mod tests;
