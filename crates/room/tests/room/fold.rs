//! A room with an app is a fold over its log, even if an owner ran the app on outdated state.
//!
//! Owners run a small app upon views of the rows that may be old, and what they propose arrives late, twice or never.
//! Its state is a chain, so that an event that is lost, repeated or run upon another state remains visible in it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use roomkeeper_room::read::{self, AppRange};
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{
    Applier, Batch, Command, Delete, Due, Effect, Item, MemRows, NewMessage, Outcome, Payload, PayloadKind,
    Publish, Quotas, Ran, Refusal, RoomOptions, Rules,
};
use roomkeeper_types::{
    AppLimits, AppVersion, Epoch, Handled, LifeId, LogIndex, LogPosition, MessageId, Offset, RoomName,
    RowWrite, ShardCount, ShardId, Tell, Timestamp, UserId, Via,
};

type State = BTreeMap<Bytes, Bytes>;

/// The app: links each event into a chain, keeps the last two links by event, and tells the other room of each link that
/// a client began.
fn handle(state: &State, id: MessageId, via: Via) -> Handled {
    let chain = state.get(&b"chain"[..]).map_or(0, |link| String::from_utf8_lossy(link).parse().unwrap());
    let link =
        id.0.iter().fold(chain, |link: u64, byte| link.wrapping_mul(31).wrapping_add(u64::from(*byte) + 1));
    let text = Bytes::from(link.to_string());
    let event = Bytes::from(format!("events/{id}"));
    let former = state.keys().filter(|key| key.starts_with(b"events/") && **key != event).nth(1);
    let row = |key: Bytes, row| RowWrite { key, row };
    let mut writes = vec![row("chain".into(), Some(text.clone())), row(event, Some(text.clone()))];
    writes.extend(former.map(|key| row(key.clone(), None)));
    let tell = Tell { room: room("b"), event: text.clone(), after_ms: link % 3 };
    Handled {
        writes,
        sends: (link % 4 == 0).then(|| text.clone()).into_iter().collect(),
        tells: (via == Via::Client).then_some(tell).into_iter().collect(),
        answer: Some(text),
        is_private: link % 5 == 0,
    }
}

fn write(state: &mut State, handled: &Handled) {
    for RowWrite { key, row } in &handled.writes {
        match row {
            Some(row) => drop(state.insert(key.clone(), row.clone())),
            None => drop(state.remove(key)),
        }
    }
}

#[derive(Debug, Clone)]
enum Step {
    /// An owner sees the rows as they are.
    Look(usize),
    /// Clients publish these, and an owner runs the app upon what it saw last.
    Publish(usize, BTreeSet<u8>),
    /// An owner finds something told that is due in what it saw last, and publishes it.
    Deliver(usize, Index),
    /// Something proposed is applied, and may be proposed still.
    Apply(Index, bool),
    /// Something proposed is lost.
    Lose(Index),
    /// The room is deleted.
    Delete,
}

fn any_step() -> impl Strategy<Value = Step> {
    let owner = || select(vec![0_usize, 0, 0, 1]);
    prop_oneof![
        8 => owner().prop_map(Step::Look),
        8 => (owner(), prop::collection::btree_set(0..12_u8, 1..3)).prop_map(|(owner, ids)| Step::Publish(owner, ids)),
        4 => (owner(), any::<Index>()).prop_map(|(owner, which)| Step::Deliver(owner, which)),
        12 => (any::<Index>(), prop::bool::weighted(0.2)).prop_map(|(which, again)| Step::Apply(which, again)),
        1 => any::<Index>().prop_map(Step::Lose),
        1 => Just(Step::Delete),
    ]
}

/// A command on its way, and what was told and is delivered when it has an outcome.
#[derive(Clone)]
struct Proposed {
    command: Command,
    delivers: Option<Due>,
}

#[derive(Default)]
struct World {
    rows: MemRows,
    index: u64,
    owners: [MemRows; 2],
    proposed: Vec<Proposed>,
    /// What the first publish of an event was answered, and by which life.
    answers: BTreeMap<(LifeId, MessageId), Bytes>,
    /// Everything that was ever appended, by life.
    logs: BTreeMap<LifeId, (RoomName, Vec<Item>)>,
    stale: usize,
}

