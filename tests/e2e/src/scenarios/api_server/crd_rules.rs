//! The checks of the CRDs, on a site where ironlb runs.

use anyhow::Result;

use crate::namespace::TestNamespace;
use crate::runner::Scenario;

/// See [`crate::crd_rules`].
pub const SCENARIO: Scenario = Scenario {
    name: "crd-rules",
    shows: "the API server refuses what OpenELB's admission refused, with the same messages in both versions, and loses no field",
    first_address: 131,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    crate::crd_rules::run(ns.cluster().site.client()).await
}
