//! Describes erasures for people.

use std::time::{Duration, UNIX_EPOCH};

use roomkeeper_types::{RoomName, Timestamp};

use crate::record::Erasure;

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

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn time(at: Timestamp) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(at.millis())).to_string()
}
