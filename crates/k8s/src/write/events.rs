//! Writes Kubernetes Events.
//!
//! An Event expires after an hour, so writing one never delays other work. Events that do not fit into the queue or
//! cannot be written are counted and dropped. Conditions show the lasting state.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ironlb_host::Backoff;
use ironlb_model::{Event, EventType, ObjectRef};
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1 as api;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::PostParams;
use kube::{Api, Client};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::client::counters::Counter;
use crate::client::{Clients, REQUEST_TIMEOUT};
use crate::write::outcome::{Outcome, described, outcome_of};

/// An Event is tried for a minute or two. The number of attempts and the longest delay are those of client-go's
/// recorder.
const ATTEMPTS: u32 = 12;
const FIRST_DELAY: Duration = Duration::from_secs(1);
const LONGEST_DELAY: Duration = Duration::from_secs(10);

/// The length of the queue. Chosen: a first run over 10,000 adopted Services must not write 10,000 Events, and no user
/// reads more than 1,000.
const QUEUE_LENGTH: usize = 1000;

/// The limit of the API server for a note (events.k8s.io/v1), in bytes.
const MAX_NOTE: usize = 1024;

/// How many Events reached the API server and how many were lost. The sender of an Event gets no result.
#[derive(Debug, Default)]
pub struct EventCounters {
    pub written: Counter,
    /// Dropped because the queue was full.
    pub dropped: Counter,
    /// The API server refused the Event or did not answer.
    pub failed: Counter,
}

/// Sends Events. Clones share the queue.
#[derive(Debug, Clone)]
pub struct Events {
    queue: mpsc::Sender<Event>,
    /// The number of Events in the queue, including the one that is being written.
    unfinished: watch::Sender<usize>,
    counters: Arc<EventCounters>,
}

impl Events {
    /// Starts the task that writes the Events. It ends after the last clone is dropped and the queue is empty.
    #[must_use]
    pub fn start(clients: &Clients, reporter: Reporter, tasks: &mut JoinSet<&'static str>) -> Self {
        let client = clients.ordinary.clone();
        let throttle = clients.throttle.clone();
        let (queue, mut waiting) = mpsc::channel(QUEUE_LENGTH);
        let counters = Arc::new(EventCounters::default());
        let unfinished = watch::Sender::new(0);

        let (shared, left) = (Arc::clone(&counters), unfinished.clone());
        tasks.spawn(async move {
            while let Some(event) = waiting.recv().await {
                // Events are the least urgent requests for a busy API server.
                throttle.passed().await;
                write(&client, &reporter, event, &shared).await;
                left.send_modify(|count| *count -= 1);
            }
            "events"
        });
        Self { queue, unfinished, counters }
    }

    /// Puts the Event into the queue, or drops the Event if the queue is full. Never waits.
    pub fn send(&self, event: Event) {
        let Ok(room) = self.queue.try_reserve() else { return self.counters.dropped.add_one() };
        self.unfinished.send_modify(|count| *count += 1);
        room.send(event);
    }

    /// Waits until each Event in the queue is written or dropped.
    pub async fn flushed(&self) {
        // The wait fails only if all senders are gone, and `self` holds one.
        let _ = self.unfinished.subscribe().wait_for(|count| *count == 0).await;
    }

    #[must_use]
    pub fn counters(&self) -> &EventCounters {
        &self.counters
    }
}

/// The author that each Event names, in `reportingController` and `reportingInstance`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reporter {
    /// The component, such as `ironlb-controller`.
    pub controller: String,
    /// The process, such as the pod's name.
    pub instance: String,
}

async fn write(client: &Client, reporter: &Reporter, event: Event, counters: &EventCounters) {
    let event = build_event(event, reporter, jiff::Timestamp::now());
    let namespace = event.metadata.namespace.clone().unwrap_or_default();
    let api: Api<api::Event> = Api::namespaced(client.clone(), &namespace);

    let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY);
    for attempt in 1.. {
        let outcome = outcome_of(REQUEST_TIMEOUT, None, api.create(&PostParams::default(), &event)).await;
        // All attempts use one name, so a conflict means that an earlier one has succeeded.
        if matches!(outcome, Outcome::Written { .. } | Outcome::Conflict) {
            counters.written.add_one();
            return;
        }
        if !is_transient(&outcome) || attempt >= ATTEMPTS {
            tracing::debug!(error = described(&outcome), reason = event.reason, "cannot write an Event; dropping it");
            counters.failed.add_one();
            return;
        }
        sleep(backoff.failed()).await;
    }
}

fn is_transient(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::Unknown { .. }
            | Outcome::Unreachable { .. }
            | Outcome::Refused { code: Outcome::TOO_MANY_REQUESTS, .. }
    )
}

fn build_event(event: Event, reporter: &Reporter, now: jiff::Timestamp) -> api::Event {
    // With this number, two Events of the same nanosecond have different names.
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);

    let regarding = regarding(&event.object, event.uid);
    // Kubernetes puts Events about cluster-wide objects into the namespace `default`.
    let namespace = regarding.namespace.clone().unwrap_or_else(|| "default".to_owned());
    // A name has at most 253 characters, and the name of a node can be as long.
    let name: String = regarding.name.clone().unwrap_or_default().chars().take(200).collect();
    let stamp = format!("{:x}{:x}", now.as_nanosecond(), number & 0xffff);
    let event_type = match event.kind {
        EventType::Normal => "Normal",
        EventType::Warning => "Warning",
    };

    api::Event {
        metadata: ObjectMeta {
            name: Some(format!("{}.{stamp}", name.trim_end_matches(['.', '-']))),
            namespace: Some(namespace),
            ..ObjectMeta::default()
        },
        event_time: Some(MicroTime(now)),
        type_: Some(event_type.to_owned()),
        reason: Some(event.reason.to_owned()),
        action: Some(event.reason.to_owned()),
        note: Some(truncate_note(event.message)),
        regarding: Some(regarding),
        reporting_controller: Some(reporter.controller.clone()),
        reporting_instance: Some(reporter.instance.clone()),
        ..api::Event::default()
    }
}

