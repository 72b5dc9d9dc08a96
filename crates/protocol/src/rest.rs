//! The bodies of REST: the same JSON objects as on the socket, without the frame around them.
//!
//! A request's body is the command's object (the room comes from the path), an answer's the `ok` object,
//! an error's `{"error": {…}}` with the status of [`ErrorCode::http_status`](crate::ErrorCode::http_status).

use bytes::Bytes;

use roomkeeper_types::{Epoch, ItemKind, NodeId, OptionsChange, ShardId};
use serde::{Deserialize, Serialize};

use crate::validate::{check_commit, check_create, check_grant, check_hold, check_publish, check_signal};
use crate::validate_conversations::{
    check_describe, check_notify, check_restrict, check_search, check_unread,
};
use crate::validate_files::check_links;
use crate::{
    Command, CommandKind, Commit, Create, CurrentMessage, Describe, Error, Grant, HoldRef, Item, Limits,
    Links, Notify, OwnerHint, Publish, Reply, Restrict, Revoke, RoomOptions, RoomSummary, Search, Signal,
    SignalPush, Summary, SummaryArgs, Unread, codec,
};

/// Reads and checks the body of a publish. Message data are slices of the body, not copies.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_publish_json(body: &Bytes, limits: &Limits) -> Result<Publish, Error> {
    let publish = codec::decode_body(body)?;
    check_publish(&publish, limits)?;
    Ok(publish)
}

/// Reads and checks the body of an edit, as a publish of edits.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_edit_json(body: &Bytes, limits: &Limits) -> Result<Publish, Error> {
    decode_changes(body, ItemKind::Edit, limits)
}

/// Reads and checks the body of a redact, as a publish of redactions.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_redact_json(body: &Bytes, limits: &Limits) -> Result<Publish, Error> {
    decode_changes(body, ItemKind::Redaction, limits)
}

fn decode_changes(body: &Bytes, kind: ItemKind, limits: &Limits) -> Result<Publish, Error> {
    let publish = codec::decode_body::<codec::Changes>(body)?.into_publish(kind);
    check_publish(&publish, limits)?;
    Ok(publish)
}

/// Reads and checks the body of a grant.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_grant_json(body: &Bytes) -> Result<Grant, Error> {
    let grant = codec::decode_body(body)?;
    check_grant(&grant)?;
    Ok(grant)
}

/// Reads the body of a revoke. `{}` removes the client's own grant; an empty body is refused as a likely mistake.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_revoke_json(body: &Bytes) -> Result<Revoke, Error> {
    codec::decode_body(body)
}

/// Reads and checks the body of a create; an empty body asks for nothing in particular.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_create_json(body: &Bytes) -> Result<Create, Error> {
    if body.is_empty() {
        return Ok(Create::default());
    }
    let create = codec::decode_body(body)?;
    check_create(&create)?;
    Ok(create)
}

/// Reads and checks the body of a describe.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_describe_json(body: &Bytes) -> Result<Describe, Error> {
    let describe = codec::decode_body(body)?;
    check_describe(&describe)?;
    Ok(describe)
}

/// Reads and checks the body of a notify.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_notify_json(body: &Bytes) -> Result<Notify, Error> {
    let notify = codec::decode_body(body)?;
    check_notify(&notify)?;
    Ok(notify)
}

/// Reads and checks the body of a restrict.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_restrict_json(body: &Bytes) -> Result<Restrict, Error> {
    let restrict = codec::decode_body(body)?;
    check_restrict(&restrict)?;
    Ok(restrict)
}

/// Reads and checks the body of an `unread`; an empty body asks for the client's own badge.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_unread_json(body: &Bytes) -> Result<Unread, Error> {
    if body.is_empty() {
        return Ok(Unread::default());
    }
    let unread = codec::decode_body(body)?;
    check_unread(&unread)?;
    Ok(unread)
}

/// Reads and checks the body of a search.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_search_json(body: &Bytes) -> Result<Box<Search>, Error> {
    let search = codec::decode_body(body)?;
    check_search(&search)?;
    Ok(Box::new(search))
}

/// Reads and checks the body of a `links`.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_links_json(body: &Bytes) -> Result<Links, Error> {
    let links = codec::decode_body(body)?;
    check_links(&links)?;
    Ok(links)
}

