//! Claims: a node says that it owns a vip.

use std::net::IpAddr;

use ironlb_model::{NodeName, compare_preference};

/// Orders the claims on one vip. Each failover has an epoch that is one higher than all epochs that the new owner has
/// seen.
///
/// Epochs are serial numbers (RFC 1982): 0 follows the largest value. So no hello can use up the epochs of a vip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Epoch(pub u32);

impl Epoch {
    /// The epoch of the next failover.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }

    /// True if this epoch is higher than `other`, by less than half of all values.
    #[must_use]
    pub fn is_after(self, other: Self) -> bool {
        self.0.wrapping_sub(other.0).cast_signed() > 0
    }
}

/// A node says that it owns a vip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Claim {
    /// The epoch.
    pub epoch: Epoch,
    /// The node answers only until another node claims the vip.
    pub is_offered: bool,
}

/// True if the first of two claims on `vip` wins: the claim with the higher epoch, or else that of the node which the
/// vip prefers.
///
/// Of any number of claims of different nodes, exactly one wins over all others if the epochs are less than 2^31 apart.
#[must_use]
pub fn wins(vip: IpAddr, (epoch, node): (Epoch, &NodeName), (other_epoch, other): (Epoch, &NodeName)) -> bool {
    epoch.is_after(other_epoch) || (!other_epoch.is_after(epoch) && compare_preference(vip, node, other).is_gt())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn exactly_one_of_several_claims_wins(
            vip: IpAddr,
            first in prop::sample::select(&[0, u32::MAX - 1]),
            epochs in prop::collection::vec(0..3_u32, 2..6),
        ) {
            let claims: Vec<(Epoch, NodeName)> =
                epochs.iter().enumerate().map(|(n, e)| (Epoch(first.wrapping_add(*e)), NodeName::from(format!("n{n}")))).collect();
            let winners = claims
                .iter()
                .filter(|(e, n)| claims.iter().all(|(f, m)| n == m || wins(vip, (*e, n), (*f, m))))
                .count();
            prop_assert_eq!(winners, 1);
        }
    }
}
