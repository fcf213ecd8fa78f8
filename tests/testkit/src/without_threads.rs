//! Imitates a node that has no free process ID.

use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

/// Runs a test on a new thread that cannot start threads. The filter cannot be removed, so no other test may use that
/// thread.
pub fn run(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::spawn(|| {
        refuse_threads().expect("a seccomp filter");
        assert!(std::thread::Builder::new().spawn(|| ()).is_err(), "the filter lets a thread start");
        test();
    });
    assert!(thread.join().is_ok(), "the test failed");
}

fn refuse_threads() -> Result<(), Box<dyn std::error::Error>> {
    let rules = [libc::SYS_clone, libc::SYS_clone3].map(|call| (call, Vec::new()));
    let refuse = SeccompAction::Errno(libc::EAGAIN.try_into()?);
    let filter = SeccompFilter::new(rules.into(), SeccompAction::Allow, refuse, std::env::consts::ARCH.try_into()?)?;
    Ok(seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?)
}
