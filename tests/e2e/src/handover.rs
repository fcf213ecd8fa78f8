//! The owners of a vip in a capture.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_lab::capture::{CapturedArp, Recording};
use ironlb_model::MacAddr;

/// A period in which only one MAC address claimed the vip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OwnerPeriod {
    pub mac: MacAddr,
    pub first: SystemTime,
    /// The owner's last packet before another owner's.
    pub last: SystemTime,
}

/// The owners of `vip` in their order, by the kernel's timestamps.
#[must_use]
pub fn periods(recording: &Recording, vip: Ipv4Addr) -> Vec<OwnerPeriod> {
    let claims = recording.arp.iter().filter(|packet| packet.frame.claims(vip));
    by_owner(claims.map(|packet| (packet.at, packet.frame.sender_mac)).collect())
}

fn by_owner(mut claims: Vec<(SystemTime, MacAddr)>) -> Vec<OwnerPeriod> {
    // Frames from several ports can arrive in another order than their timestamps.
    claims.sort_unstable();
    let mut periods: Vec<OwnerPeriod> = Vec::new();
    for (at, mac) in claims {
        match periods.last_mut() {
            Some(period) if period.mac == mac => period.last = at,
            _ => periods.push(OwnerPeriod { mac, first: at, last: at }),
        }
    }
    periods
}

/// Checks that `expected` are the owners in this order, and that no owner returned after another. Fails if the capture
/// lost frames.
pub fn check_owners(recording: &Recording, vip: Ipv4Addr, expected: &[MacAddr]) -> Result<()> {
    check_complete(recording)?;
    let periods = periods(recording, vip);
    let owners: Vec<MacAddr> = periods.iter().map(|period| period.mac).collect();
    ensure!(
        owners == expected,
        "{vip} should have the owners {expected:?}; the capture shows {}; {}",
        describe(&periods, recording.started),
        recording.file.display()
    );
    Ok(())
}

/// Checks a planned move: the old owner answers until it hears the new one, and not after the third announcement of the
/// new owner. The first announcements can get lost, or a busy node reads them late.
pub fn check_planned(recording: &Recording, vip: Ipv4Addr, old: MacAddr, new: MacAddr) -> Result<()> {
    check_complete(recording)?;
    let is_announcement = |packet: &&CapturedArp| {
        packet.frame.sender_mac == new && packet.frame.sender_ip == vip && packet.frame.target_ip == vip
    };
    // Each announcement has two frames.
    let third = recording.arp.iter().filter(is_announcement).map(|packet| packet.at).nth(4);
    let third = third.with_context(|| format!("fewer than three announcements of {new}"))?;
    let late = recording.macs_claiming_since(vip, third);
    ensure!(
        late.keys().all(|mac| *mac == new),
        "{vip} moved from {old} to {new}, and later {late:?} answered; {}",
        recording.file.display()
    );
    let owners: BTreeSet<MacAddr> = periods(recording, vip).iter().map(|period| period.mac).collect();
    ensure!(owners == BTreeSet::from([old, new]), "{vip} had the owners {owners:?} instead of {old} and {new}");
    Ok(())
}

/// Checks that no owner returned after another. Fails if the capture lost frames.
pub fn check_no_overlap(recording: &Recording, vip: Ipv4Addr) -> Result<()> {
    check_complete(recording)?;
    let periods = periods(recording, vip);
    let mut owners: Vec<MacAddr> = periods.iter().map(|period| period.mac).collect();
    let count = owners.len();
    owners.sort_unstable();
    owners.dedup();
    ensure!(
        owners.len() == count,
        "two nodes answered for {vip} at the same time: {}; {}",
        describe(&periods, recording.started),
        recording.file.display()
    );
    Ok(())
}

fn check_complete(recording: &Recording) -> Result<()> {
    ensure!(recording.lost == 0, "the capture {} lost {} frames", recording.file.display(), recording.lost);
    Ok(())
}

fn describe(periods: &[OwnerPeriod], since: SystemTime) -> String {
    let seconds = |at: SystemTime| at.duration_since(since).unwrap_or(Duration::ZERO).as_secs_f64();
    let each = periods.iter().map(|t| format!("{} from {:.3} s to {:.3} s", t.mac, seconds(t.first), seconds(t.last)));
    let all = each.collect::<Vec<_>>().join(", then ");
    if all.is_empty() { "no owner".to_owned() } else { all }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use ironlb_lab::capture::{ArpFrame, ArpOperation};

    use super::*;

    const A: MacAddr = MacAddr([2, 0, 0, 0, 0, 1]);
    const B: MacAddr = MacAddr([2, 0, 0, 0, 0, 2]);
    const VIP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 200);

    fn recording(claims: &[(u64, MacAddr)]) -> Recording {
        let started = SystemTime::UNIX_EPOCH;
        let packet = |&(at, mac): &(u64, MacAddr)| CapturedArp {
            at: started + Duration::from_millis(at),
            frame: ArpFrame {
                ethernet_source: mac,
                ethernet_destination: MacAddr::BROADCAST,
                operation: ArpOperation::Reply,
                sender_mac: mac,
                sender_ip: VIP,
                target_mac: MacAddr::ZERO,
                target_ip: VIP,
            },
        };
        let arp = claims.iter().map(packet).collect();
        Recording { file: PathBuf::from("none"), started, arp, frames: Vec::new(), lost: 0 }
    }

    #[test]
    fn one_owner_after_another_is_no_overlap() {
        let moved = recording(&[(1, A), (2, A), (9, B), (10, B)]);
        assert!(check_no_overlap(&moved, VIP).is_ok());
        assert!(check_owners(&moved, VIP, &[A, B]).is_ok());
        assert!(check_owners(&moved, VIP, &[A]).is_err());
        assert!(check_owners(&moved, VIP, &[B, A]).is_err());
    }

    #[test]
    fn a_returning_owner_is_an_overlap() {
        assert!(check_no_overlap(&recording(&[(1, A), (9, B), (10, A)]), VIP).is_err());
        // Stored late, with an early timestamp.
        assert!(check_no_overlap(&recording(&[(1, A), (9, B), (2, A)]), VIP).is_ok());
    }

    #[test]
    fn a_planned_move_ends_with_the_third_announcement() {
        let announced = |last_of_old| {
            let mut recording =
                recording(&[(1, A), (99, B), (99, B), (last_of_old, A), (200, B), (200, B), (1300, B), (1300, B)]);
            for packet in recording.arp.iter_mut().filter(|packet| packet.frame.sender_mac == B) {
                packet.frame.target_ip = VIP;
            }
            check_planned(&recording, VIP, A, B)
        };
        assert!(announced(100).is_ok());
        assert!(announced(1400).is_err());
        assert!(check_planned(&recording(&[(1, A), (2, B)]), VIP, A, B).is_err(), "too few announcements");
    }

    #[test]
    fn a_capture_with_lost_frames_is_refused() {
        let incomplete = Recording { lost: 1, ..recording(&[(1, A)]) };
        assert!(check_no_overlap(&incomplete, VIP).is_err());
        assert!(check_owners(&incomplete, VIP, &[A]).is_err());
    }
}
