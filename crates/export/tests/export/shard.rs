//! A shard in memory that exports and imports.

use bytes::Bytes;
use roomkeeper_export::{Part, Reader, Segment, Writer};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::row::TellRow;
use roomkeeper_room::transfer::Step;
use roomkeeper_room::{Applier, Batch, Command, Due, Import, MemRows, Outcome, Quotas, Rules};
use roomkeeper_types::{Epoch, LifeId, LogIndex, LogPosition, ShardCount, ShardId, Timestamp};

#[derive(Clone)]
pub(crate) struct Shard {
    pub(crate) rows: MemRows,
    pub(crate) now: u64,
    pub(crate) epoch: u64,
    pub(crate) rules: Rules,
    index: u64,
}

pub(crate) fn command(room: &str, step: Bytes) -> Command {
    Command::Import(Import { room: room.parse().unwrap(), placed: false, step })
}

/// Reads an export that arrives in pieces of 7 bytes. Returns its parts with their line numbers.
pub(crate) fn parse(export: impl AsRef<[u8]>) -> Result<Vec<(usize, Part)>, String> {
    let (mut reader, mut pieces, mut parts) = (Reader::default(), export.as_ref().chunks(7), Vec::new());
    loop {
        match reader.read().map_err(|error| error.to_string())? {
            None => reader.feed(pieces.next()),
            Some(Part::End { .. }) => return Ok(parts),
            Some(part) => parts.push((reader.line(), part)),
        }
    }
}

impl Shard {
    pub(crate) fn new() -> Self {
        Self { rows: MemRows::default(), now: 1_000, epoch: 2, rules: Rules::Format7, index: 0 }
    }

    /// The life that the next command creates.
    pub(crate) fn next_life(&self) -> LifeId {
        LifeId { shard: ShardId(0), index: self.index + 1, ordinal: 0 }
    }

    /// Applies each command as an entry, all in one run. They pass through the log's codec.
    pub(crate) fn run(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        let mut applier = Applier::new(&self.rows, ShardId(0), ShardCount::new(1).unwrap());
        let mut outcomes = Vec::new();
        for command in commands {
            self.index += 1;
            let at = LogPosition { epoch: Epoch(self.epoch), index: LogIndex(self.index) };
            let batch = Batch {
                time: Timestamp(self.now),
                quotas: Quotas::NONE,
                rules: self.rules,
                commands: vec![command],
            };
            outcomes
                .extend(applier.apply(at, Batch::decode(batch.encode()).unwrap(), &mut Vec::new()).unwrap());
        }
        let writes = applier.into_writes();
        self.rows.apply_writes(&writes);
        outcomes
    }

    pub(crate) fn apply(&mut self, command: Command) -> Outcome {
        self.run(vec![command]).remove(0)
    }

    /// The commands that would import an export now, with their lines: one for each record.
    pub(crate) fn steps(
        &self,
        room: &str,
        export: &str,
        replace: bool,
    ) -> Result<Vec<(usize, Command)>, String> {
        let life = self.next_life();
        let steps = (0..).zip(parse(export)?).map(|(place, (line, part))| match part {
            Part::Header(header) => (line, Step::Begin { header, replace }),
            Part::Record(record) => (line, Step::Add { life, before: place - 1, records: vec![record] }),
            Part::End { .. } => unreachable!(),
        });
        let steps = steps.chain([(export.lines().count(), Step::Finish { life, replace })]);
        Ok(steps.map(|(line, step)| (line, command(room, step.encode()))).collect())
    }

    pub(crate) fn import(&mut self, room: &str, export: &str, replace: bool) -> Result<(), String> {
        self.steps(room, export, replace)?.into_iter().try_for_each(|(line, step)| match self.apply(step) {
            Outcome::Staged { .. } => Ok(()),
            Outcome::Discarded { reason, .. } => Err(format!("line {line}: {reason}")),
            Outcome::Refused(refusal) => Err(refusal.to_string()),
            other => panic!("{other:?}"),
        })
    }

    /// Without a lineage, so that equal rooms give equal text.
    pub(crate) fn export(&self, room: &str) -> String {
        without_lineage(&self.write(Writer::open(&self.rows, &room.parse().unwrap()).unwrap().unwrap()))
    }

    /// In pages of one row.
    pub(crate) fn write(&self, mut writer: Writer) -> String {
        let lines = |segment| match segment {
            Segment::Lines(lines) => lines,
            Segment::Object(piece) => panic!("{piece:?}"),
        };
        let pages: Vec<_> = std::iter::from_fn(|| writer.page(&self.rows, 0).unwrap()).map(lines).collect();
        String::from_utf8(pages.concat()).unwrap()
    }

    pub(crate) fn room(&self, room: &str) -> Option<RoomInfo> {
        read::room(&self.rows, &room.parse().unwrap()).unwrap()
    }

    pub(crate) fn outbox(&self) -> Vec<(Due, TellRow)> {
        read::tells(&self.rows, Timestamp(0)..=Timestamp(u64::MAX), None, usize::MAX).unwrap()
    }

    /// Lets time pass, and sweeps until nothing is due.
    pub(crate) fn sweep_after(&mut self, ms: u64) {
        self.now += ms;
        loop {
            let dues = read::due(&self.rows, Timestamp(0)..=Timestamp(self.now), 256).unwrap();
            if dues.is_empty() {
                return;
            }
            self.apply(Command::Sweep(dues));
        }
    }
}

pub(crate) fn without_lineage(export: &str) -> String {
    let (header, records) = export.split_once('\n').unwrap();
    format!("{}}}}}\n{records}", header.split_once(r#","lineage""#).unwrap().0)
}
