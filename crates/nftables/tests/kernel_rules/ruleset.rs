//! Keeps `docs/design/ruleset.nft` true. With `IRONLB_WRITE=1`, the test writes that file.

use std::fs;

use ironlb_model::IpFamily;
use ironlb_nftables::{Feature, TableLookup};

use crate::site::Site;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/design/ruleset.nft");

const HEAD: &str = "\
# The output of `nft list ruleset` on the node 10.0.0.1, without the tables of kube-proxy. A test compares this file with the kernel.
# Three nodes serve the address 10.0.9.1 with TCP port 80, and the next one is 10.0.0.2. The Eip has the gateway 10.0.0.9.
# The first table exists only while a node is dead. Here that node has the pod 10.0.1.3.
# The second one exists only for a Service whose source ranges lack this IP family. Here that Service has UDP port 123.
# pod-failover.md, connections.md and return-path.md explain the rules. On a real node, each table name ends with the ID of the speaker.
";

#[test]
fn documented_ruleset_is_what_the_kernel_has() {
    let site = Site::new(IpFamily::V4);
    let mut rules = site.rules(1);
    rules.replies.as_mut().unwrap().paths[0].subnets = vec!["10.0.0.0/24".parse().unwrap()];
    site.node(1).sh("nft flush ruleset");
    let _tables = Feature::ALL.map(|feature| site.load(1, "ironlb", feature, &rules));
    let listed = site.node(1).sh("nft list ruleset | sed 's/ # progname.*//'");
    if std::env::var_os("IRONLB_WRITE").is_some() {
        fs::write(FILE, format!("{HEAD}{listed}")).unwrap();
    }
    // Versions of `nft` print one rule differently, so this version prints both sides. An owned table would end with
    // `nft`.
    let printed = |text: &str| {
        let text = text.replace("flags owner", "");
        site.node(2).sh(&format!("nft flush ruleset; nft -f - <<'END'\n{text}\nEND\nnft list ruleset"))
    };
    assert_eq!(printed(&fs::read_to_string(FILE).unwrap()), printed(&listed), "run this test with IRONLB_WRITE=1");
}

#[test]
fn table_of_another_program_is_found_only_in_its_family() {
    let site = Site::new(IpFamily::V4);

    let lookup = site.node(1).run(TableLookup::open).unwrap();
    let found = || IpFamily::ALL.map(|family| lookup.has_table("other", family).unwrap());
    assert_eq!(found(), [false, false]);

    site.node(1).sh("nft add table ip6 other");
    assert_eq!(found(), [false, true]);

    site.node(1).sh("nft flush ruleset");
    assert_eq!(found(), [false, false]);
}