/// Reads and checks the body of a change of options.
///
/// # Errors
/// `bad_request`: an option is unknown, cannot be changed, or has a value that a create would refuse.
pub fn decode_options_json(body: &Bytes) -> Result<OptionsChange, Error> {
    #[derive(Deserialize)]
    struct Body {
        options: OptionsChange,
    }
    let Body { options: change } = codec::decode_body(body)?;
    let options = RoomOptions {
        retain_ms: change.retain_ms.flatten(),
        retain_messages: change.retain_messages.flatten(),
        retain_bytes: change.retain_bytes.flatten(),
        max_members: change.max_members.flatten(),
        ..RoomOptions::default()
    };
    check_create(&Create { options, ..Create::default() })?;
    Ok(change)
}

/// Reads and checks the body of a signal. Its data are a slice of the body, not a copy.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_signal_json(body: &Bytes, limits: &Limits) -> Result<Signal, Error> {
    let signal = codec::decode_body(body)?;
    check_signal(&signal, limits)?;
    Ok(signal)
}

/// Reads and checks the body of a commit.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_commit_json(body: &Bytes) -> Result<Commit, Error> {
    let commit = codec::decode_body(body)?;
    check_commit(&commit)?;
    Ok(commit)
}

/// Reads and checks the body of a confirm or a rollback: `{"ids": [uuid…]}`.
///
/// # Errors
/// `bad_request` or `too_large`, as for the commands.
pub fn decode_hold_json(body: &Bytes, limits: &Limits) -> Result<HoldRef, Error> {
    let hold = codec::decode_body(body)?;
    check_hold(&hold, limits)?;
    Ok(hold)
}

/// The body of a request: the command's object. The room is the path's, so it is best left out of it.
#[must_use]
pub fn encode_command_json(command: &Command) -> Bytes {
    codec::encode_command(command)
}

/// The `ok` object of a reply.
#[must_use]
pub fn encode_reply_json(reply: &Reply) -> Bytes {
    codec::encode_ok(reply)
}

/// `{"error": {…}}`.
#[must_use]
pub fn encode_error_json(error: &Error) -> Bytes {
    codec::encode_error(error)
}

/// One room, as a list has it.
#[must_use]
pub fn encode_room_json(summary: &RoomSummary) -> Bytes {
    codec::encode_summary(summary)
}

/// One item, as a push has it.
#[must_use]
pub fn encode_item_json(item: &Item) -> Bytes {
    codec::write(item.data.bytes().len(), item)
}

/// The fields of a `signal` push.
#[must_use]
pub fn encode_signal_json(signal: &SignalPush) -> Bytes {
    codec::write(signal.data.bytes().len(), signal)
}

/// Appends JSON as one line. Message data may have line breaks between its tokens, which become blanks.
pub fn append_json_line(out: &mut Vec<u8>, json: &[u8]) {
    out.extend(json.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }));
    out.push(b'\n');
}

/// The value of a room's summary view.
#[must_use]
pub fn encode_summary_json(summary: &Summary) -> Bytes {
    codec::write(0, summary)
}

/// A message in its latest state, as in a page or a summary.
#[must_use]
pub fn encode_message_json(message: &CurrentMessage) -> Bytes {
    codec::write(0, message)
}

/// Reads the `args` of a room's summary view.
///
/// # Errors
/// `bad_request` that names the field.
pub fn decode_summary_args_json(args: Option<&Bytes>) -> Result<SummaryArgs, Error> {
    let read = args.map(codec::decode_body).transpose();
    read.map(Option::unwrap_or_default)
        .map_err(|error| Error::bad_request(format!("args: {}", error.message.trim_start_matches("body: "))))
}

/// The body of a redirect: `{"owner", "url", "epoch", "shard"?}`.
#[must_use]
pub fn encode_redirect_json(hint: &OwnerHint) -> Bytes {
    #[derive(Serialize)]
    struct Redirect<'a> {
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<NodeId>,
        #[serde(skip_serializing_if = "Option::is_none")]
        url: Option<&'a str>,
        epoch: Epoch,
        #[serde(skip_serializing_if = "Option::is_none")]
        shard: Option<ShardId>,
    }
    let OwnerHint { node, ref url, epoch, shard, .. } = *hint;
    codec::write(0, &Redirect { owner: node, url: url.as_deref(), epoch, shard })
}

/// Reads what [`encode_reply_json`] wrote, for the command that was asked.
///
/// # Errors
/// `bad_request` that says what is wrong with the body.
pub fn decode_reply_json(kind: CommandKind, body: &Bytes) -> Result<Reply, Error> {
    codec::decode_reply(kind, body)
}

/// Reads what [`encode_error_json`] wrote. Unknown codes are taken by their `retry`.
///
/// # Errors
/// `bad_request` that says what is wrong with the body.
pub fn decode_error_json(body: &Bytes) -> Result<Error, Error> {
    codec::decode_error(body)
}
