//! The protobuf subprotocol: the schema's generated types, and the way from and to the vocabulary.
//!
//! `convert` says how a type of the vocabulary stands in the schema, once for both directions; here are the frames.

mod conversations;
mod convert;
mod files;
mod grants;
mod items;
mod messages;
mod page;
mod summaries;

use bytes::Bytes;
use prost::Message;
use roomkeeper_types::{ItemKind, RoomName};

use self::convert::Convert;
use self::items::{known_data, read_changes};
use self::pb::client_frame::Command as WireCommand;
use self::pb::push::Push as WirePush;
use self::pb::reply::Outcome;
use self::pb::server_frame::Frame;
use crate::codec::{DecodeError, ID_EXPECTED};
use crate::validate::validate;
use crate::{
    Command, CommandId, CommandKind, Error, HoldOk, Item, Limits, Push, Reply, Request, ServerFrame,
    SignalPush,
};

/// Generated from `proto/roomkeeper/client/v1/client.proto`, where everything is explained.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated")]
mod pb {
    include!(concat!(env!("OUT_DIR"), "/roomkeeper.client.v1.rs"));
}

pub(super) fn encode_request(request: &Request) -> Bytes {
    let command = match &request.command {
        Command::Hello(hello) => WireCommand::Hello(hello.write()),
        Command::Join(join) => WireCommand::Join(join.write()),
        Command::Leave(room) => WireCommand::Leave(room.write()),
        Command::Publish(publish) => match publish.kind() {
            ItemKind::Edit => WireCommand::Edit(publish.write()),
            ItemKind::Redaction => WireCommand::Redact(publish.write()),
            _ => WireCommand::Publish(publish.write()),
        },
        Command::Signal(signal) => WireCommand::Signal(signal.write()),
        Command::History(history) => WireCommand::History(history.write()),
        Command::Commit(commit) => WireCommand::Commit(commit.write()),
        Command::Credit(credit) => WireCommand::Credit(credit.write()),
        Command::Heartbeat(heartbeat) => WireCommand::Heartbeat(heartbeat.write()),
        Command::Presence(presence) => WireCommand::Presence(presence.write()),
        Command::Rooms(rooms) => WireCommand::Rooms(rooms.write()),
        Command::Create(create) => WireCommand::Create(create.write()),
        Command::Delete(room) => WireCommand::Delete(room.write().into()),
        Command::Confirm(hold) => WireCommand::Confirm(hold.write()),
        Command::Rollback(hold) => WireCommand::Rollback(hold.write().into()),
        Command::Watch(watch) => WireCommand::Watch(watch.write()),
        Command::Unwatch(watch) => WireCommand::Unwatch(watch.write()),
        Command::Grant(grant) => WireCommand::Grant(grant.write()),
        Command::Revoke(revoke) => WireCommand::Revoke(revoke.write()),
        Command::Grants(grants) => WireCommand::Grants(grants.write()),
        Command::Life(room) => WireCommand::Life(room.write()),
        Command::Page(page) => WireCommand::Page(page.write()),
        Command::Summaries(summaries) => WireCommand::Summaries(summaries.write()),
        Command::Describe(describe) => WireCommand::Describe(describe.write()),
        Command::Notify(notify) => WireCommand::Notify(notify.write()),
        Command::Restrict(restrict) => WireCommand::Restrict(restrict.write()),
        Command::Unread(unread) => WireCommand::Unread(unread.write()),
        Command::Search(search) => WireCommand::Search(search.write()),
        Command::Links(links) => WireCommand::Links(links.write()),
    };
    pb::ClientFrame { id: request.id, command: Some(command) }.encode_to_vec().into()
}

