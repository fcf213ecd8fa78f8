//! The end-to-end scenarios. They run on real clusters that the lab creates.
//!
//! This crate starts sites, installs ironlb with Helm from its own chart and image, and runs the [`scenarios`]: one
//! file for each. `make test-all` runs them. `make demo` shows the main steps to a reader. `make chaos` injects random
//! faults. `make test-kernel` and `make test-arm64` test a node with Debian's kernel. `make test-evpn` tests Layer 2
//! behind an EVPN fabric. `make compare` measures ironlb and MetalLB.
//!
//! Kubernetes, the network, kube-proxy, the kubelet and the clients' connections are real. Nothing is replaced by a
//! mock.
//!
//! Each scenario uses its own namespace and addresses, and removes them. A scenario waits for a condition with a
//! deadline, not for time to pass.
//!
//! Start with [`scenarios::layer2::quick_start`], then [`namespace`] and [`owner`].

pub mod cluster;
pub mod console;
pub mod crd_rules;
pub mod evidence;
pub mod fabric;
pub mod failover;
pub mod handover;
pub mod load;
pub mod long_connection;
pub mod manifests;
pub mod namespace;
pub mod other_writer;
pub mod owner;
pub mod page;
pub mod prometheus;
pub mod release;
pub mod rerouting;
pub mod row;
pub mod runner;
pub mod scenarios;
pub mod service_history;
pub mod web;
