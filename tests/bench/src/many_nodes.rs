//! A cluster with any number of speakers, and the incidents whose costs are measured.

use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_api::Speaker;
use ironlb_api::names::condition::ANNOUNCED;
use ironlb_lab::{Neighbor, RouterConfig, RouterSpec, Sandbox, Software, wait_for};
use k8s_openapi::api::core::v1::Service;
use kube::api::ListParams;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::costs::Meter;
use crate::site::node;
use crate::stand_ins::{add_copy_of_first_node, answer_as_kube_proxy};
use crate::{Change, Costs, Process, Site, service};

/// The number of Services of each protocol.
const SERVICES: usize = 10;

/// An incident is over when no status was written for this long. Chosen: longer than ironlb delays any write.
const QUIET_PERIOD: Duration = Duration::from_secs(6);

/// An overloaded API server needs minutes for a common start.
const PATIENCE: Duration = Duration::from_mins(10);

/// What happens to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Incident {
    CommonStart,
    Rest,
    NewService,
    /// The only pod of the new Service becomes unready, and ready again.
    PodCrash,
    DeletedService,
    RouterRestart,
    /// The last node loses its power, and its report expires.
    NodeDeath,
}

/// Speakers on one LAN, with a router, the controller and a real API server.
pub struct ManyNodes {
    pub site: Site,
    client: Client,
    meter: Meter,
    nodes: u8,
    /// `bgp`, `layer2` or both. Each has an Eip of that name.
    protocols: Vec<String>,
}

impl std::fmt::Debug for ManyNodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ManyNodes").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

impl ManyNodes {
    /// Starts everything but the speakers, which start with [`Incident::CommonStart`].
    pub async fn prepare(sandbox: &Sandbox, nodes: u8, protocols: Vec<String>) -> Result<Self> {
        let site = Site::start(sandbox, nodes, &[RouterSpec { software: Software::Bird, client: false }]).await?;
        let mut objects = Vec::new();
        let mut router = RouterConfig::new(65001);
        for number in 1..=nodes {
            let address = [192, 168, 0, number];
            objects.push(node(site.host(number).name(), address.into()));
            router = router.neighbor(Neighbor {
                passive: true,
                hold_time: 90,
                graceful_restart: true,
                ..Neighbor::new(address, 65000)
            });
            answer_as_kube_proxy(&site.host(number)).await?;
        }
        site.network.router(1).start(router).await?;

        for protocol in &protocols {
            objects.extend(configuration(protocol));
            objects.extend((0..SERVICES).flat_map(|n| service(&format!("{protocol}-{n}"), protocol, &["IPv4"], None)));
        }
        site.apply(&objects)?;

        let meter = Meter::start(&site, site.host(nodes + 2))?;
        let cluster = Self { client: site.server.client().await?, site, meter, nodes, protocols };
        cluster.wait_for_services("False", SERVICES).await?;
        Ok(cluster)
    }

    /// Adds nodes that are only objects.
    pub async fn add_objects(&self, nodes: u16) -> Result<()> {
        for number in 0..nodes {
            add_copy_of_first_node(&self.client, number).await?;
        }
        self.wait_until_quiet().await.map(drop)
    }

    /// Adds the Services of [`Change`], and others until this many are announced. The site must have one protocol.
    pub async fn add_changing_services(&self, total: usize) -> Result<()> {
        let eip = &self.protocols[0];
        let others = (SERVICES + 2..total).flat_map(|n| with_two_pods(n, eip));
        self.site.create(Change::objects(eip).into_iter().chain(others).collect()).await?;
        self.wait_for_services("True", total).await?;
        self.wait_until_quiet().await.map(drop)
    }

    /// Adds Services until each protocol has this many. No speaker may run yet.
    pub async fn add_unannounced_services(&self, total: usize) -> Result<()> {
        for eip in &self.protocols {
            self.site.create((SERVICES..total).flat_map(|n| with_two_pods(n, eip)).collect()).await?;
        }
        self.wait_for_services("False", total).await
    }

    /// What the cluster has cost since its start.
    pub async fn costs(&self) -> Result<Costs> {
        self.meter.read(&self.site).await
    }

    /// Waits for a minute. Returns the frames at a host outside the cluster, and the mean CPU time of a speaker.
    pub async fn measure_idle_minute(&self) -> Result<(u64, Duration)> {
        let cpu_time = || self.site.speakers().map(Process::processor_time).sum::<Result<Duration>>();
        let before = self.meter.read(&self.site).await?;
        let cpu_before = cpu_time()?;
        tokio::time::sleep(Duration::from_mins(1)).await;
        let used = cpu_time()? - cpu_before;
        Ok((self.meter.read(&self.site).await?.frames - before.frames, used / u32::from(self.nodes)))
    }

