//! Grants, edits, redactions and erasures.

mod blocks;
mod conversations;
mod edits;
mod files;
mod grants;
mod hashes;
mod hidden_parts;
mod later_settings;
mod lives;
mod membership;
mod mentions;
mod pages;
mod random;
mod reactions;
mod refusals;
mod removals;
mod retention;
mod search;
mod settings;
mod split;
mod streams;
mod trash;
mod undelete;
mod unread;
mod work;

use roomkeeper_room::garbage::{KeyRange, removed_ranges};
use roomkeeper_room::read::{self, NameRange, Page, PageError, PageQuery, RoomInfo};
use roomkeeper_room::{
    Applier, Batch, Command, Create, Delete, Effect, Erase, Grant, GrantChange, Item, MemRows, NewMessage,
    Outcome, Payload, PayloadKind, Publish, Quotas, Refusal, RoomOptions, Rules, StoredBatch, Write,
};
use roomkeeper_types::{
    Access, Actions, Attributes, Direction, Epoch, ItemKind, LifeId, LogIndex, LogPosition, MessageId,
    Offset, RoomName, ShardCount, ShardId, Since, Start, StreamStep, Timestamp, UserId, Via,
};

const EVER: std::ops::RangeInclusive<Timestamp> = Timestamp(0)..=Timestamp(u64::MAX);

const ALL: PageQuery = PageQuery {
    from: Start::Beginning,
    direction: Direction::Forward,
    thread: None,
    only: None,
    limit: 1_000,
    max_bytes: 1 << 20,
    now: Timestamp(0),
};

#[derive(Default, Clone)]
struct Shard {
    rows: MemRows,
    index: u64,
    rules: Rules,
    effects: Vec<Effect>,
    /// All writes so far.
    writes: Vec<Write>,
    /// What scrubs would have covered.
    removed: Vec<KeyRange>,
}

impl Shard {
    /// With a room that Ann has created.
    fn with(options: RoomOptions) -> Self {
        let mut shard = Self::default();
        shard.ok(create(options));
        shard
    }

    /// Applies one run, with an entry for each command, as a replica reads them.
    fn run(&mut self, commands: &[Command]) -> Vec<Outcome> {
        let mut applier = Applier::new(&self.rows, ShardId(0), ShardCount::new(1).unwrap());
        let mut outcomes = Vec::new();
        let earlier = self.effects.len();
        for command in commands {
            self.index += 1;
            let at = LogPosition { epoch: Epoch(1), index: LogIndex(self.index) };
            let batch = Batch {
                time: Timestamp(self.index),
                quotas: Quotas::NONE,
                rules: self.rules,
                commands: vec![command.clone()],
            };
            let stored = StoredBatch::decode(batch.encode()).unwrap();
            outcomes.extend(applier.apply_stored(at, stored, &mut self.effects).unwrap());
        }
        self.removed.extend(applier.take_discarded());
        let writes = applier.into_writes();
        self.rows.apply_writes(&writes);
        self.removed.extend(removed_ranges(&self.effects[earlier..], &writes).unwrap());
        self.writes.extend(writes);
        outcomes
    }

    #[track_caller]
    fn ok(&mut self, command: Command) -> Outcome {
        let outcome = self.run(&[command]).remove(0);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        outcome
    }

    /// Applies a command that must be refused, and checks that it has changed nothing.
    #[track_caller]
    fn refusal(&mut self, command: Command) -> Refusal {
        let before = self.rows.clone();
        let outcome = self.run(&[command]).remove(0);
        let Outcome::Refused(refusal) = outcome else { panic!("not refused: {outcome:?}") };
        assert_eq!(self.rows, before);
        refusal
    }

    /// Carries out all that is due now. Returns how many sweeps that took.
    fn sweep(&mut self) -> usize {
        let due = |shard: &Self| read::due(&shard.rows, Timestamp(0)..=Timestamp(shard.index), 100).unwrap();
        let mut sweeps = 0;
        while !due(self).is_empty() {
            self.ok(Command::Sweep(due(self)));
            sweeps += 1;
        }
        sweeps
    }

    /// Takes the notices from the outbox, each as its room and its text.
    fn notices(&mut self) -> Vec<String> {
        let (dues, tells): (Vec<_>, Vec<_>) =
            read::tells(&self.rows, EVER, None, usize::MAX).unwrap().into_iter().unzip();
        self.ok(Command::Sweep(dues));
        let line = |tell: roomkeeper_room::row::TellRow| {
            let event: serde_json::Value = serde_json::from_slice(&tell.event).unwrap();
            format!("{} {} {}", tell.to, event["type"].as_str().unwrap(), event["room"].as_str().unwrap())
        };
        tells.into_iter().map(line).collect()
    }

    fn info(&self) -> RoomInfo {
        read::room(&self.rows, &room()).unwrap().unwrap()
    }

    fn items(&self) -> Vec<Item> {
        read::history(&self.rows, self.info().life, Offset::FIRST, Offset::MAX, usize::MAX, usize::MAX)
            .unwrap()
    }

    /// Extends the index as a room's owner does.
    fn page(&mut self, query: PageQuery) -> Page {
        loop {
            let query = PageQuery { now: Timestamp(self.index), ..query };
            match read::page(&self.rows, &self.info(), &query, None).unwrap() {
                Err(PageError::NotIndexed) => self.ok(Command::Index(self.info().life)),
                page => return page.unwrap(),
            };
        }
    }

