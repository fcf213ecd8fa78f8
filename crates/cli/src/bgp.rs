//! `ironlb bgp`: the BGP sessions as the speakers report them, one line for each node and peer.

pub(crate) mod routes;

use std::process::ExitCode;

use anyhow::anyhow;
use ironlb_api::{SpeakerSession, SpeakerStatus};
use ironlb_k8s::read_once::{SpeakerStatuses, speaker_statuses};
use ironlb_model::NodeName;
use ironlb_model::well_known::PLANNED_END;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::cluster::Connection;
use crate::docs::help_footer;
use crate::output::{Output, Screen};
use crate::table::Table;
use crate::tone::Tone;

/// The end of a session is shown for this many seconds. The alert for sessions that flap looks back as far.
const RECENT: i64 = 600;

const ESTABLISHED: &str = "ESTABLISHED";
/// The state of a session whose speaker is not ready.
const UNKNOWN: &str = "UNKNOWN";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,

    /// The output format.
    #[arg(long, short, global = true, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// List the routes that each session has sent. The exit code is 3 if a speaker has not answered.
    #[command(after_help = help_footer(
        &["bgp routes", "bgp routes 192.0.2.10", "bgp routes --node n1 --peer leaf1 -o json"],
        "command-line.md#bgp-routes",
    ))]
    Routes(routes::Filter),
}

pub(crate) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    if let Some(Command::Routes(filter)) = &args.command {
        return routes::run(filter, args.output, &args.connection).await;
    }
    let clients = args.connection.connect().await?;
    let running = args.connection.settings(&clients.ordinary).await;
    let statuses = speaker_statuses(&clients.ordinary, &running.trusted().own).await;
    let statuses = statuses.map_err(|missing| anyhow!("API server {}: {missing}", clients.server))?;
    if let Some(doubt) = running.doubt_about_reports(&clients.ordinary).await {
        eprintln!("{doubt}");
    }
    let now = Timestamp::now();
    args.output.print(|| text(&statuses, now), || json(&statuses, now))?;
    Ok(ExitCode::SUCCESS)
}

/// A session of one node with one BgpPeer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Session<'a> {
    pub(crate) node: &'a NodeName,
    status: &'a SpeakerStatus,
    pub(crate) reported: &'a SpeakerSession,
}

/// All sessions, sorted by node.
pub(crate) fn sessions(statuses: &SpeakerStatuses) -> impl Iterator<Item = Session<'_>> {
    statuses.iter().flat_map(|(node, status)| {
        let all = status.bgp.iter().flat_map(|bgp| bgp.sessions.iter().flatten());
        all.map(move |reported| Session { node, status, reported })
    })
}

impl<'a> Session<'a> {
    /// The session, unless the speaker is not ready and its report may be out of date.
    pub(crate) fn current(self) -> Option<&'a SpeakerSession> {
        (self.status.ready == Some(true)).then_some(self.reported)
    }

    fn state(self) -> &'a str {
        self.current().and_then(|session| session.state.as_deref()).unwrap_or(UNKNOWN)
    }

    pub(crate) fn is_established(self) -> bool {
        self.state() == ESTABLISHED
    }

    /// Why the session is not established.
    pub(crate) fn why_down(self) -> Option<String> {
        let Some(session) = self.current() else {
            return Some("this node's report is ignored: its speaker is not ready".to_owned());
        };
        if self.is_established() {
            return None;
        }
        Some(ironlb_translate::why_down(session).unwrap_or_else(|| "no response from the router yet".to_owned()))
    }

    /// Why BFD is not up, if the session has BFD.
    pub(crate) fn why_bfd_is_down(self) -> Option<String> {
        let bfd = self.current()?.bfd.as_ref().filter(|bfd| bfd.state.as_deref() != Some("Up"))?;
        let why = match (&bfd.message, bfd.remote_state.as_deref(), &bfd.diagnostic) {
            (Some(message), _, _) => message.clone(),
            (None, Some("AdminDown"), _) => "the router has disabled it".to_owned(),
            (None, _, Some(diagnostic)) if bfd.downs > Some(0) => format!("it went down: {diagnostic}"),
            (None, _, None) if bfd.downs > Some(0) => "it went down".to_owned(),
            _ => "it has never been up".to_owned(),
        };
        Some(format!("BFD is {}; {why}", bfd.state.as_deref().unwrap_or(UNKNOWN)))
    }

    /// Why the last session ended, if it failed a short time ago. A session that flaps is established most of the time.
    pub(crate) fn recent_end(self, now: Timestamp) -> Option<String> {
        let session = self.current()?;
        let is_recent = now.as_second() - session.last_end_time.as_ref()?.0.as_second() < RECENT;
        let cause = session.last_end.as_deref().unwrap_or("unknown cause");
        (is_recent && !cause.ends_with(PLANNED_END)).then(|| format!("the last session ended: {cause}"))
    }

    fn problem(self, now: Timestamp) -> Option<String> {
        let problem = self.why_down().or_else(|| self.why_bfd_is_down());
        problem.or_else(|| self.current()?.password_error.clone()).or_else(|| self.recent_end(now))
    }

    /// The number of prefixes that the router got.
    fn prefixes(self) -> Option<i64> {
        let families = self.current()?.families.as_ref()?;
        Some(families.iter().filter_map(|family| family.advertised).fold(0, i64::saturating_add))
    }

    /// Since when the session is established, or when it last ended. The time of each other state is too short to
    /// matter.
    fn since(self) -> Option<Timestamp> {
        let session = self.current()?;
        let time = if self.is_established() { &session.established_time } else { &session.last_end_time };
        time.as_ref().map(|time| time.0)
    }
}

