//! Describes erasures for people.

use std::time::{Duration, UNIX_EPOCH};

use roomkeeper_types::{RoomName, Timestamp, UserId};

use crate::preview::Preview;
use crate::record::Erasure;
use crate::schedule::{ScheduleState, ScheduledErasure};

impl Erasure {
    /// The heads of the columns of [`Erasure::row`].
    pub const COLUMNS: [&str; 4] = ["USER", "BEGAN", "FINISHED", "BY"];

    /// Its row in a list of erasures.
    #[must_use]
    pub fn row(&self) -> [String; 4] {
        let finished = self.finished.map_or_else(|| format!("running, {}%", self.percent()), time);
        [self.user.to_string(), time(self.began), finished, self.by.to_string()]
    }

    /// What it has done, in a few lines.
    #[must_use]
    pub fn report(&self) -> Vec<String> {
        let counts = &self.counts;
        let removed = [
            count(counts.messages, "message"),
            count(counts.private_rooms, "private room"),
            count(counts.sessions, "session"),
            count(counts.grants, "grant"),
            count(counts.cursors, "cursor"),
            count(counts.holds, "hold"),
        ];
        let mut lines = vec![format!("Erased {}: {}.", self.user, removed.join(", "))];
        if counts.apps_told > 0 {
            lines.push(format!("  Apps handled `erased` in {}.", count(counts.apps_told, "room")));
        }
        if counts.apps_refused > 0 {
            let rooms = count(counts.apps_refused, "room");
            lines.push(format!(
                "  Apps refused `erased` in {rooms}, and keep their rows. Do they have `told.erased`?"
            ));
        }
        if counts.apps_failed > 0 {
            let rooms = count(counts.apps_failed, "room");
            let examples = counts.failed_rooms.iter().map(RoomName::as_str).collect::<Vec<_>>().join(", ");
            lines.push(format!("  Apps failed at `erased` in {rooms}, such as {examples}."));
            lines.push("  See `roomkeeper app logs`, fix the app, and erase the user again.".to_owned());
        }
        lines
    }
}

impl ScheduledErasure {
    /// The heads of the columns of [`ScheduledErasure::row`].
    pub const COLUMNS: [&str; 4] = ["USER", "DUE", "STATE", "BY"];

    /// Its row in a list of scheduled erasures.
    #[must_use]
    pub fn row(&self) -> [String; 4] {
        let state = match self.state {
            ScheduleState::Waiting => "can be cancelled",
            ScheduleState::Suspended => "suspended by a restore: erase again, or cancel",
            ScheduleState::Starting => "starting",
        };
        [self.user.to_string(), time(self.due), state.to_owned(), self.by.to_string()]
    }
}

impl Preview {
    /// What erasing the user would remove, in one line.
    #[must_use]
    pub fn report(&self, user: &UserId) -> String {
        let parts = [
            (self.messages, "message"),
            (self.files, "file"),
            (self.private_rooms, "private room"),
            (self.sessions, "session"),
            (self.grants, "grant"),
            (self.cursors, "cursor"),
            (self.holds, "hold"),
            (self.settings, "room setting"),
        ];
        let found = parts.into_iter().filter(|(number, _)| *number > 0);
        let found: Vec<String> = found.map(|(number, noun)| count(number, noun)).collect();
        let mut sentences = Vec::new();
        if !found.is_empty() {
            sentences.push(format!("{}.", found.join(", ")));
        }
        if self.rooms > 0 {
            let deleted = match self.deleted_rooms {
                0 => String::new(),
                number => format!(" ({number} deleted)"),
            };
            sentences.push(format!("Author or member in {}{deleted}.", count(self.rooms, "room")));
        }
        if self.app_rooms > 0 {
            sentences.push(format!("Known to the apps of {}.", count(self.app_rooms, "room")));
        }
        if self.purged_rooms > 0 {
            let rooms = count(self.purged_rooms, "deleted room");
            sentences.push(format!("Purges {rooms} with an app, including other users' messages."));
        }
        sentences.extend(self.last_message.map(|at| format!("Last message at {}.", time(at))));
        if sentences.is_empty() {
            return format!("{user}: NOTHING is stored under this name. Is it spelled correctly?");
        }
        format!("{user}: {}", sentences.join(" "))
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

pub(crate) fn time(at: Timestamp) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(at.millis())).to_string()
}
