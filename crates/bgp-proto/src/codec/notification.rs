//! NOTIFICATION: the error code, the subcode and their names.

use std::fmt;

use super::frame::{HeaderError, MessageKind, emit};
use super::iana::{cease, error, fsm, header, open, refresh, update};
use super::reader::Reader;

/// The longest text of RFC 9003, in bytes. The length field has one byte.
const MAX_SHUTDOWN_TEXT: usize = 255;

/// A NOTIFICATION (RFC 4271 §4.5).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notification {
    /// The error code.
    pub code: u8,
    /// The subcode.
    pub subcode: u8,
    /// The data. Code and subcode define its meaning.
    pub data: Vec<u8>,
}

impl Notification {
    /// Returns a NOTIFICATION with these fields.
    #[must_use]
    pub const fn new(code: u8, subcode: u8, data: Vec<u8>) -> Self {
        Self { code, subcode, data }
    }

    /// Returns a Cease with this subcode and no data.
    #[must_use]
    pub const fn cease(subcode: u8) -> Self {
        Self::new(error::CEASE, subcode, Vec::new())
    }

    /// Returns a Cease with a text, for administrative shutdown or reset (RFC 9003 §2). The text has at most 255 bytes
    /// of UTF-8. A longer text is cut between two characters. An empty text is not sent.
    #[must_use]
    pub fn shutdown(subcode: u8, text: &str) -> Self {
        let text = truncate_text(text);
        let mut data = Vec::new();
        if !text.is_empty() {
            data.push(u8::try_from(text.len()).unwrap_or(u8::MAX));
            data.extend(text.as_bytes());
        }
        Self::new(error::CEASE, subcode, data)
    }

    /// Returns a hard reset that contains this NOTIFICATION. After a hard reset, the peer removes our routes (RFC 8538
    /// §3.1).
    pub(crate) fn hard_reset(&self) -> Self {
        // RFC 8538 §3.1: the data of a hard reset is the code, the subcode and the data of the inner NOTIFICATION.
        let mut data = vec![self.code, self.subcode];
        data.extend(&self.data);
        Self::new(error::CEASE, cease::HARD_RESET, data)
    }

    /// True if this is a hard reset: the receiver removes the routes, even if both sides keep routes after a
    /// NOTIFICATION.
    pub(crate) const fn is_hard_reset(&self) -> bool {
        self.code == error::CEASE && self.subcode == cease::HARD_RESET
    }

    /// The NOTIFICATION inside a hard reset. Any other NOTIFICATION is returned unchanged.
    #[must_use]
    pub fn inner(&self) -> Self {
        match (self.is_hard_reset(), self.data.as_slice()) {
            (true, [code, subcode, data @ ..]) => Self::new(*code, *subcode, data.to_vec()),
            _ => self.clone(),
        }
    }

    /// The text of RFC 9003, if there is one. Invalid UTF-8 is replaced and control characters are removed.
    pub(crate) fn shutdown_text(&self) -> Option<String> {
        let inner = self.inner();
        if inner.code != error::CEASE
            || !matches!(inner.subcode, cease::ADMINISTRATIVE_SHUTDOWN | cease::ADMINISTRATIVE_RESET)
        {
            return None;
        }

        let text = Reader::new(&inner.data).read_u8_prefixed().filter(|text| !text.is_empty())?;
        //= https://www.rfc-editor.org/rfc/rfc9003#section-2
        //# A receiving BGP speaker MUST NOT interpret invalid UTF-8 sequences.
        Some(String::from_utf8_lossy(text).chars().filter(|c| !c.is_control()).collect())
    }

    /// Decodes a NOTIFICATION. `body` is the message without the header. `None` if code or subcode is missing.
    #[must_use]
    pub fn decode(body: &[u8]) -> Option<Self> {
        match body {
            [code, subcode, data @ ..] => Some(Self::new(*code, *subcode, data.to_vec())),
            _ => None,
        }
    }

    /// Returns the message with its header. If it is longer than 4,096 bytes, the end of the data is left out.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut body = vec![self.code, self.subcode];
        body.extend(&self.data);
        emit(MessageKind::Notification, &body)
    }

    /// The names of code and subcode in IANA's registry. Unknown ones stay numbers.
    pub(crate) fn names(&self) -> String {
        let code = match self.code {
            error::HEADER => "Message Header Error",
            error::OPEN => "OPEN Message Error",
            error::UPDATE => "UPDATE Message Error",
            error::HOLD_TIMER => "Hold Timer Expired",
            error::FSM => "Finite State Machine Error",
            error::CEASE => "Cease",
            error::ROUTE_REFRESH => "ROUTE-REFRESH Message Error",
            error::SEND_HOLD_TIMER => "Send Hold Timer Expired",
            other => return format!("error {other}/{}", self.subcode),
        };

        match subcode_name(self.code, self.subcode) {
            Some(name) => format!("{code}/{name}"),
            None if self.subcode == 0 => code.to_owned(),
            None => format!("{code}/{}", self.subcode),
        }
    }
}

