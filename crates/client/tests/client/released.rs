//! Programs write the types of `roomkeeper_client::protocol` as full literals, and match them without `_`. This file stops compiling
//! if one of them gains a field or variant.

use bytes::Bytes;
use roomkeeper_client::protocol::{
    self, Codec, Command, CommandKind, Create, Data, ErrorCode, Frame, HistoryOk, Item, Limits, NewMessage,
    Publish, Push, Reply, Request, RoomOptions, RoomRef, RoomSummary, Rooms, RoomsOk, ServerFrame,
};
use roomkeeper_client::types::{Epoch, LifeId, Offset, ShardId, Timestamp, Via};
use roomkeeper_client::{Entry, Message, OutboxView, RoomInfo, SubscribeOptions, TimelineView, Unsent};

use crate::support::{id, room};

fn item(data: Data) -> Item {
    let (offset, epoch, time, from) = (Offset(1), Epoch(1), Timestamp(5), "ann".parse().unwrap());
    Item { offset, epoch, id: id(1), from, time, sent: None, via: Via::Client, data }
}

fn commands() -> [Command; 3] {
    let messages = vec![NewMessage { id: id(1), data: Data::json_string("a"), sent: Some(Timestamp(4)) }];
    let options = RoomOptions {
        retain_ms: Some(1),
        retain_messages: Some(2),
        retain_bytes: Some(3),
        presence: Some(false),
        max_members: Some(4),
        proofs: Some(true),
    };
    let target = RoomRef { room: Some(room()), life: None };
    [
        Command::Publish(Publish {
            room: target,
            messages,
            expect: None,
            hold_ms: Some(9),
            timeout_ms: None,
        }),
        Command::Create(Create { room: Some(room()), options, placement: None, app: None }),
        Command::Rooms(Rooms { prefix: Some("g".into()), after: None, limit: Some(2), page: Some(1) }),
    ]
}

fn replies() -> [Reply; 2] {
    let items = vec![item(Data::json_string("a"))];
    let summary = RoomSummary {
        room: room(),
        life: LifeId { shard: ShardId(0), index: 1, ordinal: 0 },
        owner: None,
        messages: 1,
        first: Offset(1),
        next: Offset(2),
        members: None,
        items: items.clone(),
    };
    [
        Reply::History(HistoryOk { items, next: Offset(2), more_held: false }),
        Reply::Rooms(RoomsOk { rooms: vec![summary], next: None }),
    ]
}

/// The compiler checks these patterns.
const _: fn(Command, Reply, CommandKind, Push) = |command, reply, kind, push| {
    use {Command as C, CommandKind as K, Reply as R};
    let (C::Hello(_)
    | C::Join(_)
    | C::Leave(_)
    | C::Publish(_)
    | C::Signal(_)
    | C::History(_)
    | C::Commit(_)
    | C::Credit(_)
    | C::Heartbeat(_)
    | C::Presence(_)
    | C::Rooms(_)
    | C::Create(_)
    | C::Delete(_)
    | C::Confirm(_)
    | C::Rollback(_)
    | C::Watch(_)
    | C::Unwatch(_)) = command;
    let (R::Hello(_)
    | R::Join(_)
    | R::Leave
    | R::Publish(_)
    | R::Signal
    | R::History(_)
    | R::Commit(_)
    | R::Credit
    | R::Heartbeat
    | R::Presence(_)
    | R::Rooms(_)
    | R::Create(_)
    | R::Delete
    | R::Confirm(_)
    | R::Rollback
    | R::Watch(_)
    | R::Unwatch) = reply;
    let (K::Hello
    | K::Join
    | K::Leave
    | K::Publish
    | K::Signal
    | K::History
    | K::Commit
    | K::Credit
    | K::Heartbeat
    | K::Presence
    | K::Rooms
    | K::Create
    | K::Delete
    | K::Confirm
    | K::Rollback
    | K::Watch
    | K::Unwatch) = kind;
    let (Push::Messages { room: _, items: _ }
    | Push::Sync { room: _, items: _ }
    | Push::Presence(_)
    | Push::Signal(_)
    | Push::Held { room: _, items: _, expires: _ }
    | Push::RolledBack { room: _, ids: _ }
    | Push::Deleted { room: _, life: _ }
    | Push::View(_)
    | Push::Moved(_)
    | Push::Redirect(_)) = push;
};

