//! The owner's end of a channel, as another node sees it. Nodes of the previous release rely on this order of replies and pushes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_host::Route;
use roomkeeper_owner::publish_of;
use roomkeeper_protocol::{Command, Error, Hello, Publish, Push, Reply, RoomRef};
use roomkeeper_relay::link::Lane;
use roomkeeper_relay::{Channel, Listener};
use roomkeeper_types::MessageId;
use tokio::time::sleep;

use crate::common::{Cluster, Log, Served, two_nodes};

/// All that has come back, in order.
#[derive(Default)]
struct Heard(Mutex<Vec<String>>);

impl Listener for Heard {
    const LANE: Lane = Lane::Clients;

    fn push(&self, push: Push) {
        let Push::Moved(hint) = push else { panic!("{push:?}") };
        self.0.lock().push(format!("moved to {}", hint.node.map_or(0, |node| node.0)));
    }

    fn end(&self) {
        self.0.lock().push("end".to_owned());
    }
}

struct Relay {
    channel: Channel,
    heard: Arc<Heard>,
}

impl Relay {
    /// Bob's channel from this node to the owner.
    async fn open(cluster: &Cluster, node: &Served) -> Self {
        let Route::Elsewhere(owner) = node.rooms.host().route(cluster.shard_of("a")) else { panic!() };
        let bob = Behalf::Of(Identity::at_its_word("bob".parse().unwrap()));
        let hello = Hello { user: "ann".parse().ok(), ..Hello::default() };
        let heard = Arc::<Heard>::default();
        let channel = Channel::open(node.rooms.peers(), &owner, bob, hello, heard.clone()).await.unwrap();
        Self { channel, heard }
    }

    /// Sends the commands, and returns what has come back two seconds later.
    async fn send(&self, commands: impl IntoIterator<Item = Command>) -> String {
        for command in commands {
            let heard = self.heard.clone();
            let done = move |reply: Result<Reply, Error>| {
                heard.0.lock().push(reply.err().map_or("ok", |error| error.code.name()).to_owned());
            };
            self.channel.send(command, Box::new(done));
        }
        sleep(Duration::from_secs(2)).await;
        std::mem::take(&mut *self.heard.0.lock()).join(", ")
    }
}

fn named(room: &str) -> RoomRef {
    RoomRef { room: room.parse().ok(), life: None }
}

fn publish(room: &str) -> Command {
    let publish = publish_of([(MessageId::generate(), "1".into())], None);
    Command::Publish(Publish { room: named(room), timeout_ms: Some(3_000), ..publish })
}

fn leave() -> Command {
    Command::Leave(named("a"))
}

#[tokio::test(start_paused = true)]
async fn misdirected_publish_keeps_later_ones_out_until_a_leave_however_late() {
    let (cluster, owner, other) = two_nodes().await;
    let relay = Relay::open(&cluster, &other).await;
    cluster.set_owner_of_all(other.id());
    assert_eq!(relay.send([publish("a")]).await, "moved to 2, unavailable");
    cluster.set_owner_of_all(owner.id());
    sleep(Duration::from_secs(10)).await;
    assert_eq!(relay.send([publish("a"), leave(), publish("a")]).await, "unavailable, ok, ok");
}

#[tokio::test(start_paused = true)]
async fn outage_and_timeout_are_told_before_moved_and_a_move_before_its_errors() {
    let (cluster, _owner, other) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let relay = Relay::open(&cluster, &other).await;
    cluster.set_log(shard, Log::DiskFull);
    assert_eq!(relay.send([publish("a")]).await, "unavailable, moved to 1");
    cluster.set_log(shard, Log::Stalls);
    assert_eq!(relay.send([leave(), publish("a")]).await, "ok");
    assert_eq!(relay.send([publish("a")]).await, "timeout, unavailable, moved to 1");
    assert_eq!(relay.send([leave(), publish("a")]).await, "ok");
    cluster.set_owner(shard, Some(other.id()));
    assert_eq!(relay.send([]).await, "moved to 2, unavailable");
}

#[tokio::test(start_paused = true)]
async fn commands_run_as_the_vouched_user_and_a_false_voucher_ends_the_channel() {
    let (cluster, _owner, other) = two_nodes().await;
    let relay = Relay::open(&cluster, &other).await;
    assert_eq!(relay.send([publish("~ann:notes"), publish("~bob:notes")]).await, "forbidden, ok");
    let hello = Hello { token: Some("a.b.c".to_owned().into()), ..Hello::default() };
    assert_eq!(relay.send([Command::Hello(hello)]).await, "unauthorized, end");
}
