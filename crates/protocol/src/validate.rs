//! The ranges and combinations that are valid in commands, in one place for both codecs and for HTTP. The codecs only
//! check types: that a number is a number, and a name a name.

use std::collections::HashSet;
use std::hash::Hash;

use bytes::Bytes;
use roomkeeper_types::{Actions, ItemKind, Offset, RoomName, StreamStep, Token};

use crate::data::check_readable;
use crate::validate_conversations::{
    check_audience, check_conversation, check_describe, check_notify, check_restrict, check_search,
    check_unread,
};
use crate::validate_files::{check_files, check_links, repeated_upload};
use crate::{
    Command, Commit, Create, Credit, Data, Error, From, Grant, Heartbeat, Hello, History, HoldRef, Join,
    Limits, NewMessage, Only, Page, Presence, Publish, RefusedItem, Rooms, Signal, SizeLimit, Start,
    Summaries, Watch,
};

/// Largest number that a client may send or be sent: JSON numbers are exact below 2^53.
pub(crate) const NUMBER_MAX: u64 = Offset::MAX.0;
/// Longest beginning of a room name, bytes.
pub(crate) const NAME_MAX: usize = 128;
/// Longest device, session and client name, bytes.
const LABEL_MAX: usize = 256;
/// Longest `after` of a presence, bytes: a user, a line's end and a device.
const MEMBER_MAX: usize = NAME_MAX + 1 + LABEL_MAX;
/// Longest token, bytes.
const TOKEN_MAX: usize = 16 << 10;
/// Longest hold: one day.
const HOLD_MS_MAX: u64 = 86_400_000;
/// Longest wait for a publish's ack: one minute.
const TIMEOUT_MS_MAX: u64 = 60_000;
/// Longest name of a view, and longest text of its `args`, bytes.
const VIEW_MAX: usize = 128;
const ARGS_MAX: usize = 4 << 10;
/// Most items, rooms or grants of one answer.
const LIMIT_MAX: u64 = 1_000;
/// Most messages shown with each room of a list.
const PAGE_MAX: u64 = 100;
/// Most messages that a heartbeat lists of one room.
const SEEN_MAX: usize = 1_000;
/// Most rooms of one `summaries`.
const SUMMARIES_MAX: usize = 100;
/// Longest tag of a summary, bytes.
const TAG_MAX: usize = 64;

/// Checks a command's ranges and combinations.
///
/// # Errors
/// `bad_request` that names the field and says what is expected; `too_large` for what `limits` refuses.
pub fn validate(command: &Command, limits: &Limits) -> Result<(), Error> {
    match command {
        Command::Hello(hello) => check_hello(hello),
        Command::Join(join) => check_join(join),
        Command::Publish(publish) => check_publish(publish, limits),
        Command::Signal(signal) => check_signal(signal, limits),
        Command::History(history) => check_history(history),
        Command::Page(page) => check_page(page),
        Command::Commit(commit) => check_commit(commit),
        Command::Credit(credit) => check_credit(credit),
        Command::Heartbeat(heartbeat) => check_heartbeat(heartbeat),
        Command::Rooms(rooms) => check_rooms(rooms),
        Command::Presence(presence) => check_presence(presence),
        Command::Create(create) => check_create(create),
        Command::Confirm(hold) | Command::Rollback(hold) => check_hold(hold, limits),
        Command::Watch(watch) | Command::Unwatch(watch) => check_watch(watch),
        Command::Summaries(summaries) => check_summaries(summaries),
        Command::Grant(grant) => check_grant(grant),
        Command::Grants(grants) => range("limit", grants.limit.map(u64::from), 1, LIMIT_MAX),
        Command::Describe(describe) => check_describe(describe),
        Command::Notify(notify) => check_notify(notify),
        Command::Restrict(restrict) => check_restrict(restrict),
        Command::Unread(unread) => check_unread(unread),
        Command::Search(search) => check_search(search),
        Command::Links(links) => check_links(links),
        // Their fields are names, which parse or do not.
        Command::Leave(_) | Command::Delete(_) | Command::Revoke(_) | Command::Life(_) => Ok(()),
    }
}

fn check_hello(hello: &Hello) -> Result<(), Error> {
    length("token", hello.token.as_ref().map(Token::secret), 1, TOKEN_MAX)?;
    length("device", hello.device.as_deref(), 1, LABEL_MAX)?;
    length("session", hello.session.as_deref(), 1, LABEL_MAX)?;
    length("client", hello.client.as_deref(), 1, LABEL_MAX)
}

