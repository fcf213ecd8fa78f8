//! The moves of a Service's addresses that its condition `Announced` does not show yet.

use std::net::IpAddr;

use ironlb_model::{Departure, DepartureCause, Service};

use crate::announcers::Announcers;
use crate::shown;
use crate::text::joined;

/// What the Event about the new owners says of the last ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moves {
    pub message: String,
    /// True if a last owner has failed.
    pub follows_failure: bool,
}

/// `None` if no address of the Service has another owner than the condition shows.
#[must_use]
pub fn moves(service: &Service, announcers: &Announcers<'_>) -> Option<Moves> {
    let departures: Vec<(IpAddr, Departure)> =
        service.addresses().filter_map(|address| Some((address, departure(service, address, announcers)?))).collect();
    let is_single = service.addresses().count() == 1;
    let texts = departures.iter().map(|(address, departure)| {
        let subject = if is_single { "the address".to_owned() } else { address.to_string() };
        match departure.cause {
            DepartureCause::Unknown => format!("{subject} moved from node {}", departure.node),
            _ => format!("{subject} moved because {departure}"),
        }
    });
    let follows_failure = departures.iter().any(|(_, departure)| departure.cause.is_failure());
    (!departures.is_empty()).then(|| Moves { message: joined(texts, "; "), follows_failure })
}

fn departure(service: &Service, address: IpAddr, announcers: &Announcers<'_>) -> Option<Departure> {
    let before = shown::owners(service, address);
    // An owner reports its cause for as long as it has the address. So only a new name shows that the cause is news.
    if before.is_empty() {
        return None;
    }
    let now: Vec<_> = announcers.answering(address).into_iter().map(|(node, _)| node).collect();
    let new = now.iter().find(|node| !before.contains(node))?;

    let reported = announcers.taken(address, new).and_then(|taken| Departure::parse(taken.cause.as_ref()?));
    let left = before.into_iter().find(|node| !now.contains(node));
    reported.or(left.map(|node| Departure { node, cause: DepartureCause::Unknown }))
}
