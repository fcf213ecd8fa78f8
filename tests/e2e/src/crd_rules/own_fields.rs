//! Valid and invalid values of ironlb's own fields.

use serde_json::{Value, json};

use super::server::Server;
use super::{Report, crds, rows};

/// For each kind, by the path of a field: the valid values and the invalid ones. `[]` puts the value into a list.
fn table() -> Value {
    let selectors = json!([
        [{}, {"matchExpressions": [{"key": "a", "operator": "Exists"}, {"key": "b", "operator": "In", "values": ["c"]}]}],
        [{"matchExpressions": [{"key": "a", "operator": "in", "values": ["b"]}]}, {"matchExpressions": [{"key": "a", "operator": "In"}]}],
    ]);
    let forms = json!([
        [{}, {"peers": ["a"], "med": 1}, {"advertisements": [{}], "enabled": true, "weighted": true},
         {"advertisements": [{}], "peers": null}, {"advertisements": null, "peers": ["a"]}],
        [{"advertisements": [{}], "peers": []}, {"advertisements": [{}], "aggregationLength": 24},
         {"advertisements": [{}], "communities": ["no-export"]}, {"advertisements": [{}], "med": 0}],
    ]);
    let advertisements = json!([
        [[{"communities": ["no-export"]}, {"peers": ["a"], "aggregationLength": 24}], vec![json!({}); 16]],
        [[], [null], [{"peers": ["a, b"]}], [{}, {"aggregationLength": 33}], vec![json!({}); 17]],
    ]);
    let eip = json!({
        "exclude[]": [
            ["0.0.0.0/0", "192.0.2.255", "192.0.2.1 - 192.0.2.9, 2001:DB8::/128", "::1", "1:2:3:4:5:6:7:8", "fd00::1-fd00::a:b",
             "10.6.0.1,", "10.6.0.1, ::1", "10.6.0.1\n10.6.1.0/24\r\n10.6.2.1,\n"],
            ["", "x", "10.6.0.300", "10.6.0", "10.6.0.1.", "10.06.0.1", "10.6.0.0/33", "10.6.0.1-9", ",", "10.6.0.1 10.6.0.2",
             "10.6.0.1-fd00::1", "fd00:1", "fd00:::1", "fd00::1::2", "fd00::12345", "fd00::/129"],
        ],
        "sharing": [["Cluster", "Namespace", "Never"], ["cluster", ""]],
        "nodeSelector": selectors,
        "serviceSelector": selectors,
        "announcedServiceSelectors[]": selectors,
        "layer2.preferredNodeSelectors[]": selectors,
        "reservations[]": [
            [{"address": "198.51.100.1", "namespace": "a", "name": "b"}, {"address": "198.51.100.1", "serviceSelector": {}}],
            [{"namespace": "a", "name": "b"}, {"address": "198.51.100.1", "name": "b"}, {"address": "x", "serviceSelector": {}},
             {"address": "198.51.100.1", "namespace": "a", "name": "a/b"},
             {"address": "198.51.100.1", "namespace": "a", "name": "b", "serviceSelector": {}}],
        ],
        "gateways": [
            [[], ["192.0.2.1"], ["fe80::1", "192.0.2.1"]],
            [["router"], ["192.0.2.1/24"], ["192.0.2.1", "192.0.2.2"], ["fd00::1", "fd00::2"], ["192.0.2.1", "fd00::1", "fd00::2"]],
        ],
        "quota.addressesPerNamespace": [[0], [-1]],
        "layer2.interfaces[]": [["bond0.100"], ["", "eth0 eth1", "can_reach:192.0.2.1"]],
        "layer2.conflictDetection": [["Enforce", "Warn", "Disabled"], ["Off", false]],
        "bgp": forms,
        "bgp.advertisements": advertisements,
        "bgp.aggregationLength": [[1, 32], [0, 33]],
        "bgp.aggregationLengthV6": [[1, 128], [0, 129]],
        "bgp.localPref": [[0, u32::MAX], [-1, 1_u64 << 32]],
        "bgp.med": [[0, u32::MAX], [-1, 1_u64 << 32]],
        "bgp.asPathPrepend": [[0, 32], [-1, 33]],
        "bgp.communities[]": [["0:65535", "no-export"], ["65536:1", "65000", "1:2:3", "1:2:", "noexport"]],
        "bgp.largeCommunities[]": [["4294967295:0:4200000000"], ["4294967296:1:2", "1:23"]],
        "bgp.peers[]": [["leaf-1.rack2"], ["", "a, b"]],
    });
    let peer = json!({
        "bfd.receiveIntervalMilliseconds": [[1, 60_000], [0, 60_001]],
        "bfd.transmitIntervalMilliseconds": [[1, 60_000], [0, 60_001]],
        "bfd.detectMultiplier": [[1, 255], [0, 256]],
        "bfd.minimumTtl": [[1, 255], [0, 256]],
        "passwordSecretRef": [[{"name": "a", "key": "B_1"}], [{"key": "a"}, {"name": "a/b"}, {"name": "a", "key": ""}]],
        "ttlSecurity": [[{"hops": 1}, {"hops": 254}], [1, {}, {"hops": 0}, {"hops": 255}]],
        "sourceAddress": [["192.0.2.9", "2001:db8::9"], ["eth0", "192.0.2.9/24"]],
        "sourceInterface": [["lo", "bond0.100"], ["", "eth0 eth1"]],
        "conf.neighborDiscovery": [["DefaultGateway", "DefaultGatewayV6"], ["", "defaultGateway"]],
        "conf.dynamicAs": [["External"], ["", "external", "Internal"]],
    });
    json!({"Eip": eip, "BgpPeer": peer})
}

pub(super) async fn run(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    for (kind, fields) in table().as_object().into_iter().flatten() {
        let collection = crds::real(kind, "v1alpha2");
        for (path, values) in fields.as_object().into_iter().flatten() {
            let field = format!("spec.{}", path.trim_end_matches("[]"));
            for (values, is_valid) in [(&values[0], true), (&values[1], false)] {
                for value in values.as_array().into_iter().flatten() {
                    let object = collection.object("own-fields", &spec_with(kind, path, value));
                    let outcome = match server.create_dry(&collection, &object).await? {
                        Ok(_) if is_valid => Ok(()),
                        Ok(_) => Err("was accepted".to_owned()),
                        Err(refusal) if !is_valid && refusal.message.contains(&field) => Ok(()),
                        Err(refusal) => Err(refusal.message),
                    };
                    report.check(&format!("{kind} {field}: {value}"), outcome);
                }
            }
        }
    }
    Ok(())
}

fn spec_with(kind: &str, path: &str, value: &Value) -> Value {
    let mut spec = rows::base(kind);
    let field = path.trim_end_matches("[]").split('.').fold(&mut spec, |parent, name| &mut parent[name]);
    *field = if path.ends_with("[]") { json!([value]) } else { value.clone() };
    spec
}
