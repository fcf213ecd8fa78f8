//! The main runtime of the process.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// Starts two worker threads, so that one blocked thread does not stop the process. More would only cost memory.
///
/// Also starts a thread for blocking work, and keeps all such threads. On a node without a free process ID,
/// `spawn_blocking` then waits for one of them. Without any, it would panic. The speaker needs it for files, multicast
/// groups and the DNS name of the API server.
///
/// # Errors
/// The process has too many open files.
pub fn runtime() -> io::Result<Runtime> {
    let runtime =
        Builder::new_multi_thread().worker_threads(2).thread_keep_alive(Duration::MAX).enable_all().build()?;
    runtime.spawn_blocking(|| ());
    Ok(runtime)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use ironlb_testkit::without_threads;

    use super::*;

    #[test]
    fn blocking_work_runs_on_a_node_without_free_process_ids() {
        let runtime = runtime().unwrap();
        // By default, tokio ends a thread for blocking work that was idle for 10 s.
        std::thread::sleep(Duration::from_secs(11));

        without_threads::run(move || {
            let jobs = [1, 2, 3].map(|number| runtime.spawn_blocking(move || number));

            assert_eq!(jobs.map(|job| runtime.block_on(job).unwrap()), [1, 2, 3]);
        });
    }
}
