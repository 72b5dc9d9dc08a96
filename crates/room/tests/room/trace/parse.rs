//! Commands as the traces write them.

use std::fmt::Debug;
use std::str::{FromStr, SplitWhitespace};

use bytes::Bytes;
use roomkeeper_room::{
    Command, Commit, Create, CursorId, Delete, Due, DueKind, Forward, Hold, HoldId, HoldRef, NewMessage,
    Payload, PayloadKind, Publish, Quotas, Ran, RoomOptions, SetOptions, TellId,
};
use roomkeeper_types::{
    AppLimits, AppVersion, Handled, LifeId, MessageId, Offset, OptionsChange, RowWrite, ShardId, Tell,
    Timestamp, UserId, Via,
};

/// The words of a line, one after the other, and `name=value` options among what is left.
pub(crate) struct Words<'a>(SplitWhitespace<'a>);

impl<'a> Words<'a> {
    pub(crate) fn of(line: &'a str) -> Self {
        Self(line.split_whitespace())
    }

    pub(crate) fn next(&mut self) -> &'a str {
        self.0.next().expect("one more word")
    }

    pub(crate) fn parse<T: FromStr<Err: Debug>>(&mut self) -> T {
        self.next().parse().unwrap()
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.parse()
    }

    pub(crate) fn option(&self, name: &str) -> Option<&'a str> {
        self.0.clone().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }

    fn value<T: FromStr<Err: Debug>>(&self, name: &str) -> Option<T> {
        self.option(name).map(|value| value.parse().unwrap())
    }

    pub(crate) fn flag(&self, name: &str) -> bool {
        self.0.clone().any(|word| word == name)
    }
}

pub(crate) fn command(line: &str) -> Command {
    let mut words = Words::of(line);
    match words.next() {
        "create" => Command::Create(Create {
            room: words.parse(),
            from: by(&words),
            exclusive: words.flag("exclusive"),
            options: options(&words),
            placed: words.flag("placed"),
            app: words.value("app"),
        }),
        "delete" => Command::Delete(Delete { room: words.parse(), life: words.value("life") }),
        "set" => Command::SetOptions(SetOptions {
            room: words.parse(),
            life: words.value("life"),
            change: change(&words),
        }),
        "publish" => Command::Publish(Publish {
            room: words.parse(),
            from: words.parse(),
            life: words.value("life"),
            messages: messages(&words),
            expect: words.value("expect").map(Offset),
            create: words.flag("create").then(|| options(&words)),
            placed: words.flag("placed"),
            via: match words.option("via") {
                None => Via::Client,
                Some("room") => Via::Room,
                Some("timer") => Via::Timer,
                Some(other) => panic!("nothing comes via {other}"),
            },
            is_exempt: false,
            ran: words.option("app").map(|_| Box::new(ran(&words))),
        }),
        "hold" => Command::Hold(Hold {
            room: words.parse(),
            from: words.parse(),
            hold_ms: words.number(),
            life: words.value("life"),
            messages: messages(&words),
            create: words.flag("create").then(|| options(&words)),
            placed: words.flag("placed"),
        }),
        "confirm" => Command::Confirm(hold_ref(words)),
        "rollback" => Command::Rollback(hold_ref(words)),
        "commit" => Command::Commit(Commit {
            room: words.parse(),
            cursor: CursorId { consumer: words.parse(), user: by(&words) },
            offset: Offset(words.number()),
            life: words.value("life"),
            reset: words.flag("reset"),
        }),
        "forward" => Command::Forward(Forward { room: words.parse(), to: ShardId(words.number() as u32) }),
        "sweep" => Command::Sweep(words.0.map(due).collect()),
        other => panic!("no command is called {other}"),
    }
}

/// What an app made of the messages: the words behind each one say what it did with that, those before the first what
/// its upgrade wrote.
fn ran(words: &Words<'_>) -> Ran {
    let upon = |upon: &str| {
        let (life, next) = upon.split_once('/').expect("LIFE/OFFSET");
        (life.parse().unwrap(), Offset(next.parse().unwrap()))
    };
    let usual = AppLimits::default();
    let mut ran = Ran {
        grants: Vec::new(),
        is_refusal: words.flag("refused"),
        upon: words.option("upon").map(upon),
        app: words.value("app").unwrap(),
        version: AppVersion(words.value("version").unwrap_or(1)),
        time: Timestamp(words.value("now").unwrap_or(u64::MAX)),
        seed: [7; 16],
        limits: AppLimits {
            row_bytes: words.value("row_bytes").unwrap_or(usual.row_bytes),
            event_bytes: words.value("event_bytes").unwrap_or(usual.event_bytes),
            event_parts: words.value("event_parts").unwrap_or(usual.event_parts),
            publish_bytes: words.value("publish_bytes").unwrap_or(usual.publish_bytes),
            room_bytes: words.value("room_bytes").unwrap_or(usual.room_bytes),
        },
        upgrade: Vec::new(),
        handled: Vec::new(),
    };
    let text = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    for word in words.0.clone() {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        if message(word, None).is_some() {
            ran.handled.push(Handled::default());
            continue;
        }
        let row = match name.split_once(':') {
            Some(("set", key)) => Some(RowWrite { key: text(key), row: Some(text(value)) }),
            Some(("del", key)) => Some(RowWrite { key: text(key), row: None }),
            _ => None,
        };
        match (ran.handled.last_mut(), row) {
            (None, row) => ran.upgrade.extend(row),
            (Some(handled), Some(row)) => handled.writes.push(row),
            (Some(handled), None) => match name.split(':').collect::<Vec<_>>()[..] {
                ["send"] => handled.sends.push(text(value)),
                ["tell", room, after_ms] => handled.tells.push(Tell {
                    room: room.parse().unwrap(),
                    event: text(value),
                    after_ms: after_ms.parse().unwrap(),
                }),
                ["answer"] => handled.answer = Some(text(value)),
                ["private"] => handled.is_private = true,
                _ => {}
            },
        }
    }
    ran
}

