//! The log lines about addresses. They are the only record of who had an address once the Events have expired.

use ironlb_controller_core::{Allocation, Happened};
use ironlb_model::{EipName, Reason};
use tracing::{info, warn};

pub(crate) fn log(happened: Happened) {
    match happened {
        Happened::Assigned(Allocation { service, address, eip }) => {
            info!(vip = %address, %service, eip = eip.as_ref().map(EipName::as_str), "assigned an address");
        }
        Happened::Released(Allocation { service, address, eip }) => {
            info!(vip = %address, %service, eip = eip.as_ref().map(EipName::as_str), "released an address");
        }
        Happened::NotAnnounced { service, addresses, condition } => {
            let (reason, details) = (condition.reason.as_str(), condition.message);
            if matches!(Reason::named(reason), Reason::AddressHidden | Reason::NotYetAnnounced) {
                info!(vips = ?addresses, %service, reason, details, "a Service is not announced");
            } else {
                warn!(vips = ?addresses, %service, reason, details, "a Service is not announced");
            }
        }
    }
}
