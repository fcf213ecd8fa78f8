//! The web server behind the lab's Services, and the pause container of its pods: one small static program.
//!
//! `ironlb-backend serve` answers HTTP with the names of its pod and node. `ironlb-backend pause` keeps a pod's
//! namespaces. Only the lab's images contain this program. Start reading at [`serve`].

mod pause;
mod serve;

use clap::Parser;

#[derive(Debug, Parser)]
enum Command {
    /// Answer HTTP, and UDP on the same port, on every address. POD_NAME (or HOSTNAME) and NODE_NAME give the names.
    Serve {
        /// 0 means any free port.
        #[arg(long, default_value_t = 8080)]
        port: u16,
        /// Seconds to serve after SIGTERM. Chosen: every kube-proxy removes the endpoint in this time, and a pod has
        /// 30 s to end.
        #[arg(long, default_value_t = 3)]
        grace: u64,
    },
    /// Sleep until SIGTERM or SIGINT, and reap children.
    Pause,
}

fn main() -> std::io::Result<()> {
    match Command::parse() {
        Command::Serve { port, grace } => serve::run(port, std::time::Duration::from_secs(grace)),
        Command::Pause => pause::run(),
    }
}
