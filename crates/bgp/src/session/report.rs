use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_bgp_proto::codec::iana::error;
use ironlb_bgp_proto::codec::{MessageKind, Notification};
use ironlb_bgp_proto::{COUNTED_AT_MOST, Counters, Down, DownReason, Negotiated, Notice, OwnAddresses, Peer, State};
use ironlb_host::clock::now;
use ironlb_model::{SessionError, Timestamp};
use tracing::{debug, info, trace, warn};

use crate::bfd;
use crate::connection_path::ConnectionPath;
use crate::connector::ConnectError;
use crate::status::{SessionStatus, SharedStatus};

/// Shortest time between two updates of the numbers, because counting reads all routes.
const NUMBERS_INTERVAL: Duration = Duration::from_secs(1);

/// The same, after the peer has received all routes: readers wait for this.
const FINAL_NUMBERS_DELAY: Duration = Duration::from_millis(100);

/// How long the error "unreachable" stays in the status although later attempts end with a timeout. The kernel reports
/// an unreachable neighbor after three seconds, but most attempts are shorter. So only some attempts get this error.
/// Without this time, the status would alternate between the two errors while the peer is away. Chosen: many times
/// longer than the time between two such errors.
const UNREACHABLE_ERROR_LIFETIME: Duration = Duration::from_mins(5);

/// The log has at most this many bytes of a message. Chosen: enough for a usual OPEN, and for the attributes of a usual
/// UPDATE.
const LOGGED_BYTES: usize = 512;

pub(super) struct Report {
    name: Arc<str>,
    shared: Arc<SharedStatus>,
    status: SessionStatus,
    /// True if the status has a change that must be published at once.
    is_urgent: bool,
    /// Time of the last update. Changed numbers wait until [`NUMBERS_INTERVAL`] has passed since then.
    updated_at: Timestamp,
    is_stale: bool,
    /// True if the peer has just received all routes.
    has_just_drained: bool,
    counted: Counters,
    had_pending: bool,
    is_stopped: bool,
    /// The last "unreachable" error of the kernel, and its time.
    unreachable: Option<(String, Timestamp)>,
    /// The last logged error. The same error is not logged again at each attempt.
    logged: Option<String>,
}

impl Report {
    pub(super) fn new(name: Arc<str>, shared: Arc<SharedStatus>) -> Self {
        let status = shared.read().first_of(&name, now());
        Self {
            name,
            shared,
            status,
            is_urgent: true,
            updated_at: Timestamp::ZERO,
            is_stale: false,
            has_just_drained: false,
            counted: Counters::default(),
            had_pending: false,
            is_stopped: false,
            unreachable: None,
            logged: None,
        }
    }

    pub(super) fn name(&self) -> Arc<str> {
        Arc::clone(&self.name)
    }

    pub(super) fn stop_reporting(&mut self) {
        self.is_stopped = true;
    }

    pub(super) fn on_state_change(&mut self, from: State, to: State) {
        // While a peer is not reachable, ironlb retries every few seconds. The first error is logged by `set_trouble`,
        // so these changes need no log line.
        if from.max(to) < State::OpenSent {
            debug!(peer = &*self.name, state = to.category(), from = from.category(), "session state changed");
        } else {
            info!(peer = &*self.name, state = to.category(), from = from.category(), "session state changed");
        }

        self.status.state = to;
        self.status.since = now();
        self.is_urgent = true;
    }

    pub(super) fn on_up(&mut self, negotiated: &Arc<Negotiated>, at: Option<Timestamp>) {
        let families: Vec<_> = negotiated.families.keys().map(|family| family.afi_safi_name()).collect();
        let hold_time = negotiated.hold_time.unwrap_or_default();
        info!(
            peer = &*self.name,
            address = self.status.remote.map(tracing::field::display),
            asn = %negotiated.peer_as,
            router_id = %negotiated.peer_id,
            ?hold_time,
            families = families.join(","),
            graceful_restart = negotiated.graceful_restart.is_some_and(|restart| restart.is_mutual),
            "session is up"
        );

        self.status.negotiated = Some(Arc::clone(negotiated));
        self.status.established_at = at;
        self.status.is_reconnecting = false;
        self.status.trouble = None;
        self.logged = None;
        self.is_urgent = true;
    }