fn check_join(join: &Join) -> Result<(), Error> {
    check_from(join.from)?;
    range("credit", join.credit, 0, NUMBER_MAX)?;
    if join.from == From::Committed && join.consumer.is_none() {
        return Err(Error::bad_request("consumer: required when from is \"committed\""));
    }
    if join.skip_items && join.from != From::Latest {
        return Err(Error::bad_request("skip_items: only allowed when from is \"latest\""));
    }
    Ok(())
}

fn check_history(history: &History) -> Result<(), Error> {
    if matches!(history.from, From::Latest | From::Committed) {
        return Err(Error::bad_request(
            "from: history starts at \"beginning\", an offset, a range or the last n",
        ));
    }
    check_from(history.from)?;
    range("limit", history.limit.map(u64::from), 1, LIMIT_MAX)
}

fn check_page(page: &Page) -> Result<(), Error> {
    match page.from {
        Start::Offset(offset) => range("from.offset", Some(offset.0), 1, NUMBER_MAX)?,
        Start::Time(time) => range("from.time", Some(time.millis()), 0, NUMBER_MAX)?,
        Start::Beginning | Start::Latest | Start::Id(_) => {}
    }
    match (page.only, page.thread) {
        (Some(Only::Roots), Some(_)) => {
            Err(Error::bad_request("only: a thread has no roots; leave out ref or only"))
        }
        (Some(Only::Reactions), None) => Err(Error::bad_request("ref: required when only is \"reactions\"")),
        _ => range("limit", page.limit.map(u64::from), 1, LIMIT_MAX),
    }
}

fn check_rooms(rooms: &Rooms) -> Result<(), Error> {
    length("prefix", rooms.prefix.as_deref(), 0, NAME_MAX)?;
    length("after", rooms.after.as_deref(), 0, NAME_MAX)?;
    range("limit", rooms.limit.map(u64::from), 1, LIMIT_MAX)?;
    range("page", rooms.page.map(u64::from), 0, PAGE_MAX)
}

fn check_watch(watch: &Watch) -> Result<(), Error> {
    length("view", Some(&watch.view), 1, VIEW_MAX)?;
    let Some(args) = &watch.args else { return Ok(()) };
    if args.len() > ARGS_MAX {
        let text = format!("args: expected at most {ARGS_MAX} bytes, got {}", args.len());
        return Err(Error::bad_request(text));
    }
    check_json("args", args)
}

/// Checks the text of a JSON value like a message's data.
pub(crate) fn check_json(field: &str, text: &Bytes) -> Result<(), Error> {
    let checked = Data::json(text.clone()).and_then(|_| check_readable(text));
    checked.map_err(|error| Error { message: error.message.replacen("data", field, 1), ..error })
}

fn check_summaries(Summaries { rooms }: &Summaries) -> Result<(), Error> {
    let count = rooms.len();
    if !(1..=SUMMARIES_MAX).contains(&count) {
        return Err(Error::bad_request(format!("rooms: expected 1 to {SUMMARIES_MAX} rooms, got {count}")));
    }
    for (room, tag) in rooms {
        length(&format!("rooms.{room}"), Some(tag.as_str()), 0, TAG_MAX)?;
    }
    match repeated(rooms.iter().map(|(room, _)| room)) {
        Some(_) => Err(Error::bad_request("rooms: expected each room once")),
        None => Ok(()),
    }
}

fn check_presence(presence: &Presence) -> Result<(), Error> {
    length("after", presence.after.as_deref(), 1, MEMBER_MAX)
}

pub(crate) fn check_create(create: &Create) -> Result<(), Error> {
    let options = &create.options;
    range("options.retain_ms", options.retain_ms, 1, NUMBER_MAX)?;
    range("options.retain_messages", options.retain_messages, 1, NUMBER_MAX)?;
    range("options.retain_bytes", options.retain_bytes, 1, NUMBER_MAX)?;
    range("options.max_members", options.max_members.map(u64::from), 1, u32::MAX.into())?;
    check_conversation(create)
}

pub(crate) fn check_grant(grant: &Grant) -> Result<(), Error> {
    if grant.actions.is_some_and(Actions::is_empty) {
        return Err(Error::bad_request(
            "actions: expected at least one, got none; use revoke to remove a grant",
        ));
    }
    Ok(())
}

pub(crate) fn check_signal(signal: &Signal, limits: &Limits) -> Result<(), Error> {
    check_data(&signal.data, limits)
}

pub(crate) fn check_commit(commit: &Commit) -> Result<(), Error> {
    range("offset", Some(commit.offset.0), 0, NUMBER_MAX)
}

