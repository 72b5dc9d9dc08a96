//! The steps of an import, as a shard applies them.

use roomkeeper_room::restore::RestoreTag;
use roomkeeper_room::transfer::IMPORT_IDLE_MS;
use roomkeeper_room::{
    CURSOR_IDLE_MS, Command, Create, Delete, Hold, HoldRef, MemRows, NewMessage, Outcome, Payload,
    PayloadKind, Publish, Refusal, RoomOptions, Rules, Tree, Write, read,
};
use roomkeeper_types::{
    Attributes, ClusterId, Epoch, ItemKind, MessageId, Offset, StreamStep, Timestamp, Via,
};

use crate::shard::{Shard, command};
use crate::{ROOM, VERSION_1, with_access};

const WITH_GRANTS: &str = include_str!("with-grants.jsonl");

fn message(n: u8) -> NewMessage {
    let payload = Payload { kind: PayloadKind::Json, bytes: format!("[\n{n}]").into() };
    NewMessage { id: MessageId([n; 16]), sent: None, payload }
}

fn publish(room: &str, n: u8) -> Command {
    let (room, from, messages) = (room.parse().unwrap(), "ann".parse().unwrap(), vec![message(n)]);
    let (life, expect, create, ran) = (None, None, None, None);
    Command::Publish(Publish {
        room,
        life,
        from,
        messages,
        expect,
        create,
        placed: false,
        via: Via::Client,
        is_exempt: false,
        ran,
    })
}

fn delete(room: &str) -> Command {
    Command::Delete(Delete { room: room.parse().unwrap(), life: None })
}

/// A shard whose room `chat` has had the messages 1 to 7, and holds message 8.
fn with_chat(options: RoomOptions) -> Shard {
    let (mut shard, room, from) = (Shard::new(), || "chat".parse().unwrap(), || "ann".parse().unwrap());
    let create = Create { room: room(), from: from(), exclusive: true, options, placed: false, app: None };
    let messages = vec![message(8)];
    let hold =
        Hold { room: room(), life: None, from: from(), messages, hold_ms: 50, create: None, placed: false };
    shard.run(
        [Command::Create(create), Command::Hold(hold)]
            .into_iter()
            .chain((1..=7).map(|n| publish("chat", n)))
            .collect(),
    );
    shard
}

fn steps(shard: &Shard, export: &str, replace: bool) -> Vec<Command> {
    shard.steps(ROOM, export, replace).unwrap().into_iter().map(|(_, step)| step).collect()
}

#[test]
fn copy_has_the_hash_of_its_original() {
    let mut shard = with_chat(RoomOptions::default());
    shard.import("copy", &shard.export("chat"), false).unwrap();
    let [chat, copy] = ["chat", "copy"].map(|room| shard.room(room).unwrap());
    assert_eq!((chat.hash, chat.bytes, chat.created), (copy.hash, copy.bytes, copy.created));
    assert_ne!(chat.life, copy.life);
}

#[test]
fn stream_continues_in_a_copy() {
    let step = |room, n, step, target: Option<u8>| {
        let Command::Publish(mut publish) = publish(room, n) else { unreachable!() };
        let attributes =
            Attributes::of_message(target.map(|n| MessageId([n; 16])), false).in_stream(Some(step));
        publish.messages[0].payload = Payload::with(&attributes, message(n).payload);
        Command::Publish(publish)
    };
    let mut shard = with_chat(RoomOptions::default());
    shard.apply(step("chat", 20, StreamStep::Open, None));
    shard.apply(step("chat", 21, StreamStep::Part, Some(20)));
    shard.import("copy", &shard.export("chat"), false).unwrap();
    shard.apply(step("copy", 22, StreamStep::End, Some(20)));
    assert_eq!(shard.room("copy").unwrap().relations.parts, 2);
}

