//! A program against the Rust client of 324a01a. It calls every method of `Client` and `Room`.

use std::error::Error as AnyError;
use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_client::protocol::{
    Codec, Data, ErrorCode, From, Isolation, NewMessage, Placement, RoomOptions, Rooms,
};
use roomkeeper_client::types::{ConsumerId, MessageId, Offset, RoomName, Timestamp};
use roomkeeper_client::{
    Client, ClientConfig, ClusterMap, Counts, Error, Event, LocalCopy, Metrics, NodeEntry, NodeLoad,
    NodeState, Presence, PublishTicket, ReplicaEntry, ReplicaLag, Room, RoomInfo, Route, ShardEntry,
    SubscribeOptions, Subscription, TokenSource, message,
};

type Done = Result<(), Box<dyn AnyError>>;

const LONG: Duration = Duration::from_secs(120);

/// This release stored nothing on devices.
pub async fn store(_url: &str, _device: &Path) -> Done {
    Ok(())
}

pub async fn run(url: &str, _device: &Path) -> Done {
    for (name, codec, route) in
        [("proto", Codec::Proto, Route::Redirect), ("json", Codec::Json, Route::Proxy)]
    {
        let client = Client::new(ClientConfig {
            user: Some("ann".parse()?),
            device: Some("laptop".to_owned()),
            token: None,
            codec,
            route,
            window: 16,
            buffer: 16,
            deadline: LONG,
            connect_timeout: LONG,
            handshake_timeout: LONG,
            idle_timeout: LONG,
            answer_timeout: LONG,
            hops_max: 4,
            fill_holes: false,
            ..ClientConfig::new([url])
        })?;
        use_socket(&client, name.parse()?).await?;
        use_http(&client, url, format!("{name}-http").parse()?).await?;
        let metrics: &Metrics = client.metrics();
        let Counts { connects, reconnects, redirects, republished, holes, signals_dropped } =
            metrics.counts();
        assert!(connects >= 1 + reconnects, "{redirects} {republished}");
        assert_eq!((holes, signals_dropped, client.config().route.name()), (0, 0, route.name()));

        let fresh = TokenSource::fresh(|| async { Err::<String, _>(std::io::Error::other("signed out")) });
        let signed_out = client.with_token(Some(fresh)).ready(url).await;
        assert!(matches!(signed_out, Err(Error::Token { reason }) if reason.contains("signed out")));
        assert!(client.with_token(Some("a token".into())).config().token.is_some());
    }
    assert!(matches!(Client::new(ClientConfig::new(Vec::<String>::new())), Err(Error::NoUrl)));
    assert!(matches!(Client::new(ClientConfig::new(["nonsense"])), Err(Error::BadUrl { url: _, reason: _ })));
    Ok(())
}

fn text(text: &str) -> Vec<NewMessage> {
    vec![message(Data::json_string(text))]
}

/// Reads events until `pick` accepts one.
async fn wait<T>(events: &mut Subscription, mut pick: impl FnMut(Event) -> Option<T>) -> Result<T, Error> {
    loop {
        if let Some(picked) = pick(events.next().await.expect("the subscription goes on")?) {
            return Ok(picked);
        }
    }
}