impl HeaderError {
    pub(crate) fn notification(self) -> Notification {
        match self {
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.1
            //# If the Marker field of the message header is not as expected, then
            //# a synchronization error has occurred and the Error Subcode MUST be
            //# set to Connection Not Synchronized.
            Self::NotSynchronized => Notification::new(error::HEADER, header::NOT_SYNCHRONIZED, Vec::new()),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.1
            //# then the Error Subcode MUST be set to Bad Message Length.  The Data
            //# field MUST contain the erroneous Length field.
            Self::BadLength(length) => {
                Notification::new(error::HEADER, header::BAD_LENGTH, length.to_be_bytes().to_vec())
            }
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.1
            //# If the Type field of the message header is not recognized, then the
            //# Error Subcode MUST be set to Bad Message Type.  The Data field MUST
            //# contain the erroneous Type field.
            Self::BadType(kind) => Notification::new(error::HEADER, header::BAD_TYPE, vec![kind]),
        }
    }
}

impl fmt::Display for Notification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names())?;
        if self.is_hard_reset() {
            write!(f, " ({})", self.inner().names())?;
        }
        match self.shutdown_text() {
            Some(text) => write!(f, ": {text}"),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Notification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Notification({}/{} {:02x?})", self.code, self.subcode, self.data)
    }
}

/// Cuts the text to at most 255 bytes, between two characters.
fn truncate_text(text: &str) -> &str {
    //= https://www.rfc-editor.org/rfc/rfc9003#section-2
    //# To support international characters, the Shutdown Communication field MUST
    //# be encoded using UTF-8.
    text.get(..text.floor_char_boundary(MAX_SHUTDOWN_TEXT)).unwrap_or_default()
}

const fn subcode_name(code: u8, subcode: u8) -> Option<&'static str> {
    Some(match (code, subcode) {
        (error::HEADER, header::NOT_SYNCHRONIZED) => "Connection Not Synchronized",
        (error::HEADER, header::BAD_LENGTH) => "Bad Message Length",
        (error::HEADER, header::BAD_TYPE) => "Bad Message Type",
        (error::OPEN, open::UNSUPPORTED_VERSION) => "Unsupported Version Number",
        (error::OPEN, open::BAD_PEER_AS) => "Bad Peer AS",
        (error::OPEN, open::BAD_IDENTIFIER) => "Bad BGP Identifier",
        (error::OPEN, open::UNSUPPORTED_PARAMETER) => "Unsupported Optional Parameter",
        (error::OPEN, open::UNACCEPTABLE_HOLD_TIME) => "Unacceptable Hold Time",
        (error::OPEN, open::UNSUPPORTED_CAPABILITY) => "Unsupported Capability",
        (error::OPEN, 11) => "Role Mismatch",
        (error::UPDATE, update::MALFORMED_ATTRIBUTE_LIST) => "Malformed Attribute List",
        (error::UPDATE, update::UNRECOGNIZED_WELL_KNOWN) => "Unrecognized Well-known Attribute",
        (error::UPDATE, 3) => "Missing Well-known Attribute",
        (error::UPDATE, 4) => "Attribute Flags Error",
        (error::UPDATE, 5) => "Attribute Length Error",
        (error::UPDATE, 6) => "Invalid ORIGIN Attribute",
        (error::UPDATE, 8) => "Invalid NEXT_HOP Attribute",
        (error::UPDATE, update::OPTIONAL_ATTRIBUTE) => "Optional Attribute Error",
        (error::UPDATE, update::INVALID_NETWORK_FIELD) => "Invalid Network Field",
        (error::UPDATE, 11) => "Malformed AS_PATH",
        (error::FSM, fsm::OPEN_SENT) => "Receive Unexpected Message in OpenSent State",
        (error::FSM, fsm::OPEN_CONFIRM) => "Receive Unexpected Message in OpenConfirm State",
        (error::FSM, fsm::ESTABLISHED) => "Receive Unexpected Message in Established State",
        (error::CEASE, cease::MAXIMUM_PREFIXES) => "Maximum Number of Prefixes Reached",
        (error::CEASE, cease::ADMINISTRATIVE_SHUTDOWN) => "Administrative Shutdown",
        (error::CEASE, cease::PEER_DECONFIGURED) => "Peer De-configured",
        (error::CEASE, cease::ADMINISTRATIVE_RESET) => "Administrative Reset",
        (error::CEASE, cease::CONNECTION_REJECTED) => "Connection Rejected",
        (error::CEASE, cease::OTHER_CONFIGURATION_CHANGE) => "Other Configuration Change",
        (error::CEASE, cease::COLLISION_RESOLUTION) => "Connection Collision Resolution",
        (error::CEASE, cease::OUT_OF_RESOURCES) => "Out of Resources",
        (error::CEASE, cease::HARD_RESET) => "Hard Reset",
        (error::CEASE, cease::BFD_DOWN) => "BFD Down",
        (error::ROUTE_REFRESH, refresh::INVALID_LENGTH) => "Invalid Message Length",
        _ => return None,
    })
}

#[cfg(test)]
mod tests;