fn truncate_note(mut note: String) -> String {
    const MARK: &str = " ...";
    if note.len() > MAX_NOTE {
        note.truncate(note.floor_char_boundary(MAX_NOTE - MARK.len()));
        note.push_str(MARK);
    }
    note
}

fn regarding(object: &ObjectRef, uid: String) -> ObjectReference {
    let (api_version, kind, namespace, name) = match object {
        ObjectRef::Service(id) => ("v1", "Service", Some(id.namespace.to_string()), id.name.to_string()),
        ObjectRef::Eip(name) => ("network.kubesphere.io/v1alpha2", "Eip", None, name.to_string()),
        ObjectRef::BgpConf(name) => ("network.kubesphere.io/v1alpha2", "BgpConf", None, name.clone()),
        ObjectRef::BgpPeer(name) => ("network.kubesphere.io/v1alpha2", "BgpPeer", None, name.clone()),
        ObjectRef::Node(name) => ("v1", "Node", None, name.to_string()),
        ObjectRef::Speaker(name) => ("ironlb.io/v1alpha1", "Speaker", None, name.to_string()),
    };
    ObjectReference {
        api_version: Some(api_version.to_owned()),
        kind: Some(kind.to_owned()),
        namespace,
        name: Some(name),
        uid: Some(uid).filter(|uid| !uid.is_empty()),
        ..ObjectReference::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ironlb_model::ServiceId;

    fn reporter() -> Reporter {
        Reporter { controller: "ironlb-controller".to_owned(), instance: "pod-1".to_owned() }
    }

    fn warning(object: ObjectRef, message: &str) -> Event {
        Event {
            object,
            uid: "u".to_owned(),
            kind: EventType::Warning,
            reason: "NoFreeAddress",
            message: message.to_owned(),
        }
    }

    #[test]
    fn event_names_its_object_and_is_in_its_namespace() {
        let now = jiff::Timestamp::from_second(1_767_323_045).unwrap();
        let event = build_event(warning(ObjectRef::Service(ServiceId::new("shop", "web")), "m"), &reporter(), now);
        assert_eq!(event.metadata.namespace.as_deref(), Some("shop"));
        let about = event.regarding.unwrap();
        assert_eq!(about.kind.as_deref(), Some("Service"));
        assert_eq!(about.name.as_deref(), Some("web"));
        assert_eq!(about.uid.as_deref(), Some("u"));
        assert_eq!(event.type_.as_deref(), Some("Warning"));
        assert_eq!(event.action.as_deref(), Some("NoFreeAddress"));
        assert!(event.metadata.name.unwrap().starts_with("web."));
    }

    #[test]
    fn event_for_an_object_without_namespace_is_in_default() {
        let now = jiff::Timestamp::from_second(0).unwrap();
        let first = build_event(warning(ObjectRef::Eip("pool".into()), "m"), &reporter(), now);
        let second = build_event(warning(ObjectRef::Eip("pool".into()), "m"), &reporter(), now);
        assert_eq!(first.metadata.namespace.as_deref(), Some("default"));
        assert_ne!(first.metadata.name, second.metadata.name, "two Events of the same time have different names");
    }

    #[test]
    fn long_note_is_cut_between_characters() {
        let now = jiff::Timestamp::from_second(0).unwrap();
        let note =
            build_event(warning(ObjectRef::Node("n1".into()), &"ä".repeat(1000)), &reporter(), now).note.unwrap();
        assert!(note.len() <= MAX_NOTE && note.ends_with("ä ..."), "{}", note.len());
    }

    #[tokio::test(start_paused = true)]
    async fn event_is_retried_for_a_bounded_time_unless_it_is_refused() {
        struct Row {
            statuses: &'static [u16],
            requests: u64,
            written: u64,
        }

        for Row { statuses, requests, written } in [
            Row { statuses: &[500, 429, 409], requests: 3, written: 1 },
            Row { statuses: &[403], requests: 1, written: 0 },
            Row { statuses: &[503], requests: 12, written: 0 },
        ] {
            let count = Arc::new(AtomicU64::new(0));
            let (counted, mut statuses) = (Arc::clone(&count), statuses.iter().cycle());
            let server = tower::service_fn(move |_: http::Request<kube::client::Body>| {
                counted.fetch_add(1, Ordering::Relaxed);
                let status = *statuses.next().unwrap();
                let body = kube::client::Body::from(format!(r#"{{"code": {status}}}"#).into_bytes());
                std::future::ready(http::Response::builder().status(status).body(body))
            });
            let (client, counters) = (Client::new(server, "default"), EventCounters::default());

            write(&client, &reporter(), warning(ObjectRef::Node("n1".into()), "m"), &counters).await;

            assert_eq!(count.load(Ordering::Relaxed), requests);
            assert_eq!(counters.written.get(), written);
        }
    }

    #[tokio::test]
    async fn events_beyond_the_queue_are_dropped_and_counted() {
        let (queue, _waiting) = mpsc::channel(2);
        let events = Events { queue, unfinished: watch::Sender::new(0), counters: Arc::default() };
        for _ in 0..5 {
            events.send(warning(ObjectRef::Node("n1".into()), "m"));
        }
        assert_eq!(events.counters().dropped.get(), 3);
    }
}
