//! The table that refuses new connections in a family without source ranges.

use ironlb_model::Closed;

use super::*;

fn load(site: &Site, closed: Closed) -> LoadedTable {
    let closed = Closed { interfaces: [LAN_INDEX].into(), ..closed };
    site.load(1, "t", Feature::Closed, &Rules { closed: Some(closed), ..site.rules(1) })
}

fn port_80(site: &Site, transport: Transport) -> Closed {
    Closed { ports: vec![(site.vip(), Port { transport, number: 80 })], ..Closed::default() }
}

#[test]
fn new_connection_is_refused_and_an_open_one_survives() {
    for site in sites() {
        for closed in [port_80(&site, Transport::Tcp), Closed { addresses: vec![site.vip()], ..Closed::default() }] {
            let open = site.open();

            let _table = load(&site, closed);

            assert_eq!(site.connect(site.vip(), 80, PATIENCE).unwrap_err().kind(), ConnectionRefused);
            assert_eq!(echo(&open), Ok(()));
        }
    }
}

#[test]
fn other_ports_and_pods_are_not_refused() {
    for site in sites() {
        let _server = site.pod(1).run(|| std::net::TcpListener::bind((site.address(1, 2), 8080))).unwrap();

        let _table = load(&site, port_80(&site, Transport::Tcp));

        site.connect(site.vip(), 8080, PATIENCE).expect("another Service has this port");
        site.pod(1).run(|| TcpStream::connect_timeout(&(site.vip(), 80).into(), PATIENCE)).expect("a pod connects");
    }
}

#[test]
fn new_udp_flow_is_refused_and_an_open_one_without_replies_survives() {
    for site in sites() {
        let (ip, pod) = (site.pick("ip", "ip6"), site.address(1, 2));
        site.node(1).sh(&format!("nft add rule {ip} proxy services udp dport 80 dnat to {pod}"));
        let server = site.pod(1).run(|| UdpSocket::bind((pod, 80))).unwrap();
        server.set_read_timeout(Some(PATIENCE)).unwrap();
        let [open, new] = [(); 2].map(|()| {
            let socket = site.client.run(|| UdpSocket::bind((site.address(0, CLIENT), 0))).unwrap();
            socket.connect((site.vip(), 80)).and(socket.set_read_timeout(Some(PATIENCE))).unwrap();
            socket
        });
        open.send(&[1]).and_then(|_| server.recv(&mut [0])).unwrap();

        let _table = load(&site, port_80(&site, Transport::Udp));

        assert_eq!(new.send(&[2]).and_then(|_| new.recv(&mut [0])).unwrap_err().kind(), ConnectionRefused);
        let mut received = [0];
        open.send(&[3]).and_then(|_| server.recv(&mut received)).unwrap();
        assert_eq!(received, [3]);
    }
}
