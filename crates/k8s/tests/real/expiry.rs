//! Watches that must list all objects again: etcd has compacted their resourceVersion (410), the API server hung, or
//! etcd was restored.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_k8s::{Scope, Stores};
use ironlb_model::{ServiceId, Settings};
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use kube::Api;
use kube::api::DeleteParams;
use serde_json::json;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::{alone, are_watching, create, eventually, with_crds};

/// A connection to the API server that the test can interrupt.
struct Link {
    port: u16,
    is_open: Arc<AtomicBool>,
    cut: Arc<Notify>,
}

impl Link {
    async fn to(server: u16, tasks: &mut JoinSet<&'static str>) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let (is_open, cut) = (Arc::new(AtomicBool::new(true)), Arc::new(Notify::new()));
        let link = Self { port, is_open: Arc::clone(&is_open), cut: Arc::clone(&cut) };
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                if !is_open.load(Ordering::Relaxed) {
                    continue;
                }
                let cut = Arc::clone(&cut);
                connections.spawn(async move {
                    let Ok(mut far) = TcpStream::connect(("127.0.0.1", server)).await else { return };
                    tokio::select! {
                        _ = copy_bidirectional(&mut near, &mut far) => (),
                        () = cut.notified() => (),
                    }
                });
            }
            "link"
        });
        Ok(link)
    }

    fn cut(&self) {
        self.is_open.store(false, Ordering::Relaxed);
        self.cut.notify_waiters();
    }

    fn restore(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn watch_with_an_expired_version_lists_again_and_misses_nothing() -> Result<()> {
    let server = alone().await?;
    let direct = server.clients().await?;
    with_crds(&direct.ordinary).await?;
    let services: Api<Service> = Api::namespaced(direct.ordinary.clone(), "default");
    let service =
        |name: &str| json!({"metadata": {"name": name}, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}});
    create(&services, service("expiry-goes")).await?;

    let mut tasks = JoinSet::new();
    let link = Link::to(server.port(), &mut tasks).await?;
    let clients = server.clients_of(server.admin_through_port(link.port)?).await?;
    let stores = Stores::start(&clients, "default", Scope::controller(), &mut tasks);
    let settings = Settings::default();
    eventually("a first snapshot", || stores.snapshot(&settings).is_some() && are_watching(&stores)).await?;
    let seen = stores.services.version();
    assert_eq!(stores.services.counters().expiries.get(), 0);

    link.cut();
    eventually("the loss noticed", || !are_watching(&stores)).await?;
    services.delete("expiry-goes", &DeleteParams::default()).await?;
    let mut last = 0;
    for number in 0..20 {
        let made = create(&services, service(&format!("expiry-{number}"))).await?;
        last = made.metadata.resource_version.context("a version")?.parse()?;
    }
    assert!(ironlb_model::ResourceVersion(last) > seen);
    // etcd removes old versions, and the API server loses its cache because the process is killed.
    server.compact(last)?;
    server.signal("KILL")?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    server.wait_until_ready().await?;
    link.restore();

    eventually("the Service created meanwhile", || {
        stores.services.get(&ServiceId::new("default", "expiry-19")).is_some()
    })
    .await?;
    assert!(
        stores.services.get(&ServiceId::new("default", "expiry-goes")).is_none(),
        "the Service deleted meanwhile is gone"
    );
    // The cause is the 410, or the length of the interruption if the restart is slow.
    assert!(stores.services.counters().lists.get() >= 2, "no second list: {:?}", stores.services.counters());
    eventually("every watch", || are_watching(&stores)).await?;
    // The watch continues afterwards.
    create(&services, service("expiry-after")).await?;
    eventually("the Service created afterwards", || {
        stores.services.get(&ServiceId::new("default", "expiry-after")).is_some()
    })
    .await?;
    Ok(())
}

#[tokio::test]
async fn objects_are_out_of_date_until_a_list_follows_a_hang_or_a_restore() -> Result<()> {
    let server = alone().await?;
    let clients = server.clients().await?;
    with_crds(&clients.ordinary).await?;
    let services: Api<Service> = Api::namespaced(clients.ordinary.clone(), "default");
    let service =
        |name: &str| json!({"metadata": {"name": name}, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}});
    create(&services, service("restore-kept")).await?;
    server.back_up()?;
    services.delete("restore-kept", &DeleteParams::default()).await?;
    // More revisions than the API server writes by itself while this test waits.
    let maps: Api<ConfigMap> = Api::namespaced(clients.ordinary.clone(), "default");
    for number in 0..300 {
        create(&maps, json!({"metadata": {"name": format!("restore-{number}")}})).await?;
    }
    create(&services, service("restore-lost")).await?;

    let mut tasks = JoinSet::new();
    let stores = Stores::start(&clients, "default", Scope::controller(), &mut tasks);
    assert!(stores.out_of_date_since().is_some(), "before the first list");
    eventually("current objects", || stores.out_of_date_since().is_none() && are_watching(&stores)).await?;

    // The connections stay open, and the kernel answers each keep-alive.
    let lists = stores.services.counters().lists.get();
    server.signal("STOP")?;
    let noticed = eventually("the hang noticed", || stores.out_of_date_since().is_some()).await;
    // One failed watch makes the objects out of date earlier, and the first watch of a new CRD often gets a 429. The
    // other watches list again only after 10 s without an answer (`CURRENT_FOR`), so the hang must last that long.
    tokio::time::sleep(Duration::from_secs(10)).await;
    server.signal("CONT")?;
    noticed?;
    eventually("current objects after the hang", || stores.out_of_date_since().is_none()).await?;
    assert!(stores.services.counters().lists.get() > lists, "current without a list");

    server.restore().await?;
    eventually("the restore noticed", || stores.restores() == 1 && stores.out_of_date_since().is_none()).await?;
    let has = |name: &str| stores.services.get(&ServiceId::new("default", name)).is_some();
    assert!(has("restore-kept") && !has("restore-lost"));
    services.delete("restore-kept", &DeleteParams::default()).await?;
    eventually("a change after the restore", || !has("restore-kept")).await
}
