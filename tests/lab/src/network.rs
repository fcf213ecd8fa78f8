//! A LAN with hosts and routers, without a cluster. It starts in less than 1 s.

use anyhow::{Result, ensure};

use crate::netns::{Netns, run_blocking};
use crate::router::Router;
use crate::spec::{Address, RouterSpec};
use crate::{Sandbox, lan};

/// A LAN with hosts `n1`, `n2`, ... and routers `r1`, `r2`, ... Their addresses are those of a site's nodes and
/// routers.
#[derive(Debug)]
pub struct Network {
    hosts: usize,
    routers: Vec<Router>,
}

impl Network {
    /// Creates the network inside a sandbox without a site. It ends with the sandbox.
    pub async fn up(_sandbox: &Sandbox, hosts: u8, routers: &[RouterSpec]) -> Result<Self> {
        ensure!((1..=90).contains(&hosts), "1 to 90 hosts, not {hosts}");
        ensure!(routers.len() <= 9, "at most 9 routers, not {}", routers.len());
        let all: Vec<(Address, RouterSpec)> =
            (1..).zip(routers).map(|(number, router)| (Address::router(number, router.client), *router)).collect();
        let mut addresses: Vec<Address> = (1..=hosts).map(Address::node).collect();
        addresses.extend(all.iter().map(|(address, _)| address.clone()));
        run_blocking(move || lan::build(&addresses)).await??;
        let routers = all.iter().map(|(address, router)| Router::new(address, router.software)).collect();
        Ok(Self { hosts: hosts.into(), routers })
    }

    /// Connects the sandbox's own network namespace, as 192.168.0.254 and fd00::254.
    pub async fn connect_sandbox(&self) -> Result<()> {
        run_blocking(|| lan::attach(&Address::control_plane(), &[])).await?
    }

    /// Plugs in or pulls out the cable of host `number`.
    pub fn cable(&self, number: usize, plugged: bool) -> Result<()> {
        lan::set_cable(self.host(number).name(), plugged)
    }

    /// The network namespace of host `number`, counted from 1.
    ///
    /// # Panics
    /// The network has no such host.
    pub fn host(&self, number: usize) -> Netns {
        assert!((1..=self.hosts).contains(&number), "the network has hosts 1 to {}", self.hosts);
        Netns::named(&format!("n{number}"))
    }

    /// Router `number`, counted from 1.
    ///
    /// # Panics
    /// The network has no such router.
    pub fn router(&self, number: usize) -> &Router {
        assert!((1..=self.routers.len()).contains(&number), "the network has routers 1 to {}", self.routers.len());
        &self.routers[number - 1]
    }

    pub fn routers(&self) -> &[Router] {
        &self.routers
    }

    /// Prints the routers' programs that have ended, and the last lines of all logs.
    pub fn dump_logs(&self) {
        for router in &self.routers {
            router.check().unwrap_or_else(|error| eprintln!("--- {error}"));
            router.log_tails().iter().for_each(|(name, end)| eprintln!("--- {name}:\n{end}"));
        }
    }
}