    fn grant_of(&self, name: &str) -> Option<(Actions, u64)> {
        let grant = read::grant(&self.rows, self.info().life, &user(name)).unwrap();
        grant.map(|grant| (grant.actions, grant.since.offset().get()))
    }

    /// Whether the index of the user's rooms has the room.
    fn lists(&self, name: &str) -> bool {
        let names =
            read::granted_names(&self.rows, &user(name), NameRange::default(), (9, 9), |_, _| Ok(true));
        !names.unwrap().found.is_empty()
    }

    /// The rows that were ever written outside the removed ranges, and so may still be in a file.
    fn unscrubbed(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let rows = self.writes.iter().filter_map(|write| match write {
            Write::Put(key, value) | Write::Insert(key, value) => Some((&key[..], &value[..])),
            Write::Delete(_) | Write::DeleteRange(..) | Write::OfferBlock(..) => None,
        });
        rows.filter(|(key, _)| !self.removed.iter().any(|range| range.contains(&key.to_vec())))
    }

    fn stores(&self, text: &str) -> bool {
        self.rows.iter().any(|(_, value)| value.windows(text.len()).any(|part| part == text.as_bytes()))
    }
}

fn granted() -> RoomOptions {
    RoomOptions { access: Access::Granted, ..RoomOptions::default() }
}

fn room() -> RoomName {
    "chat".parse().unwrap()
}

fn user(name: &str) -> UserId {
    name.parse().unwrap()
}

fn id(number: u32) -> MessageId {
    MessageId(u128::from(number).to_be_bytes())
}

fn create(options: RoomOptions) -> Command {
    Command::Create(Create {
        room: room(),
        from: user("ann"),
        exclusive: true,
        options,
        placed: false,
        app: None,
    })
}

fn delete() -> Command {
    Command::Delete(Delete { room: room(), life: None })
}

fn json(text: &str) -> Payload {
    Payload { kind: PayloadKind::Json, bytes: format!("\"{text}\"").into() }
}

/// The user `backend` is exempt.
fn publish(from: &str, number: u32, payload: Payload) -> Command {
    Command::Publish(Publish {
        room: room(),
        life: None,
        from: user(from),
        messages: vec![NewMessage { id: id(number), sent: None, payload }],
        expect: None,
        create: None,
        placed: false,
        via: Via::Client,
        is_exempt: from == "backend",
        ran: None,
    })
}

fn say(from: &str, number: u32, text: &str) -> Command {
    publish(from, number, json(text))
}

fn react(from: &str, number: u32, target: u32) -> Command {
    publish(from, number, Payload::with(&Attributes::of_message(Some(id(target)), true), json("+1")))
}

fn reply(from: &str, number: u32, target: u32) -> Command {
    publish(from, number, Payload::with(&Attributes::of_message(Some(id(target)), false), json("re")))
}

fn open(from: &str, number: u32) -> Command {
    publish(from, number, Payload::with(&Attributes::default().in_stream(Some(StreamStep::Open)), json("")))
}

fn part(from: &str, number: u32, target: u32, step: StreamStep, text: &str) -> Command {
    let attributes = Attributes::of_message(Some(id(target)), true).in_stream(Some(step));
    publish(from, number, Payload::with(&attributes, json(text)))
}

/// One publish with the messages of all these.
fn together(commands: impl IntoIterator<Item = Command>) -> Command {
    let mut publishes = commands.into_iter().map(|command| match command {
        Command::Publish(publish) => publish,
        other => panic!("{other:?}"),
    });
    let mut first = publishes.next().unwrap();
    first.messages.extend(publishes.flat_map(|publish| publish.messages));
    Command::Publish(first)
}

fn edit(from: &str, number: u32, target: u32, text: &str) -> Command {
    publish(from, number, Payload::with(&Attributes::of_target(ItemKind::Edit, id(target)), json(text)))
}

fn redact(from: &str, number: u32, target: u32) -> Command {
    publish(
        from,
        number,
        Payload::with(&Attributes::of_target(ItemKind::Redaction, id(target)), Payload::withheld()),
    )
}

fn grant(from: &str, number: u32, to: &str, actions: Actions, since: Option<Since>) -> Command {
    let change = GrantChange { user: user(to), actions, since };
    Command::Grant(Grant {
        room: room(),
        life: None,
        from: user(from),
        is_exempt: from == "backend",
        id: id(number),
        change,
        starts_read: false,
    })
}

fn revoke(from: &str, number: u32, of: &str) -> Command {
    grant(from, number, of, Actions::NONE, None)
}

/// One step that covers the first hundred offsets.
fn erase(life: LifeId, name: &str, number: u32) -> Erase {
    let (offsets, consumers, holds) = ((0..100).map(Offset).collect(), Vec::new(), Vec::new());
    Erase {
        room: room(),
        life,
        user: user(name),
        offsets,
        consumers,
        holds,
        seed: id(number),
        is_last: true,
        alias: None,
        meta: None,
        locked_out: Vec::new(),
    }
}

fn kind(item: &Item) -> ItemKind {
    item.payload.attributes().unwrap_or_default().kind
}
