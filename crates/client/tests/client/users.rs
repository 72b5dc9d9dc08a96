//! Users who share an outbox's folder neither see nor send what another one has left there.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_client::protocol::{Data, ErrorCode};
use roomkeeper_client::{Client, Entry, Outbox, Timeline, TimelineStatus, TimelineView, TokenSource};
use tokio::time::{sleep, timeout};
use xxhash_rust::xxh3::xxh3_64;

use crate::edits::{on_disk, redact, say, shows};
use crate::outbox::{shown, texts};
use crate::support::{FakeCluster, PATIENCE, config_without_timeouts, room, token_for};

/// Who is signed in at the application; `None`: its backend gives no token.
#[derive(Clone)]
struct Login(Arc<Mutex<Option<&'static str>>>);

impl Login {
    fn new(user: Option<&'static str>) -> Self {
        Self(Arc::new(Mutex::new(user)))
    }

    async fn open(&self, cluster: &FakeCluster, folder: &Path) -> Outbox {
        let mut config = config_without_timeouts(cluster.urls());
        let user = self.0.clone();
        config.token = Some(TokenSource::fresh(move || {
            std::future::ready(user.lock().map(|user| token_for(user, rand::random())).ok_or("no network"))
        }));
        Outbox::open(Client::new(config).unwrap(), folder).await.unwrap()
    }
}

/// A cluster that never says hello.
async fn unreachable() -> FakeCluster {
    let cluster = FakeCluster::start(1).await;
    cluster.orphan();
    cluster
}

fn lines(view: &TimelineView) -> Vec<String> {
    let text = |entry: &Entry| match entry {
        Entry::Message(message) => serde_json::from_slice(message.data.bytes()).unwrap(),
        Entry::Gap(gap) => panic!("{gap:?}"),
    };
    view.entries.iter().map(text).collect()
}

/// The room's timeline, when its copy on disk was read: it connects after that.
async fn loaded(outbox: &Outbox) -> Timeline {
    let timeline = outbox.timeline(&room());
    let mut connection = timeline.connection();
    timeout(PATIENCE, connection.wait_for(|connection| connection.losses > 0))
        .await
        .expect("an attempt")
        .unwrap();
    timeline
}

/// Ann has used the folder online, and has a copy of the room with "note" in it.
async fn used_by_ann(cluster: &FakeCluster, folder: &Path) {
    let outbox = Login::new(Some("ann")).open(cluster, folder).await;
    let timeline = outbox.timeline(&room());
    outbox.send(&room(), Data::json_string("note")).unwrap().await.unwrap();
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live) && lines(view) == ["note"]).await;
    outbox.close().await.unwrap();
}

#[tokio::test]
async fn what_ann_wrote_offline_is_hidden_from_bob_and_sent_when_she_returns() {
    // Offline her application has a token for her, or none.
    for offline in [Some("ann"), None] {
        let folder = tempfile::tempdir().unwrap();
        let (cluster, nowhere) = (FakeCluster::start(1).await, unreachable().await);
        used_by_ann(&cluster, folder.path()).await;
        let ann = Login::new(offline).open(&nowhere, folder.path()).await;
        let hers = ann.send(&room(), Data::json_string("hers")).unwrap().ids()[0];
        assert_eq!(lines(&loaded(&ann).await.view()), ["note", "hers"]);
        ann.close().await.unwrap();

        let bob = Login::new(Some("bob")).open(&nowhere, folder.path()).await;
        assert_eq!(lines(&loaded(&bob).await.view()), [""; 0]);
        assert!(bob.view().messages.is_empty() && !bob.discard(hers));
        bob.close().await.unwrap();
        let bob = Login::new(Some("bob")).open(&cluster, folder.path()).await;
        bob.send(&room(), Data::json_string("his")).unwrap().await.unwrap();
        bob.close().await.unwrap();
        assert!(!cluster.stored().contains(&hers));

        let ann = Login::new(Some("ann")).open(&cluster, folder.path()).await;
        ann.drained().await.unwrap();
        assert_eq!(cluster.stored().last(), Some(&hers));
    }
}

#[tokio::test]
async fn each_user_keeps_a_copy_of_the_same_room() {
    let folder = tempfile::tempdir().unwrap();
    let (cluster, nowhere) = (FakeCluster::start(1).await, unreachable().await);
    used_by_ann(&cluster, folder.path()).await;
    say(&cluster, "cy", "later");
    let bob = Login::new(Some("bob")).open(&cluster, folder.path()).await;
    shows(&bob.timeline(&room()), "note later").await;
    bob.close().await.unwrap();
    let cached = async |user| {
        let outbox = Login::new(Some(user)).open(&nowhere, folder.path()).await;
        let lines = lines(&loaded(&outbox).await.view());
        outbox.close().await.unwrap();
        lines
    };
    assert_eq!(cached("ann").await, ["note"]);
    assert_eq!(cached("bob").await, ["note", "later"]);

    cluster.revoke();
    let ann = Login::new(Some("ann")).open(&cluster, folder.path()).await;
    ann.send(&room(), Data::json_string("refused")).unwrap().await.unwrap_err();
    ann.close().await.unwrap();
    assert_eq!(cached("ann").await, ["refused"]);
    assert_eq!(cached("bob").await, ["note", "later"]);

    let bob = Login::new(Some("bob")).open(&cluster, folder.path()).await;
    shown(&bob.timeline(&room()), |view| matches!(view.status, TimelineStatus::Failed(_))).await;
    bob.close().await.unwrap();
    assert!(!on_disk(&folder.path().join("history")).contains("note"));
}

