//! The header of messages. It gives the length of each message in the stream.

use super::iana::message;

/// The length of the header: marker, length and type (RFC 4271 §4.1).
pub(crate) const HEADER_LEN: usize = 19;

/// The longest message in bytes (RFC 4271 §4.1).
pub const MAX_MESSAGE_LEN: u16 = 4096;

const MARKER: [u8; 16] = [0xff; 16];

/// The type of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageKind {
    /// OPEN.
    Open,
    /// UPDATE.
    Update,
    /// NOTIFICATION.
    Notification,
    /// KEEPALIVE.
    Keepalive,
    /// ROUTE-REFRESH.
    RouteRefresh,
}

impl MessageKind {
    /// All types, in the order of their numbers.
    pub const ALL: [Self; 5] = [Self::Open, Self::Update, Self::Notification, Self::Keepalive, Self::RouteRefresh];

    /// The type field in the header.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Open => message::OPEN,
            Self::Update => message::UPDATE,
            Self::Notification => message::NOTIFICATION,
            Self::Keepalive => message::KEEPALIVE,
            Self::RouteRefresh => message::ROUTE_REFRESH,
        }
    }

    /// The name in metric labels.
    #[must_use]
    pub const fn category(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Update => "update",
            Self::Notification => "notification",
            Self::Keepalive => "keepalive",
            Self::RouteRefresh => "route-refresh",
        }
    }

    /// The index in [`MessageKind::ALL`], for one counter for each type.
    #[must_use]
    pub const fn index(self) -> usize {
        self as usize
    }

    /// The type of an encoded message. The last byte of the header has it.
    #[must_use]
    pub fn of_message(message: &[u8]) -> Option<Self> {
        Self::from_number(*message.get(HEADER_LEN - 1)?)
    }

    fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.number() == number)
    }

    const fn min_len(self) -> u16 {
        match self {
            Self::Open => 29,
            Self::Update | Self::RouteRefresh => 23,
            Self::Notification => 21,
            Self::Keepalive => 19,
        }
    }

    const fn max_len(self) -> u16 {
        match self {
            Self::Keepalive => 19,
            Self::Open | Self::Update | Self::Notification | Self::RouteRefresh => MAX_MESSAGE_LEN,
        }
    }
}

/// One message of the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    pub kind: MessageKind,
    pub body: &'a [u8],
    /// The length of the message in bytes, with its header.
    pub len: usize,
}

/// An invalid header. The rest of the stream cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    #[error("the marker in the message header is not all ones")]
    NotSynchronized,
    #[error("invalid length {0} in the message header")]
    BadLength(u16),
    #[error("unknown type {0} in the message header")]
    BadType(u8),
}

/// Returns the first message of a stream. `None` if it is incomplete.
///
/// # Errors
/// The header is invalid. It is checked before the body has arrived, so ironlb never waits for a body that is too long.
pub fn split(stream: &[u8]) -> Result<Option<Frame<'_>>, HeaderError> {
    let marker = stream.iter().take(MARKER.len());
    if marker.zip(MARKER).any(|(byte, wanted)| *byte != wanted) {
        return Err(HeaderError::NotSynchronized);
    }

    let Some((&[.., high, low, number], rest)) = stream.split_first_chunk::<HEADER_LEN>() else {
        return Ok(None);
    };
    let length = u16::from_be_bytes([high, low]);
    if usize::from(length) < HEADER_LEN || length > MAX_MESSAGE_LEN {
        return Err(HeaderError::BadLength(length));
    }

    let kind = MessageKind::from_number(number).ok_or(HeaderError::BadType(number))?;
    if length < kind.min_len() || length > kind.max_len() {
        return Err(HeaderError::BadLength(length));
    }

    let len = usize::from(length);
    Ok(rest.get(..len.saturating_sub(HEADER_LEN)).map(|body| Frame { kind, body, len }))
}

/// Adds the header. A body that is too long is cut, which happens only to the data of a NOTIFICATION.
pub(super) fn emit(kind: MessageKind, body: &[u8]) -> Vec<u8> {
    let longest = usize::from(MAX_MESSAGE_LEN).saturating_sub(HEADER_LEN);
    let body = body.get(..longest).unwrap_or(body);
    let length = u16::try_from(HEADER_LEN.saturating_add(body.len())).unwrap_or(MAX_MESSAGE_LEN);

    let mut bytes = Vec::with_capacity(usize::from(length));
    //= https://www.rfc-editor.org/rfc/rfc4271#section-4.1
    //# it MUST be set to all ones.
    bytes.extend(MARKER);
    bytes.extend(length.to_be_bytes());
    bytes.push(kind.number());
    bytes.extend(body);
    bytes
}

/// Returns a KEEPALIVE.
#[must_use]
pub fn keepalive() -> Vec<u8> {
    emit(MessageKind::Keepalive, &[])
}
