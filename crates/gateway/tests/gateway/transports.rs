//! What every transport gets from the crate `client-node`.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use roomkeeper_client_node::{ClientNode, Deliveries, Delivery, Received, Scope, Setup};
use roomkeeper_identity::Principal;
use roomkeeper_protocol::{
    Codec, Command, Frame, From, Join, Limits, Push, Reply, Request, RoomRef, SUMMARY_VIEW, Watch,
};
use roomkeeper_types::RoomName;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::common::{Log, Served, two_nodes, uuid};

/// A push as a server-sent event.
struct Sse(String);

/// A whole read-only transport. It joins again behind its last message when the room moves.
async fn serve_sse(clients: Arc<ClientNode>, room: RoomName, body: mpsc::Sender<String>) {
    let principal = Principal::unverified("ann".parse().unwrap());
    let (connection, mut deliveries) =
        clients.connect(Setup { principal, peer: None, scope: Scope::Multiplexed });
    let (requests, received) = futures::channel::mpsc::unbounded();
    tokio::spawn(connection.serve(received));
    let join = |from| {
        let room = RoomRef { room: Some(room.clone()), life: None };
        let command = Command::Join(Join { room, from, ..Join::default() });
        requests
            .unbounded_send(Ok(Received {
                request: Ok(Request { id: 1, command }),
                bytes: 0,
                is_metered: true,
            }))
            .unwrap();
    };
    let mut from = From::Beginning;
    join(from);
    loop {
        let Some(delivery) = deliveries.next().await else {
            deliveries.ready().await;
            continue;
        };
        match delivery {
            Delivery::Reply(_, joined, _) => drop(joined.unwrap()),
            Delivery::Close(..) => return,
            Delivery::Push(push) => match push.push() {
                Push::Moved(_) => join(from),
                Push::Messages { items, .. } => {
                    from = From::Offset(items.last().unwrap().offset.next());
                    let json = |push: &Push| {
                        String::from_utf8(Codec::Json.encode_push(push).bytes().to_vec()).unwrap()
                    };
                    let Sse(event) = push.encoded(|push| Sse(format!("data: {}\n\n", json(push))));
                    body.send(event.clone()).await.unwrap();
                }
                _ => {}
            },
        }
    }
}

#[tokio::test(start_paused = true)]
async fn new_transport_follows_a_room_with_the_public_interface_alone() {
    let (cluster, first, second) = two_nodes().await;
    let mut publisher = first.client("/v1/ws").await;
    let (body, mut events) = mpsc::channel(1);
    tokio::spawn(serve_sse(second.clients.clone(), "news".parse().unwrap(), body));
    for (text, next_owner) in [("from afar", &second), ("from here", &first), ("from afar again", &first)] {
        publisher.publish(Some("news"), json!(text)).await;
        let event = events.recv().await.unwrap();
        assert!(
            event.starts_with("data: {") && event.matches("\"offset\"").count() == 1 && event.contains(text),
            "{event}"
        );
        cluster.set_owner_of_all(next_owner.id());
    }
}

/// The publish waits 600 ms for an owner, whose log then stalls.
#[tokio::test(start_paused = true)]
async fn owner_gets_only_the_time_left_of_a_relayed_publish() {
    for (is_socket, is_relayed) in [(true, true), (false, true), (false, false)] {
        let (cluster, owner, other) = two_nodes().await;
        let (shard, node) = (cluster.shard_of("a"), if is_relayed { &other } else { &owner });
        let mut socket = node.client("/v1/ws").await;
        cluster.set_owner(shard, None);
        cluster.set_log(shard, Log::Stalls);
        let publish = json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }], "timeout_ms": 1_000 });
        let begun = Instant::now();
        let publishing = async {
            match is_socket {
                true => socket.code("publish", publish).await,
                false => {
                    node.rest().post("/v1/rooms/a/messages?route=proxy", publish).await.code().to_owned()
                }
            }
        };
        let electing = async {
            sleep(Duration::from_millis(600)).await;
            cluster.set_owner(shard, Some(owner.id()));
        };
        assert_eq!(tokio::join!(publishing, electing).0, "timeout");
        // A relay closes its HTTP connection when it gives up, so the owner counts nothing then.
        while is_socket && owner.scrape().value(r#"commands_total{command="publish",code="timeout"}"#) == 0.0
        {
            sleep(Duration::from_millis(10)).await;
        }
        assert!(begun.elapsed() < Duration::from_millis(1_300), "socket: {is_socket}, relayed: {is_relayed}");
    }
}

