//! Vips of nodes whose hellos do not arrive, although the LAN passes ARP. This node asks for them, one after another.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

/// The time between two questions of a node: at most 5 frames a second, however many vips and LANs there are.
pub(crate) const BETWEEN_PERIODIC_PROBES: Duration = Duration::from_millis(200);

/// A vip has no owner if this number of questions gets no answer.
const UNANSWERED: u8 = 3;

#[derive(Debug, Clone, Default)]
pub(crate) struct Watched {
    /// The first one is asked for now.
    vips: VecDeque<IpAddr>,
    has_asked: bool,
    is_answered: bool,
    unanswered: u8,
    next_at: Duration,
}

/// What to do now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    Ask(IpAddr),
    /// No node answers for this vip. It is not watched any longer.
    Free(IpAddr),
}

impl Watched {
    pub(crate) fn add(&mut self, vip: IpAddr) {
        if !self.contains(vip) {
            self.vips.push_back(vip);
        }
    }

    pub(crate) fn contains(&self, vip: IpAddr) -> bool {
        self.vips.contains(&vip)
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(IpAddr) -> bool) {
        let first = self.vips.front().copied();
        self.vips.retain(|vip| is_kept(*vip));
        if self.vips.front().copied() != first {
            (self.has_asked, self.unanswered) = (false, 0);
        }
    }

    /// A node has answered for this address.
    pub(crate) fn hear(&mut self, address: IpAddr) {
        self.is_answered |= self.vips.front() == Some(&address);
    }

    /// `pause` is the time between two questions.
    pub(crate) fn next(&mut self, now: Duration, pause: Duration) -> Option<Next> {
        if now < self.next_at || self.vips.is_empty() {
            return None;
        }
        if self.has_asked && self.is_answered {
            self.unanswered = 0;
            self.vips.rotate_left(1);
        } else if self.has_asked {
            self.unanswered += 1;
            if self.unanswered == UNANSWERED {
                (self.has_asked, self.unanswered) = (false, 0);
                return self.vips.pop_front().map(Next::Free);
            }
        }
        (self.has_asked, self.is_answered, self.next_at) = (true, false, now + pause);
        self.vips.front().copied().map(Next::Ask)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vip_is_free_after_three_questions_without_an_answer() {
        let [one, two] = [1, 2].map(|n| IpAddr::from([192, 0, 2, n]));
        let mut watched = Watched::default();
        watched.add(one);
        watched.add(two);
        let mut seen = Vec::new();
        for millis in (0..1500).step_by(25) {
            match watched.next(Duration::from_millis(millis), BETWEEN_PERIODIC_PROBES) {
                Some(Next::Ask(vip)) => {
                    seen.push((millis, vip, "ask"));
                    if vip == one {
                        watched.hear(one);
                    }
                }
                Some(Next::Free(vip)) => seen.push((millis, vip, "free")),
                None => {}
            }
        }
        let asked = [(0, one), (200, two), (400, two), (600, two)].map(|(at, vip)| (at, vip, "ask"));
        assert_eq!(seen[..4], asked);
        assert_eq!(seen[4], (800, two, "free"));
        assert!(seen[5..].iter().all(|(_, vip, _)| *vip == one), "{seen:?}");
    }
}