#[tokio::test]
async fn redaction_reaches_the_closed_copy_of_the_second_user() {
    let (cluster, folder) = (FakeCluster::start(1).await, tempfile::tempdir().unwrap());
    used_by_ann(&cluster, folder.path()).await;
    let target = say(&cluster, "cy", "secret");
    let login = Login::new(Some("bob"));
    let bob = login.open(&cluster, folder.path()).await;
    shows(&bob.timeline(&room()), "note secret").await;
    bob.close().await.unwrap();
    assert!(on_disk(folder.path()).contains("secret"));

    redact(&cluster, target);
    let _bob = login.open(&cluster, folder.path()).await;
    let cleaned = async {
        while on_disk(folder.path()).contains("secret") {
            sleep(PATIENCE / 1_000).await;
        }
    };
    timeout(PATIENCE, cleaned).await.expect("a round of the closed rooms");
    assert_eq!(on_disk(&folder.path().join("history")).matches("note").count(), 2);
}

#[tokio::test]
async fn next_holder_of_an_erased_name_does_not_send_what_the_former_one_wrote() {
    let folder = tempfile::tempdir().unwrap();
    let former = Login::new(Some("ann")).open(&unreachable().await, folder.path()).await;
    former.send(&room(), Data::json_string("hers")).unwrap();
    former.close().await.unwrap();
    // Times have milliseconds.
    sleep(std::time::Duration::from_millis(2)).await;
    let cluster = FakeCluster::start(1).await;
    cluster.erase_names();
    let next = Login::new(Some("ann")).open(&cluster, folder.path()).await;
    let mut changes = next.changes();
    while !next.view().messages.is_empty() {
        timeout(PATIENCE, changes.changed()).await.expect("a change").unwrap();
    }
    assert_eq!(cluster.stored(), []);
}

#[tokio::test]
async fn next_holder_keeps_messages_that_look_older_than_the_erasure() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeCluster::start(1).await;
    cluster.erase_names();
    let login = Login::new(Some("ann"));
    let next = login.open(&cluster, folder.path()).await;
    let timeline = next.timeline(&room());
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live)).await;
    drop(timeline);
    next.close().await.unwrap();

    let next = login.open(&unreachable().await, folder.path()).await;
    let ids = next.send(&room(), Data::json_string("mine")).unwrap().ids().to_vec();
    next.close().await.unwrap();
    // The cluster's time stands still, so the device's clock jumps ahead of it.
    sleep(std::time::Duration::from_millis(2)).await;
    let next = login.open(&cluster, folder.path()).await;
    next.drained().await.unwrap();
    assert_eq!(cluster.stored(), ids);
}

#[tokio::test]
async fn message_of_a_user_who_never_connected_is_not_sent_by_the_next_one() {
    let folder = tempfile::tempdir().unwrap();
    let ann = Login::new(Some("ann")).open(&unreachable().await, folder.path()).await;
    ann.send(&room(), Data::json_string("hers")).unwrap();
    ann.close().await.unwrap();
    let cluster = FakeCluster::start(1).await;
    let bob = Login::new(Some("bob")).open(&cluster, folder.path()).await;
    let his = bob.send(&room(), Data::json_string("his")).unwrap();
    let ids = his.ids().to_vec();
    his.await.unwrap();
    assert_eq!(cluster.stored(), ids);
}

#[tokio::test]
async fn open_outbox_forgets_the_assumed_user_when_a_token_names_another_one() {
    let folder = tempfile::tempdir().unwrap();
    used_by_ann(&FakeCluster::start(1).await, folder.path()).await;
    let (login, nowhere) = (Login::new(None), unreachable().await);
    let outbox = login.open(&nowhere, folder.path()).await;
    let timeline = loaded(&outbox).await;
    let receipt = outbox.send(&room(), Data::json_string("whose?")).unwrap();
    *login.0.lock() = Some("bob");
    let error = timeout(PATIENCE, receipt).await.expect("a result").unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::Forbidden));
    assert_eq!(lines(&timeline.view()), [""; 0]);

    nowhere.kill_and_move_to(0);
    outbox.send(&room(), Data::json_string("his")).unwrap().await.unwrap();
    shown(&timeline, |view| matches!(view.status, TimelineStatus::Live) && lines(view) == ["his"]).await;
    assert_eq!(nowhere.stored().len(), 1);
}

