//! Tests of [`ironlb_bgp::Bgp`] on loopback addresses, with a second `Bgp` or a test-controlled peer at the other end.
//!
//! Each test has its own addresses, so all tests can run at the same time. No test sleeps; each waits for a condition.

mod fixtures;
mod leaving;
mod listening;
mod logging;
mod manual_peer;
mod reconfigured;
mod transport;
mod up;
