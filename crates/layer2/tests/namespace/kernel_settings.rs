//! The routes and the sysctls that a speaker reads periodically.

use std::assert_matches;
use std::fs;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_host::Sysctls;
use ironlb_host::route::{RouteError, RouteSocket};
use ironlb_model::{Interfaces, IpFamily};

use crate::nic;
use crate::site::{NIC, Site, eventually, in_namespace, ip};

fn interfaces(site: &Site) -> Arc<Interfaces> {
    let (layer2, _observations) = site.start();
    Arc::clone(&layer2.interfaces().borrow())
}

#[test]
fn kernel_chooses_the_interface_to_an_address() {
    in_namespace(|site| {
        let (routes, known) = (RouteSocket::open().unwrap(), interfaces(site));
        let interface_to = |address: &str| {
            let address: IpAddr = address.parse().unwrap();
            routes.route_interface(address, &known)
        };

        assert_matches!(interface_to("10.77.0.5"), Err(RouteError::NoRoute { .. }));

        ip(&format!("address add 10.77.0.1/24 dev {NIC}"));
        ip(&format!("address add fd77::1/64 dev {NIC} nodad"));
        ip(&format!("route add 192.0.2.0/24 via 10.77.0.254 dev {NIC}"));

        for address in ["10.77.0.5", "192.0.2.1", "fd77::5"] {
            assert_eq!(interface_to(address).unwrap(), nic(), "{address}");
        }

        // `announce` relies on this: it searches for the interface that has such an address.
        for own_address in ["10.77.0.1", "fd77::1"] {
            // The kernel adds the local route of an IPv6 address asynchronously.
            eventually(own_address, || interface_to(own_address).unwrap() == "lo".into());
        }
        assert_matches!(interface_to("198.51.100.1"), Err(RouteError::NoRoute { .. }));
    });
}

#[test]
fn default_gateway_is_found() {
    in_namespace(|_| {
        let routes = RouteSocket::open().unwrap();
        let gateway = |family| routes.default_gateway(family).unwrap();
        assert_eq!(gateway(IpFamily::V4), None);
        assert_eq!(gateway(IpFamily::V6), None);
        ip(&format!("address add 10.77.0.1/24 dev {NIC}"));
        ip(&format!("address add fd77::1/64 dev {NIC} nodad"));
        assert_eq!(gateway(IpFamily::V4), None, "a subnet has no default gateway");
        assert_eq!(gateway(IpFamily::V6), None, "a subnet has no default gateway");
        ip(&format!("route add default via 10.77.0.254 dev {NIC}"));
        ip(&format!("-6 route add default via fd77::ff dev {NIC}"));
        let found = ["10.77.0.254", "fd77::ff"].map(|address| address.parse::<IpAddr>().ok());
        assert_eq!([gateway(IpFamily::V4), gateway(IpFamily::V6)], found);
    });
}

#[test]
fn single_address_gets_the_length_of_its_on_link_route_in_the_main_table() {
    in_namespace(|_| {
        ip(&format!("link add link {NIC} name upper0 up type macvlan"));
        let routes = RouteSocket::open().unwrap();
        let index = ironlb_host::interfaces::index_of(&nic()).unwrap();
        for (family, own, neighbor, [wide, subnet, other]) in [
            ("-4", "10.77.0.2", "10.77.0.3", ["10.0.0.0/8", "10.77.0.0/24", "10.77.0.4/30"]),
            ("-6", "fd77::2", "fd77::3", ["fd77::/16", "fd77::/64", "fd77::4/126"]),
        ] {
            let length =
                || routes.on_link_prefix(own.parse().unwrap(), index).unwrap().map(|prefix| prefix.trunc().to_string());
            ip(&format!("address add {own} dev {NIC}"));
            ip(&format!("{family} rule add table 7"));
            let steps = [
                (format!("add {neighbor} dev {NIC}"), None),
                (format!("add {other} dev {NIC}"), None),
                (format!("add default dev {NIC}"), None),
                (format!("add {subnet} dev upper0 metric 1"), None),
                (format!("add {wide} via {neighbor} dev {NIC}"), None),
                (format!("add {subnet} dev {NIC} table 7"), None),
                (format!("delete {subnet} dev {NIC} table 7"), None),
                (format!("replace {wide} dev {NIC}"), Some(wide)),
                (format!("add {subnet} dev {NIC} metric 2"), Some(subnet)),
            ];

            for (step, expected) in steps {
                ip(&format!("{family} route {step}"));

                assert_eq!(length().as_deref(), expected, "{step}");
            }
        }
    });
}

#[test]
fn all_next_hops_of_the_default_route_are_found() {
    in_namespace(|site| {
        let (routes, known) = (RouteSocket::open().unwrap(), interfaces(site));
        ip(&format!("address add 10.77.0.1/24 dev {NIC}"));
        let rows: [(IpFamily, &[&str]); 5] = [
            (IpFamily::V4, &["10.77.0.254"]),
            (IpFamily::V4, &["10.77.0.253", "10.77.0.254"]),
            (IpFamily::V4, &["fe80::1"]),
            (IpFamily::V6, &["fe80::1"]),
            (IpFamily::V6, &["fe80::1", "fe80::2"]),
        ];

        for (family, hops) in rows {
            let mut words = vec![if family == IpFamily::V4 { "-4" } else { "-6" }, "route replace default"];
            for hop in hops {
                words.extend(["nexthop via", if hop.contains(':') { "inet6" } else { "inet" }, hop, "dev", NIC]);
            }

            ip(&words.join(" "));

            let found = routes.default_next_hops(family, &known).unwrap();
            assert_eq!(found.iter().map(|hop| hop.address.to_string()).collect::<Vec<_>>(), hops);
            assert!(found.iter().all(|hop| hop.interface.as_str() == NIC), "{found:?}");
        }
    });
}

#[test]
fn sysctl_is_that_of_the_interface_that_has_the_name_now() {
    in_namespace(|_| {
        let sysctls = Sysctls::default();
        let path = "net/ipv4/conf/br0/arp_ignore";
        let set = |value: u8| fs::write(format!("/proc/sys/{path}"), value.to_string()).unwrap();
        assert_eq!(sysctls.read::<u8>(path), None);

        for removal in ["link del dev br0", "link set dev br0 name br1"] {
            ip("link add dev br0 type bridge");
            for value in [1, 2] {
                set(value);
                assert_eq!(sysctls.read(path), Some(value), "before `{removal}`");
            }

            ip(removal);
            assert_eq!(sysctls.read::<u8>(path), None, "{removal}");
        }
    });
}

#[test]
fn sysctls_of_many_interfaces_do_not_use_up_the_open_files() {
    in_namespace(|_| {
        let sysctls = Sysctls::default();
        let batch: String = (0..200).map(|number| format!("link add dev pod{number} type bridge\n")).collect();
        crate::site::run_with_input("ip", &["-batch", "-"], &batch);

        for number in 0..200 {
            assert!(sysctls.read::<u8>(&format!("net/ipv4/conf/pod{number}/rp_filter")).is_some(), "pod{number}");
        }

        let files = fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
        assert_matches!(files.filter(|file| file.ends_with("rp_filter")).count(), 1..=64);
    });
}
