//! The deletion of the conntrack entries of closed connections.

use ironlb_nftables::delete_closed_connections;

use crate::site::echo;
use crate::sites;

#[test]
fn only_the_entries_in_time_wait_of_the_given_vips_are_deleted() {
    for site in sites() {
        let (vip, other, client) = (site.vip(), site.address(0, 77), site.address(0, 99));
        let open = site.open();
        let entry = |destination, port, rest: &str| {
            format!("conntrack -I {rest} -s {client} -d {destination} --sport {port} --dport 80 -t 600 2>&1")
        };
        let closed = (2000..2500).map(|port| entry(vip, port, "-p tcp --state TIME_WAIT"));
        let states = ["SYN_SENT", "FIN_WAIT", "CLOSE_WAIT", "LAST_ACK", "CLOSE"];
        let kept = (1000..).zip(states).map(|(port, state)| entry(vip, port, &format!("-p tcp --state {state}")));
        let of_others = [entry(other, 1000, "-p tcp --state TIME_WAIT"), entry(vip, 1000, "-p udp")];
        site.node(1).sh(&Vec::from_iter(closed.chain(kept).chain(of_others)).join(";"));

        let deleted = site.node(1).run(|| delete_closed_connections(&[vip].into())).unwrap();

        assert_eq!(deleted, 500);
        let left = site.node(1).sh(&format!("conntrack -L -s {client}"));
        assert_eq!(left.lines().count(), states.len() + 2, "{left}");
        assert_eq!(echo(&open), Ok(()));
    }
}
