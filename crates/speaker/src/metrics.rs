use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::Announcements;
use ironlb_layer2::Layer2;
use ironlb_machine::Report;
use ironlb_membership::Notice;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct NoticeLabels {
    notice: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ReasonLabels {
    reason: &'static str,
}

#[derive(Debug, Clone)]
pub(crate) struct SpeakerMetrics {
    notices: Family<NoticeLabels, Counter>,
    withheld: Family<ReasonLabels, Gauge>,
    owned: Gauge,
    members: Gauge,
    stale: Gauge,
    takeovers: Histogram,
}

impl SpeakerMetrics {
    /// Registers the metrics `ironlb_speaker_*`.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let registry = registry.sub_registry_with_prefix("speaker");
        let metrics = Self {
            notices: Family::default(),
            withheld: Family::default(),
            owned: Gauge::default(),
            members: Gauge::default(),
            stale: Gauge::default(),
            // From 5 ms to 10 s.
            takeovers: Histogram::new(exponential_buckets(0.005, 2.0, 12)),
        };
        registry.register(
            "membership_notices",
            "Changes in which nodes are alive and which node owns a vip",
            metrics.notices.clone(),
        );
        registry.register(
            "membership_members",
            "Speakers that this node hears on its LANs, this one included",
            metrics.members.clone(),
        );
        registry.register(
            "snapshot_stale",
            "The API server has not answered since the start: the speaker uses the snapshot kept on the node",
            metrics.stale.clone(),
        );
        registry.register(
            "takeover_seconds",
            "Time from the moment at which a vip lost its owner to its first announcement by this node",
            metrics.takeovers.clone(),
        );
        registry.register("vips_answered", "Vips this node answers for", metrics.owned.clone());
        registry.register("vips_withheld", "Vips this node does not announce, by reason", metrics.withheld.clone());
        metrics
    }

    pub(crate) fn noticed(&self, notice: &Notice) {
        self.notices.get_or_create(&NoticeLabels { notice: notice.category() }).inc();
    }

    pub(crate) fn took_over(&self, after: Duration) {
        self.takeovers.observe(after.as_secs_f64());
    }

    pub(crate) fn stale(&self, is_stale: bool) {
        self.stale.set(i64::from(is_stale));
    }

    pub(crate) fn decided(&self, announcements: &Announcements, report: &Report) {
        self.owned.set(count(report.shared.owned_count));
        self.members.set(count(report.members.len()));
        self.withheld.clear();
        for reason in announcements.withheld.values() {
            self.withheld.get_or_create(&ReasonLabels { reason: reason.category() }).inc();
        }
    }
}

#[derive(Debug)]
pub(crate) struct InterfaceCounts(pub(crate) Arc<Layer2>);

impl Collector for InterfaceCounts {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        let interfaces = self.0.metrics();
        let mut gauge =
            encoder.encode_descriptor("arp_socket_open", "The packet socket is open", None, MetricType::Gauge)?;
        for (name, counts) in &interfaces {
            let labels = [("interface", name.as_str())];
            ConstGauge::new(i64::from(counts.socket_open)).encode(gauge.encode_family(&labels)?)?;
        }
        type Read = fn(&ironlb_layer2::InterfaceMetrics) -> u64;
        let counters: [(&str, &str, Read); 6] = [
            ("arp_frames_received", "ARP and NDP frames that passed the kernel's filter", |c| c.frames_received),
            ("arp_answered", "ARP requests and Neighbour Solicitations answered", |c| c.answered),
            (
                "arp_announcement_frames",
                "Frames of gratuitous ARP and unsolicited Neighbour Advertisements sent",
                |c| c.announcement_frames,
            ),
            ("arp_foreign_claims", "Claims of this node's vips by other hosts", |c| c.foreign_claims),
            ("arp_send_failed", "Frames that the kernel refused to send", |c| c.send_failed),
            ("arp_observations_dropped", "Claims that were dropped because the speaker was busy", |c| {
                c.observations_dropped
            }),
        ];
        for (metric, help, read) in counters {
            let mut counter = encoder.encode_descriptor(metric, help, None, MetricType::Counter)?;
            for (name, counts) in &interfaces {
                let labels = [("interface", name.as_str())];
                ConstCounter::new(read(counts)).encode(counter.encode_family(&labels)?)?;
            }
        }
        let mut ignored =
            encoder.encode_descriptor("arp_ignored", "ARP and NDP frames not answered", None, MetricType::Counter)?;
        for (name, counts) in &interfaces {
            for (reason, number) in &counts.ignored {
                let labels = [("interface", name.as_str()), ("reason", reason.category())];
                ConstCounter::new(*number).encode(ignored.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}

fn count(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}