pub(super) fn decode_request(frame: &Bytes, limits: &Limits) -> Result<Request, DecodeError> {
    let pb::ClientFrame { id, command } = pb::ClientFrame::decode(frame.clone())
        .map_err(|error| DecodeError::unreadable(format!("frame: expected a ClientFrame: {error}")))?;
    if id == 0 && !matches!(command, Some(WireCommand::Signal(_))) {
        return Err(DecodeError::unreadable(ID_EXPECTED));
    }
    let command = read_command(command, frame).and_then(|command| {
        validate(&command, limits)?;
        Ok(command)
    });
    match command {
        Ok(command) => Ok(Request { id, command }),
        Err(error) => Err(DecodeError { id, error }),
    }
}

fn read_command(command: Option<WireCommand>, frame: &Bytes) -> Result<Command, Error> {
    let Some(command) = command else {
        return Err(Error::bad_request("command: missing, or unknown to this version of the protocol"));
    };
    if let WireCommand::Create(pb::Create { options: Some(options), .. }) = &command {
        check_options(options, frame)?;
    }
    Ok(match command {
        WireCommand::Hello(hello) => Command::Hello(Convert::read(hello)?),
        WireCommand::Join(join) => Command::Join(Convert::read(join)?),
        WireCommand::Leave(room) => Command::Leave(Convert::read(room)?),
        WireCommand::Publish(publish) => Command::Publish(Convert::read(publish)?),
        WireCommand::Signal(signal) => Command::Signal(Convert::read(signal)?),
        WireCommand::History(history) => Command::History(Convert::read(history)?),
        WireCommand::Commit(commit) => Command::Commit(Convert::read(commit)?),
        WireCommand::Credit(credit) => Command::Credit(Convert::read(credit)?),
        WireCommand::Heartbeat(heartbeat) => Command::Heartbeat(Convert::read(heartbeat)?),
        WireCommand::Presence(presence) => Command::Presence(Convert::read(presence)?),
        WireCommand::Rooms(rooms) => Command::Rooms(Convert::read(rooms)?),
        WireCommand::Create(create) => Command::Create(Convert::read(create)?),
        WireCommand::Delete(room) => Command::Delete(Convert::read(room.into())?),
        WireCommand::Confirm(hold) => Command::Confirm(Convert::read(hold)?),
        WireCommand::Rollback(hold) => Command::Rollback(Convert::read(hold.into())?),
        WireCommand::Watch(watch) => Command::Watch(Convert::read(watch)?),
        WireCommand::Unwatch(watch) => Command::Unwatch(Convert::read(watch)?),
        WireCommand::Edit(edit) => Command::Publish(read_changes(edit, ItemKind::Edit)?),
        WireCommand::Redact(redact) => Command::Publish(read_changes(redact, ItemKind::Redaction)?),
        WireCommand::Grant(grant) => Command::Grant(Convert::read(grant)?),
        WireCommand::Revoke(revoke) => Command::Revoke(Convert::read(revoke)?),
        WireCommand::Grants(grants) => Command::Grants(Convert::read(grants)?),
        WireCommand::Life(room) => Command::Life(Convert::read(room)?),
        WireCommand::Page(page) => Command::Page(Convert::read(page)?),
        WireCommand::Summaries(summaries) => Command::Summaries(Convert::read(summaries)?),
        WireCommand::Describe(describe) => Command::Describe(Convert::read(describe)?),
        WireCommand::Notify(notify) => Command::Notify(Convert::read(notify)?),
        WireCommand::Restrict(restrict) => Command::Restrict(Convert::read(restrict)?),
        WireCommand::Unread(unread) => Command::Unread(Convert::read(unread)?),
        WireCommand::Search(search) => Command::Search(Convert::read(search)?),
        WireCommand::Links(links) => Command::Links(Convert::read(links)?),
    })
}

