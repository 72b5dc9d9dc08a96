//! Downloads and links follow the message and the reader's current grant.

use std::time::Duration;

use futures::{FutureExt, TryStreamExt};
use http::Method;
use roomkeeper_auth::Identity;
use roomkeeper_client_node::{Credential, Download};
use roomkeeper_host::metrics::Direction;
use roomkeeper_objects::FileStore;
use roomkeeper_protocol::ErrorCode;
use serde_json::json;
use tokio::time::{Instant, advance, sleep, timeout};

use super::{User, assert_refused, content, link, photo};
use crate::common::{PATIENCE, one_node, one_node_with, two_nodes, uuid};
use crate::grants::{create, grant, revoke};

#[tokio::test(start_paused = true)]
async fn download_has_ranges_a_validator_and_the_headers_for_browsers() {
    let (_cluster, _owner, other) = two_nodes().await;
    let ann = User::named(&other.url, "ann");
    let id = ann.send("abcdefghij").await;
    let path = ann.path(&format!("files/{id}"));
    let whole = ann.download(&id).await;
    let head = ann.rest().send(Method::HEAD, &path, "").await;
    assert_eq!((&whole.body, &head.body), (&json!("abcdefghij"), &json!("")));
    for (name, value) in [
        ("content-type", "image/png"),
        ("content-length", "10"),
        ("content-disposition", "inline; filename=\"a.png\"; filename*=UTF-8''a.png"),
        ("accept-ranges", "bytes"),
        ("x-content-type-options", "nosniff"),
        ("content-security-policy", "default-src 'none'; media-src 'self'; sandbox allow-same-origin"),
        ("cache-control", "private, no-cache"),
        ("referrer-policy", "no-referrer"),
        ("cross-origin-resource-policy", "cross-origin"),
    ] {
        assert_eq!((whole.header(name), head.header(name)), (value, value), "{name}");
    }
    let saved = ann.rest().get(&format!("{path}?download=1")).await;
    assert!(saved.header("content-disposition").starts_with("attachment;"), "{saved:?}");

    let etag = whole.header("etag");
    assert_eq!(ann.rest().with("if-none-match", format!("\"other\", W/{etag}")).get(&path).await.status, 304);
    let part = ann.rest().with("range", "bytes=-3").with("if-range", etag).get(&path).await;
    assert_eq!(
        (part.status.as_u16(), part.header("content-range"), &part.body),
        (206, "bytes 7-9/10", &json!("hij"))
    );
    let changed = ann.rest().with("range", "bytes=-3").with("if-range", "\"other\"").get(&path).await;
    assert_eq!((changed.status, &changed.body), (whole.status, &whole.body));
    let outside = ann.rest().with("range", "bytes=10-").get(&path).await;
    assert_eq!((outside.status.as_u16(), outside.header("content-range")), (416, "bytes */10"));

    let empty = ann.download(&ann.send("").await).await;
    assert_eq!((empty.status.as_u16(), empty.header("content-length")), (200, "0"));
}

#[tokio::test(start_paused = true)]
async fn thumbnail_has_its_own_type_and_a_page_is_only_saved() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    let page = ann.upload("<svg/>").await;
    let thumbnail = ann.upload("RIFF....WEBP").await;
    let file =
        json!({ "id": page, "name": "a.svg", "type": "image/svg+xml", "size": 6, "thumbnail": thumbnail });
    ann.attach(&uuid(), file).await;
    assert_eq!(ann.download(&page).await.header("content-type"), "application/octet-stream");
    let part = ann.rest().with("range", "bytes=8-").get(&ann.path(&format!("files/{thumbnail}"))).await;
    assert_eq!((part.header("content-type"), &part.body), ("image/webp", &json!("WEBP")));
}

#[tokio::test(start_paused = true)]
async fn unattached_removed_hidden_and_unknown_files_look_the_same() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut manager = owner.client("/v1/ws?user=ann").await;
    create(&mut manager, "team").await;
    let ann = User::named(&owner.url, "ann");
    let hidden = ann.send("x1").await;
    manager.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
    let shown = ann.send("x2").await;
    let removed = ann.send("x3").await;
    manager.ok("redact", json!({ "room": "team", "messages": [{ "id": uuid(), "ref": removed }] })).await;
    let bob = User::named(&other.url, "bob");
    let missing = [hidden, removed, bob.upload("x4").await, uuid()];

    for id in &missing {
        let answer = bob.download(id).await;
        assert_refused(&answer, 404, "not_found");
        assert_eq!(answer.body["error"]["message"], format!("there is no file {id} that you may read"));
    }
    let asked: Vec<&String> = missing.iter().chain([&shown]).collect();
    let links = bob.rest().post(&bob.path("links?route=proxy"), json!({ "files": asked })).await.body;
    assert_eq!(links["links"].as_object().unwrap().len(), 1, "{links}");
    assert_eq!(other.rest().get(&link(&links, &shown)).await.body, "x2");
}

#[tokio::test(start_paused = true)]
async fn link_opens_one_file_while_its_holder_has_a_grant() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut manager = owner.client("/v1/ws?user=ann").await;
    create(&mut manager, "team").await;
    grant(&mut manager, "bob").await;
    let ann = User::named(&owner.url, "ann");
    let id = ann.send("x1").await;
    let second = ann.send("x2").await;
    let mut bob = other.client("/v1/ws?user=bob").await;
    let path = link(&bob.ok("links", json!({ "room": "team", "files": [id] })).await, &id);
    for node in [&owner, &other] {
        assert_eq!(node.rest().get(&path).await.body, "x1");
        for wrong in [path.replace(&id, &second), path.replace("/team/", "/none/"), format!("{path}AA")] {
            let answer = node.rest().get(&wrong).await;
            assert_refused(&answer, 404, "not_found");
            assert!(answer.body.to_string().contains("there is no file"), "{answer:?}");
        }
    }
    revoke(&mut manager, "bob").await;
    assert_refused(&other.rest().get(&path).await, 403, "forbidden");
}

