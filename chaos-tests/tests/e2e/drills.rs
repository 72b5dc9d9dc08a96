//! The standard drills in a row, on a cluster from `init` and under load: it loses a zone, rotates its token key while that zone is
//! away, gets the zone back, erases a user, and is backed up and restored. The claims: **no acked message is lost or stored twice, and the
//! retired key and the erased text stay gone.**

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use chaos_tests::probe::Http;
use parking_lot::Mutex;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::deployment::Site;

/// The machines and their zones, in the order in which they join. The oldest three have their majority in zone a.
const MACHINES: [(&str, &str); 4] = [("node1", "a"), ("node2", "a"), ("node3", "b"), ("node4", "c")];
const ROOMS: usize = 8;
const SECRET: &str = "12 Elm Street";
/// Only ends a wait for something that does not happen.
const LIMIT: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_millis(100);

/// The id and the offset of each acked message, by room.
type Acked = Vec<Vec<(String, u64)>>;

/// One publisher for each room. It sends a message to one node after the other, until one acks it.
struct Load {
    nodes: Vec<Http>,
    token: Mutex<String>,
    acked: Mutex<Acked>,
    is_over: AtomicBool,
}

fn with_token(node: &Http, token: &str) -> Http {
    node.clone().with_text("authorization", &format!("Bearer {token}"))
}

fn messages_of(room: usize) -> String {
    format!("/v1/rooms/room-{room}/messages")
}

impl Load {
    async fn publish(self: Arc<Self>, room: usize) {
        let mut id = MessageId::generate().to_string();
        for node in self.nodes.iter().cycle().take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            let node = with_token(node, &self.token.lock());
            let answer =
                node.post(&messages_of(room), &json!({ "messages": [{ "id": id, "data": id }] })).await;
            if let Some(offset) = answer.ok().and_then(|answer| answer.body["offsets"][0].as_u64()) {
                let acked = std::mem::replace(&mut id, MessageId::generate().to_string());
                self.acked.lock()[room].push((acked, offset));
            }
            sleep(PAUSE).await;
        }
    }

    /// Waits until every room has acked five more messages.
    async fn progresses(&self, when: &str) {
        let counts = || self.acked.lock().iter().map(Vec::len).collect::<Vec<_>>();
        let (before, begun) = (counts(), Instant::now());
        while counts().iter().zip(&before).any(|(now, before)| *now < before + 5) {
            assert!(begun.elapsed() < LIMIT, "publishes stall {when}: {before:?}, then {:?}", counts());
            sleep(PAUSE).await;
        }
    }
}

/// A token for all rooms, signed on node3 with the key of this id.
fn token(site: &Site, user: &str, key: &str) -> String {
    let file = key.replace("main", "etc/token");
    let flags =
        format!("--key {file}.key --kid {key} --sub {user} --rooms '*' --actions create,publish,history");
    site.until("node3", &format!("roomkeeper token create {flags} --ttl 1h 2>/dev/null")).trim().to_owned()
}

async fn log(node: &Http, room: usize) -> Vec<Value> {
    let mut items = Vec::new();
    loop {
        let page =
            node.get(&format!("{}?from={}&limit=1000", messages_of(room), items.len() + 1)).await.unwrap();
        match page.body["items"].as_array().unwrap_or_else(|| panic!("{page:?}")) {
            more if more.is_empty() => return items,
            more => items.extend_from_slice(more),
        }
    }
}

/// Every acked message is stored once, at its offset, and the erased one has no text.
async fn assert_kept(node: &Http, acked: &Acked) {
    for (room, acked) in acked.iter().enumerate() {
        let log = log(node, room).await;
        for (id, offset) in acked {
            let found: Vec<_> = log.iter().filter(|item| item["id"] == *id).collect();
            let [item] = found[..] else { panic!("room {room} has {id} {} times", found.len()) };
            assert!(item["offset"] == *offset && item["data"] == *id, "acked at {offset}: {item}");
        }
        assert!(log[0]["from"].as_str().unwrap().starts_with("~erased:"), "{}", log[0]);
        assert!(!log.iter().any(|item| item.to_string().contains(SECRET)), "room {room}: {}", log[0]);
    }
}

