//! The columns of `kubectl get`, and the status of a Speaker.

use ironlb_api::{OwnedVip, SpeakerBgp, SpeakerLayer2, SpeakerStatus};
use serde_json::{Value, json};

use super::lossless::{difference, done};
use super::server::Server;
use super::{Report, crds};

pub(super) async fn run(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    eip_columns(server, report).await?;
    bgp_conf_columns(server, report).await?;
    bgp_peer_columns(server, report).await?;
    speaker_columns(server, report).await
}

async fn eip_columns(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    for version in ["v1alpha1", "v1alpha2"] {
        let of = crds::copy("Eip", version);
        done(server.apply(&of, &of.object("shown", &json!({"address": "192.0.2.0/24", "protocol": "bgp"}))).await?)?;
        let status = json!({"status": {"usage": 3, "poolSize": 256, "conditions": [condition("Ready", "True")]}});
        done(server.merge_status(&of, "shown", &status).await?)?;
        let table = done(server.table(&of).await?)?;
        let cells = json!(["shown", "192.0.2.0/24", 3, 256, "True", "bgp"]);
        let columns = ["cidr", "usage", "total", "ready", "protocol", "age"];
        check_table(report, &format!("Eip {version}"), &table, &columns, &cells);
        server.delete(&of, "shown").await?;
    }
    Ok(())
}

async fn bgp_conf_columns(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    for version in ["v1alpha1", "v1alpha2"] {
        let of = crds::copy("BgpConf", version);
        done(server.apply(&of, &of.object("shown", &json!({"as": 4_294_967_295_u32}))).await?)?;
        let status = json!({"status": {"conditions": [condition("Accepted", "True"), condition("Ready", "False")]}});
        done(server.merge_status(&of, "shown", &status).await?)?;
        let table = done(server.table(&of).await?)?;
        let cells = json!(["shown", 4_294_967_295_u32, "False"]);
        check_table(report, &format!("BgpConf {version}"), &table, &["as", "ready", "age"], &cells);
        server.delete(&of, "shown").await?;
    }
    Ok(())
}

/// The columns show both names of the fields. If an object has both, the newer name is used for each field.
async fn bgp_peer_columns(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    let field_names = [
        ("conf", json!({"conf": {"neighborAddress": "192.0.2.1", "peerAs": 64_513}})),
        ("config", json!({"config": {"neighborAddress": "192.0.2.1", "peerAs": 64_513}})),
        (
            "both",
            json!({"conf": {"neighborAddress": "192.0.2.1"}, "config": {"neighborAddress": "192.0.2.9", "peerAs": 64_513}}),
        ),
    ];
    for version in ["v1alpha1", "v1alpha2"] {
        let of = crds::copy("BgpPeer", version);
        for (field_name, spec) in &field_names {
            done(server.apply(&of, &of.object("shown", spec)).await?)?;
            let conditions = [condition("Ready", "True"), condition("Established", "False")];
            let status = json!({"status": {"conditions": conditions, "established": "2/3"}});
            done(server.merge_status(&of, "shown", &status).await?)?;
            let table = done(server.table(&of).await?)?;
            let columns = ["address", "as", "ready", "established", "age"];
            // The AS is a string, because the column also shows `dynamicAs`.
            let cells = json!(["shown", "192.0.2.1", "64513", "True", "2/3"]);
            check_table(report, &format!("BgpPeer {version}, {field_name}"), &table, &columns, &cells);
            server.delete(&of, "shown").await?;
        }
    }
    Ok(())
}

fn condition(kind: &str, status: &str) -> Value {
    json!({"type": kind, "status": status, "reason": "Reason", "message": "",
           "lastTransitionTime": "2026-01-02T03:04:05Z"})
}

/// Writes a complete status with server-side apply, as a speaker does.
async fn speaker_columns(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    let of = crds::copy("Speaker", "v1alpha1");
    done(server.apply(&of, &of.object("shown", &Value::Null)).await?)?;
    let owned = OwnedVip {
        epoch: Some(1),
        vip: "192.0.2.10".to_owned(),
        interface: Some("eth0".to_owned()),
        service: Some("default/web".to_owned()),
        since: serde_json::from_value(json!("2026-01-02T03:04:05Z"))?,
        cause: Some("node n2 stopped responding".to_owned()),
    };
    let status = SpeakerStatus {
        version: Some("0.1.0".to_owned()),
        ready: Some(true),
        members_count: Some(2),
        bgp: Some(SpeakerBgp { established: Some("1/2".to_owned()), ..SpeakerBgp::default() }),
        layer2: Some(SpeakerLayer2 { owned_count: Some(1), owned: Some(vec![owned]), ..SpeakerLayer2::default() }),
        withheld_count: Some(0),
        ..SpeakerStatus::default()
    };
    let mut applied = of.object("shown", &Value::Null);
    applied["status"] = serde_json::to_value(&status)?;
    let stored = done(server.apply_status(&of, &applied).await?)?;
    let read: SpeakerStatus = serde_json::from_value(stored["status"].clone())?;
    let outcome = if read == status { Ok(()) } else { Err(difference(&applied["status"], &stored["status"])) };
    report.check("Speaker: the stored status equals the applied one", outcome);
    let table = done(server.table(&of).await?)?;
    let columns = ["ready", "vips", "bgp", "withheld", "members", "forwarded", "version", "drain", "expired", "age"];
    check_table(
        report,
        "Speaker",
        &table,
        &columns,
        &json!(["shown", true, 1, "1/2", 0, 2, null, "0.1.0", null, null]),
    );
    server.delete(&of, "shown").await
}

/// Compares the columns without `-o wide`, and the cells of the row `shown` without its age.
fn check_table(report: &mut Report, what: &str, table: &Value, columns: &[&str], cells: &Value) {
    let all: Vec<&Value> = table["columnDefinitions"].as_array().into_iter().flatten().collect();
    let narrow: Vec<usize> = (0..all.len()).filter(|at| all[*at]["priority"] == 0).collect();
    let names: Vec<&str> = narrow.iter().skip(1).filter_map(|at| all[*at]["name"].as_str()).collect();
    let lower: Vec<String> = names.iter().map(|name| name.to_lowercase()).collect();
    let outcome = if lower == columns { Ok(()) } else { Err(format!("wanted {columns:?}, found {names:?}")) };
    report.check(&format!("{what}: the columns of kubectl get"), outcome);

    let rows = table["rows"].as_array().cloned().unwrap_or_default();
    let row = rows.iter().find(|row| row["cells"][0] == "shown").cloned().unwrap_or_default();
    let shown: Vec<Value> =
        narrow.iter().take(narrow.len().saturating_sub(1)).map(|at| row["cells"][at].clone()).collect();
    let outcome = if json!(shown) == *cells { Ok(()) } else { Err(format!("wanted {cells}, found {}", json!(shown))) };
    report.check(&format!("{what}: the cells of kubectl get"), outcome);
}