impl World {
    fn step(&mut self, step: Step) {
        match step {
            Step::Look(owner) => self.owners[owner] = self.rows.clone(),
            Step::Publish(owner, ids) => {
                let ids: Vec<_> = ids.into_iter().map(|id| MessageId([id; 16])).collect();
                let messages = ids.into_iter().map(|id| (id, Bytes::from_static(b"1"))).collect();
                let command =
                    self.run(owner, &room("a"), None, ("ann".parse().unwrap(), Via::Client), messages);
                self.proposed.push(Proposed { command, delivers: None });
            }
            Step::Deliver(owner, which) => {
                let now = Timestamp(self.index + 1);
                let tells = read::tells(&self.owners[owner], Timestamp(0)..=now, None, usize::MAX).unwrap();
                if !tells.is_empty() {
                    let (due, tell) = tells[which.index(tells.len())].clone();
                    self.deliver(owner, due, tell);
                }
            }
            Step::Apply(which, again) if !self.proposed.is_empty() => {
                let which = which.index(self.proposed.len());
                let proposed = match again {
                    true => self.proposed[which].clone(),
                    false => self.proposed.remove(which),
                };
                self.apply(proposed);
            }
            Step::Lose(which) if !self.proposed.is_empty() => {
                self.proposed.remove(which.index(self.proposed.len()));
            }
            Step::Apply(..) | Step::Lose(_) => {}
            Step::Delete => {
                let command = Command::Delete(Delete { room: room("a"), life: None });
                self.apply(Proposed { command, delivers: None });
            }
        }
    }

    fn deliver(&mut self, owner: usize, due: Due, tell: TellRow) {
        let life = (tell.via() == Via::Timer).then_some(due.life);
        let sender = (UserId::from(&tell.from), tell.via());
        let command = self.run(owner, &tell.to, life, sender, vec![(tell.id, tell.event)]);
        self.proposed.push(Proposed { command, delivers: Some(due) });
    }

    /// Runs the app upon what the owner saw last.
    fn run(
        &self,
        owner: usize,
        name: &RoomName,
        life: Option<LifeId>,
        (from, via): (UserId, Via),
        messages: Vec<(MessageId, Bytes)>,
    ) -> Command {
        let seen = &self.owners[owner];
        let info = read::room(seen, name).unwrap();
        let mut state = info.as_ref().map_or_else(State::new, |info| rows(seen, info.life));
        let handled = messages.iter().map(|(id, _)| {
            let handled = handle(&state, *id, via);
            write(&mut state, &handled);
            handled
        });
        let handled = handled.collect();
        let ran = Ran {
            grants: Vec::new(),
            is_refusal: false,
            upon: info.map(|info| (info.life, info.next)),
            app: "chain".parse().unwrap(),
            version: AppVersion(1),
            time: Timestamp(self.index),
            seed: [self.index as u8; 16],
            limits: AppLimits::default(),
            upgrade: vec![],
            handled,
        };
        let new =
            |(id, bytes)| NewMessage { id, sent: None, payload: Payload { kind: PayloadKind::Json, bytes } };
        Command::Publish(Publish {
            room: name.clone(),
            life,
            from,
            messages: messages.into_iter().map(new).collect(),
            expect: None,
            create: Some(RoomOptions::default()),
            placed: false,
            via,
            is_exempt: false,
            ran: Some(Box::new(ran)),
        })
    }

    fn apply(&mut self, Proposed { command, delivers }: Proposed) {
        let ids: Vec<_> = match &command {
            Command::Publish(publish) => publish.messages.iter().map(|new| new.id).collect(),
            _ => vec![],
        };
        match self.apply_one(command) {
            Outcome::Published { life, answers, duplicates, .. } => {
                assert_eq!(answers.len(), ids.len(), "this app answers always");
                for ((id, answer), duplicate) in ids.into_iter().zip(answers).zip(duplicates) {
                    let first = self.answers.entry((life, id)).or_insert_with(|| {
                        assert!(!duplicate, "{id} was never answered before");
                        answer.clone().unwrap()
                    });
                    assert_eq!(Some(&*first), answer.as_ref());
                }
            }
            // It is run again, some time.
            Outcome::Refused(Refusal::Stale { .. }) => {
                self.stale += 1;
                return;
            }
            Outcome::Refused(Refusal::PartlyKnown(_) | Refusal::NotFound) | Outcome::Deleted { .. } => {}
            other => panic!("{other:?}"),
        }
        if let Some(due) = delivers {
            self.apply_one(Command::Sweep(vec![due]));
        }
    }

