//! Uploads by tus, at the owner and at other nodes.

use std::collections::HashSet;
use std::future::ready;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::{future, poll, stream};
use http::Method;
use roomkeeper_auth::Identity;
use roomkeeper_client_node::Upload;
use roomkeeper_host::metrics::Direction;
use roomkeeper_objects::FileStore;
use roomkeeper_owner::folder_prefix;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{BYTES, User, assert_refused, content, photo};
use crate::common::{Log, PATIENCE, one_node, one_node_with, three_nodes, two_nodes, uuid};
use crate::grants::{create, grant, revoke};

#[tokio::test(start_paused = true)]
async fn upload_goes_on_at_any_node_and_reads_back_the_same() {
    for is_in_s3 in [false, true] {
        let (_cluster, owner, other) = two_nodes().await;
        let store = FileStore::in_memory();
        for node in [&owner, &other].into_iter().filter(|_| is_in_s3) {
            node.rooms.use_file_store(store.clone());
        }
        let near = User::named(&owner.url, "ann");
        let far = User::named(&other.url, "ann");
        // The second request exceeds an object, and the limit of other bodies.
        let bytes = content(if is_in_s3 { 4_400_000 } else { 1_300_000 });
        let id = uuid();
        let created = far.create(&id, bytes.len()).await;
        assert_eq!(created.status, 201, "{created:?}");
        assert_eq!(created.header("location"), format!("uploads/{id}"));
        assert!(created.header("upload-expires").ends_with(" GMT"), "{created:?}");
        assert_eq!(near.patch(&id, 0, &bytes[..1_000]).await.status, 204);
        assert_eq!(far.create(&id, bytes.len()).await.header("upload-offset"), "1000");
        let last = far.patch(&id, 1_000, &bytes[1_000..]).await;
        assert_eq!(last.header("upload-offset"), bytes.len().to_string(), "{last:?}");

        assert_eq!(far.attach(&uuid(), photo(&id, bytes.len())).await.status, 200);
        for user in [&near, &far] {
            assert!(user.download(&id).await.body == bytes, "in S3: {is_in_s3}");
            let part =
                user.rest().with("range", "bytes=990-70000").get(&user.path(&format!("files/{id}"))).await;
            assert!(part.body.as_str() == Some(&bytes[990..=70_000]), "in S3: {is_in_s3}");
        }
        let attached = far.ask(Method::HEAD, &id).await;
        assert_eq!(attached.status, 410);
        let python = far.tus().with("user-agent", "roomkeeper-python");
        let resumed = python.send(Method::HEAD, &far.path(&format!("uploads/{id}")), "").await;
        assert_eq!(resumed.status, 200);
        assert_eq!(resumed.header("upload-offset"), bytes.len().to_string());
        assert_eq!(far.create(&id, bytes.len()).await.header("upload-offset"), bytes.len().to_string());
        assert_eq!(attached.header("upload-offset"), bytes.len().to_string());
        assert_eq!(attached.header("upload-length"), bytes.len().to_string());
        assert_eq!((attached.header("upload-expires"), attached.header("cache-control")), ("", "no-store"));
        assert_refused(&far.ask(Method::DELETE, &id).await, 409, "conflict");
        assert_eq!(owner.scrape().value("files_transferred_bytes_total{direction=\"up\"}"), 1_000.0);
    }
}

#[tokio::test(start_paused = true)]
async fn piece_whose_owner_is_lost_is_stored_once() {
    let (cluster, [_first, second, third]) = three_nodes().await;
    let ann = User::named(&third.url, "ann");
    let bytes = content(600_000);
    let id = uuid();
    ann.create(&id, bytes.len()).await;
    cluster.set_log(cluster.shard_of("team"), Log::LosesOwner(second.id()));
    assert_eq!(ann.patch(&id, 0, &bytes).await.header("upload-offset"), "600000");
    ann.attach(&uuid(), photo(&id, bytes.len())).await;
    assert!(ann.download(&id).await.body == bytes);
}