    pub(super) fn on_down(&mut self, down: &Down) {
        let retry_in = down.retry_at.map(|at| at.since(now()));
        let sent = down.sent.as_ref().map(tracing::field::display);
        let data = data_of_error(down);
        let data = data.as_deref().map(Hex).map(tracing::field::display);
        let retry_in = retry_in.map(tracing::field::debug);
        let (peer, reason, error) = (&*self.name, down.reason.category(), &down.reason);
        if down.was_up && down.reason.is_failure() {
            self.status.flaps += 1;
            // A line of its own, so that failed attempts cannot use up its log limit.
            warn!(peer, reason, %error, sent, data, retry_in, was_up = true, "session is down");
        } else if down.was_up || down.sent.is_some() || self.status.trouble.is_none() {
            // While a peer is not reachable, each attempt ends here. `set_trouble` has already logged that error.
            info!(peer, reason, %error, sent, data, retry_in, was_up = down.was_up, "session is down");
        }

        if down.was_up {
            self.status.last_end = Some(down.clone());
            self.status.last_end_at = Some(now());
        }
        // For minutes after an error, BIRD closes each connection without a message. The cause must stay visible.
        let is_silent_close = !down.was_up && down.reason == DownReason::ConnectionClosed;
        let keeps_cause = is_silent_close && self.status.last_down.as_ref().is_some_and(is_rejected_open);
        if !keeps_cause {
            self.status.last_down = Some(down.clone());
        }
        self.status.last_down_at = Some(now());
        if down.was_up {
            self.status.negotiated = None;
            self.status.established_at = None;
            self.status.is_reconnecting = down.reason == DownReason::Reconfigured && down.sent.is_none();
        }
        self.is_urgent = true;
    }

    /// Each kind has its own line of code, because the log limit counts by line.
    pub(super) fn log_sent(&self, message: &[u8]) {
        let peer = &*self.name;
        match MessageKind::of_message(message) {
            Some(MessageKind::Open) => debug!(peer, bytes = %Hex(message), "sending an OPEN"),
            Some(MessageKind::Update) => trace!(peer, bytes = %Hex(message), "sending an UPDATE"),
            Some(MessageKind::RouteRefresh) => trace!(peer, bytes = %Hex(message), "sending a ROUTE-REFRESH"),
            // `on_down` logs a NOTIFICATION. KEEPALIVEs have no content.
            Some(MessageKind::Notification | MessageKind::Keepalive) | None => {}
        }
    }

    pub(super) fn log_notice(&self, notice: &Notice) {
        let peer = &*self.name;
        match notice {
            Notice::EndOfRibSent(family) => {
                info!(peer, family = family.afi_safi_name(), "all routes were sent to the peer")
            }
            Notice::EndOfRibReceived(family) => {
                debug!(peer, family = family.afi_safi_name(), "received all routes from the peer")
            }
            Notice::RefreshRequested(family) => {
                info!(peer, family = family.afi_safi_name(), "the peer sent a ROUTE-REFRESH; sending all routes again")
            }
            Notice::OpenReceived(message) => debug!(peer, bytes = %Hex(message), "received an OPEN"),
            Notice::FaultyMessage(message) => debug!(peer, bytes = %Hex(message), "received a message with an error"),
            Notice::TreatedAsWithdraw(fault) => {
                warn!(peer, %fault, "received an UPDATE with an error; treating its routes as withdrawn");
            }
            Notice::AttributeDiscarded(fault) => debug!(peer, %fault, "discarded a malformed path attribute"),
            Notice::MoreThanCounted(family) => warn!(
                peer,
                family = family.afi_safi_name(),
                counted = COUNTED_AT_MOST,
                "the peer advertises more prefixes than ironlb counts; \
                 ironlb uses none of them, so configure the router to send none"
            ),
            Notice::CollisionResolved { .. } => debug!(peer, "connection collision; closed one of the two connections"),
            Notice::ConnectionRefused(_) => debug!(peer, "closed an incoming connection, because the session is idle"),
            Notice::WaitingForBfd => info!(peer, "connected; waiting for BFD before the OPEN"),
            Notice::OfferingLongerHoldTime(hold) => {
                info!(
                    peer,
                    hold_seconds = hold.seconds(),
                    "the peer rejected the default hold time; offering a longer one"
                )
            }
            Notice::Ignored(kind) => debug!(peer, kind = kind.category(), "ignored a message that has no effect here"),
        }
    }

    pub(super) fn on_connect_error(&mut self, error: &ConnectError) {
        self.record_connect_error(error, now());
    }

