//! The work of a command and of an entry is bounded. The gateway's tests have the table of the clients' commands.

use roomkeeper_room::{Hold, HoldRef, PARTS_MAX, RowsError, SetOptions};
use roomkeeper_types::OptionsChange;

use super::*;

const FIRST_ID: u32 = 100_000;

/// Ann has streams 1 to `count`, each with `parts` parts. All parts follow all streams.
fn with_streams(count: u32, parts: usize) -> Shard {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    shard.ok(together((1..=count).map(|stream| open("ann", stream))));
    let mut ids = FIRST_ID..;
    for stream in 1..=count {
        let numbers = ids.by_ref().take(parts);
        shard.ok(together(numbers.map(|number| part("ann", number, stream, StreamStep::Part, "secret"))));
    }
    shard
}

fn in_room(name: &str, command: Command) -> Command {
    let Command::Publish(publish) = command else { panic!("{command:?}") };
    Command::Publish(Publish { room: name.parse().unwrap(), create: Some(RoomOptions::default()), ..publish })
}

/// Applies one entry, and keeps none of its writes.
fn try_entry(
    shard: &Shard,
    commands: Vec<Command>,
    units_max: Option<u64>,
) -> Result<Vec<Outcome>, RowsError> {
    let batch = Batch { time: Timestamp(shard.index), quotas: Quotas::NONE, rules: shard.rules, commands };
    let at = LogPosition { epoch: Epoch(1), index: LogIndex(shard.index + 1) };
    let applier = Applier::new(&shard.rows, ShardId(0), ShardCount::new(1).unwrap());
    applier.giving_up_after(units_max).apply(at, batch, &mut Vec::new())
}

fn deferred(shard: &Shard, commands: Vec<Command>) -> Vec<bool> {
    try_entry(shard, commands, None).unwrap().iter().map(|outcome| *outcome == Outcome::Deferred).collect()
}

#[test]
fn entry_defers_an_expensive_sender_and_its_rooms_but_no_others() {
    let mut shard = with_streams(2, 600);
    let commands = vec![
        redact("ann", 3, 1),
        say("bob", 4, "not behind a deferred command"),
        redact("ann", 5, 2),
        say("bob", 6, "behind one"),
        in_room("other", say("bob", 7, "elsewhere")),
        in_room("third", say("ann", 8, "elsewhere")),
    ];
    assert_eq!(deferred(&shard, commands.clone()), [false, false, true, true, false, true]);
    shard.rules = Rules::Format4;
    assert_eq!(deferred(&shard, commands), [false; 6]);
}

#[test]
fn entry_defers_everything_after_four_expensive_senders() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    let users = ["u1", "u2", "u3", "u4", "u5"];
    for (stream, from) in (1_u32..).zip(users) {
        let parts =
            (stream * FIRST_ID..).take(600).map(|number| part(from, number, stream, StreamStep::Part, "x"));
        shard.ok(together([open(from, stream)].into_iter().chain(parts)));
    }
    let mut commands: Vec<_> =
        (1..).zip(users).map(|(stream, from)| redact(from, 10 + stream, stream)).collect();
    commands.push(in_room("other", say("bob", 20, "elsewhere")));
    assert_eq!(deferred(&shard, commands), [false, false, false, false, true, true]);
}

#[test]
fn ordinary_commands_are_neither_deferred_nor_charged() {
    let options = RoomOptions { retain_messages: Some(10), ..RoomOptions::default() };
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(options) };
    let answer = |n: u32| together([open("ann", 2 * n), part("ann", 2 * n + 1, 2 * n, StreamStep::End, "x")]);
    let commands: Vec<_> = (1..2_000).map(answer).collect();
    assert!(!deferred(&shard, commands.clone()).contains(&true));
    shard.run(&commands);
    assert!(!shard.effects.iter().any(|effect| matches!(effect, Effect::Worked { .. })));
}