fn check_credit(credit: &Credit) -> Result<(), Error> {
    range("more", Some(credit.more), 1, NUMBER_MAX)
}

fn check_heartbeat(heartbeat: &Heartbeat) -> Result<(), Error> {
    for (room, seen) in &heartbeat.rooms {
        let count = seen.seen.len();
        let checked = if count > SEEN_MAX {
            Err(Error::bad_request(format!("seen: expected at most {SEEN_MAX} ids, got {count}")))
        } else {
            range("upto", seen.upto.map(Offset::get), 0, NUMBER_MAX)
        };
        checked.map_err(|error| in_room(room.as_ref().map_or("", RoomName::as_str), error))?;
    }
    match repeated(heartbeat.rooms.iter().map(|(room, _)| room)) {
        Some(_) => Err(Error::bad_request("rooms: expected each room once")),
        None => Ok(()),
    }
}

pub(crate) fn check_hold(hold: &HoldRef, limits: &Limits) -> Result<(), Error> {
    check_count("ids", hold.ids.len(), limits)?;
    match repeated(&hold.ids) {
        Some(index) => Err(Error::bad_request(format!("ids[{index}]: duplicate message id"))),
        None => Ok(()),
    }
}

pub(crate) fn check_publish(publish: &Publish, limits: &Limits) -> Result<(), Error> {
    check_count("messages", publish.messages.len(), limits)?;
    range("expect", publish.expect.map(Offset::get), 1, NUMBER_MAX)?;
    range("hold_ms", publish.hold_ms, 1, HOLD_MS_MAX)?;
    if publish.hold_ms.is_some() && publish.expect.is_some() {
        return Err(Error::bad_request(
            "expect: not allowed with hold_ms, because held messages have no offset yet",
        ));
    }
    let kind = publish.kind();
    if publish.hold_ms.is_some() && kind != ItemKind::Message {
        return Err(Error::bad_request("hold_ms: not allowed, because edits and redactions cannot be held"));
    }
    if publish.hold_ms.is_some() && publish.messages.iter().any(|message| message.stream().is_some()) {
        return Err(Error::bad_request("hold_ms: not allowed, because streams cannot be held"));
    }
    if publish.hold_ms.is_some() && publish.has_files() {
        return Err(Error::bad_request("hold_ms: not allowed, because messages with files cannot be held"));
    }
    range("timeout_ms", publish.timeout_ms, 1, TIMEOUT_MS_MAX)?;
    let mut refused: Option<Error> = None;
    for (index, message) in publish.messages.iter().enumerate() {
        if let Err(error) = check_message(message, kind, limits) {
            let item = refused_item(index, message, &error);
            // The first says what is wrong; all are listed.
            refused.get_or_insert_with(|| in_message(index, error)).items.push(item);
        }
    }
    refused.map_or_else(|| check_distinct(&publish.messages, kind), Err)
}

fn refused_item(index: usize, message: &NewMessage, error: &Error) -> RefusedItem {
    let index = u32::try_from(index).unwrap_or(u32::MAX);
    RefusedItem { id: message.id, index, reason: error.message.clone() }
}

fn check_message(message: &NewMessage, kind: ItemKind, limits: &Limits) -> Result<(), Error> {
    if message.kind() != kind {
        return Err(Error::bad_request("kind: expected the same for all messages of one command"));
    }
    match kind {
        ItemKind::Message => check_part(message).and_then(|()| check_data(&message.data, limits))?,
        ItemKind::Edit => check_target(message).and_then(|()| check_data(&message.data, limits))?,
        ItemKind::Redaction if message.data == Data::Withheld => check_target(message)?,
        ItemKind::Redaction => {
            return Err(Error::bad_request("data: not allowed in a redaction; use edit to replace content"));
        }
        _ => return Err(Error::bad_request("kind: expected a message, an edit or a redaction")),
    }
    check_audience(message)?;
    check_files(message)?;
    range("sent", message.sent.map(|sent| sent.millis()), 0, NUMBER_MAX)
}

fn check_part(message: &NewMessage) -> Result<(), Error> {
    match (message.stream(), message.reference(), &message.data) {
        (None | Some(StreamStep::Open), ..) | (_, Some(_), Data::Json(_)) => Ok(()),
        (_, None, _) => {
            Err(Error::bad_request("ref: expected the id of the message that opened the stream, got nothing"))
        }
        (_, Some(_), _) => Err(Error::bad_request("data: a part of a stream must be JSON")),
    }
}

