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
        "0 while the process has the current objects. Otherwise the time since they were current, or since its start.",
        |api, series| series.add(&[], api.stores.out_of_date_since().map_or(0, |at| now().since(at).as_secs().max(1))),
    ),
    Metric::counter(
        "ironlb_api_requests_total",
        &["code"],
        "Requests to the API server, by HTTP status. `none`: there was no answer. 404 and 409 are normal.",
        |api, series| {
            for (code, count) in api.requests.counts() {
                series.add(&[&code.as_ref().map_or("none", http::StatusCode::as_str)], count);
            }
        },
    ),
    Metric::counter("ironlb_api_lists_total", &["kind"], "Lists that were read to the end.", |api, series| {
        api.add_per_kind(series, |all| &all.lists);
    }),
    Metric::counter("ironlb_api_list_failures_total", &["kind"], "Lists that failed.", |api, series| {
        api.add_per_kind(series, |all| &all.list_failures);
    }),
    Metric::counter("ironlb_api_watches_total", &["kind"], "Watches that were opened.", |api, series| {
        api.add_per_kind(series, |all| &all.watches);
    }),
    Metric::counter(
        "ironlb_api_watch_failures_total",
        &["kind"],
        "Watches that could not be opened or were interrupted.",
        |api, series| api.add_per_kind(series, |all| &all.watch_failures),
    ),
    Metric::counter(
        "ironlb_api_watch_expiries_total",
        &["kind"],
        "Watches whose resourceVersion expired (410), so ironlb listed the objects again.",
        |api, series| api.add_per_kind(series, |all| &all.expiries),
    ),
    Metric::counter(
        "ironlb_api_watch_events_total",
        &["kind"],
        "Additions, changes and deletions that a watch reported.",
        |api, series| api.add_per_kind(series, |all| &all.events),
    ),
    Metric::counter(
        "ironlb_api_watch_events_unused_total",
        &["kind"],
        "Watch events without a change that ironlb uses.",
        |api, series| api.add_per_kind(series, |all| &all.unchanged),
    ),
];
