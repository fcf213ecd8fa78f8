//! The lab creates a site with a real Kubernetes cluster, real nodes and real clients on one Linux machine.
//!
//! It creates namespaces that end with the process ([`sandbox`]), and in them a LAN, a control plane and nodes
//! ([`Site::up`]), and routers ([`Router`]). It causes faults. Its instruments measure inside a host's network
//! namespace ([`probe`], [`arp`], [`capture`]).
//!
//! Kubernetes, the network and the kubelets are real, not mocks. The lab does not know ironlb: tests install it with
//! Helm. Images are imported, never pulled.
//!
//! A kill of the site's process leaves no process, namespace or mount. The next start removes its control groups. The
//! lab changes nothing outside the sandbox. A sandbox holds one site at a time, and several sandboxes can run at the
//! same time.
//!
//! Start with [`Site`] and [`SiteSpec`]. `README.md` describes the hosts and the faults.
//!
//! ```no_run
//! use ironlb_lab::{Lifetime, Site, SiteSpec, sandbox};
//!
//! fn main() -> anyhow::Result<()> {
//!     // Must come first, before any thread. Returns inside the sandbox.
//!     let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
//!     tokio::runtime::Runtime::new()?.block_on(async {
//!         let site = Site::up(&sandbox, SiteSpec::new(3)).await?;
//!         println!("{}", site.kubectl(&["get", "nodes"]).await?);
//!         site.node(1).cut_power().await?;
//!         Ok(())
//!     })
//! }
//! ```

pub mod arp;
mod arp_frame;
mod binaries;
pub mod capture;
mod cgroups;
mod control_plane;
mod daemon;
mod instrument;
mod lan;
pub mod netns;
mod network;
pub mod node;
mod owner;
mod packet_socket;
mod pcap;
mod pki;
mod place;
pub mod probe;
pub mod realtime;
pub mod router;
pub mod sandbox;
mod site;
mod slots;
mod spec;
pub mod stray;
pub mod usage;
pub mod visit;
mod wait;

pub use daemon::Daemon;
pub use netns::Netns;
pub use network::Network;
pub use node::Node;
pub use pki::Authority;
pub use router::{Bfd, BfdPeer, Neighbor, Router, RouterConfig, Software};
pub use sandbox::{Lifetime, Sandbox};
pub use site::Site;
pub use spec::{Families, ProxyMode, RouterSpec, SiteSpec};
pub use wait::{PATIENCE, wait_for};
