//! One TCP connection of a session, with the bytes that wait to be sent.

use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

use crate::connection_path::ConnectionPath;
use crate::transport;

/// Bytes of UPDATEs that are collected for one system call. Chosen: 16 messages of the maximum length.
const BATCH: usize = 64 * 1024;

/// Bytes that are read before other inputs are handled. So a peer that sends without pause delays nothing else.
const READ_LIMIT: usize = 256 * 1024;

/// Time limit for sending the waiting bytes of a closing connection. The contract of `bgp-proto` requires one second.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    pub(crate) path: ConnectionPath,
    /// Bytes to send. The first `sent` bytes are already sent.
    waiting: Vec<u8>,
    sent: usize,
}

#[derive(Debug)]
pub(crate) enum ConnectionState {
    Open,
    Closed,
    Broken(io::Error),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum ReadMode {
    /// Read only if tokio has reported the socket as readable.
    IfReady,
    /// Ask the kernel, which also finds bytes that tokio has not reported yet. This is necessary before a timer
    /// expires.
    Direct,
}

impl Connection {
    pub(crate) fn new(stream: TcpStream, path: ConnectionPath) -> Self {
        Self { stream, path, waiting: Vec::new(), sent: 0 }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.waiting.extend_from_slice(bytes);
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.waiting.is_empty()
    }

    /// True if so little is waiting that routes may follow.
    pub(crate) fn has_room(&self) -> bool {
        self.waiting.len() < BATCH
    }

    /// True if the kernel took some bytes.
    pub(crate) fn send(&mut self) -> io::Result<bool> {
        let before = self.sent;
        while let Some(rest) = self.waiting.get(self.sent..).filter(|rest| !rest.is_empty()) {
            match self.stream.try_write(rest) {
                Ok(taken) => self.sent += taken,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }

        let has_sent = self.sent > before;
        if self.sent >= self.waiting.len() {
            // Free the large buffer, because an established session mostly sends short KEEPALIVEs.
            self.waiting = Vec::new();
            self.sent = 0;
        }
        Ok(has_sent)
    }

    /// Reads the received bytes, up to a limit.
    pub(crate) fn read(&mut self, buffer: &mut [u8], mode: ReadMode, mut each: impl FnMut(&[u8])) -> ConnectionState {
        let mut taken = 0;
        while taken < READ_LIMIT {
            let read = match mode {
                ReadMode::IfReady => self.stream.try_read(buffer),
                ReadMode::Direct => self.read_now(buffer),
            };
            match read {
                Ok(0) => return ConnectionState::Closed,
                Ok(count) => {
                    taken += count;
                    each(buffer.get(..count).unwrap_or_default());
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return ConnectionState::Open,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return ConnectionState::Broken(error),
            }
        }
        ConnectionState::Open
    }

    fn read_now(&self, buffer: &mut [u8]) -> io::Result<usize> {
        use std::io::Read as _;
        (&*SockRef::from(&self.stream)).read(buffer)
    }

    /// True if there is something to read or, with `wants_room`, room to write.
    pub(crate) fn poll_ready(&self, context: &mut Context<'_>, wants_room: bool) -> Poll<()> {
        let is_readable = self.stream.poll_read_ready(context).is_ready();
        let has_room = (wants_room || !self.is_drained()) && self.stream.poll_write_ready(context).is_ready();
        if is_readable || has_room { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Enables TCP keepalive, for sessions without a hold time.
    pub(crate) fn enable_keepalive(&self) {
        if let Err(error) = transport::enable_keepalive(&SockRef::from(&self.stream)) {
            tracing::warn!(
                address = %self.path.remote,
                %error,
                "cannot enable TCP keepalive; a dead peer may not be detected"
            );
        }
    }

    pub(crate) async fn close(mut self) {
        transport::limit_close_time(&SockRef::from(&self.stream));
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, self.flush_and_shut_down()).await;
    }

    async fn flush_and_shut_down(&mut self) -> io::Result<()> {
        while !self.is_drained() {
            self.stream.writable().await?;
            self.send()?;
        }

        // A socket that is closed with unread bytes sends a RST, which may overtake the NOTIFICATION. So close only the
        // sending side first, and read until the peer closes the connection too.
        SockRef::from(&self.stream).shutdown(Shutdown::Write)?;
        let mut buffer = [0; 4096];
        loop {
            self.stream.readable().await?;
            match self.stream.try_read(&mut buffer) {
                Ok(0) => return Ok(()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    }
}
