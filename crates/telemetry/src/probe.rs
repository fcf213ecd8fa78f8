//! The client of the admin socket. The kubelet runs it as an exec probe.

use std::fmt;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

/// The default path of the admin socket. Each pod has its own writable `/dev/shm`, so the socket needs no volume.
pub const ADMIN_SOCKET: &str = "/dev/shm/admin.sock";

/// Time limit for an answer. Chosen: just below the kubelet's limit in the chart, so that the error message is not
/// lost.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(14_500);

/// In bytes. The limit protects this process if another process listens on the socket. Chosen: 200,000 routes fit.
const MAX_ANSWER: u64 = 64 << 20;

/// The state to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Endpoint {
    /// The process is running, and none of its loops is stuck.
    Live,
    /// The process is ready for work.
    Ready,
}

impl Endpoint {
    #[must_use]
    pub fn path(self) -> &'static str {
        match self {
            Self::Live => "/healthz",
            Self::Ready => "/readyz",
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Live => "live",
            Self::Ready => "ready",
        })
    }
}

/// Why [`probe()`] failed: the process gave no response, or a negative one.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The process does not run, or the path is wrong.
    #[error("cannot reach the admin socket {}", path.display())]
    Unreachable { path: PathBuf, source: io::Error },
    #[error("no response from the admin socket {} within {ANSWER_TIMEOUT:?}", path.display())]
    NoAnswer { path: PathBuf, source: io::Error },
    #[error("not {endpoint}: {answer}")]
    NotOk { endpoint: Endpoint, answer: String },
}

/// Requests the state of the process. Blocks for less than 15 s for each step and needs no tokio runtime.
pub fn probe(path: &Path, endpoint: Endpoint) -> Result<(), ProbeError> {
    let answer = request(path, endpoint.path())?;
    let not_ok = |answer: &str| ProbeError::NotOk { endpoint, answer: answer.trim().to_owned() };
    let Some((status, body)) = parse(&answer) else { return Err(not_ok("invalid HTTP response")) };
    if status == 200 { Ok(()) } else { Err(not_ok(body)) }
}

/// Like [`probe()`], for another page of the socket. `None` if the process has no such page.
pub fn read_page(path: &Path, page: &str) -> Result<Option<String>, ProbeError> {
    let answer = request(path, page)?;
    Ok(parse(&answer).filter(|(status, _)| *status == 200).map(|(_, body)| body.to_owned()))
}

fn request(path: &Path, page: &str) -> Result<String, ProbeError> {
    let stream =
        UnixStream::connect(path).map_err(|source| ProbeError::Unreachable { path: path.to_owned(), source })?;
    exchange(stream, page).map_err(|source| ProbeError::NoAnswer { path: path.to_owned(), source })
}

fn exchange(mut stream: UnixStream, page: &str) -> io::Result<String> {
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    stream.set_write_timeout(Some(ANSWER_TIMEOUT))?;
    write!(stream, "GET {page} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.take(MAX_ANSWER).read_to_string(&mut answer)?;
    Ok(answer)
}

fn parse(answer: &str) -> Option<(u16, &str)> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = u16::from_str(head.strip_prefix("HTTP/1.1 ")?.get(..3)?).ok()?;
    Some((status, body))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn answers() {
        let rows = [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\nok\n", Some((200, "ok\n"))),
            ("HTTP/1.1 503 Service Unavailable\r\n\r\n", Some((503, ""))),
            ("HTTP/1.1 200 OK\r\nA: b\r\n", None),
            ("HTTP/1.1 ok\r\n\r\n", None),
            ("HTTP/1.1 2\u{e9}\r\n\r\n", None),
            ("SSH-2.0\r\n\r\n", None),
            ("", None),
        ];
        for (answer, expected) in rows {
            assert_eq!(parse(answer), expected, "{answer:?}");
        }
    }
}