#[tokio::test(start_paused = true)]
async fn values_of_a_view_stay_in_order_when_a_slow_reader_watches_it_again() {
    const PAUSE: Duration = Duration::from_millis(500);
    let (_cluster, owner, other) = two_nodes().await;
    let mut publisher = owner.room("a").await;
    publisher.publish(None, json!("first")).await;
    let principal = Principal::unverified("ann".parse().unwrap());
    let (connection, mut deliveries) =
        other.clients.connect(Setup { principal, peer: None, scope: Scope::Multiplexed });
    let (requests, received) = futures::channel::mpsc::unbounded();
    tokio::spawn(connection.serve(received));
    for id in 1..=2 {
        let room = RoomRef { room: Some("a".parse().unwrap()), life: None };
        let command = Command::Watch(Watch { room, view: SUMMARY_VIEW.into(), args: None });
        let request = Ok(Request { id, command });
        requests.unbounded_send(Ok(Received { request, bytes: 0, is_metered: true })).unwrap();
        sleep(PAUSE).await;
        publisher.publish(None, json!("next")).await;
        sleep(PAUSE).await;
    }
    let mut heads = Vec::new();
    while let Some(delivery) = deliveries.next().await {
        let value = match delivery {
            Delivery::Reply(_, reply, _) => match reply.unwrap() {
                Reply::Watch(ok) => ok.value,
                other => panic!("{other:?}"),
            },
            Delivery::Push(push) => match push.push() {
                Push::View(view) => view.value.clone().unwrap(),
                other => panic!("{other:?}"),
            },
            Delivery::Close(_, reason) => panic!("{reason}"),
        };
        heads.push(serde_json::from_slice::<Value>(&value).unwrap()["head"].take());
    }
    assert_eq!(heads, [2, 3, 4]);
}

/// Ann's connection, which has joined the room `a`.
struct Sender {
    requests: futures::channel::mpsc::UnboundedSender<Request>,
    deliveries: Box<Deliveries>,
}

impl Sender {
    async fn at(node: &Served, join: Value) -> Self {
        let principal = Principal::unverified("ann".parse().unwrap());
        let (connection, deliveries) =
            node.clients.connect(Setup { principal, peer: None, scope: Scope::Multiplexed });
        let (requests, received) = futures::channel::mpsc::unbounded();
        let received =
            received.map(|request| Received { request: Ok(request), bytes: 0, is_metered: true }).map(Ok);
        tokio::spawn(connection.serve(received));
        let mut sender = Self { requests, deliveries };
        sender.send(json!({ "id": 1, "join": join }));
        while !sender.write().await.contains(&"reply") {}
        sender
    }

    fn send(&self, frame: Value) {
        let request =
            Codec::Json.decode_request(&Frame::Text(frame.to_string().into()), &Limits::default()).unwrap();
        self.requests.unbounded_send(request).unwrap();
    }

    fn publish(&self, room: &str) {
        self.send(json!({ "id": 2, "publish": { "room": room, "messages": [{ "id": uuid(), "data": 1 }] } }));
    }

    /// The replies and messages of the next write that has any, sorted.
    async fn write(&mut self) -> Vec<&'static str> {
        let mut frames = Vec::new();
        while frames.is_empty() {
            self.deliveries.ready().await;
            while let Some(delivery) = self.deliveries.next_of_write().await {
                match delivery {
                    Delivery::Reply(_, reply, _) => frames.push(reply.map(|_| "reply").unwrap()),
                    Delivery::Push(push) if matches!(push.push(), Push::Messages { .. }) => {
                        frames.push("messages")
                    }
                    Delivery::Push(_) | Delivery::Close(..) => {}
                }
            }
        }
        frames.sort_unstable();
        frames
    }
}

#[tokio::test(start_paused = true)]
async fn ack_and_the_senders_copy_share_a_write() {
    let (_cluster, owner, other) = two_nodes().await;
    for node in [&owner, &other] {
        let mut sender = Sender::at(node, json!({ "room": "a" })).await;
        for _ in 0..10 {
            sender.publish("a");
            assert_eq!(sender.write().await, ["messages", "reply"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn write_waits_for_no_half_that_will_not_come() {
    let (_cluster, owner, _other) = two_nodes().await;
    let joins = [
        json!({ "room": "b" }),
        json!({ "room": "a", "credit": 0 }),
        json!({ "room": "a", "skip_items": true }),
    ];
    for join in joins {
        let mut sender = Sender::at(&owner, join.clone()).await;
        sender.publish("a");
        while !matches!(sender.deliveries.next_of_write().await, Some(Delivery::Reply(..))) {
            sender.deliveries.ready().await;
        }
        assert!(matches!(sender.deliveries.next_of_write().now_or_never(), Some(None)), "{join}");
    }
    let mut first_device = Sender::at(&owner, json!({ "room": "a" })).await;
    owner.client("/v1/ws?user=ann").await.publish(Some("a"), json!(1)).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(first_device.write().now_or_never().unwrap(), ["messages"]);
}