#[tokio::test(start_paused = true)]
async fn refused_object_is_deleted_unless_a_former_owner_may_have_committed_it() {
    for (loses_owner, status, folders) in [(false, 404, 0), (true, 503, 1)] {
        let (cluster, owner, other) = two_nodes().await;
        let store = FileStore::in_memory();
        owner.rooms.use_file_store(store.clone());
        let shard = cluster.shard_of("team");
        let ann = User::named(&owner.url, "ann");
        let id = uuid();
        ann.create(&id, 1).await;
        let before = cluster.submissions(shard);
        cluster.set_log(shard, Log::Stalls);
        let patching = async {
            cluster.submitted(shard, before + 1).await;
            ann.patch(&id, 0, "x").await
        };
        let resuming = async {
            cluster.submitted(shard, before + 2).await;
            cluster.set_log(shard, if loses_owner { Log::LosesOwner(other.id()) } else { Log::Works });
        };
        let (_, patched, ()) = tokio::join!(ann.ask(Method::DELETE, &id), patching, resuming);
        assert_eq!(patched.status.as_u16(), status, "{patched:?}");

        let prefix = folder_prefix(owner.rooms.host().identity().cluster, shard);
        let find_named = |_: Vec<String>| ready(Ok::<_, !>(HashSet::new()));
        let swept = store.sweep(&prefix, Duration::MAX, None, find_named).await.unwrap();
        assert_eq!(swept.marked, folders);
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_and_repeated_pieces_leave_only_the_objects_of_their_file() {
    let (cluster, owner, other) = two_nodes().await;
    let store = FileStore::in_memory();
    owner.rooms.use_file_store(store.clone());
    other.rooms.use_file_store(store.clone());
    let shard = cluster.shard_of("team");
    let ann = User::named(&owner.url, "ann");
    let id = uuid();
    ann.create(&id, 2).await;
    let before = cluster.submissions(shard);
    cluster.set_log(shard, Log::Stalls);
    let losing = async {
        cluster.submitted(shard, before + 1).await;
        User::named(&other.url, "ann").patch(&id, 0, "y").await
    };
    let resuming = async {
        cluster.submitted(shard, before + 2).await;
        cluster.set_log(shard, Log::Works);
    };
    let (won, lost, ()) = tokio::join!(ann.patch(&id, 0, "x"), losing, resuming);
    assert_eq!(won.status, 204, "{won:?}");
    assert_refused(&lost, 409, "conflict");
    cluster.set_log(shard, Log::LosesOwner(other.id()));
    assert_eq!(ann.patch(&id, 1, "z").await.header("upload-offset"), "2");
    ann.attach(&uuid(), photo(&id, 2)).await;
    assert_eq!(ann.download(&id).await.body, "xz");

    // The first sweep marks the folder, and the second one counts its objects.
    let prefix = folder_prefix(owner.rooms.host().identity().cluster, shard);
    for objects in [0, 2] {
        let find_named = |_: Vec<String>| ready(Ok::<_, !>(HashSet::new()));
        let swept = store.sweep(&prefix, Duration::ZERO, None, find_named).await.unwrap();
        assert_eq!(swept.deleted_pieces, objects);
    }
}

#[tokio::test(start_paused = true)]
async fn client_that_disconnects_keeps_what_arrived() {
    let (_cluster, _owner, other) = two_nodes().await;
    let ann = User::named(&other.url, "ann");
    let id = uuid();
    ann.create(&id, 100).await;
    let request = format!(
        "PATCH /v1/rooms/team/uploads/{id}?user=ann HTTP/1.1\r\nhost: localhost\r\ntus-resumable: 1.0.0\r\n\
         content-type: {BYTES}\r\nupload-offset: 0\r\ncontent-length: 100\r\n\r\n1234567"
    );
    let mut connection = TcpStream::connect(other.url.strip_prefix("http://").unwrap()).await.unwrap();
    connection.write_all(request.as_bytes()).await.unwrap();
    sleep(Duration::from_millis(50)).await;
    assert_eq!(ann.ask(Method::HEAD, &id).await.header("upload-offset"), "0");
    drop(connection);
    let stored = async {
        while ann.ask(Method::HEAD, &id).await.header("upload-offset") != "7" {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, stored).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn shard_has_one_full_piece_in_its_log_at_a_time() {
    let (cluster, node) = one_node().await;
    let shard = cluster.shard_of("team");
    let bytes = content(256 << 10);
    let uploads = ["ann", "bob"].map(|name| (User::named(&node.url, name), uuid()));
    for (user, id) in &uploads {
        user.create(id, bytes.len()).await;
    }
    let before = cluster.submissions(shard);
    cluster.set_log(shard, Log::Stalls);
    let patching = future::join_all(uploads.iter().map(|(user, id)| user.patch(id, 0, &bytes)));
    let watching = async {
        cluster.submitted(shard, before + 1).await;
        sleep(Duration::from_millis(200)).await;
        assert_eq!(cluster.submissions(shard), before + 1);
        cluster.set_log(shard, Log::Works);
    };
    let (answers, ()) = tokio::join!(patching, watching);
    assert!(answers.iter().all(|answer| answer.status == 204), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn wrong_request_has_the_status_that_tus_prescribes() {
    let (_cluster, _owner, other) = two_nodes().await;
    let ann = User::named(&other.url, "ann");
    let id = uuid();
    let uploads = ann.path("uploads");
    let upload = format!("{uploads}/{id}");
    ann.create(&id, 5).await;

    let unversioned = ann.rest().send(Method::PATCH, &upload, "x").await;
    assert_refused(&unversioned, 412, "bad_request");
    assert_eq!((unversioned.header("tus-version"), unversioned.header("tus-resumable")), ("1.0.0", "1.0.0"));
    assert_refused(
        &ann.tus().with("upload-offset", 0).send(Method::PATCH, &upload, "x").await,
        415,
        "bad_request",
    );
    assert_refused(&ann.tus().send(Method::POST, &uploads, "").await, 400, "bad_request");
    assert_refused(&ann.create("no id", 5).await, 400, "bad_request");
    assert_refused(&ann.create(&id, 6).await, 409, "conflict");
    assert_refused(&ann.create(&uuid(), (25 << 20) + 1).await, 413, "too_large");
    assert_refused(&ann.patch(&id, 1, "x").await, 409, "conflict");
    assert_refused(&ann.patch(&id, 0, "xxxxxx").await, 413, "too_large");

    let bob = User::named(&other.url, "bob");
    assert_eq!(bob.ask(Method::HEAD, &id).await.status, 404);
    assert_refused(&bob.patch(&id, 0, "x").await, 404, "not_found");
    assert_refused(&bob.ask(Method::DELETE, &id).await, 404, "not_found");

    let deleting = ann.tus().with("x-http-method-override", "DELETE");
    assert_eq!(deleting.send(Method::POST, &upload, "").await.status, 204);
    assert_eq!(ann.ask(Method::HEAD, &id).await.status, 404);
}

#[tokio::test(start_paused = true)]
async fn web_page_may_upload_and_location_keeps_its_query() {
    let (_cluster, _owner, other) = two_nodes().await;
    let page = || other.rest().with("origin", "http://localhost:5173");
    let options = page().send(Method::OPTIONS, "/v1/rooms/team/uploads", "").await;
    assert_eq!((options.header("tus-version"), options.header("tus-max-size")), ("1.0.0", "26214400"));
    assert!(options.header("access-control-allow-headers").contains("upload-metadata"), "{options:?}");

    let creating = page().with("tus-resumable", "1.0.0").with("upload-length", 1);
    let created = creating.send(Method::POST, "/v1/rooms/team/uploads?route=proxy&user=ann", "").await;
    let id = created.header("location").strip_prefix("uploads/").unwrap().strip_suffix("?user=ann").unwrap();
    assert_eq!(User::named(&other.url, "ann").patch(id, 0, "x").await.status, 204);
    let exposed = created.headers.get_all("access-control-expose-headers");
    for name in ["location", "upload-offset"] {
        assert!(exposed.iter().any(|names| names.to_str().unwrap().contains(name)), "{created:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn endpoint_may_end_with_a_slash() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    let created = ann.tus().with("upload-length", 1).send(Method::POST, &ann.path("uploads/"), "").await;
    assert_eq!(created.header("tus-resumable"), "1.0.0");
    assert_eq!(ann.patch(created.header("location"), 0, "x").await.status, 204);
}

#[tokio::test(start_paused = true)]
async fn upload_needs_memory_for_only_one_piece() {
    let (_cluster, node) = one_node().await;
    let user = "ann".parse().unwrap();
    let _others = node
        .rooms
        .limiter()
        .admit_transfer(&user, Direction::Up, (64 << 20) - (256 << 10), || false)
        .await
        .unwrap();
    let ann = User::named(&node.url, "ann");
    let bytes = content(600_000);
    let id = ann.send(&bytes).await;
    assert!(ann.download(&id).await.body == bytes);
}

#[tokio::test(start_paused = true)]
async fn upload_needs_a_grant_and_no_restriction() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut ann = owner.client("/v1/ws?user=ann").await;
    create(&mut ann, "team").await;
    let bob = User::named(&other.url, "bob");
    let id = uuid();
    assert_refused(&bob.create(&id, 2).await, 403, "forbidden");
    grant(&mut ann, "bob").await;
    assert_eq!(bob.create(&id, 2).await.status, 201);
    ann.ok("restrict", json!({ "room": "team", "user": "bob", "until": 4_102_444_800_000_u64 })).await;
    assert_eq!(bob.ask(Method::HEAD, &id).await.status, 403);
    ann.ok("restrict", json!({ "room": "team", "user": "bob", "until": 0 })).await;
    assert_eq!(bob.patch(&id, 0, "x").await.status, 204);
    revoke(&mut ann, "bob").await;
    assert_refused(&bob.patch(&id, 1, "x").await, 403, "forbidden");
}

#[tokio::test(start_paused = true)]
async fn missing_room_is_not_created_where_a_publish_would_not_create_it() {
    let (_cluster, node) = one_node_with(|config| config.auto_create = false).await;
    assert_refused(&User::named(&node.url, "ann").create(&uuid(), 1).await, 404, "not_found");
}

#[tokio::test(start_paused = true)]
async fn full_storage_refuses_new_uploads_but_not_a_repeated_creation() {
    let (_cluster, node) = one_node_with(|config| config.files.shard_max_bytes = 10).await;
    let ann = User::named(&node.url, "ann");
    let id = uuid();
    assert_eq!(ann.create(&id, 9).await.status, 201);
    let other = uuid();
    assert_eq!(ann.create(&other, 9).await.status, 201, "an empty upload takes no space");
    assert_eq!(ann.patch(&other, 0, "123456789").await.status, 204);
    assert_refused(&ann.create(&uuid(), 2).await, 413, "too_large");
    assert_refused(&ann.patch(&id, 0, "xy").await, 413, "too_large");

    *node.node.full_replica.lock() = Some(roomkeeper_types::NodeId(2));
    assert_refused(&ann.create(&uuid(), 1).await, 503, "unavailable");
    assert_refused(&ann.patch(&id, 0, "x").await, 503, "unavailable");
    assert_eq!(ann.create(&id, 9).await.status, 201);
    assert_eq!(node.scrape().value(r#"failed_requests_total{command="upload"}"#), 4.0);
    let map = node.rest().send(Method::GET, "/v1/cluster", "").await.body;
    assert!(map["warnings"].to_string().contains("the disk of n2 is nearly full"), "{map}");
    node.rooms.use_file_store(FileStore::in_memory());
    ann.upload("in S3, whatever the disk and the shard have").await;
}

#[tokio::test(start_paused = true)]
async fn user_with_too_many_unsent_uploads_learns_when_to_try_again() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    for _ in 0..100 {
        ann.upload("").await;
    }
    let refused = ann.create(&uuid(), 0).await;
    assert_refused(&refused, 429, "rate_limited");
    assert_eq!(
        (refused.header("retry-after"), &refused.body["error"]["retry_after_ms"]),
        ("5", &json!(5_000))
    );
}

#[tokio::test(start_paused = true)]
async fn node_without_the_place_of_a_file_says_so() {
    let (_cluster, owner, other) = two_nodes().await;
    owner.rooms.use_file_store(FileStore::in_memory());
    let id = User::named(&owner.url, "ann").send("x1").await;
    let refused = User::named(&other.url, "ann").download(&id).await;
    assert_refused(&refused, 503, "unavailable");
    assert!(refused.body.to_string().contains("files.place"), "{refused:?}");

    other.rooms.use_file_store(FileStore::in_memory());
    assert_refused(&User::named(&other.url, "ann").download(&id).await, 410, "gone");
    assert_eq!(other.scrape().value(r#"failed_requests_total{command="download"}"#), 2.0);
}

#[tokio::test(start_paused = true)]
async fn owner_that_cannot_open_the_place_embeds_no_upload_and_no_import() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    ann.send("x1").await;
    let export = ann.rest().get(&ann.path("export")).await.body;
    node.rooms.lose_file_store();
    let imported = ann.rest().send(Method::POST, "/v1/rooms/copy/import", export.as_str().unwrap()).await;
    assert_refused(&imported, 503, "unavailable");
    assert_refused(&ann.create(&uuid(), 1).await, 503, "unavailable");
    node.rooms.use_file_store(FileStore::in_memory());
    ann.upload("x").await;
}

#[tokio::test(start_paused = true)]
async fn piece_that_is_repeated_while_it_waits_goes_to_s3_once() {
    let (cluster, node) = one_node().await;
    node.rooms.use_file_store(FileStore::in_memory());
    let upload = Upload {
        rooms: node.rooms.clone(),
        identity: Identity::at_its_word("ann".parse().unwrap()),
        room: "team".parse().unwrap(),
        life: None,
        id: uuid().parse().unwrap(),
        meter: None,
    };
    let append = |state| upload.append(state, stream::iter([Ok::<_, !>(Bytes::from("abc"))]), None);
    let first = append(upload.begin(3).await.unwrap());
    let second = append(upload.status().await.unwrap());
    let turn = node.rooms.limiter().admit_object(upload.identity.user(), upload.id).await;
    let shard = cluster.shard_of("team");
    let before = cluster.submissions(shard);
    let mut both = pin!(future::join(first, second));
    assert!(poll!(both.as_mut()).is_pending());
    tokio::time::advance(Duration::from_secs(2)).await;
    drop(turn);
    let (first, second) = both.await;
    assert_ne!(first.is_ok(), second.is_ok());
    assert_eq!(cluster.submissions(shard), before + 1);
}
