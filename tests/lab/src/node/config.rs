//! Configuration of a node's programs: container runtime, pod network, kubelet, kube-proxy.

use std::fs;

use anyhow::{Context, Result};
use serde_json::json;

use crate::control_plane::pki_directory;
use crate::place::node_directory;
use crate::realtime;
use crate::spec::{Address, Families, ProxyMode, SANDBOX_IMAGE, SiteSpec};

/// The directory of Debian's package containernetworking-plugins.
const PLUGINS: &str = "/usr/lib/cni";

/// Writes the configuration files into the node's directory.
pub(super) fn write(address: &Address, minor_version: u32) -> Result<()> {
    let directory = node_directory(&address.name);
    fs::create_dir_all(directory.join("cni"))?;
    fs::write(directory.join("cni/10-pods.conflist"), pod_network(address)?)?;
    fs::write(directory.join("containerd.toml"), containerd(&directory.display().to_string()))?;
    realtime::write_runc(&directory.join("runc"))?;
    fs::write(directory.join("kubelet.json"), kubelet(address, minor_version)?)?;
    Ok(())
}

fn pod_network(address: &Address) -> Result<String> {
    let (v4, v6) = address.pods().context("only a node has pods")?;
    Ok(serde_json::to_string_pretty(&json!({
        "cniVersion": "0.4.0",
        "name": "pods",
        "plugins": [
            {
                "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
                "ipam": {
                    "type": "host-local",
                    "ranges": address.families.select(json!([{"subnet": v4}]), json!([{"subnet": v6}])),
                    "routes": address.families.select(json!({"dst": "0.0.0.0/0"}), json!({"dst": "::/0"})),
                },
            },
            {"type": "portmap", "capabilities": {"portMappings": true}},
        ],
    }))?)
}

fn containerd(directory: &str) -> String {
    // NRI uses one socket for the whole machine. "opt" writes into the machine's own /opt. The other plugins only delay
    // the start: they look for file systems that do not exist. Without privileges, a container cannot lower OOM scores.
    // containerd 1.6 needs version 2 of this file, and containerd 2 converts it.
    format!(
        r#"version = 2
disabled_plugins = [
  "io.containerd.nri.v1.nri", "io.containerd.internal.v1.opt",
  "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.blockfile", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.erofs", "io.containerd.snapshotter.v1.zfs",
  "io.containerd.tracing.processor.v1.otlp", "io.containerd.internal.v1.tracing",
]
[plugins.'io.containerd.grpc.v1.cri']
  sandbox_image = "{SANDBOX_IMAGE}"
  restrict_oom_score_adj = true
  # The pods of a site do not need the machine's AppArmor, and loading its profile would change the machine.
  disable_apparmor = true
[plugins.'io.containerd.grpc.v1.cri'.cni]
  bin_dir = "{PLUGINS}"
  conf_dir = "{directory}/cni"
[plugins.'io.containerd.grpc.v1.cri'.containerd]
  snapshotter = "overlayfs"
[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  options.BinaryName = "{directory}/runc"
"#
    )
}

fn kubelet(address: &Address, minor_version: u32) -> Result<String> {
    let pki = pki_directory();
    let mut config = json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "authentication": {
            "anonymous": {"enabled": false},
            "webhook": {"enabled": true},
            "x509": {"clientCAFile": pki.join("ca.crt")},
        },
        "authorization": {"mode": "Webhook"},
        "tlsCertFile": pki.join(format!("{}-serving.crt", address.name)),
        "tlsPrivateKeyFile": pki.join(format!("{}-serving.key", address.name)),
        // No server has this address. Without an address, the kubelet writes a warning Event for every pod.
        "clusterDNS": ["10.96.0.10"],
        "clusterDomain": "cluster.local",
        // With systemd-resolved, the machine's /etc/resolv.conf is a link into /run, and a node has its own /run.
        "resolvConf": "",
        // Limits of the lab: no systemd, control groups of version 1, swap.
        "cgroupDriver": "cgroupfs",
        "cgroupsPerQOS": false,
        "enforceNodeAllocatable": [],
        "failCgroupV1": false,
        "failSwapOn": false,
        "localStorageCapacityIsolation": false,
        // The disk belongs to the whole machine. The kubelet must not delete images: the lab cannot pull them again.
        "evictionHard": {},
        "imageGCHighThresholdPercent": 100,
        // kube-proxy writes these chains, except in 1.23.
        "makeIPTablesUtilChains": minor_version == 23,
        "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    });
    // Scenarios kill containers again and again. By default the delay before a restart grows to 5 min. 1.31 has no such
    // setting.
    if minor_version > 31 {
        config["featureGates"] = json!({"KubeletCrashLoopBackOffMax": true});
        config["crashLoopBackOff"] = json!({"maxContainerRestartPeriod": "2s"});
    }
    Ok(serde_json::to_string_pretty(&config)?)
}

/// Settings that the kubelet of 1.23 does not read from its file. Without them, it looks for Docker.
pub(super) fn old_kubelet_arguments(minor_version: u32) -> &'static str {
    if minor_version > 23 {
        return "";
    }
    "--container-runtime remote --container-runtime-endpoint unix:///run/containerd/containerd.sock
     --feature-gates LocalStorageCapacityIsolation=false"
}

/// The arguments of kube-proxy. In a namespace it cannot change the machine's connection tracking limits.
pub(super) fn proxy_arguments(spec: &SiteSpec, address: &Address, pki: &str, minor_version: u32) -> String {
    let mode = match spec.proxy_mode {
        // An older kube-proxy has no nftables mode, or only behind a feature gate.
        ProxyMode::Nftables if minor_version >= 31 => "nftables",
        ProxyMode::Nftables | ProxyMode::Iptables => "iptables",
    };
    // If the API server has an IPv6 address, kubeadm sets `bindAddress`. In a file, that implies the other two.
    let listeners = if spec.families == Families::Ipv4First {
        ""
    } else {
        "--bind-address :: --metrics-bind-address [::1]:10249 --healthz-bind-address [::]:10256"
    };
    format!(
        "--kubeconfig {pki}/proxy.conf --hostname-override {} --proxy-mode {mode}
         --cluster-cidr {} {listeners} --conntrack-max-per-core 0
         --conntrack-tcp-timeout-established 0s --conntrack-tcp-timeout-close-wait 0s",
        address.name,
        spec.families.pod_networks()
    )
}
