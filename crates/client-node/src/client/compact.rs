//! Shortens the pushes of a client with the feature `compact`.
//!
//! This runs when a push is written, because values that wait replace each other. A watch keeps only hashes of its last push.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::iter::once;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_protocol::{Push, SUMMARY_VIEW, SummaryArgs, ViewPush, decode_summary_args_json};
use roomkeeper_types::{Offset, ReadMark, RoomName};
use serde_json::value::RawValue;

use super::Client;

/// Has a secret key, so that no user can write a message with the hash of another.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The top-level fields of a summary.
type Fields<'a> = BTreeMap<&'a str, &'a RawValue>;

/// The fields that differ from the written ones. `None`, which is written as `null`: the field has disappeared.
type Changes<'a> = BTreeMap<&'static str, Option<&'a RawValue>>;

/// The fields of a [`Summary`](roomkeeper_protocol::Summary). A value with any other field is written whole.
const NAMES: [&str; 25] = [
    "life",
    "first",
    "head",
    "committed",
    "unread",
    "last",
    "actions",
    "granted_at",
    "retain_ms",
    "readers",
    "mentions",
    "replies",
    "thread_unread",
    "thread_mentions",
    "threads",
    "read",
    "meta",
    "members",
    "member_count",
    "receipts",
    "default_level",
    "notify",
    "restricted_until",
    "seen",
    "tag",
];

/// The fields that change when a client reads each message as it arrives.
const MOVED_BY_MARK: [&str; 3] = ["committed", "head", "tag"];

/// A commit of the user's cursor `read`.
pub(super) struct Mark {
    pub(super) room: RoomName,
    pub(super) offset: Offset,
}

/// How a summary is written.
enum Form<'a> {
    Whole,
    Changes(Changes<'a>),
    Omitted,
}

/// The push to write in place of this one. `None`: the client does not need it.
pub(super) fn shorten(client: &Client, push: Arc<SharedPush>) -> Option<Arc<SharedPush>> {
    match push.push() {
        Push::Signal(signal) if signal.from == *client.principal().identity().user() => None,
        Push::View(view) if view.view == SUMMARY_VIEW => match form_of(client, view) {
            Form::Whole => Some(push),
            Form::Changes(changes) => Some(with_changes(view, &changes)),
            Form::Omitted => None,
        },
        _ => Some(push),
    }
}

/// Compares a summary with the watch's last written one, and takes its place unless it is omitted.
fn form_of<'a>(client: &Client, push: &'a ViewPush) -> Form<'a> {
    let id = ViewId { room: push.room.clone(), view: push.view.clone(), args: push.args.clone() };
    let fields = push.value.as_ref().map(fields_of).unwrap_or_default();
    let hashes = hashes_of(&fields);
    let is_echo = confirms_last_mark(client, push, &fields);
    let form = client.watches.with_written(&id, |written| {
        let form = match changed(&fields, &hashes, written) {
            Some(changes) if is_echo && changes.keys().all(|name| MOVED_BY_MARK.contains(name)) => {
                return Form::Omitted;
            }
            Some(changes) => Form::Changes(changes),
            None => Form::Whole,
        };
        *written = hashes;
        form
    });
    form.unwrap_or(Form::Whole)
}

/// `None`: the push is the watch's first, or it or the written one has no hashes.
fn changed<'a>(fields: &Fields<'a>, hashes: &[u64], written: &[u64]) -> Option<Changes<'a>> {
    let pairs = NAMES.into_iter().zip(by_name(hashes)?.zip(by_name(written)?));
    let names = pairs.filter(|(_, (new, old))| new != old).map(|(name, _)| name);
    Some(names.map(|name| (name, fields.get(name).copied())).collect())
}

/// Whether the summary shows that the client's last mark has read the whole room, to a watch that applies the room's items itself.
fn confirms_last_mark(client: &Client, push: &ViewPush, fields: &Fields<'_>) -> bool {
    let mark = client.last_mark.lock().as_ref().filter(|mark| mark.room == push.room).map(|mark| mark.offset);
    let has = |name, number: u64| fields.get(name).is_some_and(|value| value.get().parse() == Ok(number));
    let is_joined = |args: SummaryArgs| {
        args.joined && args.user.is_none() && args.consumer() == ReadMark::Room.consumer()
    };
    mark.is_some_and(|offset| has("committed", offset.get()) && has("head", offset.next().get()))
        && has("unread", 0)
        && decode_summary_args_json(push.args.as_ref()).is_ok_and(is_joined)
}

fn with_changes(push: &ViewPush, changes: &Changes<'_>) -> Arc<SharedPush> {
    let changes = serde_json::to_vec(changes).expect("its keys are strings");
    SharedPush::new(Push::View(ViewPush {
        room: push.room.clone(),
        view: String::new(),
        args: push.args.clone(),
        value: None,
        changes: Some(changes.into()),
        error: None,
    }))
}

fn fields_of(value: &Bytes) -> Fields<'_> {
    serde_json::from_slice(value).unwrap_or_else(|error| {
        tracing::error!(%error, "a summary is not a JSON object");
        Fields::new()
    })
}

/// One bit for each of [`NAMES`] that is present, and then the hashes of their values. Empty for an error, and for a value with another
/// field, such as `unchanged`.
fn hashes_of(fields: &Fields<'_>) -> Box<[u64]> {
    let values = NAMES.map(|name| fields.get(name));
    let present: u64 = values.iter().rev().fold(0, |bits, value| bits << 1 | u64::from(value.is_some()));
    if fields.is_empty() || present.count_ones() as usize != fields.len() {
        return Box::default();
    }
    once(present).chain(values.into_iter().flatten().map(|value| HASHER.hash_one(value.get()))).collect()
}

/// Unpacks the result of [`hashes_of`]: for each of [`NAMES`], its hash if it is present.
fn by_name(hashes: &[u64]) -> Option<impl Iterator<Item = Option<&u64>>> {
    let (present, values) = hashes.split_first()?;
    let mut values = values.iter();
    Some((0..NAMES.len()).map(move |bit| if present >> bit & 1 == 1 { values.next() } else { None }))
}
