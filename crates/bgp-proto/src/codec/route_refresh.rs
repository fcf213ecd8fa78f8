//! ROUTE-REFRESH: requests all routes again, or marks the beginning and the end of the answer (RFC 2918, RFC 7313).

use super::frame::{MessageKind, emit};
use super::iana::{error, refresh};
use super::notification::Notification;

/// The message subtype of a ROUTE-REFRESH.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefreshKind {
    /// Requests all routes again.
    Request,
    /// Beginning of route refresh (BoRR).
    Begin,
    /// End of route refresh (EoRR).
    End,
    /// An unknown subtype.
    Other(u8),
}

/// A ROUTE-REFRESH.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouteRefresh {
    /// The address family.
    pub afi: u16,
    /// The subsequent address family.
    pub safi: u8,
    /// The message subtype.
    pub kind: RefreshKind,
}

/// The length of a ROUTE-REFRESH does not match its subtype.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid ROUTE-REFRESH message length {}", message.len())]
pub struct RefreshError {
    message: Vec<u8>,
}

impl RefreshError {
    fn new(body: &[u8]) -> Self {
        Self { message: emit(MessageKind::RouteRefresh, body) }
    }

    pub(crate) fn notification(&self) -> Notification {
        //= https://www.rfc-editor.org/rfc/rfc7313#section-5
        //# then the BGP speaker MUST send a NOTIFICATION message with the Error
        //# Code of "ROUTE-REFRESH Message Error" and the subcode of "Invalid
        //# Message Length".  The Data field of the NOTIFICATION message MUST
        //# contain the complete ROUTE-REFRESH message.
        Notification::new(error::ROUTE_REFRESH, refresh::INVALID_LENGTH, self.message.clone())
    }
}

impl RouteRefresh {
    /// Decodes a ROUTE-REFRESH. `body` is the message without the header. An outbound route filter (RFC 5291) may
    /// follow a request. It is ignored, because our OPEN does not offer that capability.
    ///
    /// # Errors
    /// The message is too short, or a BoRR or EoRR is too long.
    pub fn decode(body: &[u8]) -> Result<Self, RefreshError> {
        let [afi_high, afi_low, kind, safi, ref rest @ ..] = *body else {
            return Err(RefreshError::new(body));
        };

        let kind = match kind {
            0 => RefreshKind::Request,
            1 => RefreshKind::Begin,
            2 => RefreshKind::End,
            //= https://www.rfc-editor.org/rfc/rfc7313#section-5
            //# When the BGP speaker receives a ROUTE-REFRESH message with a "Message
            //# Subtype" field other than 0, 1, or 2, it MUST ignore the received
            //# ROUTE-REFRESH message.
            other => RefreshKind::Other(other),
        };
        if matches!(kind, RefreshKind::Begin | RefreshKind::End) && !rest.is_empty() {
            return Err(RefreshError::new(body));
        }

        Ok(Self { afi: u16::from_be_bytes([afi_high, afi_low]), safi, kind })
    }

    /// Returns the message with its header.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let kind = match self.kind {
            RefreshKind::Request => 0,
            RefreshKind::Begin => 1,
            RefreshKind::End => 2,
            RefreshKind::Other(number) => number,
        };
        let [high, low] = self.afi.to_be_bytes();
        emit(MessageKind::RouteRefresh, &[high, low, kind, self.safi])
    }
}
