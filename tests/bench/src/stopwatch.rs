//! Measures the time of a function.

use std::hint::black_box;
use std::time::{Duration, Instant};

const RUNS: usize = 21;

/// Runs `work` 21 times, and returns the median time.
pub fn median_time<T>(mut work: impl FnMut() -> T) -> Duration {
    let mut times = [Duration::ZERO; RUNS];
    for time in &mut times {
        let begun = Instant::now();
        black_box(work());
        *time = begun.elapsed();
    }
    times.sort_unstable();
    times[RUNS / 2]
}
