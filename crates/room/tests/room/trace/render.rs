//! Outcomes, effects and rows as the traces write them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bytes::Bytes;
use roomkeeper_room::read::{OpenHold, RoomInfo};
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{
    Due, DueKind, Effect, Item, MemRows, Outcome, PayloadKind, Refusal, RefusedIds, RoomOptions, Table,
};
use roomkeeper_types::{LifeId, MessageId, Offset, Via};

pub(crate) fn outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Created { life, existed: false } => format!("created {life}"),
        Outcome::Created { life, existed: true } => format!("existed {life}"),
        Outcome::Deleted { life } => format!("deleted {life}"),
        Outcome::Published { life, epoch, offsets, duplicates, answers } => {
            assert_eq!(offsets.len(), duplicates.len());
            let again =
                |(offset, again): (&Offset, &bool)| format!(" {offset}{}", if *again { "=" } else { "" });
            let offsets: String = offsets.iter().zip(duplicates).map(again).collect();
            let answer = |answer: &Option<Bytes>| answer.as_ref().map_or(String::from("none"), text);
            let answers: Vec<_> = answers.iter().map(answer).collect();
            let answers =
                if answers.is_empty() { String::new() } else { format!(", answered {}", answers.join(" ")) };
            format!("published {life} {epoch}{offsets}{answers}")
        }
        Outcome::Held { life, epoch, expires, duplicate } => {
            let again = if *duplicate { " as before" } else { "" };
            format!("held {life} {epoch} until {}{again}", expires.millis())
        }
        Outcome::Confirmed { life, epoch, offsets } => {
            let offsets: String = offsets.iter().map(|offset| format!(" {offset}")).collect();
            format!("confirmed {life} {epoch}{offsets}")
        }
        Outcome::RolledBack { life } => format!("rolled back {life}"),
        Outcome::Committed { life, offset } => format!("committed {life} {offset}"),
        Outcome::Forwarded { to } => format!("forwarded to {to}"),
        Outcome::OptionsSet(options) => format!("set {options:?}"),
        Outcome::Trimmed { first } => format!("trimmed before {first}"),
        Outcome::Staged { life } => format!("staged {life}"),
        Outcome::Discarded { index, reason } => format!("discarded at record {index}: {reason}"),
        Outcome::Granted { .. }
        | Outcome::MembershipChanged
        | Outcome::Erased { .. }
        | Outcome::PartlyErased { .. }
        | Outcome::Described
        | Outcome::NotifySet(_)
        | Outcome::RestrictionSet
        | Outcome::Uploaded { .. }
        | Outcome::UploadDropped { .. }
        | Outcome::Deferred => format!("{outcome:?}"),
        Outcome::Swept => String::from("swept"),
        Outcome::Refused(refusal) => match refusal {
            // Their texts have the whole UUID.
            Refusal::IdReused(ids) => format!("refused: id {} is used", numbers(ids)),
            Refusal::PartlyKnown(ids) => format!("refused: id {} is not known, others are", numbers(ids)),
            Refusal::UnknownId(id) => format!("refused: id {} is unknown", number(*id)),
            Refusal::NotOneHold(id) => format!("refused: not one hold, see id {}", number(*id)),
            Refusal::Gone(ids) => format!("refused: id {} was dropped", numbers(ids)),
            Refusal::Held(ids) => format!("refused: id {} is held", numbers(ids)),
            other => format!("refused: {other}"),
        },
    }
}

pub(crate) fn effect(effect: &Effect) -> String {
    match effect {
        Effect::Appended { room, life, items } => {
            let mut out = format!("  appended {room} {life}\n");
            items.iter().for_each(|item| writeln!(out, "    {}", self::item(item)).unwrap());
            out
        }
        Effect::Changed { room, life, keys } => {
            let keys: String = keys.iter().map(|key| format!(" {}", text(key))).collect();
            format!("  changed {room} {life}{keys}\n")
        }
        Effect::Deleted { room, life } => format!("  deleted {room} {life}\n"),
        Effect::Held { room, life, items, expires } => {
            let mut out = format!("  held {room} {life} until {}\n", expires.millis());
            items.iter().for_each(|item| writeln!(out, "    {}", self::item(item)).unwrap());
            out
        }
        Effect::RolledBack { room, life, ids } => {
            let ids: String = ids.iter().map(|id| format!(" {}", number(*id))).collect();
            format!("  rolled back {room} {life}{ids}\n")
        }
        Effect::Trimmed { room, life, first } => format!("  trimmed {room} {life}, first {first}\n"),
        Effect::AccessChanged { .. }
        | Effect::RetentionChanged { .. }
        | Effect::CursorMoved { .. }
        | Effect::Redacted { .. }
        | Effect::Imported { .. }
        | Effect::Worked { .. }
        | Effect::BlocksChanged { .. }
        | Effect::Described { .. }
        | Effect::SettingChanged { .. }
        | Effect::Noticed => format!("  {effect:?}\n"),
    }
}

pub(crate) fn item(item: &Item) -> String {
    let data = String::from_utf8_lossy(&item.payload.bytes);
    let kind = match item.payload.kind {
        PayloadKind::Json => "",
        PayloadKind::Binary => ":bin",
        PayloadKind::Withheld => ":withheld",
        PayloadKind::Extended => ":extended",
    };
    let via = match item.via {
        Via::Client => "",
        Via::Room => " via room",
        Via::Timer => " via timer",
    };
    let sent = item.sent.map(|sent| format!(" sent {}", sent.millis())).unwrap_or_default();
    let (offset, epoch, from, time) = (item.offset, item.epoch, &item.from, item.time.millis());
    format!("{offset} {epoch} {from}{via} at {time}{sent}: {}{kind}={data}", number(item.id))
}

