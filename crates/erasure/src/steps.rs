//! Orders the steps that erase a user from one room.
//!
//! An owner may fail after any step, and the next one sees only the rows. So no step removes the last trace of the user while the room's
//! app has yet to be told.

use std::collections::BTreeSet;

use roomkeeper_room::Erase;
use roomkeeper_types::{LifeId, MessageId, RoomName, UserId};

use crate::survey::Work;

/// Offsets, cursors and holds in one step, and private rooms in one read.
pub(crate) const STEP_MAX: usize = 1_000;

/// Each step is idempotent.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly every step is the large one")]
pub(crate) enum Step {
    Erase(Erase),
    DeleteSession,
    /// A room that spans several pages may get this more than once. Its last one counts.
    TellApp {
        is_last: bool,
    },
}

impl Work {
    pub(crate) fn steps(&self, room: &RoomName, life: LifeId, user: &UserId) -> Vec<Step> {
        let last = self.last.unwrap_or_default();
        let has_rows = last.has_settings || last.has_uploads || last.is_remembered;
        // Items stay as a trace, unlike cursors, holds, settings and uploads.
        let removes_traces = !self.consumers.is_empty() || !self.holds.is_empty() || has_rows;
        let has_app = self.has_app || last.has_app;
        let tells_first = has_app && removes_traces && !last.needs_item && !last.is_session;
        let mut steps = Vec::from_iter(tells_first.then_some(Step::TellApp { is_last: last.has_app }));
        let offsets = Vec::from_iter(BTreeSet::from_iter(self.offsets.iter().chain(&self.renamed).copied()));
        let longest = offsets.len().max(self.consumers.len()).max(self.holds.len());
        let needs_step = last.has_grant || has_rows || last.needs_item || self.meta.is_some();
        let count = longest.div_ceil(STEP_MAX).max(usize::from(needs_step));
        steps.extend((0..count).map(|step| {
            Step::Erase(Erase {
                offsets: chunk(&offsets, step),
                consumers: chunk(&self.consumers, step),
                holds: chunk(&self.holds, step),
                is_last: last.needs_item && step + 1 == count,
                alias: self.alias.clone(),
                meta: self.meta.clone().filter(|_| step == 0),
                ..empty_step(room.clone(), life, user)
            })
        }));
        steps.extend(last.is_session.then_some(Step::DeleteSession));
        steps.extend((last.has_app && !tells_first).then_some(Step::TellApp { is_last: true }));
        steps
    }
}

/// A step that only removes the user's grant, settings and unattached uploads.
pub(crate) fn empty_step(room: RoomName, life: LifeId, user: &UserId) -> Erase {
    Erase {
        room,
        life,
        user: user.clone(),
        offsets: Vec::new(),
        consumers: Vec::new(),
        holds: Vec::new(),
        seed: MessageId::generate(),
        is_last: false,
        alias: None,
        meta: None,
        locked_out: Vec::new(),
    }
}

fn chunk<T: Clone>(all: &[T], step: usize) -> Vec<T> {
    all.chunks(STEP_MAX).nth(step).unwrap_or_default().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survey::Findings;

    #[test]
    fn app_is_told_before_the_last_trace_of_the_user_is_removed() {
        let steps = |last| {
            let work =
                Work { consumers: vec!["phone".parse().unwrap()], has_app: true, last, ..Work::default() };
            work.steps(
                &"app:a".parse().unwrap(),
                LifeId::from_bytes([0; LifeId::LEN]),
                &"ann".parse().unwrap(),
            )
        };
        let cursor_only = Findings { has_app: true, ..Findings::default() };
        assert!(matches!(steps(None)[..], [Step::TellApp { is_last: false }, Step::Erase(_)]));
        assert!(matches!(steps(Some(cursor_only))[..], [Step::TellApp { is_last: true }, Step::Erase(_)]));
        let author = Findings { needs_item: true, ..cursor_only };
        assert!(matches!(steps(Some(author))[..], [Step::Erase(_), Step::TellApp { is_last: true }]));
    }
}
