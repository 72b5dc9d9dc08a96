//! Finishes what was under way between two shards when their views were taken.

use std::ops::ControlFlow;

use bytes::Bytes;
use roomkeeper_room::message_log::{self, KnownId};
use roomkeeper_room::row::{NameRow, TellRow};
use roomkeeper_room::transfer::SESSION_OVER;
use roomkeeper_room::{Applier, Batch, Command, Quotas, Rows, RowsError, Rules, Table, Write, keys, read};
use roomkeeper_types::{LifeId, LogPosition, ReservedName, RoomName, ShardCount, ShardId, Timestamp};

use crate::error::Error;

/// Bytes of events that are read at a time.
const PAGE_BYTES: usize = 256 << 10;

/// Settles all `shards`, which `write` changes. Blocks.
pub(crate) fn settle<R: Rows>(
    shards: &[R],
    count: ShardCount,
    write: impl Fn(&R, &[Write]) -> Result<(), Error>,
) -> Result<(), Error> {
    let cluster = Shards { shards, count };
    for shard in count.iter() {
        for (home, forward) in cluster.missing_forwards(shard).map_err(Error::restore)? {
            write(cluster.rows(home), &[forward])?;
        }
    }
    // The outbox would find these events and calls again, and recognise them by their ids. But if the backup is old, retention may
    // remove the ids first.
    for shard in count.iter() {
        let (rows, mut after) = (cluster.rows(shard), None);
        loop {
            let page = read::tells(rows, Timestamp(0)..=Timestamp(u64::MAX), after.as_ref(), PAGE_BYTES);
            let page = page.map_err(Error::restore)?;
            let Some((last, _)) = page.last() else { break };
            let mut delivered = Vec::new();
            for (due, tell) in &page {
                if cluster.is_delivered(due.life, tell).map_err(Error::restore)? {
                    delivered.push(due.clone());
                }
            }
            let sweep = Batch {
                time: last.time,
                quotas: Quotas::NONE,
                rules: Rules::Format3,
                commands: vec![Command::Sweep(delivered)],
            };
            let mut applier = Applier::new(rows, shard, count);
            applier.apply(LogPosition::default(), sweep, &mut Vec::new()).map_err(Error::restore)?;
            write(rows, &applier.into_writes())?;
            after = Some(last.clone());
        }
    }
    Ok(())
}

struct Shards<'a, R> {
    shards: &'a [R],
    count: ShardCount,
}