pub(crate) fn info(info: Option<RoomInfo>) -> String {
    let Some(info) = info else { return String::from("no room\n") };
    let RoomInfo { room, life, created, first, next, messages, bytes, hash, options, app, .. } = info;
    let app = app
        .map_or(String::new(), |app| format!(", app {} {} with {} bytes", app.name, app.version, app.bytes));
    let (created, hash) = (created.millis(), &hash.to_string()[..8]);
    format!(
        "{room} {life} created {created}, {first} to {next}, {messages} messages, {bytes} bytes, hash {hash}{}{app}\n",
        self::options(&options)
    )
}

/// Those that are not the default ones.
fn options(options: &RoomOptions) -> String {
    let RoomOptions { retain_ms, retain_messages, retain_bytes, presence, max_members, proofs, .. } =
        *options;
    let numbers = [
        ("retain_ms", retain_ms),
        ("retain_messages", retain_messages),
        ("retain_bytes", retain_bytes),
        ("max_members", max_members.map(u64::from)),
    ];
    let set = |(name, number): (&str, Option<u64>)| Some(format!(", {name} {}", number?));
    let mut out: String = numbers.into_iter().filter_map(set).collect();
    if !presence {
        out.push_str(", no_presence");
    }
    if proofs {
        out.push_str(", proofs");
    }
    out
}

pub(crate) fn hold(hold: &OpenHold) -> String {
    let items: String = hold.items.iter().map(|item| format!("  {}\n", self::item(item))).collect();
    format!("until {}\n{items}", hold.expires.millis())
}

/// As [`super::parse`] reads it.
pub(crate) fn due(due: &Due) -> String {
    let what = match &due.what {
        DueKind::Hold(hold) => format!("hold-{}-{}", hold.index, hold.ordinal),
        DueKind::Id(id) => format!("id-{}", number(*id)),
        DueKind::FormerCursor(consumer) => format!("former_cursor-{consumer}"),
        DueKind::Cursor(id) => format!("cursor-{}-{}", id.user, id.consumer),
        DueKind::Age => String::from("age"),
        DueKind::Purge => String::from("purge"),
        DueKind::Import => String::from("import"),
        DueKind::Timers(from) => format!("timers-{from}"),
        DueKind::Grants(below) => format!("grants-{below}"),
        DueKind::Deleted(webhook) => format!("deleted-{webhook}"),
        DueKind::Tombstone(_) => "tombstone".to_owned(),
        DueKind::Restriction(user) => format!("restriction-{user}"),
        DueKind::Upload(user, id) => format!("upload-{user}-{id}"),
        DueKind::HiddenParts(_) => "hidden-parts".to_owned(),
        DueKind::Parts(_) => "parts".to_owned(),
        DueKind::Refusal(id) => format!("refusal-{:032x}", u128::from_be_bytes(id.0)),
        DueKind::Tell(tell) => format!("tell-{}-{}", tell.at.get(), tell.place),
    };
    format!("{}:{}:{what}\n", due.time.millis(), due.life)
}

/// The keys, told apart by table.
pub(crate) fn rows(rows: &MemRows) -> String {
    let mut lines: BTreeMap<(Table, String), u32> = BTreeMap::new();
    for (key, _) in rows.iter() {
        let (table, rest) = (Table::of(key).unwrap(), &key[1..]);
        let life = || LifeId::from_bytes(rest[..16].try_into().unwrap());
        let line = match table {
            Table::Name => format!("name {}", String::from_utf8_lossy(rest)),
            Table::Room => format!("room {}", life()),
            Table::Message => format!("messages {}", life()),
            Table::Id => format!("ids {}", life()),
            Table::Cursor => format!("cursors {}", life()),
            Table::Hold => format!("holds {}", life()),
            Table::Due => String::from("dues"),
            Table::App => format!("app's rows {}", life()),
            Table::Tell => String::from("tells"),
            Table::Tree => format!("tree {}", life()),
            Table::Refusal => String::from("refusals"),
            // What is counted for quotas; the model has a look at it.
            Table::Share | Table::Rooms => continue,
            other => panic!("nothing writes table {other:?}"),
        };
        *lines.entry((table, line)).or_default() += 1;
    }
    if lines.is_empty() {
        return String::from("no rows\n");
    }
    lines.into_iter().map(|((_, line), count)| format!("{line}: {count}\n")).collect()
}

fn numbers(ids: &RefusedIds) -> String {
    ids.0.iter().map(|(_, id)| number(*id)).collect::<Vec<_>>().join(", ")
}

/// Ids that were made for what apps send and tell are no small numbers.
fn number(id: MessageId) -> String {
    let is_made = id.0[6] >> 4 == 8;
    if is_made { format!("made-{}", &id.to_string()[..4]) } else { u128::from_be_bytes(id.0).to_string() }
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn tell((due, tell): &(Due, TellRow)) -> String {
    let (id, via) = (number(tell.id), if tell.via() == Via::Timer { " via timer" } else { "" });
    format!("{}  {} to {}{via}: {id}={}\n", self::due(due), tell.from, tell.to, text(&tell.event))
}

pub(crate) fn app_row((key, row): &(Bytes, Bytes)) -> String {
    format!("{}={}\n", text(key), text(row))
}