fn text(statuses: &SpeakerStatuses, now: Timestamp) -> Screen {
    let mut screen = Screen::default();
    if sessions(statuses).next().is_none() {
        screen.line(Tone::Plain, "No speaker reports a BGP session. If you expect one, run: ironlb doctor");
        return screen;
    }

    let mut table = Table::new(&[
        "NODE",
        "PEER",
        "ADDRESS",
        "STATE",
        "FOR",
        "PREFIXES",
        "BFD",
        "GRACEFUL RESTART",
        "FLAPS",
        "PROBLEM",
    ]);
    for session in sessions(statuses) {
        table.row(Tone::good_if(session.problem(now).is_none()), session_row(session, now));
    }

    screen.table(&table);
    screen
}

fn session_row(session: Session<'_>, now: Timestamp) -> [String; 10] {
    let current = session.current();
    let cells = [
        Some(session.node.to_string()),
        Some(session.reported.peer.clone()),
        session.reported.remote_address.clone(),
        Some(session.state().to_owned()),
        session.since().map(|since| age(now.as_second() - since.as_second())),
        session.prefixes().map(|count| count.to_string()),
        current.and_then(|session| session.bfd.as_ref()?.state.clone()),
        current.and_then(|session| session.graceful_restart).map(|has| if has { "yes" } else { "no" }.to_owned()),
        current.and_then(|session| session.flaps).map(|count| count.to_string()),
        session.problem(now),
    ];
    cells.map(Option::unwrap_or_default)
}

/// A time as kubectl prints an age.
fn age(seconds: i64) -> String {
    let units = [(86_400, 'd'), (3600, 'h'), (60, 'm')];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, 's'));
    format!("{}{unit}", seconds.max(0) / length)
}

/// Fields may be added and never change their meaning.
pub(crate) fn json(statuses: &SpeakerStatuses, now: Timestamp) -> Value {
    json!({"sessions": sessions(statuses).map(|session| session_json(session, now)).collect::<Vec<_>>()})
}

fn session_json(session: Session<'_>, now: Timestamp) -> Value {
    let current = session.current();
    json!({
        "node": session.node.to_string(),
        "peer": session.reported.peer,
        "address": session.reported.remote_address,
        "state": session.state(),
        "since": session.since().map(|since| since.to_string()),
        "prefixes": session.prefixes(),
        "bfd": current.and_then(|session| session.bfd.as_ref()?.state.as_ref()),
        "gracefulRestart": current.and_then(|session| session.graceful_restart),
        "flaps": current.and_then(|session| session.flaps),
        "problem": session.problem(now),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn each_node_and_peer_has_a_line_and_an_expired_report_shows_no_state() {
        let up = json!({
            "peer": "leaf1", "state": "ESTABLISHED", "remoteAddress": "192.0.2.1:179", "establishedTime": "2026-01-02T00:00:00Z",
            "flaps": 1, "gracefulRestart": true, "bfd": {"state": "Up"}, "lastError": "an old error",
            "families": [{"family": "ipv4-unicast", "advertised": 3}, {"family": "ipv6-unicast", "advertised": 1}],
        });
        let down = json!({"peer": "leaf2", "state": "ACTIVE", "lastError": "connection refused"});
        let without_bfd = json!({"peer": "leaf3", "state": "ESTABLISHED", "bfd": {"state": "Down"}});
        let status = |ready: bool, sessions: Value| {
            Arc::new(serde_json::from_value(json!({"ready": ready, "bgp": {"sessions": sessions}})).unwrap())
        };
        let statuses: SpeakerStatuses =
            [("n1".into(), status(true, json!([up, down, without_bfd]))), ("n2".into(), status(false, json!([up])))]
                .into();
        insta::assert_snapshot!(text(&statuses, "2026-01-02T03:04:05Z".parse().unwrap()).to_string());
        let page = json(&statuses, Timestamp::UNIX_EPOCH);
        assert_eq!(page["sessions"][0]["prefixes"], json!(4));
        assert_eq!(page["sessions"][3]["state"], json!("UNKNOWN"));
    }
}
