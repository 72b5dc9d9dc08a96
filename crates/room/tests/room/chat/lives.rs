use roomkeeper_room::lineage::original_life;
use roomkeeper_room::restore::RestoreTag;
use roomkeeper_types::{ClusterId, Life};

use super::*;

fn cluster(number: u128) -> ClusterId {
    ClusterId(number.to_be_bytes())
}

pub(super) fn restored(backup: &Shard, number: u128) -> Shard {
    let tag = RestoreTag::of(cluster(number));
    let mut rows = MemRows::default();
    for (key, value) in backup.rows.iter() {
        let (key, value) = tag.row(key.clone(), value.clone()).unwrap();
        rows.apply_writes(&[Write::Put(key, value)]);
    }
    tag.record_lineages(&rows.clone(), |writes| {
        rows.apply_writes(writes);
        Ok(())
    })
    .unwrap();
    Shard { rows, ..backup.clone() }
}

fn life(shard: &Shard) -> Life {
    read::describe(&shard.rows, &shard.info()).unwrap()
}

fn message(number: u32, life: Option<LifeId>) -> Command {
    let Command::Publish(publish) = say("ann", number, "hello") else { unreachable!() };
    Command::Publish(Publish { life, create: Some(RoomOptions::default()), ..publish })
}

#[test]
fn life_depends_on_the_cluster_and_the_time_from_format_4_on() {
    let created = |number, time, rules| {
        let rows = MemRows::default();
        let mut applier =
            Applier::new(&rows, ShardId(0), ShardCount::new(1).unwrap()).in_cluster(cluster(number));
        let batch =
            Batch { time: Timestamp(time), quotas: Quotas::NONE, rules, commands: vec![create(granted())] };
        applier.apply(LogPosition { epoch: Epoch(1), index: LogIndex(2) }, batch, &mut Vec::new()).unwrap()
    };
    assert_ne!(created(1, 5, Rules::Format4), created(2, 5, Rules::Format4));
    assert_ne!(created(1, 5, Rules::Format4), created(1, 6, Rules::Format4));
    assert_eq!(
        created(1, 5, Rules::Format3),
        [Outcome::Created { life: "0-2-0".parse().unwrap(), existed: false }]
    );
}

#[test]
fn each_restore_has_another_life_that_continues_the_backup() {
    let mut original = Shard::with(RoomOptions::default());
    original.ok(message(1, None));
    let mut first = restored(&original, 1);
    first.ok(message(2, None));
    let mut second = restored(&first, 2);
    assert_eq!(life(&second).shares_with(first.info().life), Some(Offset(3)));
    assert_eq!(life(&second).shares_with(original.info().life), Some(Offset(2)));
    assert_eq!(life(&restored(&original, 4)).continues(&life(&first)), Some(Offset(2)));
    assert_eq!(original_life(&second.rows, second.info().life).unwrap(), original.info().life);
    second.ok(delete());
    assert_eq!(second.rows, MemRows::default());
}

#[test]
fn publish_to_a_former_life_is_a_duplicate_only_in_the_shared_history() {
    let mut original = Shard::with(RoomOptions::default());
    original.ok(message(1, None));
    let former = Some(original.info().life);
    let mut shard = restored(&original, 1);
    shard.ok(message(2, None));
    assert!(
        matches!(shard.ok(message(1, former)), Outcome::Published { duplicates, .. } if duplicates[..] == [true])
    );
    for command in [message(2, former), message(3, former), message(1, Some(LifeId::NONE))] {
        assert!(matches!(shard.refusal(command), Refusal::Recreated { .. }));
    }
}

#[test]
fn deleted_private_room_returns_as_an_open_one_only_by_create() {
    let mut shard = Shard { rules: Rules::Format4, ..Shard::with(granted()) };
    shard.ok(delete());
    let Command::Create(open) = create(RoomOptions::default()) else { unreachable!() };
    for command in [message(1, None), Command::Create(Create { exclusive: false, ..open.clone() })] {
        assert_eq!(shard.refusal(command), Refusal::WasPrivate);
    }
    shard.ok(Command::Create(open));
    shard.ok(delete());
    shard.ok(message(1, None));
}

#[test]
fn deleted_private_room_returns_by_a_join_only_for_its_creator() {
    let mut shard = Shard { rules: Rules::Format4, ..Shard::with(granted()) };
    shard.ok(delete());
    let Command::Create(explicit) = create(granted()) else { unreachable!() };
    let by_creator = Create { exclusive: false, ..explicit };
    let by_member = Create { from: "member".parse().unwrap(), ..by_creator.clone() };
    assert_eq!(shard.refusal(Command::Create(by_member)), Refusal::WasPrivate);
    shard.ok(Command::Create(by_creator));
}