#[tokio::test(start_paused = true)]
async fn cached_copy_is_not_confirmed_after_a_redaction() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    let id = ann.send("x1").await;
    let path = ann.path(&format!("files/{id}"));
    let whole = ann.download(&id).await;
    let browser = ann.rest().with("if-none-match", whole.header("etag"));
    let confirmed = browser.get(&path).await;
    assert_eq!((confirmed.status.as_u16(), confirmed.header("cache-control")), (304, "private, no-cache"));
    ann.rest().post(&ann.path("redact"), json!({ "messages": [{ "id": uuid(), "ref": id }] })).await;
    assert_refused(&browser.get(&path).await, 404, "not_found");
}

#[tokio::test(start_paused = true)]
async fn download_outlasts_its_owner_but_not_its_file() {
    let (cluster, owner, other) = two_nodes().await;
    let ann = User::named(&owner.url, "ann");
    let id = ann.send(&content((2 << 20) + 1)).await;
    let credential =
        Credential::Client { identity: Identity::at_its_word("bob".parse().unwrap()), life: None };
    let opened =
        Download::open(other.rooms.clone(), "team".parse().unwrap(), id.parse().unwrap(), credential).await;
    let mut pieces = opened.unwrap().read(0..(2 << 20) + 1).await.unwrap();
    assert_eq!(pieces.try_next().await.unwrap().unwrap().len(), 1 << 20);
    cluster.set_owner(cluster.shard_of("team"), Some(other.id()));
    assert_eq!(pieces.try_next().await.unwrap().unwrap().len(), 1 << 20);

    // Another file takes the id.
    ann.rest()
        .post(&ann.path("redact?route=proxy"), json!({ "messages": [{ "id": uuid(), "ref": id }] }))
        .await;
    ann.create(&id, 0).await;
    assert_eq!(ann.attach(&uuid(), photo(&id, 0)).await.status, 200);
    assert_eq!(pieces.try_next().await.unwrap_err().code, ErrorCode::NotFound);
}

#[tokio::test(start_paused = true)]
async fn short_range_costs_the_work_of_its_whole_object() {
    let (_cluster, node) = one_node_with(|config| config.rates.work_per_user = 100).await;
    node.rooms.use_file_store(FileStore::in_memory());
    let id = User::named(&node.url, "ann").send(&content(1 << 20)).await;
    let began = Instant::now();
    for _ in 0..2 {
        let credential =
            Credential::Client { identity: Identity::at_its_word("bob".parse().unwrap()), life: None };
        let opened =
            Download::open(node.rooms.clone(), "team".parse().unwrap(), id.parse().unwrap(), credential)
                .await;
        let mut pieces = opened.unwrap().read(0..1).await.unwrap();
        assert_eq!(pieces.try_next().await.unwrap().unwrap().len(), 1);
    }
    assert!(began.elapsed() > Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn if_match_refuses_another_file() {
    let (_cluster, node) = one_node_with(|_| {}).await;
    let ann = User::named(&node.url, "ann");
    let id = ann.send("x1").await;
    let whole = ann.download(&id).await;
    for (etag, status) in [(whole.header("etag"), 200), ("*", 200), ("\"other\"", 412)] {
        let answer = ann.rest().with("if-match", etag).get(&ann.path(&format!("files/{id}"))).await;
        assert_eq!(answer.status.as_u16(), status, "{etag}");
    }
}

#[tokio::test(start_paused = true)]
async fn download_counts_as_failed_if_its_client_leaves_after_a_long_wait() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    let id = ann.send(&content(300_000)).await;
    let user = "ann".parse().unwrap();
    let admit = |bytes| node.rooms.limiter().admit_transfer(&user, Direction::Down, bytes, || false);
    let _memory = admit((64 << 20) - (256 << 10)).await.unwrap();
    // The rest is too little for the download, which blocks it while it waits.
    let until_queued = async |is_queued: bool| {
        while admit(1).now_or_never().is_none() != is_queued {
            sleep(Duration::from_millis(5)).await;
        }
    };
    for (seconds, failed) in [(5, 0.0), (25, 1.0)] {
        let waiting = async {
            timeout(PATIENCE, until_queued(true)).await.unwrap();
            advance(Duration::from_secs(seconds)).await;
        };
        tokio::select! {
            answer = ann.download(&id) => panic!("{answer:?}"),
            () = waiting => {}
        }
        timeout(PATIENCE, until_queued(false)).await.unwrap();
        assert_eq!(node.scrape().value(r#"failed_requests_total{command="download"}"#), failed);
    }
}

#[tokio::test(start_paused = true)]
async fn probe_fails_only_if_a_frozen_node_may_have_the_waiting_request() {
    let (_cluster, node) = one_node().await;
    for (silence_s, status) in [(9, 200), (10, 409), (89, 409), (90, 200)] {
        *node.node.silences.lock() = vec![Duration::ZERO, Duration::from_secs(silence_s)];
        assert_eq!(node.rest().get("/healthz?waited_ms=30000").await.status.as_u16(), status, "{silence_s}");
        assert_eq!(node.rest().get("/healthz").await.status, 200);
    }
}