#[tokio::test]
async fn next_users_room_is_not_opened_on_the_former_users_socket() {
    let folder = tempfile::tempdir().unwrap();
    let (login, cluster) = (Login::new(Some("ann")), FakeCluster::start(1).await);
    let outbox = login.open(&cluster, folder.path()).await;
    let hers = outbox.timeline(&room());
    shown(&hers, |view| matches!(view.status, TimelineStatus::Live)).await;
    assert_eq!(cluster.last_greeted().as_deref(), Some("corp.ann"));
    *login.0.lock() = Some("bob");
    let his = outbox.timeline(&"other".parse().unwrap());
    shown(&his, |view| matches!(view.status, TimelineStatus::Live)).await;
    assert_eq!(cluster.last_greeted().as_deref(), Some("corp.bob"));
}

#[tokio::test]
async fn message_of_an_unknown_author_is_sent_only_by_a_retry() {
    let folder = tempfile::tempdir().unwrap();
    let ann = Login::new(None).open(&unreachable().await, folder.path()).await;
    let id = ann.send(&room(), Data::json_string("whose?")).unwrap().ids()[0];
    ann.close().await.unwrap();
    let cluster = FakeCluster::start(1).await;
    let bob = Login::new(Some("bob")).open(&cluster, folder.path()).await;
    bob.send(&room(), Data::json_string("his")).unwrap().await.unwrap();
    assert_eq!(cluster.stored().len(), 1);
    bob.close().await.unwrap();
    let ann = Login::new(Some("ann")).open(&cluster, folder.path()).await;
    ann.retry(id).unwrap().expect("a refused message").await.unwrap();
    assert_eq!(cluster.stored().len(), 2);
}

#[tokio::test]
async fn message_written_without_a_token_belongs_to_the_user_whom_this_process_learns() {
    let folder = tempfile::tempdir().unwrap();
    let (login, cluster) = (Login::new(None), FakeCluster::start(1).await);
    let outbox = login.open(&cluster, folder.path()).await;
    let receipt = outbox.send(&room(), Data::json_string("hers")).unwrap();
    *login.0.lock() = Some("ann");
    timeout(PATIENCE, receipt).await.expect("a result").unwrap();
    assert_eq!(cluster.stored().len(), 1);
}

/// A folder as release 0.2 wrote it: one message whose user was known, one written before the first hello, and a copy of the room.
fn write_released_folder(folder: &Path) {
    let id = |n: u32| format!("0192f0c1-2345-7abc-8def-{n:012}");
    let put = |n, user| {
        let messages = format!(r#"[{{"id":"{}","data":"unsent {n}"}}]"#, id(n));
        format!(r#"[{{"put":{{"publish":{{"room":"general","messages":{messages}}},{user}"written":5}}}}]"#)
    };
    let journal = [r#"{"format":1}"#.to_owned(), put(2, r#""user":"corp.ann","#), put(3, "")];
    let journal = journal.map(|json| format!("{:016x} {json}\n", xxh3_64(json.as_bytes())));
    fs::write(folder.join("outbox.jsonl"), journal.concat()).unwrap();
    let item =
        format!(r#"{{"offset":1,"epoch":1,"id":"{}","from":"corp.ann","time":5,"data":"note"}}"#, id(1));
    let copy =
        format!("{}\n{{\"items\":[{item}],\"next\":2}}", r#"{"room":"general","life":"0-1-0","read":0}"#);
    fs::create_dir(folder.join("history")).unwrap();
    fs::write(folder.join(format!("history/{:016x}.json", xxh3_64(b"general"))), copy).unwrap();
}

#[tokio::test]
async fn folder_of_a_release_opens_whole_offline_for_its_user() {
    // The token's `sub` is the user's name, or there is no token.
    for login in [Some("corp.ann"), None] {
        let folder = tempfile::tempdir().unwrap();
        write_released_folder(folder.path());
        let ann = Login::new(login).open(&unreachable().await, folder.path()).await;
        assert_eq!(texts(&ann.view()), ["unsent 2", "unsent 3"]);
        assert_eq!(lines(&loaded(&ann).await.view()), ["note", "unsent 2", "unsent 3"]);
    }
}

#[tokio::test]
async fn folder_of_a_release_is_hidden_from_bob_and_sent_when_a_hello_names_its_user() {
    let folder = tempfile::tempdir().unwrap();
    write_released_folder(folder.path());
    let (cluster, nowhere) = (FakeCluster::start(1).await, unreachable().await);
    let bob = Login::new(Some("bob")).open(&nowhere, folder.path()).await;
    assert_eq!(texts(&bob.view()), [""; 0]);
    assert_eq!(lines(&loaded(&bob).await.view()), [""; 0]);
    bob.close().await.unwrap();
    let bob = Login::new(Some("bob")).open(&cluster, folder.path()).await;
    timeout(PATIENCE, bob.drained()).await.expect("a hello").unwrap();
    assert_eq!(cluster.stored(), []);
    bob.close().await.unwrap();
    let ann = Login::new(Some("ann")).open(&cluster, folder.path()).await;
    ann.drained().await.unwrap();
    assert_eq!(cluster.stored().len(), 2);
    ann.close().await.unwrap();
    let bob = Login::new(Some("bob")).open(&nowhere, folder.path()).await;
    assert_eq!(lines(&loaded(&bob).await.view()), [""; 0]);
}
