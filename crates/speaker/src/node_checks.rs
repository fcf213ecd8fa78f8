//! The checks of this node that the worker runs itself, and the warnings and faults that they find.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_announce::{Announcements, BadReturnPath, IpForwarding, KernelPaths};
use ironlb_host::route::RouteSocket;
use ironlb_host::{Sysctls, clock};
use ironlb_model::{EipName, Interfaces, NodeFault};
use ironlb_speaker_core::Decision;
use tracing::warn;

use crate::kernel_answers::{self, KernelAnswers};
use crate::losses::{Instability, Losses};
use crate::return_path;
use crate::rules::RulesStatus;
use crate::warning::Warning;

/// The problems that the Speaker shows as conditions.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Warnings {
    /// Set while the kernel of this node answers for vips.
    pub(crate) kernel_answers: Warning<KernelAnswers>,
    /// The sysctls that turn off IP forwarding.
    pub(crate) disabled_forwarding: Warning<String>,
    pub(crate) return_path: Warning<BadReturnPath>,
    /// A message for each Eip whose gateway this node cannot use.
    pub(crate) unusable_gateways: Warning<BTreeMap<EipName, String>>,
    pub(crate) unstable: Warning<Instability>,
}

/// Each `check_` method returns true if a warning has changed.
#[derive(Debug, Default)]
pub(crate) struct NodeChecks {
    pub(crate) warnings: Warnings,
    /// `None` before the first periodic check.
    pub(crate) faults: Option<BTreeSet<NodeFault>>,
    pub(crate) losses: Losses,
    sysctls: Sysctls,
}

impl NodeChecks {
    /// The checks whose result a decision can change. Without a decision, the speaker does not announce.
    pub(crate) fn check_decision(&mut self, decision: Option<&Decision>, interfaces: &Interfaces) -> bool {
        let answers_changed =
            decision.is_some_and(|one| self.check_kernel_answers(&one.step.announcements, interfaces));
        self.check_losses(decision) || answers_changed
    }

    /// The periodic checks of the kernel's settings and routes, which change without a notice.
    pub(crate) fn check_kernel(
        &mut self,
        decision: &Decision,
        interfaces: &Interfaces,
        routes: &RouteSocket,
        rules: &RulesStatus,
    ) -> bool {
        let decided = &decision.step.announcements;
        let kernel = &return_path::read(&decided.arrivals, interfaces, routes, &self.sysctls);
        let mut faults = BTreeSet::new();
        let mut has_changed = self.check_ip_forwarding(decision, &mut faults);
        has_changed |= self.check_return_path(decided, interfaces, kernel);
        has_changed |= self.check_gateways(decided, interfaces, kernel, rules);
        self.faults = Some(faults);
        has_changed
    }

    fn check_kernel_answers(&mut self, decided: &Announcements, interfaces: &Interfaces) -> bool {
        let has_changed = self.warnings.kernel_answers.set(kernel_answers::of(interfaces, decided, &self.sysctls));
        if has_changed && let Some(KernelAnswers { bound_to, on }) = self.warnings.kernel_answers.cause() {
            warn!(
                iface = %on, bound_to = %bound_to,
                "this node's kernel answers ARP requests for Service addresses; set ipvs.strictARP in the kube-proxy \
                 configuration"
            );
        }
        has_changed
    }

    fn check_losses(&mut self, decision: Option<&Decision>) -> bool {
        let nodes = self.losses.refresh_unstable(clock::now());
        let own_links = decision.map_or_default(|decision| decision.report.lossy_links.clone());
        let has_changed = self.warnings.unstable.set(Instability::of(own_links, nodes));
        if has_changed && let Some(Instability::OwnLinks(interfaces)) = self.warnings.unstable.cause() {
            for interface in interfaces {
                warn!(iface = %interface, "this node's link loses frames; preferring nodes with a good link");
            }
        }
        has_changed
    }

    fn check_ip_forwarding(&mut self, decision: &Decision, faults: &mut BTreeSet<NodeFault>) -> bool {
        let IpForwarding { sysctls, disabled } =
            IpForwarding::check(&decision.step.announcements, &decision.report.shared, &decision.interfaces, |path| {
                self.sysctls.read(path)
            });
        let action = if disabled.is_empty() { "still announcing" } else { "preferring other nodes" };
        faults.extend(disabled.into_iter().map(NodeFault::IpForwardingDisabled));

        let has_changed = self.warnings.disabled_forwarding.set((!sysctls.is_empty()).then(|| sysctls.join(", ")));
        if has_changed && let Some(sysctls) = self.warnings.disabled_forwarding.cause() {
            warn!(sysctls, "IP forwarding is off, so clients reach no pod through this node; {action}");
        }
        has_changed
    }

    fn check_return_path(&mut self, decided: &Announcements, interfaces: &Interfaces, kernel: &KernelPaths) -> bool {
        let has_changed = self.warnings.return_path.set(BadReturnPath::find(&decided.arrivals, interfaces, kernel));
        if has_changed && let Some(cause) = self.warnings.return_path.cause() {
            warn!(detail = %cause, "connections through this node may fail; still announcing");
        }
        has_changed
    }

    fn check_gateways(
        &mut self,
        decided: &Announcements,
        interfaces: &Interfaces,
        kernel: &KernelPaths,
        rules: &RulesStatus,
    ) -> bool {
        let problems = decided.gateways.problems(interfaces, kernel, |gateway| rules.problem_with(gateway));
        let mut messages = BTreeMap::new();
        for (eip, (gateway, problem)) in problems {
            messages.insert(eip, format!("gateway {gateway}: {problem}"));
        }
        self.warnings.unusable_gateways.set((!messages.is_empty()).then_some(messages))
    }
}