/// Replicas cut entries into runs differently, and must defer the same commands.
#[test]
fn work_does_not_depend_on_what_the_run_has_in_memory() {
    let (room, from) = (room(), user("ann"));
    let Command::Publish(held) = together((200..300).map(|number| say("ann", number, "held"))) else {
        panic!()
    };
    let ids = held.messages.iter().map(|new| new.id).collect();
    let messages = held.messages;
    let commands = [
        together(
            [open("ann", 1)].into_iter().chain((2..100).map(|n| part("ann", n, 1, StreamStep::Part, "x"))),
        ),
        Command::Hold(Hold {
            room: room.clone(),
            life: None,
            from: from.clone(),
            messages,
            hold_ms: 1_000,
            create: None,
            placed: false,
        }),
        Command::Confirm(HoldRef { room, life: None, from, ids }),
        redact("ann", 100, 1),
    ];
    let mut whole = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    let mut cut = whole.clone();
    whole.run(&commands);
    commands.chunks(1).for_each(|run| drop(cut.run(run)));
    assert_eq!(whole.effects, cut.effects);
    let worked = whole.effects.iter().filter_map(|effect| match effect {
        Effect::Worked { units, .. } => Some(*units),
        _ => None,
    });
    assert_eq!(worked.collect::<Vec<_>>(), [84, 179], "entries of format 5 depend on these counts");
}

#[test]
fn run_gives_up_after_its_limit_in_every_format() {
    let mut shard = with_streams(1, 100);
    for rules in [Rules::Format4, Rules::Format5] {
        shard.rules = rules;
        assert!(matches!(
            try_entry(&shard, vec![redact("ann", 2, 1)], Some(150)),
            Err(RowsError::NotInMemory)
        ));
        try_entry(&shard, vec![redact("ann", 2, 1)], Some(300)).unwrap();
    }
    // Format 4 walks the parts for each repetition, although it finds them in memory.
    shard.rules = Rules::Format4;
    let repeated = try_entry(&shard, vec![redact("ann", 2, 1), redact("ann", 3, 1)], Some(300));
    assert!(matches!(repeated, Err(RowsError::NotInMemory)));
}

#[test]
fn erasure_of_long_streams_takes_a_command_for_each() {
    let mut shard = with_streams(2, PARTS_MAX);
    let step = erase(shard.info().life, "ann", 9);
    let Outcome::PartlyErased { messages, rest } = shard.ok(Command::Erase(step)) else {
        panic!("it is done")
    };
    assert_eq!((messages, rest.offsets[0]), (PARTS_MAX as u64 + 1, Offset(2)));
    let Outcome::PartlyErased { rest, .. } = shard.ok(Command::Erase(*rest)) else { panic!("it is done") };
    assert!(!shard.items().iter().any(|item| kind(item) == ItemKind::Erasure));
    assert_eq!(shard.ok(Command::Erase(*rest)), Outcome::Erased { messages: 0 });
    assert!(!shard.stores("secret"));
    assert_eq!(kind(shard.items().last().unwrap()), ItemKind::Erasure);
}

#[test]
fn large_messages_are_trimmed_by_several_commands() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    let large = json(&"x".repeat(1 << 20));
    shard.ok(together((1..=20).map(|number| publish("ann", number, large.clone()))));
    let mut change = OptionsChange::default();
    change.retain_messages = Some(Some(1));
    shard.ok(Command::SetOptions(SetOptions { room: room(), life: None, change }));
    assert_eq!(shard.info().messages, 12);
    assert_eq!((shard.sweep(), shard.info().messages), (2, 1));
}

/// An owner whose clock has jumped proposes no sweep, but still accepts new options.
#[test]
fn new_options_leave_old_messages_to_a_sweep() {
    for (rules, kept) in [(Rules::Format4, 0), (Rules::Format5, 1)] {
        let mut shard = Shard { rules, ..Shard::with(RoomOptions::default()) };
        shard.ok(publish("ann", 1, json("old")));
        let mut change = OptionsChange::default();
        change.retain_ms = Some(Some(1));
        shard.ok(Command::SetOptions(SetOptions { room: room(), life: None, change }));
        assert_eq!(shard.info().messages, kept);
        shard.sweep();
        assert_eq!(shard.info().messages, 0);
    }
}