async fn use_socket(client: &Client, name: RoomName) -> Done {
    let room: Room = client.room(name.clone());
    assert_eq!((room.name(), room.connect().await?.user.as_str()), (&name, "ann"));
    let options = RoomOptions { retain_messages: Some(100), presence: Some(true), ..RoomOptions::default() };
    let life = room.create(options, Some(Placement::Hash)).await?.life;

    let consumer: ConsumerId = "billing".parse()?;
    let options = SubscribeOptions {
        from: From::Committed,
        consumer: Some(consumer.clone()),
        credit: Some(100),
        isolation: Isolation::Uncommitted,
        presence: Some(true),
    };
    assert_eq!(SubscribeOptions::consumer(consumer.clone()).from, options.from);
    let mut events: Subscription = room.subscribe(options).await?;
    assert_eq!(events.joined().life, life);
    assert!(matches!(room.subscribe(From::Latest).await, Err(Error::AlreadySubscribed)));
    let here = |event| match event {
        Event::Presence(Presence { joined: _, left: _, count: 1, settled: true, members }) => Some(members),
        _ => None,
    };
    assert_eq!(wait(&mut events, here).await?[0].device.as_deref(), Some("laptop"));
    assert_eq!(room.presence().await?[0].user.as_str(), "ann");
    assert_eq!(client.presence(&name).await?.len(), 1);

    let first =
        NewMessage { id: MessageId::generate(), data: Data::json("{\"a\":1}")?, sent: Some(Timestamp(7)) };
    assert_eq!(room.publish(vec![first.clone()]).await?.offsets, [Offset::FIRST]);
    assert_eq!(room.publish(vec![first.clone()]).await?.duplicates, [true]);
    let items =
        wait(&mut events, |event| if let Event::Items(items) = event { Some(items) } else { None }).await?;
    assert_eq!((items[0].id, &items[0].data, items[0].sent), (first.id, &first.data, first.sent));
    assert_eq!(events.commit(items[0].offset).await?, Offset(1));

    let ticket: PublishTicket =
        room.publish_pipelined(vec![message(Data::Binary(vec![0, 255].into()))]).await?;
    assert_eq!(ticket.await?.offsets, [Offset(2)]);
    let conflict = room.publish_expecting(text("late"), Offset(1)).await.expect_err("the offset is taken");
    assert_eq!(
        (conflict.code(), conflict.is_retryable(), conflict.is_unknown()),
        (Some(ErrorCode::Conflict), false, false)
    );
    assert!(matches!(conflict, Error::Server(error) if error.next == Some(3)));

    let (kept, dropped) = (text("kept"), text("dropped"));
    for held in [&kept, &dropped] {
        assert!(room.hold(held.clone(), LONG).await?.held);
        let told =
            |event| if let Event::Held { items, expires: _ } = event { Some(items[0].id) } else { None };
        assert_eq!(wait(&mut events, told).await?, held[0].id);
    }
    assert_eq!(room.confirm(vec![kept[0].id]).await?.offsets, [Offset(3)]);
    room.rollback(vec![dropped[0].id]).await?;
    let ids =
        wait(&mut events, |event| if let Event::RolledBack(ids) = event { Some(ids) } else { None }).await?;
    assert_eq!(ids, [dropped[0].id]);

    client.as_user("bob".parse()?).room(name.clone()).signal(Data::json_string("typing")).await?;
    let signal = |event| if let Event::Signal { from, data } = event { Some((from, data)) } else { None };
    assert_eq!(wait(&mut events, signal).await?, ("bob".parse()?, Data::json_string("typing")));

    let page = room.history(From::Range(Offset(2), Offset(3)), 10).await?;
    assert_eq!(
        (page.items[0].data.bytes().as_ref(), page.items.len(), page.next),
        (&[0, 255][..], 2, Offset(4))
    );
    assert_eq!(room.commit(consumer.clone(), Offset(2)).await?, Offset(2));
    assert_eq!(room.cursor(consumer).await?, Offset(2));
    drop(events);
    Ok(room.delete().await?)
}

async fn use_http(client: &Client, url: &str, name: RoomName) -> Done {
    client.ready(url).await?;
    let options = RoomOptions {
        retain_ms: Some(600_000),
        retain_bytes: Some(4096),
        max_members: Some(5),
        ..RoomOptions::default()
    };
    let created = client.create_room(&name, options.clone(), Some(Placement::LeastLoaded)).await?;
    let (kept, dropped) = (text("kept"), text("dropped"));
    for held in [&kept, &dropped] {
        assert!(client.hold(&name, held.clone(), LONG).await?.expires.is_some());
    }
    assert_eq!(client.confirm(&name, vec![kept[0].id]).await?.offsets, [Offset(1)]);
    client.rollback(&name, vec![dropped[0].id]).await?;
    assert_eq!(client.commit(&name, "billing".parse()?, Offset(1)).await?, Offset(1));

    let RoomInfo {
        room,
        life,
        owner,
        epoch: _,
        first,
        next,
        shard,
        placed: _,
        messages,
        bytes,
        options: shown,
        replicas,
        ..
    } = client.room_info(&name).await?;
    assert_eq!(
        (&room, life, owner, first, next),
        (&name, Some(created.life), Some(created.owner), Offset(1), Offset(2))
    );
    assert_eq!((messages, bytes, shown.max_members), (Some(1), Some(6), options.max_members));
    let ReplicaLag { node, lag: _, .. } = replicas[0];
    let LocalCopy { node: holder, next, hash, .. } =
        client.local_copy(url, &name).await?.expect("the node has a copy");
    assert_eq!((holder, next, hash.is_empty()), (node, Offset(2), false));
    let query = Rooms { prefix: Some(name.as_str().to_owned()), after: None, limit: Some(10), page: Some(1) };
    assert_eq!(client.rooms(&query).await?.rooms[0].items[0].id, kept[0].id);

    let ClusterMap { cluster, shards, nodes, .. } = client.cluster_map().await?;
    assert_eq!(client.cluster_map_of(url).await?.cluster, cluster);
    let NodeEntry {
        node: listed,
        url: at,
        peer: _,
        admin: _,
        zone: _,
        weight,
        state,
        votes,
        alive,
        load,
        ..
    } = &nodes[0];
    assert_eq!(
        (*listed, at.as_str(), *weight, *state, *votes, *alive),
        (node, url, 1, NodeState::Active, true, true)
    );
    let NodeLoad {
        messages_per_s: _, bytes_per_s: _, deliveries_per_s: _, subscribers: _, age_ms: _, ..
    } = load.unwrap_or_default();
    let ShardEntry { owner, epoch: _, preferred: _, replicas, moving_to, .. } =
        shards.iter().find(|entry| Some(entry.shard) == shard).expect("the room's shard is listed");
    let ReplicaEntry { node: holder, replica: _, lag: _, quarantined, .. } = replicas[0];
    assert_eq!((*owner, holder, quarantined, moving_to), (Some(node), node, false, &None));

    client.delete_room(&name).await?;
    assert_eq!(client.room_info(&name).await.err().and_then(|error| error.code()), Some(ErrorCode::NotFound));
    Ok(())
}
