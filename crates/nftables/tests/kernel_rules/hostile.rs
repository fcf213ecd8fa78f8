//! Packets that only an attacker sends.

use std::net::SocketAddr;

use ironlb_model::{AddressRange, IpFamily, Pool};
use ironlb_nftables::Feature;

use crate::site::Site;
use crate::{SILENCE, sites, wait_until};

#[test]
fn no_packet_returns_to_the_router() {
    for site in sites() {
        let (vip, open, unused, excluded) = (site.vip(), site.address(9, 2), site.address(9, 3), site.address(9, 4));
        let datagram = &[4, 0, 0, 80, 0, 8, 0, 0][..];
        // A name, the destination, the protocol, its bytes, and whether the node drops the packet.
        let mut rows = vec![
            ("no port", vip, 254, &[][..], true),
            ("no port, in an aggregate", unused, 254, &[], true),
            ("open port without DNAT", open, 17, datagram, true),
            ("another host", excluded, 17, datagram, false),
        ];
        if site.family == IpFamily::V6 {
            rows.push(("untracked", vip, 58, &[130, 0, 0, 0, 0, 0, 0, 0], true));
            rows.push(("untracked, in an aggregate", unused, 58, &[135, 0, 0, 0, 0, 0, 0, 0], true));
        }

        for drops_returned in [false, true] {
            let mut rules = site.rules(1);
            let rejected = rules.rejected.as_mut().unwrap();
            rejected.aggregates = Pool::new(&[AddressRange::new(open, unused).unwrap()], &[]);
            rejected.open_addresses.insert(open);
            rejected.drops_returned = drops_returned;
            let _table = site.load(1, &format!("drops-{drops_returned}"), Feature::Reject, &rules);

            for &(name, to, protocol, bytes, is_dropped) in &rows {
                let ip = site.pick("ip", "ip6");
                site.client.sh(&format!(
                    "nft 'flush ruleset; table {ip} t {{ chain c {{ type filter hook prerouting priority 0; {ip} daddr {to} iifname lan meta pkttype host counter; }}; }}'"
                ));
                site.raw_socket(protocol).send_to(bytes, &SocketAddr::new(to, 0).into()).unwrap();
                if is_dropped && drops_returned {
                    std::thread::sleep(SILENCE);
                    assert!(!has_returned(&site), "{name}");
                } else {
                    wait_until(name, || has_returned(&site));
                }
            }
        }
    }
}

fn has_returned(site: &Site) -> bool {
    !site.client.sh("nft list ruleset").contains("packets 0 ")
}
