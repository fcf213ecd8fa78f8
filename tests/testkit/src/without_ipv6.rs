//! Imitates a kernel that was booted with `ipv6.disable=1`.

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};

/// Runs a test on a new thread that cannot open IPv6 sockets. The filter cannot be removed, so no other test may use
/// that thread.
pub fn run(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::spawn(|| {
        refuse_ipv6_sockets().expect("a seccomp filter");
        test();
    });
    assert!(thread.join().is_ok(), "the test failed");
}

fn refuse_ipv6_sockets() -> Result<(), Box<dyn std::error::Error>> {
    let is_ipv6 = SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, libc::AF_INET6.try_into()?)?;
    let rules = [(libc::SYS_socket, vec![SeccompRule::new(vec![is_ipv6])?])];
    let refuse = SeccompAction::Errno(libc::EAFNOSUPPORT.try_into()?);
    let filter = SeccompFilter::new(rules.into(), SeccompAction::Allow, refuse, std::env::consts::ARCH.try_into()?)?;
    Ok(seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?)
}