#[test]
fn grants_and_edits_of_a_copy_work_as_those_of_its_original() {
    let mut shard = Shard::new();
    shard.import("team", WITH_GRANTS, false).unwrap();
    assert_eq!(shard.export("team"), WITH_GRANTS.replacen(r#""version":1"#, r#""version":3"#, 1));
    shard.sweep_after(0);
    let (team, bob) = (shard.room("team").unwrap(), "bob".parse().unwrap());
    let grant = read::grant(&shard.rows, team.life, &bob).unwrap().unwrap();
    assert_eq!((grant.since.offset(), read::backlog(&shard.rows, &team, Offset(0)).unwrap()), (Offset(3), 2));
    let listed = read::granted_names(&shard.rows, &bob, read::NameRange::default(), (9, 9), |_, _| Ok(true));
    assert_eq!((listed.unwrap().found.len(), shard.outbox().len()), (1, 2));

    // Message 1 was redacted.
    assert!(
        matches!(shard.apply(publish("team", 1)), Outcome::Published { duplicates, .. } if duplicates[..] == [true])
    );
    let Command::Publish(mut redact) = publish("team", 9) else { unreachable!() };
    let attributes = Attributes::of_target(ItemKind::Redaction, MessageId([2; 16]));
    redact.messages[0].payload = Payload::with(&attributes, Payload::withheld());
    shard.apply(Command::Publish(redact));
    assert!(!shard.export("team").contains("text"));

    for (right, wrong) in [
        (r#""kind":"edit""#, r#""kind":"grant""#),
        (r#""since":3"#, r#""since":9"#),
        (r#""manage""#, r#""own""#),
    ] {
        assert!(shard.import("other", &WITH_GRANTS.replace(right, wrong), false).is_err(), "{wrong}");
    }
}

#[test]
fn trimmed_room_keeps_its_offsets_ids_holds_and_tree_in_a_shard_with_a_lower_epoch() {
    let options = RoomOptions { retain_messages: Some(2), proofs: true, ..RoomOptions::default() };
    let (old, mut new) = (with_chat(options), Shard::new());
    new.epoch = 1;
    new.import("copy", &old.export("chat"), false).unwrap();
    let life = new.room("copy").unwrap().life;
    for n in [1, 7] {
        let (offsets, duplicates) = (vec![Offset(n.into())], vec![true]);
        let duplicate = Outcome::Published {
            life,
            epoch: Epoch(1),
            offsets: offsets.into(),
            duplicates: duplicates.into(),
            answers: Vec::new(),
        };
        assert_eq!(new.apply(publish("copy", n)), duplicate);
    }
    let (room, from) = ("copy".parse().unwrap(), "ann".parse().unwrap());
    let confirmed = new.apply(Command::Confirm(HoldRef { room, life: None, from, ids: vec![message(8).id] }));
    assert_eq!(confirmed, Outcome::Confirmed { life, epoch: Epoch(1), offsets: vec![Offset(8)] });
    let root = |shard: &Shard, room, size| {
        Tree::new(&shard.rows, shard.room(room).unwrap().life, size).root().unwrap()
    };
    assert_eq!(root(&new, "copy", 5), root(&old, "chat", 5));
    // The kept messages are proven under their new room and life.
    assert_ne!(root(&new, "copy", 7), root(&old, "chat", 7));
}

#[test]
fn rows_do_not_depend_on_how_steps_are_cut_into_runs_or_repeated() {
    let mut first = Shard::new();
    first.import(ROOM, VERSION_1, false).unwrap();
    let (steps, mut rows) = (steps(&first, VERSION_1, true), Vec::new());
    let (begin, rest) = steps.split_at(1);
    let twice = begin.iter().chain(rest.iter().flat_map(|step| [step, step])).cloned().collect::<Vec<_>>();
    for (steps, len) in [(&steps, 1), (&steps, 3), (&steps, 100), (&twice, 1), (&twice, 100)] {
        let mut shard = first.clone();
        let outcomes: Vec<_> = steps.chunks(len).flat_map(|run| shard.run(run.to_vec())).collect();
        assert!(
            outcomes.iter().all(|outcome| *outcome == Outcome::Staged { life: first.next_life() }),
            "{outcomes:?}"
        );
        rows.push(shard.rows);
    }
    assert!(rows.iter().all(|other| *other == rows[0]));
}

#[test]
fn existing_room_stays_whole_until_the_last_step_replaces_it() {
    let mut shard = with_chat(RoomOptions::default());
    let before = shard.export("chat");
    assert_eq!(shard.import("chat", VERSION_1, false).unwrap_err(), "the room exists already");
    assert!(
        shard
            .import("chat", &VERSION_1.replace(r#""phone","offset":4"#, r#""phone","offset":8"#), true)
            .is_err()
    );
    assert_eq!(shard.export("chat"), before);
    shard.import("chat", VERSION_1, true).unwrap();
    assert_eq!(shard.export("chat"), with_access(VERSION_1).replacen(ROOM, "chat", 1));

    // Every counter is right, so everything can be swept and deleted.
    shard.sweep_after(CURSOR_IDLE_MS);
    shard.apply(Command::Sweep(shard.outbox().into_iter().map(|(due, _)| due).collect()));
    assert_eq!(shard.room("chat").unwrap().app.unwrap().bytes, r#"scores bob{"points":3}"#.len() as u64);
    shard.apply(delete("chat"));
    assert_eq!(shard.rows, MemRows::default());
}

#[test]
fn room_that_is_created_during_an_import_wins() {
    let mut shard = Shard::new();
    let mut steps = steps(&shard, VERSION_1, false);
    let finish = steps.pop().unwrap();
    shard.run(steps);
    shard.import(ROOM, VERSION_1, false).unwrap();
    assert_eq!(shard.apply(finish), Outcome::Refused(Refusal::AlreadyExists));
}

#[test]
fn unfinished_import_is_invisible_and_swept_also_after_a_restore() {
    let mut shard = Shard::new();
    let mut steps = steps(&shard, VERSION_1, false);
    let finish = steps.pop().unwrap();
    shard.run(steps);
    shard.sweep_after(IMPORT_IDLE_MS - 1);
    assert_eq!((shard.room(ROOM), shard.outbox()), (None, Vec::new()));

    // Its hold ran out meanwhile, and is still dropped.
    let mut finished = shard.clone();
    finished.apply(finish.clone());
    finished.sweep_after(IMPORT_IDLE_MS);
    assert_eq!(read::holds(&finished.rows, finished.room(ROOM).unwrap().life, None, 0).unwrap(), []);

    let (mut restored, tag) = (shard.clone(), RestoreTag::of(ClusterId(1u128.to_be_bytes())));
    let rows = shard.rows.iter().map(|(key, value)| tag.row(key.clone(), value.clone()).unwrap());
    restored.rows = MemRows::default();
    restored.rows.apply_writes(&rows.map(|(key, value)| Write::Put(key, value)).collect::<Vec<_>>());
    for mut shard in [shard, restored] {
        shard.sweep_after(1);
        assert!(matches!(shard.apply(finish.clone()), Outcome::Refused(Refusal::Malformed(_))));
        shard.sweep_after(CURSOR_IDLE_MS);
        assert_eq!(shard.rows, MemRows::default());
    }
}

#[test]
fn many_overdue_timers_reach_the_outbox_in_order_unless_they_fired_already() {
    let timer = |id: u32| {
        format!(r#"{{"timer":{{"id":"00000000-0000-0000-0000-{id:012x}","at":1,"event":{id}}}}}"#) + "\n"
    };
    // The room has a message with the id 7.
    let timers: String = [7].into_iter().chain(100..2_600).map(timer).collect();
    let export =
        VERSION_1.replace(r#"{"end":{"records":18"#, &format!(r#"{timers}{{"end":{{"records":2519"#));
    let mut shard = Shard::new();
    shard.run(steps(&shard, &export, false));
    assert_eq!(shard.outbox().len(), 1_000);

    let mut deleted = shard.clone();
    deleted.apply(delete(ROOM));
    deleted.sweep_after(CURSOR_IDLE_MS);
    assert_eq!(deleted.rows.iter().count(), 1_000);

    shard.sweep_after(1);
    let events: Vec<_> = shard.outbox().into_iter().map(|(_, tell)| tell.event).collect();
    let expected = (100..2_600).map(|id| id.to_string()).chain([r#"{"type":"close"}"#.to_owned()]);
    assert_eq!(events, expected.collect::<Vec<_>>());
}

#[test]
fn damaged_step_stops_no_replica_and_leaves_other_rooms_alone() {
    let start = with_chat(RoomOptions::default());
    let (steps, chat) = (steps(&start, VERSION_1, false), start.export("chat"));
    for (place, step) in steps.iter().enumerate() {
        let Command::Import(import) = step else { unreachable!() };
        for at in 0..import.step.len() {
            let (mut bytes, mut steps, mut shard) = (import.step.to_vec(), steps.clone(), start.clone());
            bytes[at] ^= if at % 2 == 0 { 0x01 } else { 0x80 };
            steps[place] = command(ROOM, bytes.into());
            shard.run(steps);
            assert_eq!(shard.export("chat"), chat);
            shard.sweep_after(CURSOR_IDLE_MS);
            shard.run(vec![publish(ROOM, 9), delete(ROOM)]);
        }
    }
}

#[test]
fn steps_have_these_bytes() {
    let steps = steps(&Shard::new(), VERSION_1, true);
    let hex = |step: Command| {
        let batch = roomkeeper_room::Batch {
            time: Timestamp(0),
            quotas: Default::default(),
            rules: Rules::Format6,
            commands: vec![step],
        };
        let bytes = batch.encode().slice(roomkeeper_room::Batch::HEADER_LEN..);
        bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n"
    };
    assert_eq!(steps.into_iter().map(hex).collect::<String>(), include_str!("steps.hex"));
}