/// A room without an option that was asked for would be a surprise: an unknown one is refused, which is one
/// that makes the options longer than those understood.
fn check_options(options: &pb::RoomOptions, frame: &Bytes) -> Result<(), Error> {
    /// A frame with `create`, as far as to the options, which are left as they are.
    #[derive(Clone, PartialEq, Message)]
    struct RawFrame {
        #[prost(message, optional, tag = "13")]
        create: Option<RawCreate>,
    }
    #[derive(Clone, PartialEq, Message)]
    struct RawCreate {
        #[prost(bytes = "bytes", tag = "2")]
        options: Bytes,
    }
    let raw = RawFrame::decode(frame.clone()).ok().and_then(|frame| frame.create).unwrap_or_default();
    if raw.options.len() == options.encoded_len() {
        return Ok(());
    }
    Err(Error::bad_request("options: an option is repeated, or unknown to this version"))
}

pub(super) fn encode_reply(id: CommandId, reply: &Result<Reply, Error>) -> Bytes {
    let outcome = match reply {
        Ok(Reply::Hello(hello)) => Outcome::Hello(hello.write()),
        Ok(Reply::Join(join)) => Outcome::Join(join.write()),
        Ok(Reply::Leave) => Outcome::Leave(pb::Done {}),
        Ok(Reply::Publish(publish)) => Outcome::Publish(publish.write()),
        Ok(Reply::Signal) => Outcome::Signal(pb::Done {}),
        Ok(Reply::History(history)) => Outcome::History(history.write()),
        Ok(Reply::Commit(commit)) => Outcome::Commit(commit.write()),
        Ok(Reply::Credit) => Outcome::Credit(pb::Done {}),
        Ok(Reply::Heartbeat) => Outcome::Heartbeat(pb::Done {}),
        Ok(Reply::Presence(presence)) => Outcome::Presence(presence.write()),
        Ok(Reply::Rooms(rooms)) => Outcome::Rooms(rooms.write()),
        Ok(Reply::Create(create)) => Outcome::Create(create.write()),
        Ok(Reply::Delete) => Outcome::Delete(pb::Done {}),
        Ok(Reply::Confirm(hold)) => Outcome::Confirm(hold.write()),
        Ok(Reply::Rollback) => Outcome::Rollback(HoldOk { offsets: Vec::new() }.write()),
        Ok(Reply::Watch(watch)) => Outcome::Watch(watch.write()),
        Ok(Reply::Unwatch) => Outcome::Unwatch(pb::Done {}),
        Ok(Reply::Grant(grant)) => Outcome::Grant(grant.write()),
        Ok(Reply::Revoke(revoke)) => Outcome::Revoke(revoke.write()),
        Ok(Reply::Grants(grants)) => Outcome::Grants(grants.write()),
        Ok(Reply::Life(life)) => Outcome::Life(life.write()),
        Ok(Reply::Page(page)) => Outcome::Page(page.write()),
        Ok(Reply::Summaries(summaries)) => Outcome::Summaries(summaries.write()),
        Ok(Reply::Describe) => Outcome::Describe(pb::Done {}),
        Ok(Reply::Notify(setting)) => Outcome::Notify(setting.write()),
        Ok(Reply::Restrict) => Outcome::Restrict(pb::Done {}),
        Ok(Reply::Unread(unread)) => Outcome::Unread(unread.write()),
        Ok(Reply::Search(search)) => Outcome::Search(search.write()),
        Ok(Reply::Links(links)) => Outcome::Links(links.write()),
        Err(error) => Outcome::Error(error.write()),
    };
    encode(Frame::Reply(pb::Reply { id, outcome: Some(outcome) }))
}

