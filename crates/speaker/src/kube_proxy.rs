//! What a speaker learns from kube-proxy on its node. Each module asks one question in a task of its own.

mod health;
mod http;
mod probes;
mod settings;
mod tables;
#[cfg(test)]
mod testing;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::ProxyProbe;
use ironlb_host::clock;
use ironlb_k8s::send_if_changed;
use ironlb_model::{Interfaces, IpFamily, NodeFault, NodeFaults};
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::probes::Answers;
pub(crate) use self::settings::{follow_last_change, follow_settings};
pub(crate) use self::tables::LostRules;

#[derive(Debug)]
pub(crate) struct KubeProxy {
    probes: watch::Sender<BTreeSet<ProxyProbe>>,
    answers: watch::Receiver<Answers>,
    works: watch::Receiver<Option<bool>>,
    families: watch::Sender<BTreeSet<IpFamily>>,
    lost_rules: watch::Receiver<LostRules>,
}

impl KubeProxy {
    pub(crate) fn start(interfaces: watch::Receiver<Arc<Interfaces>>, tasks: &mut JoinSet<&'static str>) -> Self {
        let (probes, asked) = watch::channel(BTreeSet::new());
        let (answered, answers) = watch::channel(Answers::new());
        tasks.spawn(async move {
            probes::ask(asked, answered).await;
            "kube-proxy Service probes"
        });

        let (checked, works) = watch::channel(None);
        tasks.spawn(async move {
            health::check(http::HEALTH, health::BETWEEN_CHECKS, checked).await;
            "kube-proxy health checks"
        });

        let (families, needed) = watch::channel(BTreeSet::new());
        let (found, lost_rules) = watch::channel(LostRules::default());
        tasks.spawn(async move {
            tables::check_tables(needed, interfaces, found).await;
            "kube-proxy table checks"
        });
        Self { probes, answers, works, families, lost_rules }
    }

    /// Checks the tables of these families from now on.
    pub(crate) fn expect_tables(&self, families: BTreeSet<IpFamily>) {
        self.families.send_replace(families);
    }

    pub(crate) fn lost_rules(&self) -> LostRules {
        self.lost_rules.borrow().clone()
    }

    /// What the health checks and the lookups of the table have found.
    pub(crate) fn faults(&mut self) -> NodeFaults {
        let mut faults = NodeFaults::with_kube_proxy(*self.works.borrow_and_update());
        faults
            .extend(self.lost_rules.borrow().cause().into_iter().flatten().copied().map(NodeFault::MissingProxyRules));
        faults
    }

    /// Asks these probes from now on, and no others.
    pub(crate) fn ask(&self, probes: BTreeSet<ProxyProbe>) {
        send_if_changed(&self.probes, probes);
    }

    /// The last answer to each probe. It stays if a later request fails, because a busy kube-proxy answers late.
    pub(crate) fn answers(&mut self) -> Answers {
        self.answers.borrow_and_update().clone()
    }

    /// Waits for a change of an answer. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        let changed = tokio::select! {
            changed = self.answers.changed() => changed,
            changed = self.works.changed() => changed,
            changed = self.lost_rules.changed() => changed,
        };
        if changed.is_err() {
            // The task has ended, and `run.rs` ends the process.
            std::future::pending().await
        }
    }
}

/// Waits until a check with this period is due. Returns false if the speaker has dropped its end of the channel.
async fn next_check<T>(period: Duration, results: &watch::Sender<T>) -> bool {
    tokio::select! {
        () = results.closed() => false,
        () = clock::sleep_until(Some(clock::next_tick(period))) => true,
    }
}
