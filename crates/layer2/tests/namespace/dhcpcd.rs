//! The probes of crate `membership`, and a host with the real dhcpcd. It gives up its address after two broadcast probes
//! without a source.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Child, Command, Stdio};

use ironlb_layer2::{Lans, Layer2};
use ironlb_membership::Expected;

use crate::site::{NIC_MAC, TIMEOUT, eventually, in_namespace, ip};
use crate::speakers::{HOST_MAC, Speaker, candidates, connect};
use crate::{nic, vip_probes};

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 77, 0, 97));

/// In the `/run` of the test's mount namespace.
const LOG: &str = "/run/dhcpcd.log";

/// Dropping it ends all processes of dhcpcd, because they have their own PID namespace.
struct Dhcpcd(Child);

impl Dhcpcd {
    /// Builds the LAN, and waits until the host has its address.
    fn start() -> Self {
        connect();

        // dhcpcd must not change this machine. So it has its own network, host name and state directories, a read-only
        // /etc, and no hooks. It defends a static address like a lease, so the test needs no DHCP server.
        let script = format!(
            "mount -t tmpfs none /run && mount -t tmpfs none /var/lib && mkdir /var/lib/dhcpcd \
             && mount --rbind /etc /etc && mount -o remount,bind,ro /etc \
             && exec timeout {} dhcpcd --nobackground --config /dev/null --script /bin/true --nodev --nodelay \
                --ipv4only --noipv4ll --static ip_address={HOST}/24 eth0",
            3 * TIMEOUT.as_secs()
        );
        let log = File::create(LOG).expect("a file");
        let child = Command::new("ip")
            .args("netns exec host unshare --mount --uts --pid --mount-proc --kill-child sh -c".split(' '))
            .arg(script)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a descriptor"))
            .stderr(log)
            .spawn();
        let mut dhcpcd = Self(child.expect("ip starts"));

        eventually("dhcpcd has its address", || {
            assert_matches!(dhcpcd.0.try_wait(), Ok(None), "is dhcpcd-base installed? {}", read_log());
            has_address()
        });
        dhcpcd
    }
}

impl Drop for Dhcpcd {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn read_log() -> String {
    std::fs::read_to_string(LOG).expect("the log")
}

fn has_address() -> bool {
    ip("-n host -4 address show dev eth0").contains(&format!("{HOST}/"))
}

/// Sends one harmful probe. Its line in the log shows that dhcpcd notices such probes, and has read all earlier frames.
fn assert_undisturbed(layer2: &Layer2) {
    let is_conflict = |line: &&str| line.contains(" claims ");
    Lans::new(layer2.interfaces()).probe(&nic(), &vip_probes([HOST]));
    eventually("dhcpcd logs a conflict", || read_log().lines().any(|line| is_conflict(&line)));

    let log = read_log();
    assert!(log.lines().filter(is_conflict).all(|line| line.contains(&NIC_MAC.to_string())), "{log}");
    assert!(has_address(), "{log}");
}

#[test]
fn a_node_with_dhcpcd_keeps_its_address_while_its_speaker_is_down() {
    in_namespace(|site| {
        let _dhcpcd = Dhcpcd::start();
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut speaker = Speaker::new(&layer2, 1, HOST);
        speaker.lan.expect(vec![Expected {
            node: "host".into(),
            address: Some(HOST),
            is_alive: true,
            has_key: true,
            takes_part: true,
            is_in_subnet: true,
        }]);

        eventually("the speaker probes the node", || {
            speaker.step(site);
            speaker.probes >= 6
        });

        assert_undisturbed(&layer2);
        assert!(speaker.answers > 0, "no reply was confirmed");
    });
}

#[test]
fn a_host_with_dhcpcd_keeps_an_address_that_a_service_requests() {
    in_namespace(|site| {
        let _dhcpcd = Dhcpcd::start();
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut candidates = candidates(&layer2, HOST, &BTreeSet::new());

        // Three probes and a confirmation find the host. The other two check that it still has the address.
        eventually("each candidate probes the address", || {
            candidates.iter_mut().for_each(|speaker| speaker.step(site));
            candidates.iter().all(|speaker| speaker.probes >= 6 || speaker.lan.owners().is_own(HOST))
        });

        assert_undisturbed(&layer2);
        for speaker in &candidates {
            assert_eq!(Vec::from_iter(speaker.lan.used()), [(HOST, HOST_MAC)], "{}", speaker.interface);
        }
    });
}
