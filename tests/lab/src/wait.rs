//! Waits for a condition, with a deadline.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

/// How long a test waits for anything. It only ends a test that hangs, so all tests use it. Chosen: ten times the
/// longest retry delay of Kubernetes' programs.
pub const PATIENCE: Duration = Duration::from_mins(10);

/// The shortest and the longest time between two calls. The time grows with the wait, because many scenarios wait at
/// the same time. It is at least as long as the last call, because a command like kubectl keeps a processor busy.
const PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(300);

/// Longer waits are printed, to show where a slow run spends its time.
const REPORT_AFTER: Duration = Duration::from_secs(15);

/// Calls `look` until it returns a value.
///
/// An error of `look` means "not yet". Fails after `within`, with the last error of `look`.
pub async fn wait_for<T, F, Fut>(within: Duration, what: &str, mut look: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<Option<T>>>,
{
    let began = Instant::now();
    let deadline = began + within;
    let mut last = None;
    loop {
        let called = Instant::now();
        // A call that hangs must not outlive the deadline.
        match tokio::time::timeout_at(deadline.into(), look()).await {
            Ok(Ok(Some(value))) => {
                if began.elapsed() >= REPORT_AFTER {
                    eprintln!("    waited {:.0?} for {what}", began.elapsed());
                }
                return Ok(value);
            }
            Ok(Ok(None)) => last = None,
            Ok(Err(error)) => last = Some(error),
            Err(_) => {}
        }
        let pause = (began.elapsed() / 10).clamp(PAUSE, LONGEST_PAUSE).max(called.elapsed());
        if Instant::now() + pause > deadline {
            let waited = format!("waited {} s for {what}", within.as_secs_f32());
            return Err(match last {
                Some(error) => error.context(waited),
                None => anyhow!(waited),
            });
        }
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_value_ends_the_wait() {
        let mut looks = 0;
        let found = wait_for(Duration::from_secs(5), "three looks", || {
            looks += 1;
            let now = looks;
            async move { Ok((now == 3).then_some(now)) }
        });
        assert_eq!(found.await.unwrap(), 3);
    }

    #[tokio::test]
    async fn the_last_error_is_in_the_message() {
        let found =
            wait_for(Duration::from_millis(60), "a reply", || async { Err::<Option<()>, _>(anyhow!("no route")) });
        assert_eq!(format!("{:#}", found.await.unwrap_err()), "waited 0.06 s for a reply: no route");
    }

    #[tokio::test]
    async fn a_call_that_hangs_ends_at_the_deadline() {
        let found = wait_for(Duration::from_millis(60), "a reply", std::future::pending::<Result<Option<()>>>);
        assert_eq!(found.await.unwrap_err().to_string(), "waited 0.06 s for a reply");
    }
}
