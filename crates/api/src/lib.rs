//! The Kubernetes API of ironlb: the types of its custom resources, their CRDs, and the names of annotations and
//! labels.
//!
//! - [`Eip`], [`BgpConf`] and [`BgpPeer`] of group `network.kubesphere.io` are OpenELB's kinds with every field of its
//!   versions `v1alpha1` and `v1alpha2` in one schema, and our optional additions.
//! - [`Speaker`] of group `ironlb.io` is what each node's speaker reports.
//! - [`crds()`] gives the CRDs; the files under `crds/` are its output
//!   (`cargo run -p ironlb-api --example crds -- crds/`).
//! - [`names`] holds annotations, labels, finalizers and condition types.
//!
//! This crate does not interpret fields. Crate `translate` reads addresses, selectors and the two spellings of a field.
//!
//! Invariants:
//! - Both served versions of a kind have the same schema, so that neither loses fields of the other.
//! - In OpenELB's fields, the CRDs refuse only what its webhook refused ([`rules`]). ironlb's own fields have limits in
//!   their `schemars` attributes. `translate` reports all other mistakes as issues.
//! - Every field is optional in Rust, except `spec.address` of an Eip. So ironlb can read objects that an older CRD has
//!   stored.
//!
//! Start reading at [`eip`], then [`rules`] and [`crd`].

pub mod asn;
pub mod bgp_conf;
pub mod bgp_peer;
mod columns;
pub mod compact;
pub mod crd;
pub mod eip;
mod limits;
pub mod rules;
pub mod speaker;
mod summary;

pub use asn::Asn;
pub use bgp_conf::{BgpConf, BgpConfSpec, BgpConfStatus, GracefulRestart, NodeConfStatus};
pub use bgp_peer::{BgpPeer, BgpPeerSpec, BgpPeerStatus, NodePeerStatus};
pub use crd::crds;
pub use ironlb_model::well_known as names;

pub use eip::{Eip, EipAdvertisement, EipBgp, EipLayer2, EipSpec, EipStatus, Protocol, Quota, Reservation};
pub use speaker::{
    BlockedPath, OwnedVip, Speaker, SpeakerBfd, SpeakerBgp, SpeakerForwarding, SpeakerHellos, SpeakerInterface,
    SpeakerLayer2, SpeakerListener, SpeakerSession, SpeakerSessionFamily, SpeakerSpec, SpeakerStatus, UnusableGateway,
    VipConflict, WithheldVip,
};
pub use summary::{SpeakerSummary, SummaryInterface, SummarySession, SummaryStatus};
