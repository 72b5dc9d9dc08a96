//! The digests that entries carry, and the rolling hash over them.

use roomkeeper_room::hash::Digest;
use roomkeeper_room::{CommandError, Ran, RoomHash};
use roomkeeper_types::{AppLimits, AppVersion, Handled};

use super::*;

fn shard_of(rules: Rules) -> Shard {
    Shard { rules, ..Shard::with(RoomOptions::default()) }
}

fn indexed_part(number: u32) -> Command {
    let attributes = Attributes::of_message(Some(id(2)), true).in_stream(Some(StreamStep::Part));
    publish("ann", number, Payload::with(&attributes.at_part_index(Some(0)), json("x")))
}

fn private_input(shard: &Shard, text: &str) -> Command {
    let Command::Publish(publish) = say("ann", 9, text) else { unreachable!() };
    let ran = Ran {
        upon: Some((shard.info().life, shard.info().next)),
        app: "chat".parse().unwrap(),
        version: AppVersion(1),
        time: Timestamp(0),
        seed: [7; 16],
        limits: AppLimits::default(),
        upgrade: Vec::new(),
        handled: vec![Handled { is_private: true, ..Handled::default() }],
        grants: Vec::new(),
        is_refusal: false,
    };
    Command::Publish(Publish { ran: Some(Box::new(ran)), ..publish })
}

fn entry(commands: Vec<Command>) -> Batch {
    Batch { time: Timestamp(5), quotas: Quotas::NONE, rules: Rules::Format7, commands }
}

fn apply(shard: &mut Shard, entry: Vec<u8>) -> Vec<Outcome> {
    let mut applier = Applier::new(&shard.rows, ShardId(0), ShardCount::new(1).unwrap());
    let at = LogPosition { epoch: Epoch(1), index: LogIndex(5) };
    let outcomes = applier.apply_stored(at, StoredBatch::decode(entry.into()).unwrap(), &mut Vec::new());
    let writes = applier.into_writes();
    shard.rows.apply_writes(&writes);
    outcomes.unwrap()
}

#[test]
fn rolling_hash_covers_the_digests_of_the_stored_items() {
    let mut shard = shard_of(Rules::Format7);
    let refused = Command::Publish(match say("bob", 7, "late") {
        Command::Publish(publish) => Publish { expect: Some(Offset(99)), ..publish },
        _ => unreachable!(),
    });
    let commands = vec![refused, together([say("ann", 1, "a"), open("ann", 2)]), indexed_part(3)];
    apply(&mut shard, entry(commands).encode().to_vec());
    // Its digest would let a reader of the hash confirm a guess.
    shard.ok(private_input(&shard, "secret"));

    let items = shard.items();
    assert_eq!(items.len(), 4);
    let expected = items.iter().fold(RoomHash::default(), |hash, item| {
        hash.append_digest(item, Digest::of_stored((&item.from, item.via), &item.payload))
    });
    assert_eq!(shard.info().hash, expected);
}

#[test]
fn retry_is_a_duplicate_after_the_upgrade_and_other_data_a_conflict() {
    let mut shard = shard_of(Rules::Format6);
    let mut commands = vec![say("ann", 1, "a"), open("ann", 2), indexed_part(3)];
    shard.run(&commands);
    commands.push(private_input(&shard, "secret"));
    shard.ok(commands[3].clone());

    shard.rules = Rules::Format7;
    for outcome in shard.run(&commands) {
        assert!(matches!(&outcome, Outcome::Published { duplicates, .. } if duplicates[..] == [true]));
    }
    assert!(matches!(shard.refusal(say("ann", 1, "b")), Refusal::IdReused(_)));
}

#[test]
fn replica_does_not_hash_the_data_again() {
    let intact = entry(vec![say("ann", 1, "aaaa")]).encode().to_vec();
    let mut changed = intact.clone();
    changed[intact.windows(4).position(|part| part == b"aaaa").unwrap()] = b'b';
    let unreadable = CommandError::Unreadable("a digest is not that of its message");
    assert_eq!(Batch::decode(changed.clone().into()), Err(unreadable));

    let [one, other] = [intact, changed].map(|entry| {
        let mut shard = shard_of(Rules::Format7);
        apply(&mut shard, entry);
        shard
    });
    assert_eq!(one.info().hash, other.info().hash);
    // The replicas' verification compares these.
    assert_ne!(one.rows, other.rows);
}
