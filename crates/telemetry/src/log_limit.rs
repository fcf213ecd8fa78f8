//! Limits the log lines about BGP and BFD, because a router can cause most of them as often as it likes.
//!
//! The limit is part of the subscriber, so it also holds for lines that are added later. Each line of the source code
//! has its own budget for each peer. So a flood hides no other message and no other router.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber, warn};
use tracing_subscriber::layer::{Context, Layer};

/// The modules whose lines are limited. Other modules log one line for each vip, and none of these may be lost.
const TARGETS: [&str; 2] = ["ironlb_bgp", "ironlb_speaker::bgp"];

/// How often a line is logged for one peer in each [`PERIOD`]. Chosen: a session can go down and come up five times
/// without a gap in the log.
const LINES: u64 = 20;
const PERIOD: Duration = Duration::from_mins(1);

/// The counts of the current period. A process that uses BGP must call [`LogLimit::run`].
#[derive(Debug, Clone, Default)]
pub struct LogLimit(Arc<Mutex<Counts>>);

/// By line of the source code and peer: the first message, and the number of lines.
type Counts = HashMap<(Identifier, Option<String>), (String, u64)>;

impl LogLimit {
    /// Starts each new period, and logs how many lines the last one has dropped.
    pub async fn run(self) -> ! {
        loop {
            tokio::time::sleep(PERIOD).await;
            let counts = std::mem::take(&mut *self.counts());
            for ((_, peer), (line, count)) in counts.into_iter().filter(|(_, (_, count))| *count > LINES) {
                warn!(peer, line, dropped = count - LINES, "suppressed repeated log lines in the last minute");
            }
        }
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Subscriber> Layer<S> for LogLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if !TARGETS.iter().any(|target| event.metadata().target().starts_with(target)) {
            return true;
        }

        let peer = field_value(event, "peer");
        let mut counts = self.counts();
        let entry = counts.entry((event.metadata().callsite(), peer));
        let (_, count) = entry.or_insert_with(|| (field_value(event, "message").unwrap_or_default(), 0));
        *count += 1;
        *count <= LINES
    }
}

fn field_value(event: &Event<'_>, name: &'static str) -> Option<String> {
    struct Find {
        name: &'static str,
        value: Option<String>,
    }
    impl Visit for Find {
        fn record_str(&mut self, field: &Field, value: &str) {
            self.record_debug(field, &format_args!("{value}"));
        }

        fn record_debug(&mut self, field: &Field, text: &dyn fmt::Debug) {
            if field.name() == self.name {
                self.value = Some(format!("{text:?}"));
            }
        }
    }

    let mut find = Find { name, value: None };
    event.record(&mut find);
    find.value
}