/// Who does it, where that is no word of its own.
pub(crate) fn by(words: &Words<'_>) -> UserId {
    words.value("by").unwrap_or_else(|| "ann".parse().unwrap())
}

pub(crate) fn quotas(words: &Words<'_>) -> Quotas {
    let none = Quotas::NONE;
    Quotas {
        rooms_per_user: words.value("rooms").unwrap_or(none.rooms_per_user),
        cursors_per_user: words.value("cursors").unwrap_or(none.cursors_per_user),
        holds_per_user: words.value("holds").unwrap_or(none.holds_per_user),
        held_bytes_per_user: words.value("held_bytes").unwrap_or(none.held_bytes_per_user),
        ids_per_room: words.value("ids").unwrap_or(none.ids_per_room),
    }
}

fn options(words: &Words<'_>) -> RoomOptions {
    RoomOptions {
        retain_ms: words.value("retain_ms"),
        retain_messages: words.value("retain_messages"),
        retain_bytes: words.value("retain_bytes"),
        presence: !words.flag("no_presence"),
        max_members: words.value("max_members"),
        proofs: words.flag("proofs"),
        access: roomkeeper_types::Access::Token,
    }
}

fn change(words: &Words<'_>) -> OptionsChange {
    let limit = |name| words.option(name).map(|value| (value != "none").then(|| value.parse().unwrap()));
    let mut change = OptionsChange::default();
    [change.retain_ms, change.retain_messages, change.retain_bytes] =
        ["retain_ms", "retain_messages", "retain_bytes"].map(limit);
    change.max_members = limit("max_members").map(|limit| limit.map(|limit| limit as u32));
    change
}

fn hold_ref(mut words: Words<'_>) -> HoldRef {
    let (room, from, life) = (words.parse(), words.parse(), words.value("life"));
    HoldRef { room, life, from, ids: words.0.filter_map(id).collect() }
}

/// `TIME:LIFE:WHAT`, where what is `hold-INDEX-ORDINAL`, `id-ID`, `cursor-USER-CONSUMER`, `age` or
/// `tell-OFFSET-PLACE`.
fn due(word: &str) -> Due {
    let mut parts = word.splitn(3, ':');
    let mut part = || parts.next().expect("one more part");
    let (time, life, what) = (part(), part(), part());
    let mut what = what.split('-');
    let mut part = || what.next().expect("one more part");
    let what = match part() {
        "hold" => DueKind::Hold(HoldId { index: part().parse().unwrap(), ordinal: part().parse().unwrap() }),
        "id" => DueKind::Id(id(part()).unwrap()),
        "age" => DueKind::Age,
        "tell" => {
            DueKind::Tell(TellId { at: Offset(part().parse().unwrap()), place: part().parse().unwrap() })
        }
        "cursor" => {
            DueKind::Cursor(CursorId { user: part().parse().unwrap(), consumer: part().parse().unwrap() })
        }
        other => panic!("nothing is due that is called {other}"),
    };
    let (time, life): (_, LifeId) = (Timestamp(time.parse().unwrap()), life.parse().unwrap());
    Due { time, life, what }
}

fn id(word: &str) -> Option<MessageId> {
    Some(MessageId(word.parse::<u128>().ok()?.to_be_bytes()))
}

fn messages(words: &Words<'_>) -> Vec<NewMessage> {
    let sent = words.value("sent").map(Timestamp);
    words.0.clone().filter_map(|word| message(word, sent)).collect()
}

/// `ID=JSON` or `ID:bin=BYTES`.
fn message(word: &str, sent: Option<Timestamp>) -> Option<NewMessage> {
    let (id, data) = word.split_once('=')?;
    let (id, kind) = match id.strip_suffix(":bin") {
        Some(id) => (id, PayloadKind::Binary),
        None => (id, PayloadKind::Json),
    };
    let id = self::id(id)?;
    let bytes = Bytes::copy_from_slice(data.as_bytes());
    Some(NewMessage { id, sent, payload: Payload { kind, bytes } })
}
