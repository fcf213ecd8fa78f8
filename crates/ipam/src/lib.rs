//! Which Service gets which address from which Eip, and why a Service gets none.
//!
//! [`plan()`] decides which addresses each Service holds, from a [`Snapshot`](ironlb_model::Snapshot) of the cluster
//! and an [`Overlay`]. This crate decides neither which node announces an address, nor when an object is written.
//!
//! The rules, in the order in which [`plan()`] applies them:
//!
//! 1. A Service is ours by its class, else by the annotation that opts in, else by `--service-selection`
//!    ([`check_ours()`]). A Service with an address stays ours if only the settings change.
//! 2. **A Service keeps its addresses**, whatever happens to their Eip. Only the user moves an address: by a new
//!    request that can be granted, by opting out, by changing the type or the families, by deleting the Service.
//!    `range_correction.rs` has the one exception.
//! 3. Requested addresses come next: by annotation or by `loadBalancerIP`. The oldest Service comes first, then the
//!    name decides. A Service shares an address with its holders if all of them request it, the Eip allows it, the
//!    ports differ, and no announcement changes.
//! 4. Then the addresses that Services held before their status was lost. If no Eip has such an address, or its Eip
//!    is unavailable, for example disabled, the Service waits without a time limit.
//!    An address that another controller has cleared from a status comes before the requests.
//! 5. Then the entries of `spec.externalIPs` that count as requests, and then reserved addresses.
//! 6. Then any address: the lowest free one of the first Eip with room. Only the Eips of one step count ([`Offer`]):
//!    named by the Service, or else bound to it, or else default, or else bound to no Service. Within a step the
//!    priority decides, then the name. A recreated Service prefers its former address, and others take it late
//!    ([`DeletedServices`]).
//!    The search skips an address that has just left a node ([`FloatingAddresses`]). It waits while the Eips
//!    change ([`EipWait`]), or the Namespace of the Service is unknown. The last two steps give a second IP family only
//!    beside an address of their own (`allocation/second_family.rs`).
//! 7. A Service that does not get what it requests has a [`RefusalCause`], which says what to do.
//! 8. Last, the addresses that no node may announce are marked ([`Vip::is_hidden`]). That changes no allocation.
//!
//! Invariants:
//! - Two Services hold one address only if sharing allows it, or if they held it before ironlb was installed.
//! - These addresses go to no new Service, and no Service loses them: addresses that are reserved for others,
//!   that are above a quota, that the cluster or its network uses, or that a host outside the cluster uses. Only a
//!   request gets one of the last kind.
//! - An address is not free if the snapshot shows it on any Service, or if [`Overlay::written`] has it.
//! - ironlb allocates no second address of a family. A Service that comes with several keeps them (`keep/several.rs`).
//! - The order of the input does not matter. After a plan is applied, the next plan changes nothing.
//! - Each Service of ours without an address has a reason, unless its verdict is postponed.
//!
//! Start reading at [`plan()`].

#![forbid(unsafe_code)]

mod allocatable;
mod allocation;
mod binding;
mod cause;
mod conflict;
mod deleted;
mod displaced;
mod eip_wait;
mod external_ips;
mod floating;
mod hidden;
mod in_use;
mod keep;
mod need;
mod overlay;
mod own_eip;
mod past;
mod plan;
mod precedence;
mod quota;
mod range_correction;
mod requested;
mod reserved;
mod selection;
mod sharers;
mod sharing;
mod taken;
mod trace;
mod tries;
mod verdict;

pub use allocatable::AllocatablePools;
pub use cause::{
    NotShared, OtherService, OtherStep, RefusalCause, how_to_add_ranges, openelb_after_take_over,
    openelb_before_take_over,
};
pub use conflict::{ConflictMemory, reported_conflicts};
pub use deleted::DeletedServices;
pub use eip_wait::{EIP_WAIT, EipWait, LONGEST_EIP_WAIT};
pub use floating::FloatingAddresses;
pub use in_use::User;
pub use keep::is_held;
pub use overlay::{AddressConflict, Overlay, Tries};
pub use past::{PastWriter, Stored};
pub use plan::{Plan, plan};
pub use precedence::{NotOffered, Offer};
pub use range_correction::CorrectionWaits;
pub use requested::{names, wanted_families};
pub use reserved::Reserved;
pub use selection::{NotOurs, check_ours, exposed_by_take_over, how_to_opt_in};
pub use taken::{buggy_in, is_buggy};
pub use trace::{AddressSearch, EipFinding, EipReport, LostAddress, Sought, trace};
pub use tries::TryMemory;
pub use verdict::{Release, ReleaseCause, ServiceVerdict, Verdict, Vip};

#[cfg(test)]
mod testing;
