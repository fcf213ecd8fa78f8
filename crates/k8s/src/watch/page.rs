//! The number of objects in one page of a list.
//!
//! The API server limits a page by objects, not by bytes, and a tenant can make each of its Services larger than 1 MB.
//! A page with some of them may never arrive in time.

use std::time::Duration;

use crate::client::LIST_TIMEOUT;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PageSize(u32);

impl PageSize {
    /// As in kubectl.
    pub(crate) const LARGEST: Self = Self(500);

    /// Chosen: five objects of 1.5 MiB, the limit of etcd, arrive in time at about 2 Mbit/s. An API server that hangs
    /// also causes timeouts, and smaller pages would then cost it too many requests.
    const SMALLEST: Self = Self(5);

    pub(crate) fn objects(self) -> u32 {
        self.0
    }

    /// The size for the next attempt. It is the same if this size is the smallest.
    pub(crate) fn after_timeout(self) -> Self {
        Self((self.0 / 10).max(Self::SMALLEST.0))
    }

    /// The size for the next list, with which the slowest page of this list would need half of the time limit.
    pub(crate) fn after_list(self, slowest: Duration) -> Self {
        let fitting = (LIST_TIMEOUT / 2 * self.0).as_millis() / slowest.as_millis().max(1);
        Self(u32::try_from(fitting).unwrap_or(u32::MAX).clamp(Self::SMALLEST.0, Self::LARGEST.0))
    }
}