pub(super) fn encode_push(push: &Push) -> Bytes {
    let push = match push {
        Push::Messages { room, items } => return encode_messages(room, items),
        Push::Sync { room, items } => return encode_sync(room, items),
        Push::Presence(presence) => WirePush::Presence(presence.write()),
        Push::Signal(SignalPush { room, from, data }) => {
            WirePush::Signal(pb::SignalPush { room: room.write(), from: from.write(), data: data.write() })
        }
        Push::Held { room, items, expires } => WirePush::Held(pb::HeldPush {
            room: room.write(),
            items: items.write(),
            expires: expires.write(),
        }),
        Push::RolledBack { room, ids } => {
            WirePush::RolledBack(pb::RolledBackPush { room: room.write(), ids: ids.write() })
        }
        Push::Deleted { room, life } => {
            WirePush::Deleted(pb::DeletedPush { room: room.write(), life: life.write() })
        }
        Push::View(view) => WirePush::View(view.write()),
        Push::Resumed { room, owner, epoch } => WirePush::Resumed(pb::ResumedPush {
            room: room.write(),
            owner: owner.write(),
            epoch: epoch.write(),
        }),
        Push::Moved(hint) => WirePush::Moved(hint.write()),
        Push::Redirect(hint) => WirePush::Redirect(hint.write()),
    };
    encode(Frame::Push(pb::Push { push: Some(push) }))
}

pub(super) fn encode_messages(room: &RoomName, items: &[Item]) -> Bytes {
    encode(Frame::Push(pb::Push { push: Some(WirePush::Messages(write_messages(room, items))) }))
}

pub(super) fn encode_sync(room: &RoomName, items: &[Item]) -> Bytes {
    encode(Frame::Push(pb::Push { push: Some(WirePush::Sync(write_messages(room, items))) }))
}

fn write_messages(room: &RoomName, items: &[Item]) -> pb::MessagesPush {
    pb::MessagesPush { room: room.write(), items: items.iter().map(Item::write).collect() }
}

fn encode(frame: Frame) -> Bytes {
    pb::ServerFrame { frame: Some(frame) }.encode_to_vec().into()
}

pub(super) fn decode_server(
    frame: &Bytes,
    sent: impl FnOnce(CommandId) -> Option<CommandKind>,
) -> Result<Option<ServerFrame>, DecodeError> {
    let frame = pb::ServerFrame::decode(frame.clone())
        .map_err(|error| DecodeError::unreadable(format!("frame: expected a ServerFrame: {error}")))?;
    match frame.frame {
        Some(Frame::Reply(pb::Reply { id, outcome: Some(outcome) })) => {
            let reply = read_reply(outcome, || sent(id)).map_err(|error| DecodeError { id, error })?;
            Ok(reply.map(|reply| ServerFrame::Reply(id, reply)))
        }
        Some(Frame::Push(pb::Push { push: Some(push) })) => {
            let push = read_push(push).map_err(|error| DecodeError { id: 0, error })?;
            Ok(push.map(ServerFrame::Push))
        }
        Some(Frame::Reply(_) | Frame::Push(_)) | None => Ok(None),
    }
}

/// `None`: a push without a content that this version knows.
fn read_push(push: WirePush) -> Result<Option<Push>, Error> {
    Ok(Some(match push {
        WirePush::Messages(pb::MessagesPush { room, items }) => {
            Push::Messages { room: Convert::read(room)?, items: stored(Convert::read(items)?)? }
        }
        WirePush::Sync(pb::MessagesPush { room, items }) => {
            Push::Sync { room: Convert::read(room)?, items: stored(Convert::read(items)?)? }
        }
        WirePush::Presence(presence) => Push::Presence(Convert::read(presence)?),
        WirePush::Signal(pb::SignalPush { room, from, data }) => match known_data(data) {
            Some(data) => {
                Push::Signal(SignalPush { room: Convert::read(room)?, from: Convert::read(from)?, data })
            }
            None => return Ok(None),
        },
        WirePush::Held(pb::HeldPush { room, items, expires }) => Push::Held {
            room: Convert::read(room)?,
            items: Convert::read(items)?,
            expires: Convert::read(expires)?,
        },
        WirePush::RolledBack(pb::RolledBackPush { room, ids }) => {
            Push::RolledBack { room: Convert::read(room)?, ids: Convert::read(ids)? }
        }
        WirePush::Deleted(pb::DeletedPush { room, life }) => {
            Push::Deleted { room: Convert::read(room)?, life: Convert::read(life)? }
        }
        WirePush::View(view) => Push::View(Convert::read(view)?),
        WirePush::Resumed(pb::ResumedPush { room, owner, epoch }) => Push::Resumed {
            room: Convert::read(room)?,
            owner: Convert::read(owner)?,
            epoch: Convert::read(epoch)?,
        },
        WirePush::Moved(hint) => Push::Moved(Convert::read(hint)?),
        WirePush::Redirect(hint) => Push::Redirect(Convert::read(hint)?),
    }))
}

