use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use ironlb_host::clock::now;
use ironlb_host::interfaces::{self, ReadError};
use ironlb_host::thread::Waker;
use ironlb_host::{essential_task, essential_thread};
use ironlb_layer2_proto::{self as proto, Floods, Responder, Solicitations};
use ironlb_model::{InterfaceName, Interfaces, Timestamp};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::counters::{Counters, InterfaceMetrics, VipCounters, VipMetrics};
use crate::driver::{Driver, Observation};
use crate::groups;
use crate::mailbox::{Fence, Mailbox, lock, wait_until_applied};
use crate::raw::PacketSocket;

/// Observations that wait for a reader. Chosen: a speaker announces at most 500 vips a second, and its loop reads
/// within some milliseconds.
const OBSERVATIONS: usize = 256;

/// The settings that [`Layer2::start`] takes for the threads of all interfaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Config {
    pub limits: proto::Config,
    /// Real-time priority needs CAP_SYS_NICE; without it, threads run at ordinary priority.
    pub realtime: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { limits: proto::Config::default(), realtime: true }
    }
}

/// Why [`Layer2::start`] failed. The node then cannot answer on any interface.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot open a packet socket (requires CAP_NET_RAW)")]
    PacketSocket(#[source] std::io::Error),
    #[error("cannot read the network interfaces")]
    Interfaces(#[from] ReadError),
}

/// The thread of an interface did not start, and the next call of [`Layer2::set`] tries again.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the ARP/NDP responder on {interface}: {cause}")]
pub struct SetError {
    interface: InterfaceName,
    cause: std::io::Error,
}

#[derive(Debug)]
struct Worker {
    mailbox: Arc<Mailbox>,
    progress: watch::Receiver<u64>,
    thread: JoinHandle<()>,
}

/// The limit of each interface.
#[derive(Debug, Default)]
struct Fences {
    by_interface: BTreeMap<InterfaceName, Arc<Fence>>,
    /// The last limits that were set.
    limits: Option<BTreeMap<InterfaceName, Timestamp>>,
}

impl Fences {
    fn limit(&self, interface: &InterfaceName) -> Option<Timestamp> {
        let limits = self.limits.as_ref()?;
        Some(limits.get(interface).copied().unwrap_or(Timestamp::ZERO))
    }

    fn get_or_create(&mut self, interface: &InterfaceName) -> Arc<Fence> {
        let limit = self.limit(interface);
        let fence = self.by_interface.entry(interface.clone()).or_insert_with(|| Arc::new(Fence::new(limit)));
        Arc::clone(fence)
    }
}

type Workers = Arc<Mutex<BTreeMap<InterfaceName, Worker>>>;

/// Answers ARP and Neighbor Discovery for vips, with one thread for each interface in use. Dropping it ends all
/// threads, and no vip is answered any more.
#[derive(Debug)]
pub struct Layer2 {
    config: Config,
    interfaces: watch::Receiver<Arc<Interfaces>>,
    fences: Mutex<Fences>,
    workers: Workers,
    /// The vips of the last [`Layer2::set`], for their multicast groups.
    vips: watch::Sender<BTreeMap<InterfaceName, BTreeSet<IpAddr>>>,
    /// The vips whose multicast groups are joined again.
    rejoin: mpsc::UnboundedSender<(InterfaceName, BTreeSet<IpAddr>)>,
    gateways: Mutex<BTreeMap<InterfaceName, BTreeSet<IpAddr>>>,
    solicitations: Arc<Mutex<Solicitations>>,
    /// Held during [`Layer2::set`], so that two calls do not mix.
    setting: tokio::sync::Mutex<()>,
    counters: Mutex<BTreeMap<InterfaceName, Arc<Counters>>>,
    observations: mpsc::Sender<Observation>,
    _tasks: JoinSet<()>,
}

impl Layer2 {
    /// Reads the interfaces and follows their changes. Answers nothing until [`Layer2::set`].
    ///
    /// The receiver gets the observations. They are dropped and counted while its channel is full.
    ///
    /// # Errors
    /// [`StartError`] if a capability is missing or the kernel refuses.
    pub async fn start(config: Config) -> Result<(Self, mpsc::Receiver<Observation>), StartError> {
        PacketSocket::check_permission().map_err(StartError::PacketSocket)?;
        let (interfaces, mut tasks) = interfaces::follow().await?;
        let (observations, receiver) = mpsc::channel(OBSERVATIONS);

        let workers = Workers::default();
        tasks.spawn(essential_task(
            "Layer 2 interface changes",
            wake_on_change(interfaces.clone(), Arc::clone(&workers)),
        ));
        let (vips, vips_receiver) = watch::channel(BTreeMap::new());
        let (rejoin, rejoin_receiver) = mpsc::unbounded_channel();
        tasks.spawn(essential_task(groups::TASK, groups::follow(interfaces.clone(), vips_receiver, rejoin_receiver)));

        let layer2 = Self {
            config,
            interfaces,
            fences: Mutex::default(),
            workers,
            vips,
            rejoin,
            gateways: Mutex::default(),
            solicitations: Arc::default(),
            setting: tokio::sync::Mutex::new(()),
            counters: Mutex::default(),
            observations,
            _tasks: tasks,
        };
        Ok((layer2, receiver))
    }

    #[must_use]
    pub fn interfaces(&self) -> watch::Receiver<Arc<Interfaces>> {
        self.interfaces.clone()
    }

    /// Answers for exactly these vips on these interfaces.
    ///
    /// When it returns, no removed vip is answered any more. Each new vip is answered, if its interface is up, and the
    /// first new vips were announced once. [`Observation::Announced`] follows for each new vip. Removals come first, so
    /// a vip that moves to another interface is never answered on both. An interface that does not exist yet may come
    /// later. The multicast groups of IPv6 vips are joined at the same time, and `set` does not wait for them.
    ///
    /// If the future is dropped early, only a part is done: call it again with the same vips.
    ///
    /// # Errors
    /// [`SetError`] for the first interface that failed. All removals and all other interfaces are in effect.
    pub async fn set(&self, desired: BTreeMap<InterfaceName, BTreeSet<IpAddr>>) -> Result<(), SetError> {
        let _one_at_a_time = self.setting.lock().await;
        self.vips.send_if_modified(|vips| {
            let is_new = *vips != desired;
            vips.clone_from(&desired);
            is_new
        });

        self.remove_vips(&desired).await;
        let added = self.add_vips(&desired).await;
        self.stop_idle().await;
        added
    }

    /// From these times on, nothing is answered and announced on the interfaces. An interface that is missing has
    /// passed its limit. `None`, as at the start, sets no limits.
    ///
    /// The threads read the limit for each frame, so it also holds in a process that was frozen. Before you extend a
    /// limit that has passed, remove the lost vips by [`Layer2::set`]. An extension within 2 s answers the requests
    /// that have waited. A later one announces all remaining vips.
    pub fn set_valid_until(&self, limits: Option<BTreeMap<InterfaceName, Timestamp>>) {
        let mut fences = lock(&self.fences);
        if fences.limits == limits {
            return;
        }

        fences.limits = limits;
        let mut passed = Vec::new();
        for (interface, fence) in &fences.by_interface {
            let limit = fences.limit(interface);
            // The clock is read after the change. So if a thread has seen its limit pass, this sees it too.
            let before = fence.set(limit).filter(|before| Some(*before) != limit && *before <= now());
            passed.extend(before.map(|before| (interface.clone(), before)));
        }
        // `spawn` takes the two locks in the other order.
        drop(fences);

        // A thread whose limit has not passed can sleep on, because it reads the limit before it sends.
        for (interface, limit) in passed {
            match lock(&self.workers).get(&interface) {
                Some(worker) if proto::is_long_past(limit, now()) => {
                    worker.mailbox.change(|wanted| wanted.again.clone_from(&wanted.vips));
                }
                Some(worker) => worker.mailbox.waker.wake(),
                None => {}
            }
        }
    }

    /// Sends gratuitous ARP or unsolicited Neighbor Advertisements for these vips, as if they were new.
    ///
    /// Also joins the multicast groups of IPv6 vips again.
    pub fn announce(&self, interface: &InterfaceName, vips: &BTreeSet<IpAddr>) {
        // Fails only when the runtime ends.
        let _ = self.rejoin.send((interface.clone(), vips.clone()));
        if let Some(worker) = lock(&self.workers).get(interface) {
            worker.mailbox.change(|wanted| wanted.again.extend(vips));
        }
    }

    /// Announces this vip once, because another host uses it.
    pub fn defend(&self, interface: &InterfaceName, vip: IpAddr) {
        if let Some(worker) = lock(&self.workers).get(interface) {
            worker.mailbox.change(|wanted| _ = wanted.defended.insert(vip));
        }
    }

    /// Sends one frame of the announcement of this vip. Successive rounds take the frames in turn.
    pub fn refresh(&self, interface: &InterfaceName, vip: IpAddr, round: usize) {
        if let Some(worker) = lock(&self.workers).get(interface) {
            worker.mailbox.set_refresh(vip, round);
        }
    }

    /// Sets the gateways on the LAN of this interface. Those of IPv4 get an ARP request with each gratuitous ARP,
    /// because some routers ignore that.
    pub fn set_gateways(&self, interface: &InterfaceName, gateways: BTreeSet<IpAddr>) {
        lock(&self.gateways).insert(interface.clone(), gateways.clone());
        if let Some(worker) = lock(&self.workers).get(interface) {
            worker.mailbox.change(|wanted| wanted.gateways = gateways);
        }
    }

    /// Lets only these vips send Router Solicitations with their announcements. See [`Solicitations::allow`].
    pub fn allow_solicitations(&self, vips: BTreeSet<IpAddr>) {
        lock(&self.solicitations).allow(vips);
    }

    /// The counts of each interface that was ever in use.
    #[must_use]
    pub fn metrics(&self) -> BTreeMap<InterfaceName, InterfaceMetrics> {
        let workers = lock(&self.workers);
        let vips = |name| workers.get(name).map_or(0, |w| w.mailbox.vips().len());
        lock(&self.counters).iter().map(|(name, counters)| (name.clone(), counters.read(vips(name)))).collect()
    }

    /// The counts of each vip that this node answers for, once for each of its interfaces.
    #[must_use]
    pub fn vip_metrics(&self) -> Vec<VipMetrics> {
        let interfaces: Vec<Arc<Counters>> = lock(&self.counters).values().cloned().collect();
        interfaces.iter().flat_map(|counters| counters.read_vips()).collect()
    }

    /// First half of a change: removes vips from every interface.
    async fn remove_vips(&self, desired: &BTreeMap<InterfaceName, BTreeSet<IpAddr>>) {
        let none = BTreeSet::new();
        let mut waits = Vec::new();
        for (name, worker) in &*lock(&self.workers) {
            let wanted = desired.get(name).unwrap_or(&none);
            let held = worker.mailbox.vips();
            if !held.is_subset(wanted) {
                let kept: BTreeSet<IpAddr> = held.intersection(wanted).copied().collect();
                let generation = worker.mailbox.change(|wanted| wanted.vips = kept);
                waits.push((worker.progress.clone(), generation));
            }
        }
        wait_for_all(waits).await;
    }

    /// Second half of a change: adds vips to every interface.
    async fn add_vips(&self, desired: &BTreeMap<InterfaceName, BTreeSet<IpAddr>>) -> Result<(), SetError> {
        let mut outcome = Ok(());
        let mut waits = Vec::new();
        {
            // The lock must be released before the wait.
            let mut workers = lock(&self.workers);
            for (name, vips) in desired.iter().filter(|(_, vips)| !vips.is_empty()) {
                let started = self.ensure_worker(&mut workers, name);
                outcome = outcome.and(started);

                if let Some(worker) = workers.get(name)
                    && worker.mailbox.vips() != *vips
                {
                    let generation = worker.mailbox.change(|wanted| wanted.vips = vips.clone());
                    waits.push((worker.progress.clone(), generation));
                }
            }
        }

        wait_for_all(waits).await;
        outcome
    }

    fn ensure_worker(
        &self,
        workers: &mut BTreeMap<InterfaceName, Worker>,
        name: &InterfaceName,
    ) -> Result<(), SetError> {
        if !workers.contains_key(name) {
            let worker = self.spawn(name).map_err(|cause| SetError { interface: name.clone(), cause })?;
            workers.insert(name.clone(), worker);
        }
        Ok(())
    }

    async fn stop_idle(&self) {
        // All threads get the stop before the first wait. So they also end if this future is dropped.
        let mut stopping = Vec::new();
        for (_, worker) in lock(&self.workers).extract_if(.., |_, worker| worker.mailbox.vips().is_empty()) {
            let generation = worker.mailbox.change(|wanted| wanted.stop = true);
            stopping.push((worker, generation));
        }

        for (mut worker, generation) in stopping {
            // Does not wait for the end of the thread: the thread needs 12 ms to close a socket (measured), and during
            // an upgrade the next speaker of this node would answer later.
            wait_until_applied(&mut worker.progress, generation).await;
        }
    }

    fn spawn(&self, name: &InterfaceName) -> std::io::Result<Worker> {
        let mailbox = Arc::new(Mailbox::new(Waker::new()?));
        mailbox.change(|wanted| wanted.gateways = lock(&self.gateways).get(name).cloned().unwrap_or_default());
        let (progress, applied) = watch::channel(0);
        let counters = Arc::clone(lock(&self.counters).entry(name.clone()).or_default());

        let driver = Driver {
            interface: name.clone(),
            mailbox: Arc::clone(&mailbox),
            fence: lock(&self.fences).get_or_create(name),
            solicitations: Arc::clone(&self.solicitations),
            interfaces: self.interfaces.clone(),
            observations: self.observations.clone(),
            counters,
            progress,
            machine: Responder::new(self.config.limits),
            floods: Floods::new(self.config.limits.flood),
            realtime: self.config.realtime,
            of_vips: VipCounters::default(),
            known_fence: None,
            known_interfaces: None,
        };
        let thread = std::thread::Builder::new()
            .name(format!("arp-{name}"))
            .spawn(|| essential_thread("ARP/NDP responder", || driver.run()))?;
        Ok(Worker { mailbox, progress: applied, thread })
    }
}

impl Drop for Layer2 {
    fn drop(&mut self) {
        let workers = std::mem::take(&mut *lock(&self.workers));
        for worker in workers.values() {
            worker.mailbox.change(|wanted| {
                wanted.vips.clear();
                wanted.stop = true;
            });
        }
        for worker in workers.into_values() {
            let _ = worker.thread.join();
        }
    }
}

async fn wait_for_all(waits: Vec<(watch::Receiver<u64>, u64)>) {
    for (mut progress, generation) in waits {
        wait_until_applied(&mut progress, generation).await;
    }
}

async fn wake_on_change(mut interfaces: watch::Receiver<Arc<Interfaces>>, workers: Workers) {
    while interfaces.changed().await.is_ok() {
        for worker in lock(&workers).values() {
            worker.mailbox.waker.wake();
        }
    }
}
