//! `spec.reservations`: addresses for certain Services.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_api as api;
use ironlb_model::{AddressRange, Pool, Reservation, Reservee, ServiceId};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use crate::problems::{Problems, non_blank};
use crate::{address, selector};

/// Reads the list. Also returns true if addresses cannot be read. Then the Eip allocates no address, because any
/// address might be reserved.
pub(super) fn read(given: &[api::Reservation], pool: &Pool, problems: &mut Problems) -> (Vec<Reservation>, bool) {
    let mut reserved = Reserved::default();
    let mut unreadable = false;
    let mut read = Vec::with_capacity(given.len());
    for (index, given) in given.iter().enumerate() {
        let api::Reservation { address, namespace, name, service_selector } = given;
        let reservee =
            reservee(namespace.as_deref(), name.as_deref(), service_selector.as_ref()).unwrap_or_else(|error| {
                let message = format!("{error}; until this is corrected, no Service gets the address");
                problems.report_invalid(&format!("spec.reservations[{index}]"), message);
                Reservee::Unreadable
            });

        let field = format!("spec.reservations[{index}].address");
        let (ranges, bad) = address::parse_list(address.as_deref().unwrap_or_default());
        unreadable |= !bad.is_empty();
        for problem in bad {
            problems
                .report_invalid(&field, format!("{problem}; until this is corrected, the Eip allocates no addresses"));
        }

        report_outside_pool(&field, &ranges, pool, problems);

        let mut addresses = Vec::new();
        let merged = Pool::new(&ranges, &[]);
        for range in merged.ranges() {
            report_overlap(&field, *range, &reserved, problems);
            addresses.extend(reserved.reserve(*range, index));
        }
        read.push(Reservation { index, addresses: Pool::new(&addresses, &[]), reservee });
    }
    (read, unreadable)
}

fn report_outside_pool(field: &str, ranges: &[AddressRange], pool: &Pool, problems: &mut Problems) {
    // With an empty pool, the mistake is not in the reservation.
    if pool.is_empty() {
        return;
    }

    // `Pool::new` sorts its exclusions, so it must not get the whole pool for each of thousands of reservations.
    let inside_pool = Pool::new(ranges, &[]).intersection(pool);
    let outside_pool = Pool::new(ranges, inside_pool.ranges());
    if let Some(outside) = outside_pool.ranges().first() {
        let message = format!(
            "this Eip does not allocate {outside}: \
             add the address to spec.address, remove it from spec.exclude, or remove it here"
        );
        problems.report_invalid(field, message);
    }
}

fn report_overlap(field: &str, range: AddressRange, reserved: &Reserved, problems: &mut Problems) {
    if let Some((shared, earlier)) = reserved.overlapping(range).first() {
        let message = format!(
            "{shared} is also in spec.reservations[{earlier}], which takes precedence: remove it from one of the two"
        );
        problems.report_invalid(field, message);
    }
}

/// The Services of an entry. Fails unless the entry has either a namespace and a name, or a valid selector.
fn reservee(namespace: Option<&str>, name: Option<&str>, labels: Option<&LabelSelector>) -> Result<Reservee, String> {
    match (non_blank(namespace), non_blank(name), labels) {
        (Some(namespace), Some(name), None) => Ok(Reservee::Service(ServiceId::new(namespace, name))),
        (None, Some(_), None) => Err("the reservation has a name but no namespace: add namespace".into()),
        (_, Some(_), Some(_)) => Err("the reservation has both name and serviceSelector: remove one of them".into()),
        (_, None, None) => {
            Err("the reservation does not identify a Service: add namespace and name, or serviceSelector".into())
        }
        (namespace, None, Some(labels)) => {
            Ok(Reservee::Selected { namespace: namespace.map(Into::into), selector: selector::read(labels)? })
        }
    }
}

/// The addresses of the entries so far: disjoint ranges by their first address, with the index of the entry.
#[derive(Default)]
struct Reserved(BTreeMap<IpAddr, (AddressRange, usize)>);

impl Reserved {
    /// The reserved ranges that overlap this one.
    fn overlapping(&self, range: AddressRange) -> Vec<(AddressRange, usize)> {
        // The ranges are disjoint and sorted, so only the last ones that begin in or before `range` can overlap it.
        let before = self.0.range(..=range.last()).rev();
        before.map(|(_, entry)| *entry).take_while(|(other, _)| other.overlaps(&range)).collect()
    }

    /// Reserves the free addresses of this range and returns them.
    fn reserve(&mut self, range: AddressRange, index: usize) -> Vec<AddressRange> {
        let reserved: Vec<AddressRange> = self.overlapping(range).into_iter().map(|(other, _)| other).collect();
        let free = Pool::new(&[range], &reserved).ranges().to_vec();
        self.0.extend(free.iter().map(|range| (range.first(), (*range, index))));
        free
    }
}