fn check_target(change: &NewMessage) -> Result<(), Error> {
    match change.reference() {
        None => Err(Error::bad_request("ref: expected the id of the message to change, got nothing")),
        Some(target) if target == change.id => {
            Err(Error::bad_request("id: expected a new UUID for this change, got the same as ref"))
        }
        Some(_) => Ok(()),
    }
}

fn check_data(data: &Data, limits: &Limits) -> Result<(), Error> {
    let len = data.bytes().len();
    if !fits(len, limits.max_message) {
        let text = format!("data: expected at most {} bytes, got {len}", limits.max_message);
        return Err(Error::too_large(SizeLimit::Message, text));
    }
    match data {
        Data::Json(text) => check_readable(text),
        Data::Binary(_) => Ok(()),
        Data::Withheld => Err(Error::bad_request("data: expected a value, got nothing")),
    }
}

fn check_distinct(messages: &[NewMessage], kind: ItemKind) -> Result<(), Error> {
    let refuse = |index: usize, reason: &str| {
        let error = Error::bad_request(reason);
        let item = refused_item(index, &messages[index], &error);
        Err(Error { items: vec![item], ..in_message(index, error) })
    };
    if let Some(index) = repeated(messages.iter().map(|message| message.id)) {
        return refuse(index, "id: duplicate message id");
    }
    if let Some(index) = repeated_upload(messages) {
        return refuse(index, "files: duplicate upload; each one is a file or a thumbnail of one message");
    }
    // Several replies may refer to one message.
    if kind != ItemKind::Message
        && let Some(index) = repeated(messages.iter().map(NewMessage::reference))
    {
        return refuse(index, "ref: duplicate target; change each message once per command");
    }
    Ok(())
}

/// Where the first value is that was there before.
pub(crate) fn repeated<T: Eq + Hash>(
    values: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
) -> Option<usize> {
    let mut values = values.into_iter();
    if values.len() < 2 {
        return None;
    }
    let mut seen = HashSet::with_capacity(values.len());
    values.position(|value| !seen.insert(value))
}

fn check_from(from: From) -> Result<(), Error> {
    match from {
        From::Latest | From::Beginning | From::Committed => Ok(()),
        From::Offset(offset) => range("from.offset", Some(offset.0), 1, NUMBER_MAX),
        From::Last(count) => range("from.last", Some(count), 1, NUMBER_MAX),
        From::Range(first, last) => {
            range("from.range", Some(first.0), 1, NUMBER_MAX)?;
            range("from.range", Some(last.0), 1, NUMBER_MAX)?;
            if first > last {
                let text = format!("from.range: expected [a, b] with a <= b, got [{}, {}]", first.0, last.0);
                return Err(Error::bad_request(text));
            }
            Ok(())
        }
    }
}

/// Attributes an error to one message of a publish.
pub(crate) fn in_message(index: usize, error: Error) -> Error {
    within(&format!("messages[{index}]"), error)
}

/// Attributes an error to one room of a heartbeat.
pub(crate) fn in_room(room: &str, error: Error) -> Error {
    within(&format!("rooms.{room}"), error)
}

/// Attributes an error to a part of the command.
pub(crate) fn within(part: &str, error: Error) -> Error {
    Error { message: format!("{part}.{}", error.message), ..error }
}

fn check_count(field: &str, count: usize, limits: &Limits) -> Result<(), Error> {
    if count == 0 {
        return Err(Error::bad_request(format!("{field}: expected 1 to {}, got none", limits.max_batch)));
    }
    if fits(count, limits.max_batch) {
        return Ok(());
    }
    let text = format!("{field}: expected 1 to {}, got {count}", limits.max_batch);
    Err(Error::too_large(SizeLimit::Batch, text))
}

fn fits(size: usize, limit: u32) -> bool {
    u32::try_from(size).is_ok_and(|size| size <= limit)
}

pub(crate) fn range(field: &str, value: Option<u64>, min: u64, max: u64) -> Result<(), Error> {
    match value {
        Some(value) if !(min..=max).contains(&value) => Err(Error::bad_request(format!(
            "{field}: expected a whole number from {min} to {max}, got {value}"
        ))),
        _ => Ok(()),
    }
}

pub(crate) fn length(field: &str, text: Option<&str>, min: usize, max: usize) -> Result<(), Error> {
    match text {
        Some(text) if !(min..=max).contains(&text.len()) => Err(Error::bad_request(format!(
            "{field}: expected {min} to {max} bytes of text, got {}",
            text.len()
        ))),
        _ => Ok(()),
    }
}
