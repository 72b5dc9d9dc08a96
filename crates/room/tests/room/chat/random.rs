//! Any sequence of changes keeps the counters and indexes true to the items, however it is cut into runs.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use roomkeeper_room::Table;

use super::*;

const USERS: [&str; 4] = ["ann", "bob", "eve", "backend"];

/// Command `n` has the id `n`, and its content names the message that it belongs to.
fn commands(life: LifeId, steps: &[(u8, usize, usize, u32)]) -> Vec<Command> {
    let command = |(n, &(what, from, to, back)): (u32, &(u8, usize, usize, u32))| {
        let (from, to, target) = (USERS[from], USERS[to], n.saturating_sub(back));
        match what {
            0..4 => say(from, n, &format!("<{n}>")),
            4 => react(from, n, target),
            5..9 => edit(from, n, target, &format!("<{target}>")),
            9..11 => redact(from, n, target),
            11..13 => grant("backend", n, to, Actions::MEMBER, Some(Since::Now)),
            13 => grant(from, n, to, Actions::ALL, None),
            14 => revoke(from, n, to),
            _ => Command::Erase(erase(life, to, n)),
        }
    };
    (1..).zip(steps).map(command).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn indexes_agree_with_items(
        steps in vec((0..16_u8, 0..4_usize, 0..4_usize, 1..4_u32), 1..45),
        retain_messages in option::of(1..8_u64),
        run_len in 2..45_usize,
    ) {
        let mut shard = Shard::with(RoomOptions { retain_messages, ..granted() });
        let (mut other, commands) = (shard.clone(), commands(shard.info().life, &steps));
        let outcomes: Vec<_> = commands.chunks(1).flat_map(|run| shard.run(run)).collect();
        prop_assert_eq!(outcomes, commands.chunks(run_len).flat_map(|run| other.run(run)).collect::<Vec<_>>());
        prop_assert_eq!((&shard.rows, &shard.effects), (&other.rows, &other.effects));

        let (info, items) = (shard.info(), shard.items());
        let counted = || items.iter().filter(|item| item.payload.attributes().is_none_or(|it| it.is_counted()));
        for committed in (0..info.next.get()).map(Offset) {
            let unread = counted().filter(|item| item.offset > committed).count() as u64;
            prop_assert_eq!(read::backlog(&shard.rows, &info, committed).unwrap(), unread);
        }
        let last = read::last_message(&shard.rows, &info).unwrap();
        prop_assert_eq!(last.map(|item| item.id), counted().next_back().map(|item| item.id));
        prop_assert_eq!(info.bytes, items.iter().map(|item| item.payload.bytes.len() as u64).sum::<u64>());
        for name in USERS {
            prop_assert_eq!(shard.lists(name), shard.grant_of(name).is_some());
        }
        for effect in &shard.effects {
            if let Effect::Appended { items, .. } = effect && kind(&items[0]) == ItemKind::Redaction {
                let target = u128::from_be_bytes(items[0].payload.attributes().unwrap().reference.unwrap().0);
                let content = format!("\"<{target}>\"");
                prop_assert!(!shard.stores(&content));
                let mut left = shard.unscrubbed().chain(other.unscrubbed());
                prop_assert!(!left.any(|(_, value)| value.ends_with(content.as_bytes())));
            }
        }

        shard.ok(delete());
        shard.sweep();
        shard.notices();
        // Only the dues of trimmed ids are left, which find their room gone.
        prop_assert!(shard.rows.iter().all(|(key, _)| key[0] == Table::Due.byte()));
        prop_assert!(shard.unscrubbed().all(|(key, _)| key[0] == Table::Due.byte()));
    }
}
