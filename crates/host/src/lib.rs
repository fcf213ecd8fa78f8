//! Facts about the host: its clocks, its interfaces and routes, and the threads of this process. Also the raw sockets
//! with which it probes other nodes.
//!
//! The crates that do IO share this crate, because they must not use each other. This crate decides nothing. Only
//! `policy_routing` changes the kernel's tables. The unsafe code is in `raw.rs`.
//!
//! The kubectl plugin also runs on macOS, so the commands may use only the modules that are not limited to Linux.

#![deny(unsafe_code)]

mod addresses;
pub mod backoff;
pub mod clock;
pub mod cpu_share;
mod incarnation;
#[cfg(target_os = "linux")]
pub mod interfaces;
#[cfg(target_os = "linux")]
pub mod netlink;
mod panics;
#[cfg(target_os = "linux")]
pub mod path_probe;
#[cfg(target_os = "linux")]
pub mod ping;
#[cfg(target_os = "linux")]
pub mod policy_routing;
#[cfg(target_os = "linux")]
mod raw;
#[cfg(target_os = "linux")]
pub mod route;
mod runtime;
#[cfg(target_os = "linux")]
mod sysctls;
#[cfg(target_os = "linux")]
pub mod thread;
#[cfg(target_os = "linux")]
mod timer;

pub use addresses::own_addresses;
pub use backoff::Backoff;
pub use cpu_share::CpuShare;
pub use incarnation::incarnation;
pub use panics::{essential_task, essential_thread};
pub use runtime::runtime;
#[cfg(target_os = "linux")]
pub use sysctls::Sysctls;
#[cfg(target_os = "linux")]
pub use timer::Timer;