impl<R: Rows> Shards<'_, R> {
    fn rows(&self, shard: ShardId) -> &R {
        &self.shards[shard.0 as usize]
    }

    fn name_row(&self, shard: ShardId, name: &RoomName) -> Result<Option<NameRow>, RowsError> {
        let key = keys::name(name);
        self.rows(shard).get(&key)?.map(|value| NameRow::decode(&key, &value)).transpose()
    }

    /// A room may have been placed on `shard` after the view of its name's hash shard was taken. Without a forward nobody would find it.
    fn missing_forwards(&self, shard: ShardId) -> Result<Vec<(ShardId, Write)>, RowsError> {
        let check = |key: &[u8], value: &[u8]| {
            let name = str::from_utf8(&key[1..]).ok().and_then(|name| name.parse::<RoomName>().ok());
            // Format 1 allowed names that nobody can use today.
            let (Some(name), NameRow::Life(life)) = (name, NameRow::decode(key, value)?) else {
                return Ok(None);
            };
            let home = name.hash_shard(self.count);
            let is_missing = home != shard && self.name_row(home, &name)?.is_none();
            let forward =
                || Write::Put(Bytes::copy_from_slice(key), NameRow::Forward { shard, life }.encode());
            Ok(is_missing.then(|| (home, forward())))
        };
        let mut found = Vec::new();
        self.rows(shard).scan(&[Table::Name.byte()], &[Table::Name.byte() + 1], &mut |key, value| {
            found.extend(check(key, value).transpose());
            ControlFlow::Continue(())
        })?;
        found.into_iter().collect()
    }

    fn is_delivered(&self, sender: LifeId, tell: &TellRow) -> Result<bool, RowsError> {
        // The room that made a call stores its result under the same id.
        if tell.to.as_str() == ReservedName::Calls.as_str() {
            return read::knows(self.rows(sender.shard), sender, tell.id);
        }
        let home = tell.to.hash_shard(self.count);
        let rows = match self.name_row(home, &tell.to)? {
            Some(NameRow::Forward { shard, .. }) => self.rows(shard),
            _ => self.rows(home),
        };
        let Some(room) = read::room(rows, &tell.to)? else { return Ok(false) };
        let key = message_log::keys::id(room.life, tell.id);
        let known = rows.get(&key)?.map(|value| KnownId::decode(&key, &value)).transpose()?;
        // The outbox still has to delete the room of a session that a timer has ended.
        Ok(known.is_some_and(|known| tell.from != tell.to || known.answer.as_deref() != Some(SESSION_OVER)))
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use roomkeeper_room::hash::Digest;
    use roomkeeper_room::message_log::IdState;
    use roomkeeper_room::row::RoomRow;
    use roomkeeper_room::{Due, DueKind, MemRows, RoomApp, RoomOptions, TellId, Visitor};
    use roomkeeper_types::{Epoch, MessageId, Offset};

    use super::*;

    #[derive(Default)]
    struct Shard(Mutex<MemRows>);

    impl Rows for Shard {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
            self.0.lock().get(key)
        }

        fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
            self.0.lock().scan(from, to, visit)
        }

        fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
            self.0.lock().scan_back(from, to, visit)
        }
    }

    #[test]
    fn placed_room_gets_its_forward_and_only_undelivered_events_and_calls_without_a_result_stay() {
        let (count, shards) = (ShardCount::new(2).unwrap(), [Shard::default(), Shard::default()]);
        let put = |life: LifeId, key: &[u8], value| {
            shards[life.shard.0 as usize]
                .0
                .lock()
                .apply_writes(&[Write::Put(Bytes::copy_from_slice(key), value)]);
        };
        let (from, to): (RoomName, RoomName) = ("purse:a".parse().unwrap(), "purse:b".parse().unwrap());
        let sender = LifeId { shard: from.hash_shard(count), index: 1, ordinal: 0 };
        let receiver = LifeId { shard: ShardId(1 - to.hash_shard(count).0), index: 2, ordinal: 0 };
        // A delivered event, a call with a result, and one of each without.
        let tells = [0, 1, 2, 3].map(|place| {
            let due = Due {
                time: Timestamp(5),
                life: sender,
                what: DueKind::Tell(TellId { at: Offset(1), place }),
            };
            let to = if place % 2 == 0 { to.clone() } else { ReservedName::Calls.room() };
            (due, TellRow { id: MessageId([place as u8; 16]), from: from.clone(), to, event: "1".into() })
        });
        let tell_bytes: u64 = tells[..2].iter().map(|(_, tell)| tell.encode().len() as u64).sum();
        for (name, life) in [(&from, sender), (&to, receiver)] {
            let mut row =
                RoomRow::new(name.clone(), "ann".parse().unwrap(), Timestamp(1), RoomOptions::default());
            row.app = Some(RoomApp { bytes: 2 * tell_bytes, ..RoomApp::new("purse".parse().unwrap()) });
            put(life, &keys::name(name), NameRow::Life(life).encode());
            put(life, &keys::room(life), row.encode());
        }
        tells.iter().for_each(|(due, tell)| put(sender, &keys::due(due), tell.encode()));
        let state = IdState::Stored { offset: Offset(1), epoch: Epoch(1) };
        let known = KnownId { digest: Digest([0; 16]), state, answer: None };
        put(receiver, &message_log::keys::id(receiver, tells[0].1.id), known.encode());
        put(sender, &message_log::keys::id(sender, tells[1].1.id), known.encode());

        let write = |shard: &Shard, writes: &[Write]| {
            shard.0.lock().apply_writes(writes);
            Ok(())
        };
        settle(&shards, count, write).unwrap();
        let forward = Shards { shards: &shards, count }.name_row(to.hash_shard(count), &to).unwrap();
        assert_eq!(forward, Some(NameRow::Forward { shard: receiver.shard, life: receiver }));
        let rows = &shards[sender.shard.0 as usize];
        assert_eq!(read::tells(rows, Timestamp(0)..=Timestamp(9), None, PAGE_BYTES).unwrap(), tells[2..]);
        assert_eq!(read::room(rows, &from).unwrap().unwrap().app.unwrap().bytes, tell_bytes);
    }
}