/// Asks a node that may be starting until it refuses the token. It must not accept it meanwhile.
async fn assert_refuses(node: &Http, token: &str) {
    let begun = Instant::now();
    loop {
        let answer = with_token(node, token).get("/v1/cluster").await;
        match answer.as_ref().map(|answer| answer.status) {
            Ok(401) => return,
            Ok(200) => panic!("{node:?} accepts the retired key"),
            _ => assert!(begun.elapsed() < LIMIT, "{answer:?}"),
        }
        sleep(PAUSE / 10).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_survives_a_lost_zone_a_rotation_an_erasure_and_a_restore() {
    let site = Site::new();
    let run = |machine: &str, command: &str| {
        let (code, said) = site.run(machine, command);
        assert_eq!(code, 0, "{machine}$ {command}\n{said}");
        said
    };
    run("node1", "roomkeeper init node1.example --zone a --backup-place ../backups");
    for (machine, zone) in &MACHINES[1..] {
        let join = site.until("node1", "roomkeeper invite 2>/dev/null");
        run(machine, &format!("{} --zone {zone}", join.trim()));
    }
    site.until("node3", "roomkeeper status >status && grep 'can lose any 1 of a, b, c$' status");
    site.until("node3", "roomkeeper status | grep 'the newest verified one is'");

    let (old, eve) = (token(&site, "load", "main"), token(&site, "eve", "main"));
    for room in 0..ROOMS {
        run("node3", &format!("roomkeeper room publish room-{room} '{SECRET}' --token {eve}"));
    }
    let load = Arc::new(Load {
        nodes: (1..=MACHINES.len()).map(|number| Http::new(site.url(number)).unwrap()).collect(),
        token: Mutex::new(old.clone()),
        acked: Mutex::new(vec![Vec::new(); ROOMS]),
        is_over: AtomicBool::new(false),
    });
    let publishers: Vec<JoinHandle<()>> =
        (0..ROOMS).map(|room| tokio::spawn(load.clone().publish(room))).collect();
    load.progresses("at first").await;

    run("node1", "systemctl stop roomkeeper");
    run("node2", "systemctl stop roomkeeper");
    load.progresses("without zone a").await;
    site.until("node3", "{ roomkeeper status || true; } | grep '^degraded: 2 of 4 nodes ready'");
    for survivor in &load.nodes[2..] {
        assert_eq!(survivor.get("/routez").await.unwrap().status, 200);
    }

    assert!(run("node3", "roomkeeper token rotate-key").contains("The cluster has the key main-2"));
    let new = token(&site, "load", "main-2");
    load.token.lock().clone_from(&new);
    run("node3", "roomkeeper token retire-key main");
    load.progresses("with the new key").await;

    for (node, (machine, _)) in load.nodes.iter().zip(&MACHINES[..2]) {
        run(machine, "systemctl restart roomkeeper");
        assert_refuses(node, &old).await;
    }
    site.until("node3", "roomkeeper status");
    load.progresses("after zone a has returned").await;

    run("node3", "roomkeeper user erase eve --yes");
    let backed_up = load.acked.lock().clone();
    // The schedule of a node that has just started may hold the place's lock.
    site.until("node3", "roomkeeper backup create ../backups");
    load.progresses("after the backup").await;
    load.is_over.store(true, Ordering::Relaxed);
    for publisher in publishers {
        publisher.await.unwrap();
    }
    let acked = load.acked.lock().clone();
    for node in &load.nodes {
        assert_refuses(node, &old).await;
        assert_kept(&with_token(node, &new), &acked).await;
    }

    // No command has told this machine of the rotation.
    for (machine, _) in MACHINES {
        run(machine, "systemctl stop roomkeeper && rm -r etc/data");
    }
    run("node1", "roomkeeper init node1.example --restore ../backups --nodes 1");
    assert_refuses(&load.nodes[0], &old).await;
    site.until("node1", "roomkeeper status");
    assert_kept(&with_token(&load.nodes[0], &new), &backed_up).await;

    let restore = "rm -r etc/data; roomkeeper init node2.example --restore ../backups";
    let said = run("node2", restore);
    assert!(said.contains("The backup 20") && said.contains("once 2 more nodes have joined"), "{said}");
}

#[test]
fn operator_gets_back_in_after_revoking_the_only_key_or_the_own_user() {
    let site = Site::new();
    let run = |command: &str| {
        let (code, said) = site.run("node1", command);
        assert_eq!(code, 0, "{command}\n{said}");
        said
    };
    run("roomkeeper init node1.example --nodes 1");
    site.until("node1", "roomkeeper token keys");
    assert!(run("roomkeeper token revoke --key mian").contains("mian is none of the keys"));

    assert!(run("roomkeeper token revoke --key main").contains("token rotate-key"));
    assert!(run("roomkeeper token rotate-key").contains("ONLY THIS NODE IS CHANGED"));
    run("roomkeeper profile create | roomkeeper profile import");
    site.until("node1", "roomkeeper token keys");

    run("roomkeeper token keys | grep '^main  *revoked'");

    run("roomkeeper token rotate-key && roomkeeper token revoke --key main-3");
    run("roomkeeper token retire-key main-3");

    run("roomkeeper token revoke --user operator");
    assert!(run("roomkeeper token rotate-key").contains("The cluster has the key main-4"));
}
