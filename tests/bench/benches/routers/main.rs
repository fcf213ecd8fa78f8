//! The cost of BGP and BFD in a network with Debian's BIRD and GoBGP: 100,000 routes compared with these two, the
//! change of one route, and fifty BFD sessions.
//!
//! `cargo bench -p ironlb-bench --bench routers`, as root.

mod bfd;
mod bfd_load;
mod mrt;
mod rib_out;
mod sender;
mod senders;

use std::net::{IpAddr, Ipv4Addr};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result};
use ironlb_lab::{Lifetime, Network, RouterSpec, Sandbox, Software, sandbox};
use ironlb_model::{NextHop, Prefix, RouteAttributes, RouteKey, Routes};

/// Ten times the number in the largest clusters.
const ROUTES: u32 = 100_000;

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    if sender::is_sender() {
        return sender::run().map(|()| ExitCode::SUCCESS);
    }
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(measure(&sandbox));
    // Tasks of a part that failed must not delay the end.
    runtime.shutdown_background();
    Ok(if outcome? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn measure(sandbox: &Sandbox) -> Result<bool> {
    println!("BGP and BFD with other routers");
    let mut passed = rib_out::change(ROUTES)?;
    let routers =
        [Software::Bird, Software::GoBgp, Software::Bird].map(|software| RouterSpec { software, client: false });
    let network = Network::up(sandbox, 3, &routers).await?;
    passed &= senders::compare(&network).await.inspect_err(|_| network.dump_logs())?;
    passed &= bfd::fifty(&network).await?;
    passed &= bfd_load::hold(&network).await?;
    Ok(passed)
}

/// The prefixes: /32, like those of Services.
fn prefixes(count: u32) -> impl Iterator<Item = Ipv4Addr> {
    (0..count).map(|number| Ipv4Addr::from(0x0a40_0000 + number))
}

/// This number of routes with this node as next hop.
fn routes(count: u32, attributes: RouteAttributes) -> Result<Routes> {
    let attributes = Arc::new(attributes);
    let prefix = |address| Prefix::new(IpAddr::V4(address), 32).context("a host's prefix");
    prefixes(count).map(|address| Ok((RouteKey::own(prefix(address)?), Arc::clone(&attributes)))).collect()
}

fn plain() -> RouteAttributes {
    RouteAttributes::new(NextHop::Own)
}