    fn apply_one(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let at = LogPosition { epoch: Epoch(1), index: LogIndex(self.index) };
        let batch = Batch {
            time: Timestamp(self.index),
            quotas: Quotas::NONE,
            rules: Rules::Format3,
            commands: vec![command],
        };
        let mut applier = Applier::new(&self.rows, ShardId(0), ShardCount::new(1).unwrap());
        let mut effects = Vec::new();
        let outcome = applier.apply(at, batch, &mut effects).unwrap().remove(0);
        let writes = applier.into_writes();
        self.rows.apply_writes(&writes);
        for effect in effects {
            if let Effect::Appended { room, life, items } = effect {
                self.logs.entry(life).or_insert_with(|| (room, vec![])).1.extend_from_slice(&items);
            }
        }
        outcome
    }

    /// Delivers all that was told, by an owner that sees the rows as they are.
    fn settle(&mut self) {
        self.index += 10;
        loop {
            self.step(Step::Look(0));
            let mut tells = read::tells(&self.rows, Timestamp(0)..=Timestamp(u64::MAX), None, 1).unwrap();
            let Some((due, tell)) = tells.pop() else { return };
            self.deliver(0, due, tell);
            let last = self.proposed.pop().unwrap();
            self.apply(last);
        }
    }
}

fn room(name: &str) -> RoomName {
    name.parse().unwrap()
}

fn rows(of: &MemRows, life: LifeId) -> State {
    read::app_rows(of, life, AppRange::default(), usize::MAX, usize::MAX).unwrap().into_iter().collect()
}

/// What the app makes of a log, and what it tells: message ids do not matter.
fn fold(name: &RoomName, log: &[Item]) -> (State, Vec<Bytes>) {
    let (mut state, mut told, mut sent) = (State::new(), Vec::new(), Vec::new());
    for item in log {
        if item.via == Via::Room && item.from == UserId::from(name) {
            sent.push(item.payload.bytes.clone());
            continue;
        }
        let handled = handle(&state, item.id, item.via);
        write(&mut state, &handled);
        assert_eq!(handled.is_private, item.payload.kind == PayloadKind::Withheld);
        told.extend(handled.tells.into_iter().map(|tell| tell.event));
        sent.extend(handled.sends.into_iter().map(|text| [b"expect ", &text[..]].concat().into()));
    }
    // Each send of an event has its message.
    let (expected, found): (Vec<_>, Vec<_>) = sent.into_iter().partition(|text| text.starts_with(b"expect "));
    assert_eq!(expected.iter().map(|text| text.slice(7..)).collect::<Vec<_>>(), found);
    (state, told)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn room_is_the_fold_of_its_log_whatever_owners_guess(steps in vec(any_step(), 0..80)) {
        let mut world = World::default();
        steps.into_iter().for_each(|step| world.step(step));
        world.settle();

        let (mut told, mut arrived) = (Vec::new(), Vec::new());
        for (life, (name, log)) in &world.logs {
            let dense = (1..).map(Offset).zip(log).all(|(offset, item)| item.offset == offset);
            prop_assert!(dense, "{:?}", log);
            let ids: BTreeSet<_> = log.iter().map(|item| item.id).collect();
            prop_assert_eq!(ids.len(), log.len(), "an event stands twice in the log");
            let (state, tells) = fold(name, log);
            told.extend(tells);
            if *name == room("b") {
                let events = log.iter().filter(|item| item.from == UserId::from(&room("a")));
                arrived.extend(events.map(|item| item.id));
            }
            match read::life(&world.rows, *life).unwrap() {
                Some(_) => prop_assert_eq!(rows(&world.rows, *life), state),
                None => prop_assert_eq!(rows(&world.rows, *life), State::new()),
            }
        }
        // Whatever was told by an event has arrived once, also from rooms that are gone.
        prop_assert_eq!(told.len(), arrived.len());
        prop_assert_eq!(arrived.iter().collect::<BTreeSet<_>>().len(), arrived.len());
    }
}

/// Else the property above would show little.
#[test]
fn owners_guess_wrong_often() {
    use proptest::strategy::ValueTree;
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let (mut stale, mut answered, mut told) = (0, 0, 0);
    for _ in 0..200 {
        let mut world = World::default();
        let steps = vec(any_step(), 0..80).new_tree(&mut runner).unwrap().current();
        steps.into_iter().for_each(|step| world.step(step));
        stale += world.stale;
        world.settle();
        answered += world.answers.len();
        told += world
            .logs
            .values()
            .filter(|(name, _)| *name == room("b"))
            .map(|(_, log)| log.len())
            .sum::<usize>();
    }
    assert!(stale > 200 && answered > 200 && told > 200, "{stale} stale, {answered} answered, {told} told");
}
