//! Extends the read positions in a file from another system to threads. Such a system has one position for each user and room.

use std::collections::BTreeMap;

use roomkeeper_room::transfer::Record;
use roomkeeper_types::{Offset, ReadMark, UserId};

use super::removals::Numbered;

/// Each user's cursor `read`, with its line. `None`: the file has the user's `~start`.
#[derive(Default)]
pub(crate) struct ReadMarks(BTreeMap<UserId, Option<(usize, Offset)>>);

impl ReadMarks {
    /// Notes the cursors among these records, for as many users as a room can have members.
    pub(crate) fn note(&mut self, records: &[Numbered]) {
        for (line, record) in records {
            let Record::Cursor { user: Some(user), consumer, offset } = record else { continue };
            let has_space = self.0.len() < roomkeeper_room::GRANTS_MAX as usize;
            match ReadMark::of(consumer) {
                Some(ReadMark::Room) if has_space => {
                    self.0.entry(user.clone()).or_insert(Some((*line, *offset)));
                }
                Some(ReadMark::Start) if has_space || self.0.contains_key(user) => {
                    self.0.insert(user.clone(), None);
                }
                Some(_) | None => {}
            }
        }
    }

    /// The cursors `~start` that the file lacks.
    pub(crate) fn into_starts(self) -> impl Iterator<Item = Numbered> {
        self.0.into_iter().filter_map(|(user, read)| {
            let (line, offset) = read?;
            Some((line, Record::Cursor { user: Some(user), consumer: ReadMark::Start.consumer(), offset }))
        })
    }
}
