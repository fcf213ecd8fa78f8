//! Sends ARP requests for an address and collects every reply, not only the first.
//!
//! Exactly one station must answer for a vip. A kernel and most tools stop at the first reply. This client always waits
//! until the end of the window, so it sees a second reply.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use ironlb_model::MacAddr;

use crate::arp_frame::{ArpFrame, ArpOperation};
use crate::netns::Netns;
use crate::packet_socket::PacketSocket;
use crate::probe;

/// How many requests to send, and how long to wait.
#[derive(Debug, Clone, Copy)]
pub struct ArpQuery {
    pub requests: u32,
    /// The time between two requests. Replies are collected in it.
    pub window: Duration,
    /// The extra time after the last window.
    pub linger: Duration,
}

impl Default for ArpQuery {
    /// The project requires 20 requests to prove that exactly one node answers. 50 ms is 100 times the reply time of a
    /// speaker on an idle machine.
    fn default() -> Self {
        Self { requests: 20, window: Duration::from_millis(50), linger: Duration::from_millis(250) }
    }
}

/// How long to wait for missing replies if some arrived. Chosen: longer than a busy machine delays a process.
const LATE_REPLY_WAIT: Duration = Duration::from_secs(5);

/// One reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArpAnswer {
    /// The MAC address for the IP address (`ar$sha`).
    pub mac: MacAddr,
    /// The source address of the Ethernet frame.
    pub ethernet_source: MacAddr,
    /// The time since the last request.
    pub after: Duration,
}

/// All replies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArpAnswers {
    /// The replies after each request, in their order. A late reply is in the window of a later request.
    pub by_request: Vec<Vec<ArpAnswer>>,
}

impl ArpAnswers {
    #[must_use]
    pub fn requests(&self) -> usize {
        self.by_request.len()
    }

    /// The number of replies from each MAC address.
    #[must_use]
    pub fn by_mac(&self) -> BTreeMap<MacAddr, usize> {
        let mut counts = BTreeMap::new();
        for answer in self.by_request.iter().flatten() {
            *counts.entry(answer.mac).or_default() += 1;
        }
        counts
    }
}

/// Sends ARP requests for `ip` from an interface of a namespace. Blocks until the last window ends.
///
/// The requests contain the interface's MAC address and its first IPv4 address, as those of any client. So hosts learn
/// the client's address, and the client's kernel updates its neighbor table. Fails if the interface does not exist or
/// is down.
pub fn ask(netns: &Netns, interface: &str, ip: Ipv4Addr, query: ArpQuery) -> io::Result<ArpAnswers> {
    netns.run(|| ask_here(interface, ip, query))?
}

/// Sends an ARP request for `ip` every 10 ms, and returns the time of the first reply. Fails after `within`.
pub fn first_reply(netns: &Netns, interface: &str, ip: Ipv4Addr, within: Duration) -> io::Result<Instant> {
    let deadline = Instant::now() + within;
    netns.run(|| {
        // One socket for all requests, because closing a packet socket can take longer than the interval.
        let socket = PacketSocket::open(interface)?;
        let request = ArpFrame::request(socket.mac(), own_address(interface)?, ip).to_bytes();
        while Instant::now() < deadline {
            let sent = Instant::now();
            socket.send(&request)?;
            if let Some(reply) = collect(&socket, ip, sent, probe::INTERVAL)?.first() {
                return Ok(sent + reply.after);
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("no ARP reply for {ip} within {within:?}")))
    })?
}

/// Sends one gratuitous ARP for `ip`, as a host does after it gets an address. Returns the MAC address. The interface
/// neither gets the address nor answers for it.
pub fn announce(netns: &Netns, interface: &str, ip: Ipv4Addr) -> io::Result<MacAddr> {
    netns.run(|| {
        let socket = PacketSocket::open(interface)?;
        socket.send(&ArpFrame::request(socket.mac(), ip, ip).to_bytes())?;
        Ok(socket.mac())
    })?
}

fn ask_here(interface: &str, ip: Ipv4Addr, query: ArpQuery) -> io::Result<ArpAnswers> {
    let socket = PacketSocket::open(interface)?;
    let request = ArpFrame::request(socket.mac(), own_address(interface)?, ip).to_bytes();
    let mut answers = ArpAnswers::default();
    for number in 1..=query.requests {
        let last = number == query.requests;
        let sent = Instant::now();
        socket.send(&request)?;
        let window = if last { query.window + query.linger } else { query.window };
        answers.by_request.push(collect(&socket, ip, sent, window)?);
    }
    let count = |answers: &ArpAnswers| answers.by_request.iter().map(Vec::len).sum::<usize>();
    let (begin, wanted) = (Instant::now(), answers.requests());
    // Some replies are late. They arrive before replies to later requests.
    while (1..wanted).contains(&count(&answers)) && begin.elapsed() < LATE_REPLY_WAIT {
        let late = collect(&socket, ip, Instant::now(), query.window + query.linger)?;
        if let Some(last) = answers.by_request.last_mut() {
            last.extend(late);
        }
    }
    Ok(answers)
}

/// Every reply for `ip` to this interface in the window after `sent`.
fn collect(socket: &PacketSocket, ip: Ipv4Addr, sent: Instant, window: Duration) -> io::Result<Vec<ArpAnswer>> {
    let mut buffer = [0; 128];
    let mut found = Vec::new();
    loop {
        while let Some(received) = socket.receive(&mut buffer)? {
            let reply = buffer.get(..received.length).and_then(ArpFrame::parse).filter(|frame| {
                // A gratuitous reply is an announcement, not an answer.
                frame.operation == ArpOperation::Reply
                    && frame.sender_ip == ip
                    && frame.target_mac == socket.mac()
                    && !received.outgoing
            });
            if let Some(frame) = reply {
                found.push(ArpAnswer {
                    mac: frame.sender_mac,
                    ethernet_source: frame.ethernet_source,
                    after: sent.elapsed(),
                });
            }
        }
        match window.checked_sub(sent.elapsed()) {
            Some(left) if !left.is_zero() => socket.wait(left)?,
            _ => return Ok(found),
        }
    }
}

/// The interface's first IPv4 address. Without one, the request is a probe from 0.0.0.0, which hosts answer too.
fn own_address(interface: &str) -> io::Result<Ipv4Addr> {
    Ok(nix::ifaddrs::getifaddrs()?
        .filter(|entry| entry.interface_name == interface)
        .find_map(|entry| entry.address?.as_sockaddr_in().map(nix::sys::socket::SockaddrIn::ip))
        .unwrap_or(Ipv4Addr::UNSPECIFIED))
}
