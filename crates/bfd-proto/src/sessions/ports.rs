//! Gives each session a source port.

use std::collections::BTreeMap;

use crate::iana::SOURCE_PORTS;
use crate::random::Random;

#[derive(Debug, Default)]
pub(super) struct SourcePorts {
    used: BTreeMap<u16, u32>,
}

impl SourcePorts {
    /// Returns a port that the fewest sessions use. The search starts at a random port.
    ///
    /// A fixed start would choose the ports of the process before a restart, which may still be in use.
    pub(super) fn allocate(&mut self, random: &mut Random) -> u16 {
        let first = *SOURCE_PORTS.start();
        let last = *SOURCE_PORTS.end();
        let start = u16::try_from(random.between(first.into(), last.into())).unwrap_or(first);

        //= https://www.rfc-editor.org/rfc/rfc5881#section-4
        //# If more than 16384 BFD sessions are simultaneously
        //# active, UDP source port numbers MAY be reused on multiple sessions,
        //# but the number of distinct uses of the same UDP source port number
        //# SHOULD be minimized.
        let candidates = (start..=last).chain(first..start);
        let free = candidates.clone().find(|port| self.sessions_using(*port) == 0);
        let port = free.or_else(|| candidates.min_by_key(|port| self.sessions_using(*port))).unwrap_or(start);

        *self.used.entry(port).or_default() += 1;
        port
    }

    fn sessions_using(&self, port: u16) -> u32 {
        self.used.get(&port).copied().unwrap_or(0)
    }

    pub(super) fn release(&mut self, port: u16) {
        if let Some(uses) = self.used.get_mut(&port) {
            *uses -= 1;
            if *uses == 0 {
                self.used.remove(&port);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_shared_only_when_none_is_free() {
        let (mut ports, mut random) = (SourcePorts::default(), Random::new(1));
        let taken: std::collections::BTreeSet<u16> = (0..16_384).map(|_| ports.allocate(&mut random)).collect();
        assert_eq!(taken, SOURCE_PORTS.collect());
        let again = ports.allocate(&mut random);
        assert_eq!(ports.used.get(&again), Some(&2));
        ports.release(again);
        ports.release(again);
        assert_eq!(ports.allocate(&mut random), again, "the only free one");
    }
}