/// Items that are not held: each has an offset.
fn stored(items: Vec<Item>) -> Result<Vec<Item>, Error> {
    match items.iter().all(|item| item.offset >= roomkeeper_types::Offset::FIRST) {
        true => Ok(items),
        false => Err(Error::bad_request("items: expected an offset with each data")),
    }
}

/// `None`: a reply that nobody waits for.
fn read_reply(
    outcome: Outcome,
    sent: impl FnOnce() -> Option<CommandKind>,
) -> Result<Option<Result<Reply, Error>>, Error> {
    let reply = match outcome {
        Outcome::Error(error) => return Ok(Some(Err(Convert::read(error)?))),
        Outcome::Hello(hello) => Reply::Hello(Convert::read(hello)?),
        Outcome::Join(join) => Reply::Join(Convert::read(join)?),
        Outcome::Leave(_) => Reply::Leave,
        Outcome::Publish(publish) => Reply::Publish(Convert::read(publish)?),
        Outcome::Signal(_) => Reply::Signal,
        Outcome::History(history) => Reply::History(Convert::read(history)?),
        Outcome::Commit(commit) => Reply::Commit(Convert::read(commit)?),
        Outcome::Credit(_) => Reply::Credit,
        Outcome::Heartbeat(_) => Reply::Heartbeat,
        Outcome::Presence(presence) => Reply::Presence(Convert::read(presence)?),
        Outcome::Rooms(rooms) => Reply::Rooms(Convert::read(rooms)?),
        Outcome::Create(create) => Reply::Create(Convert::read(create)?),
        Outcome::Delete(_) => Reply::Delete,
        Outcome::Confirm(hold) => Reply::Confirm(Convert::read(hold)?),
        Outcome::Rollback(_) => Reply::Rollback,
        Outcome::Watch(watch) => Reply::Watch(Convert::read(watch)?),
        Outcome::Unwatch(_) => Reply::Unwatch,
        Outcome::Grant(grant) => Reply::Grant(Convert::read(grant)?),
        Outcome::Revoke(revoke) => Reply::Revoke(Convert::read(revoke)?),
        Outcome::Page(page) => Reply::Page(Convert::read(page)?),
        Outcome::Grants(grants) => Reply::Grants(Convert::read(grants)?),
        Outcome::Life(life) => Reply::Life(Convert::read(life)?),
        Outcome::Summaries(summaries) => Reply::Summaries(Convert::read(summaries)?),
        Outcome::Describe(_) => Reply::Describe,
        Outcome::Notify(setting) => Reply::Notify(Convert::read(setting)?),
        Outcome::Restrict(_) => Reply::Restrict,
        Outcome::Unread(unread) => Reply::Unread(Convert::read(unread)?),
        Outcome::Search(search) => Reply::Search(Convert::read(search)?),
        Outcome::Links(links) => Reply::Links(Convert::read(links)?),
    };
    let Some(kind) = sent() else { return Ok(None) };
    if reply.kind() != kind {
        let text = format!("reply: expected one to {}, got one to {}", kind.name(), reply.kind().name());
        return Err(Error::bad_request(text));
    }
    Ok(Some(Ok(reply)))
}

#[cfg(test)]
mod request_tests;
#[cfg(test)]
mod server_frame_tests;