/// The SDK's own types keep their released shapes too.
const _: fn(TimelineView, Entry, OutboxView, Unsent, RoomInfo, SubscribeOptions) =
    |timeline, entry, outbox, unsent, info, options| {
        let TimelineView { status: _, entries: _, unread: _, has_older: _, owner: _ } = timeline;
        let (Entry::Message(Message { id: _, delivery: _, from: _, is_own: _, time: _, data: _ })
        | Entry::Gap(_)) = entry;
        let OutboxView { messages: _, durable: _, problem: _ } = outbox;
        let Unsent { id: _, room: _, data: _, written: _, state: _ } = unsent;
        let RoomInfo {
            room: _,
            life: _,
            owner: _,
            epoch: _,
            first: _,
            next: _,
            shard: _,
            placed: _,
            messages: _,
            bytes: _,
            options: RoomOptions { .. },
            replicas: _,
        } = info;
        let SubscribeOptions { from: _, consumer: _, credit: _, isolation: _, presence: _ } = options;
    };

#[test]
fn released_literals_pass_through_both_codecs_and_rest() {
    for codec in Codec::ALL {
        for command in commands() {
            protocol::validate(&command, &Limits::default()).unwrap();
            let request = Request { id: 7, command };
            assert_eq!(
                codec.decode_request(&codec.encode_request(&request), &Limits::default()),
                Ok(request)
            );
        }
        for reply in replies() {
            let decoded =
                codec.decode_server(&codec.encode_reply(7, &Ok(reply.clone())), |_| Some(reply.kind()));
            assert_eq!(decoded, Ok(Some(ServerFrame::Reply(7, Ok(reply)))));
        }
        let items = vec![item(Data::Binary(Bytes::from_static(b"\xff")))];
        let (frame, push) = (codec.encode_messages(&room(), &items), Push::Messages { room: room(), items });
        assert_eq!(frame, codec.encode_push(&push));
        assert_eq!(codec.decode_server(&frame, |_| None), Ok(Some(ServerFrame::Push(push))));
    }
    for reply in replies() {
        let body = protocol::rest::encode_reply_json(&reply);
        assert_eq!(protocol::decode_reply_json(reply.kind(), &body), Ok(reply));
    }
    let [_, create, _] = commands();
    assert_eq!(serde_json::from_str::<Command>(&serde_json::to_string(&create).unwrap()).unwrap(), create);
}

#[test]
fn edit_has_no_content_in_a_released_item() {
    let (own, target) = (id(1), id(2));
    let edit = format!(
        r#"{{"offset":1,"epoch":1,"id":"{own}","from":"ann","time":5,"kind":"edit","ref":"{target}","content":"b"}}"#
    );
    assert_eq!(serde_json::from_str::<Item>(&edit).unwrap(), item(Data::Withheld));
}

#[test]
fn commands_that_released_types_would_misrepresent_are_refused() {
    let (own, target) = (id(1), id(2));
    for command in [
        format!(r#""edit":{{"messages":[{{"id":"{own}","ref":"{target}","data":1}}]}}"#),
        r#""create":{"options":{"access":"granted"}}"#.to_owned(),
        r#""grant":{"user":"bob"}"#.to_owned(),
    ] {
        let frame = Frame::Text(format!(r#"{{"id":7,{command}}}"#).into());
        let refused = Codec::Json.decode_request(&frame, &Limits::default()).unwrap_err();
        assert_eq!((refused.id, refused.error.code), (7, ErrorCode::BadRequest));
        assert!(refused.error.message.contains("not supported"), "{refused}");
    }
}
