//! The metrics about the API server, which the controller and the speakers both have.

use std::sync::Arc;

use ironlb_host::clock::now;
use ironlb_telemetry::{Metric, Series};

use crate::client::Clients;
use crate::client::counters::{Counter, Requests, WatchCounters};
use crate::stores::Stores;

/// The source of [`API_METRICS`].
#[derive(Debug, Clone)]
pub struct ApiUse {
    stores: Arc<Stores>,
    requests: Requests,
}

impl ApiUse {
    #[must_use]
    pub fn new(clients: &Clients, stores: &Arc<Stores>) -> Self {
        Self { stores: Arc::clone(stores), requests: clients.requests.clone() }
    }

    fn add_per_kind(&self, series: &mut Series<'_>, counter: fn(&WatchCounters) -> &Counter) {
        for (kind, counters) in self.stores.counters() {
            series.add(&[&kind], counter(counters).get());
        }
    }
}

/// Requests, watches, and the age of the objects.
pub static API_METRICS: &[Metric<ApiUse>] = &[
    Metric::gauge(
        "ironlb_objects_age_seconds",
        &[],
        "Time since the cached objects were last up to date, or since startup if they never were. 0 while they are up \
         to date.",
        |api, series| series.add(&[], api.stores.out_of_date_since().map_or(0, |at| now().since(at).as_secs().max(1))),
    ),
    Metric::counter(
        "ironlb_api_requests_total",
        &["code"],
        "Number of requests to the API server, by HTTP status code. `none` means that there was no response. 404 and \
         409 are normal.",
        |api, series| {
            for (code, count) in api.requests.counts() {
                series.add(&[&code.as_ref().map_or("none", http::StatusCode::as_str)], count);
            }
        },
    ),
    Metric::counter("ironlb_api_lists_total", &["kind"], "Number of completed list operations.", |api, series| {
        api.add_per_kind(series, |all| &all.lists);
    }),
    Metric::counter("ironlb_api_list_failures_total", &["kind"], "Number of failed list operations.", |api, series| {
        api.add_per_kind(series, |all| &all.list_failures);
    }),
    Metric::counter("ironlb_api_watches_total", &["kind"], "Number of watches opened.", |api, series| {
        api.add_per_kind(series, |all| &all.watches);
    }),
    Metric::counter(
        "ironlb_api_watch_failures_total",
        &["kind"],
        "Number of watches that could not be opened or were interrupted.",
        |api, series| api.add_per_kind(series, |all| &all.watch_failures),
    ),
    Metric::counter(
        "ironlb_api_watch_expiries_total",
        &["kind"],
        "Number of watches whose resourceVersion expired (410), causing a relist.",
        |api, series| api.add_per_kind(series, |all| &all.expiries),
    ),
    Metric::counter(
        "ironlb_api_watch_events_total",
        &["kind"],
        "Number of add, update and delete events received from watches.",
        |api, series| api.add_per_kind(series, |all| &all.events),
    ),
    Metric::counter(
        "ironlb_api_watch_events_unused_total",
        &["kind"],
        "Number of watch events that changed nothing relevant to ironlb.",
        |api, series| api.add_per_kind(series, |all| &all.unchanged),
    ),
];