    fn record_connect_error(&mut self, error: &ConnectError, now: Timestamp) {
        if error.is_unreachable() {
            self.unreachable = Some((error.to_string(), now));
        }
        let is_kept = self.unreachable.as_ref().is_some_and(|(message, at)| {
            self.status.trouble.as_ref() == Some(message) && now.since(*at) < UNREACHABLE_ERROR_LIFETIME
        });
        if !(error.is_silence() && is_kept) {
            self.set_trouble(error);
            self.status.trouble_kind = error.kind();
        }
    }

    pub(super) fn set_trouble(&mut self, error: &dyn fmt::Display) {
        self.status.trouble_kind = SessionError::Other;
        let message = error.to_string();
        if self.logged.as_ref() != Some(&message) {
            info!(peer = &*self.name, error = message, "no connection to the peer");
            self.logged = Some(message.clone());
        }
        if self.status.trouble.as_ref() != Some(&message) {
            self.status.trouble = Some(message);
            self.is_urgent = true;
        }
    }

    pub(super) fn on_accept_error(&mut self, error: &std::io::Error) {
        self.set_trouble(&format_args!("cannot use an incoming connection from the peer: {error}"));
    }

    pub(super) fn on_connection_lost(&mut self, error: Option<&std::io::Error>) {
        if self.status.state == State::Established {
            return;
        }
        match error {
            Some(error) => self.set_trouble(&format_args!("the connection to the peer was lost: {error}")),
            None => self.set_trouble(
                &"the peer accepted the connection and closed it, as it does for an unknown or disabled neighbor",
            ),
        }
        self.status.trouble_kind = SessionError::ConnectionClosed;
    }

    pub(super) fn on_connect_attempt(&mut self, source: Option<IpAddr>, address: Option<SocketAddr>) {
        self.is_urgent |= self.status.source != source;
        self.status.source = source;

        let Some(address) = address else { return };
        if self.status.remote.is_none_or(|remote| remote.ip() != address.ip()) {
            self.status.remote = Some(address);
            self.is_urgent = true;
        }
    }

    pub(super) fn on_connected(&mut self) {
        self.is_urgent |= self.status.trouble.take().is_some();
    }

    pub(super) fn set_path(&mut self, path: &ConnectionPath, own: OwnAddresses) {
        self.status.local = Some(path.local);
        self.status.remote = Some(path.remote);
        self.status.interface.clone_from(&path.interface);
        self.set_own_addresses(own);
        self.is_urgent = true;
    }

    pub(super) fn set_own_addresses(&mut self, own: OwnAddresses) {
        self.is_urgent |= self.status.own != own;
        self.status.own = own;
    }

    pub(super) fn set_bfd_status(&mut self, status: Option<bfd::Status>) {
        self.is_urgent |= self.status.bfd != status;
        self.status.bfd = status;
    }

    pub(super) fn next_update(&self) -> Option<Timestamp> {
        let wait = if self.has_just_drained { FINAL_NUMBERS_DELAY } else { NUMBERS_INTERVAL };
        self.is_stale.then(|| self.updated_at + wait)
    }

    pub(super) fn publish_if_due(&mut self, peer: &Peer) {
        let counters = peer.counters();
        let has_pending = !peer.rib_out().is_drained();
        self.is_stale |= counters != self.counted || has_pending != self.had_pending;
        self.has_just_drained |= self.had_pending && !has_pending;
        self.counted = counters;
        self.had_pending = has_pending;

        let is_due = self.is_urgent || self.next_update().is_some_and(|at| at <= now());
        if is_due && !self.is_stopped {
            self.update_numbers(peer);
            self.publish();
        }
    }

    fn update_numbers(&mut self, peer: &Peer) {
        let rib_out = peer.rib_out();
        self.status.counters = peer.counters();
        self.status.is_offer_rejected = peer.is_offer_rejected();
        self.status.pending = rib_out.pending() as u64;
        self.status.withheld = rib_out.withheld().iter().map(|(reason, count)| (*reason, *count as u64)).collect();

        self.status.advertised.clear();
        self.status.received.clear();
        let Some(negotiated) = peer.negotiated() else { return };
        for &family in negotiated.families.keys() {
            self.status.advertised.insert(family, rib_out.advertised(family) as u64);
            self.status.received.insert(family, peer.received().prefixes(family) as u64);
        }
    }

    fn publish(&mut self) {
        self.is_urgent = false;
        self.has_just_drained = false;
        self.is_stale = false;
        self.updated_at = now();

        self.shared.update(|all| match all.sessions.get_mut(&*self.name) {
            Some(known) if *known != self.status => {
                known.clone_from(&self.status);
                true
            }
            _ => false,
        });
    }
}

