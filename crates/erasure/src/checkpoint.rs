//! The progress of an erasure within one shard, from which the shard's next owner continues.

use serde::{Deserialize, Serialize};

use crate::record::Counts;
use crate::survey::Findings;
use crate::walk::Bookmark;

/// All steps for the rows before `at` are committed. So any checkpoint is safe to continue from, even an old one or a former owner's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    /// The shard's generation. After a recovery the steps may be lost, and the checkpoint is void.
    pub(crate) generation: u64,
    pub(crate) at: Bookmark,
    /// What the room at the bookmark has shown of the user so far. It decides on the `erasure` item and the app's event.
    pub(crate) findings: Option<Findings>,
    /// The shard's work up to here.
    pub(crate) counts: Counts,
}

impl Checkpoint {
    pub(crate) fn is_ahead_of(&self, other: &Self) -> bool {
        (self.generation, self.at) > (other.generation, other.at)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use roomkeeper_room::{
        Applier, Batch, Command, MemRows, NewMessage, Payload, PayloadKind, Publish, Quotas, RoomOptions,
        Rules,
    };
    use roomkeeper_types::{Epoch, LogIndex, LogPosition, MessageId, ShardCount, ShardId, Timestamp, Via};

    use super::*;
    use crate::survey::{Survey, Target, Work};
    use crate::walk::{self, Position};

    /// Each read of items ends a page.
    pub(crate) const PAGE_BYTES: usize = 10_000;

    fn publish(room: &str, from: &str) -> Command {
        let payload = Payload { kind: PayloadKind::Json, bytes: "1".repeat(60_000).into() };
        Command::Publish(Publish {
            room: room.parse().unwrap(),
            life: None,
            from: from.parse().unwrap(),
            messages: vec![NewMessage { id: MessageId::generate(), sent: None, payload }],
            expect: None,
            create: Some(RoomOptions::default()),
            placed: false,
            via: Via::Client,
            ran: None,
            is_exempt: false,
        })
    }

    /// Three rooms of several pages. Ann wrote the first message of one, and the last message of another.
    pub(crate) fn rows() -> MemRows {
        let mut commands = vec![publish("early", "ann")];
        for room in ["early", "never", "late"] {
            commands.extend((0..10).map(|_| publish(room, "bob")));
        }
        commands.push(publish("late", "ann"));
        let mut rows = MemRows::default();
        let mut applier = Applier::new(&rows, ShardId(0), ShardCount::new(1).unwrap());
        let batch = Batch { time: Timestamp(1), quotas: Quotas::default(), rules: Rules::Format4, commands };
        applier.apply(LogPosition { epoch: Epoch(1), index: LogIndex(1) }, batch, &mut Vec::new()).unwrap();
        let writes = applier.into_writes();
        rows.apply_writes(&writes);
        rows
    }

    fn new_survey() -> Survey {
        Survey::new(vec!["ann".parse().unwrap()], true)
    }

    /// The work that each page finds, with `between` called after each page but the last.
    fn work(rows: &MemRows, between: impl Fn(&mut Survey, Position) -> Position) -> Vec<Vec<(Target, Work)>> {
        let mut survey = new_survey();
        let mut pages = Vec::new();
        let mut next = Some(Position::default());
        while let Some(from) = next {
            let end = walk::page(rows, from, PAGE_BYTES, &mut survey).unwrap();
            pages.push(survey.take_work().into_iter().collect());
            next = end.map(|end| between(&mut survey, end));
        }
        pages
    }

    #[test]
    fn walk_that_changes_owner_after_every_page_neither_misses_nor_repeats_work() {
        let rows = rows();
        let resumed = work(&rows, |survey, end| {
            let saved = Checkpoint {
                generation: 0,
                at: (&end).into(),
                findings: survey.findings(0),
                counts: Counts::default(),
            };
            let loaded: Checkpoint = serde_json::from_slice(&serde_json::to_vec(&saved).unwrap()).unwrap();
            *survey = new_survey();
            survey.restore(0, loaded.findings);
            loaded.at.into()
        });
        assert!(resumed.len() >= 6);
        assert_eq!(resumed, work(&rows, |_, end| end));
        let marked =
            resumed.iter().flatten().filter(|(_, work)| work.last.is_some_and(|last| last.needs_item));
        assert_eq!(marked.map(|((_, room, _), _)| room.as_str()).collect::<Vec<_>>(), ["early", "late"]);
    }
}