    /// Causes the incident, and waits for its last write. The result includes what the cluster costs at rest.
    pub async fn measure(&mut self, incident: Incident) -> Result<Costs> {
        let before = self.meter.read(&self.site).await?;
        match incident {
            Incident::CommonStart => {
                (1..=self.nodes).try_for_each(|number| self.site.start_speaker(number))?;
                self.wait_for_speakers(true).await?;
                self.wait_for_services("True", SERVICES).await?;
            }
            Incident::Rest => tokio::time::sleep(Duration::from_secs(14)).await,
            Incident::NewService => self.apply_new_services(true).await?,
            Incident::PodCrash => {
                self.apply_new_services(false).await?;
                self.apply_new_services(true).await?;
            }
            Incident::DeletedService => {
                for protocol in &self.protocols {
                    self.site.server.kubectl(&["delete", "service", &format!("{protocol}-new")])?;
                }
            }
            Incident::RouterRestart => {
                self.site.network.router(1).stop().await?;
                self.wait_for_speakers(false).await?;
                self.site.network.router(1).resume().await?;
                self.wait_for_speakers(true).await?;
            }
            Incident::NodeDeath => {
                self.site.cut_power(self.nodes)?;
                let name = format!("speaker/n{}", self.nodes);
                self.site.server.kubectl(&["wait", "--for=condition=Ready=false", "--timeout=10m", &name])?;
            }
        }
        Ok(self.wait_until_quiet().await?.since(&before))
    }

    async fn apply_new_services(&self, has_ready_pod: bool) -> Result<()> {
        for protocol in &self.protocols {
            let mut objects = service(&format!("{protocol}-new"), protocol, &["IPv4"], None);
            objects[1]["endpoints"][0]["conditions"] = json!({"ready": has_ready_pod, "serving": has_ready_pod});
            // The pod is there before the Service.
            objects.reverse();
            self.site.apply(&objects)?;
        }
        self.wait_for_services("True", SERVICES + usize::from(has_ready_pod)).await
    }

    /// Waits until this many Services for each protocol have this status in `ironlb.io/Announced`.
    pub async fn wait_for_services(&self, status: &str, wanted: usize) -> Result<()> {
        let services: Api<Service> = Api::all(self.client.clone());
        wait_for(PATIENCE, &format!("{wanted} Services with Announced={status}"), || async {
            // A list of thousands of Services is itself a load.
            tokio::time::sleep(Duration::from_millis(500 + 2 * wanted as u64)).await;
            let listed = services.list(&ListParams::default()).await?;
            let conditions = listed.into_iter().filter_map(|service| service.status?.conditions).flatten();
            let found = conditions.filter(|one| one.type_ == ANNOUNCED && one.status == status).count();
            ensure!(found == wanted * self.protocols.len(), "there are {found}");
            Ok(Some(()))
        })
        .await
    }

    /// Waits until all speakers have booted, and their sessions are all up or all down.
    async fn wait_for_speakers(&self, has_router: bool) -> Result<()> {
        let speakers: Api<Speaker> = Api::all(self.client.clone());
        let wanted = if has_router { "1/1" } else { "0/1" };
        for number in self.site.running() {
            wait_for(PATIENCE, &format!("the report of n{number}"), || async {
                let bgp = speakers.get(&format!("n{number}")).await?.status.and_then(|status| status.bgp);
                let is_settled =
                    bgp.is_some_and(|bgp| bgp.booting.is_none() && bgp.established.is_none_or(|shown| shown == wanted));
                Ok(is_settled.then_some(()))
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until no status is written.
    pub async fn wait_until_quiet(&self) -> Result<Costs> {
        let mut last = self.meter.read(&self.site).await?;
        let deadline = last.time + PATIENCE;
        loop {
            tokio::time::sleep(QUIET_PERIOD).await;
            let next = self.meter.read(&self.site).await?;
            if next.writes == last.writes {
                return Ok(next);
            }
            ensure!(next.time < deadline, "the writes do not end: {:?}", next.since(&last).writes);
            last = next;
        }
    }
}

/// A Service for which SYN retry and pod failover apply.
fn with_two_pods(number: usize, eip: &str) -> Vec<Value> {
    let mut objects = service(&format!("{eip}-{number}"), eip, &["IPv4"], None);
    objects[1]["endpoints"] = Change::RolloutStep.endpoints(1);
    objects
}

fn configuration(protocol: &str) -> Vec<Value> {
    if protocol == "layer2" {
        return vec![object("Eip", protocol, &json!({"address": "172.20.64.0/18", "protocol": protocol}))];
    }
    vec![
        object("Eip", protocol, &json!({"address": "172.22.0.0/18"})),
        object("BgpConf", "default", &json!({"as": 65000})),
        object("BgpPeer", "router", &json!({"conf": {"peerAs": 65001, "neighborAddress": "192.168.0.241"}})),
    ]
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": kind, "metadata": {"name": name}, "spec": spec})
}
