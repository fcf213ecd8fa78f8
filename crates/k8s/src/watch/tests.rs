//! The requests of a watch while the API server has faults. The server is a function, and time is virtual.

use std::sync::atomic::{AtomicU32, Ordering};

use http::Response;
use kube::api::ListParams;
use serde_json::json;

use super::*;
use crate::sync::Signal;
use crate::watch::kind::{BgpPeers, Eips, Nodes};

/// The answer of the API server: a status and a text, or no answer.
type Answer = Option<(u16, &'static str)>;

const EMPTY_LIST: Answer = Some((200, r#"{"metadata": {"resourceVersion": "5"}, "items": []}"#));

struct RequestCounts {
    lists: u32,
    watches: u32,
}

/// The numbers of lists and watches that are requested in one minute.
async fn requests_in_a_minute(list: Answer, watch: Answer) -> RequestCounts {
    watch_for_a_minute(Arc::new(Store::<Nodes>::new(Signal::default())), list, watch).await
}

async fn watch_for_a_minute<K: Kind>(store: Arc<Store<K>>, list: Answer, watch: Answer) -> RequestCounts {
    let counts = Arc::new((AtomicU32::new(0), AtomicU32::new(0)));
    let counted = Arc::clone(&counts);
    let server = service_fn(move |request: Request<Body>| {
        let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
        let (count, answer) = if is_watch { (&counted.1, watch) } else { (&counted.0, list) };
        count.fetch_add(1, Ordering::Relaxed);
        async move {
            let Some((status, text)) = answer else { return std::future::pending().await };
            Response::builder().status(status).body(Body::from(text.as_bytes().to_vec()))
        }
    });
    let watch = Watch::new(Client::new(server, "default"), Api::all, None, Throttle::default(), store);
    let (_sender, relists) = mpsc::channel(1);
    let ended = timeout(Duration::from_mins(1), watch.run(relists)).await;
    assert!(ended.is_err(), "a watch never ends");
    RequestCounts { lists: counts.0.load(Ordering::Relaxed), watches: counts.1.load(Ordering::Relaxed) }
}

#[tokio::test(start_paused = true)]
async fn list_without_an_answer_ends_after_its_time_limit() {
    let requests = requests_in_a_minute(None, None).await;

    assert_eq!(requests.lists, 2);
    assert_eq!(requests.watches, 0);
}

#[tokio::test(start_paused = true)]
async fn failed_watch_is_retried_with_back_off_and_without_a_list() {
    // No answer within 4 s, an end at once, a refusal, an overloaded server.
    for answer in [None, Some((200, "")), Some((403, r#"{"code": 403}"#)), Some((503, "overloaded"))] {
        let RequestCounts { lists, watches } = requests_in_a_minute(EMPTY_LIST, answer).await;
        assert!(lists == 1 && (5..25).contains(&watches), "{answer:?}: {lists} lists, {watches} watches");
    }
}

#[tokio::test(start_paused = true)]
async fn list_follows_if_a_change_may_be_lost() {
    let expired = r#"{"type": "ERROR", "object": {"code": 410}}"#;
    for answer in [
        (410, r#"{"code": 410}"#),
        (200, expired),
        (404, r#"{"code": 404}"#),
        (200, r#"{"type": "ADDED", "object": {}}"#),
        (200, "<html>"),
    ] {
        let RequestCounts { lists, watches } = requests_in_a_minute(EMPTY_LIST, Some(answer)).await;
        assert!(
            (5..25).contains(&lists) && lists.abs_diff(watches) <= 1,
            "{answer:?}: {lists} lists, {watches} watches"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn missing_crd_is_an_empty_list_only_for_an_optional_kind() {
    async fn has_listed<K: Kind>() -> bool {
        let store = Arc::new(Store::<K>::new(Signal::default()));
        let RequestCounts { lists, .. } =
            watch_for_a_minute(Arc::clone(&store), Some((404, r#"{"code": 404}"#)), None).await;
        assert!(lists > 5, "the CRD may come back");
        store.has_listed()
    }
    assert!(has_listed::<BgpPeers>().await && !has_listed::<Eips>().await);
}

#[tokio::test(start_paused = true)]
async fn single_list_needs_no_crd_of_an_optional_kind() {
    async fn succeeds<K: Kind>() -> bool {
        let server = service_fn(|_: Request<Body>| async {
            Response::builder().status(404).body(Body::from(br#"{"code": 404}"#.to_vec()))
        });
        let store = Arc::new(Store::<K>::new(Signal::default()));
        Watch::new(Client::new(server, "default"), Api::all, None, Throttle::default(), store).list_once().await.is_ok()
    }
    assert!(succeeds::<BgpPeers>().await && !succeeds::<Eips>().await);
}

/// A server with 600 nodes. The first 60 are large: each needs `seconds` to arrive. Also returns the `limit` of the
/// last list.
fn server_with_large_objects(seconds: Arc<AtomicU32>) -> (Client, Arc<AtomicU32>) {
    let last_limit = Arc::new(AtomicU32::new(0));
    let seen = Arc::clone(&last_limit);
    let server = service_fn(move |request: Request<Body>| {
        let query = request.uri().query().unwrap_or_default();
        let number = |name| query.split('&').find_map(|part| part.strip_prefix(name)?.parse::<u32>().ok());
        let (limit, first) = (number("limit="), number("continue=").unwrap_or(0));
        limit.inspect(|limit| seen.store(*limit, Ordering::Relaxed));
        let each = Duration::from_secs(seconds.load(Ordering::Relaxed).into());
        async move {
            let Some(limit) = limit else { return std::future::pending().await };
            let end = (first + limit).min(600);
            sleep(each * end.min(60).saturating_sub(first)).await;
            let node = |n| json!({"metadata": {"name": format!("n{n}"), "resourceVersion": "5"}});
            let page = json!({"metadata": {"resourceVersion": "5", "continue": (end < 600).then(|| end.to_string())},
                              "items": (first..end).map(node).collect::<Vec<_>>()});
            Response::builder().body(Body::from(page.to_string().into_bytes()))
        }
    });
    (Client::new(server, "default"), last_limit)
}

#[tokio::test(start_paused = true)]
async fn large_objects_are_listed_in_small_pages() {
    let seconds = Arc::new(AtomicU32::new(2));
    let (client, last_limit) = server_with_large_objects(Arc::clone(&seconds));
    let watch = || {
        let store = Arc::new(Store::<Nodes>::new(Signal::default()));
        (Watch::new(client.clone(), Api::all, None, Throttle::default(), Arc::clone(&store)), store)
    };
    let (once, store) = watch();
    once.list_once().await.unwrap();
    assert_eq!(store.objects().len(), 600, "for a command");
    let raw = crate::read_once::raw::list(&client, "/api/v1/nodes", ListParams::default(), Some).await;
    assert_eq!(raw.unwrap().len(), 600, "for a report");

    let (sender, relists) = mpsc::channel(1);
    tokio::spawn(watch().0.run(relists));
    let list = async || {
        let (request, answer) = oneshot::channel();
        sender.send(request).await.unwrap();
        answer.await.unwrap().is_ok()
    };
    assert_eq!([list().await, list().await, list().await, list().await], [false, false, true, true]);
    seconds.store(0, Ordering::Relaxed);
    assert!(list().await && list().await);
    assert_eq!(last_limit.load(Ordering::Relaxed), 500, "after the large objects are gone");
}

/// The number of lists in one minute, if each fails with this status and the caller requests the next one at once.
async fn refused_lists_in_a_minute(status: u16) -> u32 {
    let throttle = Throttle::default();
    let pause = throttle.clone();
    let server = service_fn(move |_: Request<Body>| {
        let answer = Response::builder().status(status).header("Retry-After", "20").body(Body::empty());
        let answer = answer.inspect(|answer| pause.read_pause(answer));
        async {
            sleep(Duration::from_millis(50)).await;
            answer
        }
    });
    let store = Arc::new(Store::<Nodes>::new(Signal::default()));
    let watch = Watch::new(Client::new(server, "default"), Api::all, None, throttle, store);
    let (requests, relists) = mpsc::channel(1);
    tokio::spawn(watch.run(relists));

    let begun = Instant::now();
    let mut lists = 0;
    while begun.elapsed() < Duration::from_mins(1) {
        let (sender, answer) = oneshot::channel();
        requests.send(sender).await.unwrap();
        answer.await.unwrap().unwrap_err();
        lists += 1;
    }
    lists
}

#[tokio::test(start_paused = true)]
async fn requested_lists_pause_after_a_failure() {
    let lists = refused_lists_in_a_minute(503).await;

    assert!(lists <= 120, "{lists} lists");
}

#[tokio::test(start_paused = true)]
async fn requested_lists_obey_retry_after() {
    let lists = refused_lists_in_a_minute(429).await;

    assert!(lists <= 6, "{lists} lists");
}