/// Shows at most [`LOGGED_BYTES`] in hex, so that no text of a peer gets into the log.
struct Hex<'a>(&'a [u8]);

impl fmt::Display for Hex<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0.iter().take(LOGGED_BYTES) {
            write!(f, "{byte:02x}")?;
        }
        if self.0.len() > LOGGED_BYTES {
            write!(f, "... ({} bytes)", self.0.len())?;
        }
        Ok(())
    }
}

/// The data of a NOTIFICATION that refuses a message. It names the field, the capability or the attribute (RFC 4271
/// section 6).
fn data_of_error(down: &Down) -> Option<Vec<u8>> {
    let Notification { code, data, .. } = down.notification()?.inner();
    (matches!(code, error::HEADER | error::OPEN | error::UPDATE) && !data.is_empty()).then_some(data)
}

/// True if one side has rejected the OPEN of the other, for example because of its AS number.
fn is_rejected_open(down: &Down) -> bool {
    down.notification().is_some_and(|notification| notification.code == error::OPEN)
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};

    use ironlb_bgp_proto::codec::iana::open;

    use super::*;

    #[test]
    fn closed_connections_do_not_hide_a_rejected_open() {
        struct Row<'a> {
            name: &'static str,
            reason: &'a DownReason,
            was_up: bool,
            shown: &'a DownReason,
        }

        let mut report = Report::new("r".into(), Arc::new(SharedStatus::new()));
        let bad_as = DownReason::NotificationReceived(Notification::new(error::OPEN, open::BAD_PEER_AS, Vec::new()));
        let closed = DownReason::ConnectionClosed;

        for Row { name, reason, was_up, shown } in [
            Row { name: "the router rejects the OPEN", reason: &bad_as, was_up: false, shown: &bad_as },
            Row { name: "it closes the next connection", reason: &closed, was_up: false, shown: &bad_as },
            Row { name: "a later session ends", reason: &closed, was_up: true, shown: &closed },
        ] {
            report.on_down(&Down { reason: reason.clone(), sent: None, was_up, retry_at: None });
            assert_eq!(report.status.last_down.as_ref().map(|down| &down.reason), Some(shown), "{name}");
        }
    }

    #[test]
    fn edit_of_the_own_settings_is_no_flap_but_the_last_end() {
        let mut report = Report::new("r".into(), Arc::new(SharedStatus::new()));
        for (reason, flaps) in
            [(DownReason::Reconfigured, 0), (DownReason::HoldTimerExpired, 1), (DownReason::Reconfigured, 1)]
        {
            report.on_down(&Down { reason: reason.clone(), sent: None, was_up: true, retry_at: None });
            assert_eq!(report.status.flaps, flaps);
            assert_eq!(report.status.last_end.as_ref().map(|end| &end.reason), Some(&reason));
        }
    }

    #[test]
    fn timeout_does_not_replace_a_recent_unreachable_error() {
        let mut report = Report::new("r".into(), Arc::new(SharedStatus::new()));
        let at = |seconds: u64| Timestamp::ZERO + Duration::from_secs(seconds);
        let peer: SocketAddr = ([192, 0, 2, 1], 179).into();
        let silence = || ConnectError::Silent { peer, wait: Duration::from_millis(700), is_signed: false };
        let failed = |kind: ErrorKind| ConnectError::Connect { peer, error: Error::from(kind) };
        let mut trouble_after = |error: ConnectError, seconds| {
            report.record_connect_error(&error, at(seconds));
            report.status.trouble.clone().unwrap_or_default()
        };

        assert!(trouble_after(silence(), 0).contains("has not answered"));
        assert!(trouble_after(failed(ErrorKind::HostUnreachable), 10).contains("cannot be reached"));
        assert!(trouble_after(silence(), 11).contains("cannot be reached"));

        assert!(trouble_after(failed(ErrorKind::HostUnreachable), 200).contains("cannot be reached"));
        assert!(trouble_after(silence(), 499).contains("cannot be reached"));
        assert!(trouble_after(silence(), 500).contains("has not answered"), "the last unreachable error is too old");

        assert!(trouble_after(failed(ErrorKind::HostUnreachable), 600).contains("cannot be reached"));
        assert!(trouble_after(failed(ErrorKind::ConnectionRefused), 601).contains("refused"), "the peer has answered");
        assert!(trouble_after(silence(), 602).contains("has not answered"));
    }
}
