//! The most recent console output and errors of apps on this node.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use roomkeeper_telemetry::{Journal, Recorded, Told};
use roomkeeper_types::{AppLine, AppName, NodeId};

use crate::node::Node;
use crate::peer::message::Request;

/// Lines that are kept.
const KEPT: usize = 1_000;
/// Bytes of a line's text; the rest is cut off.
const TEXT_MAX: usize = 4 << 10;
/// Bytes of text that are told at once: JSON makes six of some, and a message between nodes has at most 8 MiB.
const TOLD_MAX: usize = 1 << 20;

/// The last lines of this node's apps. Older ones are gone, unless the node's own log has the target `roomkeeper::apps` at
/// `debug`.
#[derive(Default)]
pub struct AppLog {
    ring: Mutex<Journal<AppLine>>,
}

impl AppLog {
    /// Keeps a line.
    pub fn push(&self, mut line: AppLine) {
        let AppLine { app, room, level, text } = &line;
        let room = room.as_ref().map(|room| room.as_str());
        tracing::debug!(target: "roomkeeper::apps", %app, room, level, text, "app");
        if line.text.len() > TEXT_MAX {
            let kept = line.text.floor_char_boundary(TEXT_MAX);
            let more = line.text.len() - kept;
            line.text.truncate(kept);
            line.text.push_str(&format!(" … and {more} bytes more"));
        }
        self.ring.lock().push(line, KEPT);
    }

    /// Lines after this number, oldest first, of one app or of all. The oldest are left out if there is too much text.
    pub(crate) fn after(&self, app: Option<&AppName>, number: u64) -> Vec<Recorded<AppLine>> {
        let ring = self.ring.lock();
        let mut bytes = 0;
        let mut lines: Vec<_> = ring
            .newest_after(number)
            .filter(|line| app.is_none_or(|app| line.event.app == *app))
            .take_while(|line| {
                bytes += line.event.text.len();
                bytes <= TOLD_MAX
            })
            .cloned()
            .collect();
        lines.reverse();
        lines
    }
}

impl Node {
    /// Where this node's apps log.
    #[must_use]
    pub fn app_log(&self) -> &std::sync::Arc<AppLog> {
        &self.shared.app_log
    }

    /// What apps logged at every node: one of them, or all. Otherwise as [`Node::events_of_all`].
    pub async fn app_lines_of_all(
        &self,
        app: Option<&AppName>,
        after: &BTreeMap<NodeId, u64>,
    ) -> Vec<Told<AppLine>> {
        let here = |after| self.app_log().after(app, after);
        self.told_by_all(after, here, |after| Request::AppLines { app: app.cloned(), after }).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(app: &str, text: String) -> AppLine {
        AppLine { app: app.parse().unwrap(), room: None, level: "info".into(), text }
    }

    #[test]
    fn lines_are_told_by_app_and_the_newest_of_too_many() {
        let log = AppLog::default();
        for number in 0..KEPT {
            log.push(line(if number % 2 == 0 { "clock" } else { "shop" }, number.to_string()));
        }
        let shop: AppName = "shop".parse().unwrap();
        let told = log.after(Some(&shop), KEPT as u64 - 3);
        assert_eq!(told.iter().map(|line| line.event.text.as_str()).collect::<Vec<_>>(), ["997", "999"]);
        assert_eq!(log.after(None, 0).len(), KEPT);

        log.push(line("shop", "ü".repeat(TEXT_MAX)));
        let long = log.after(None, KEPT as u64).remove(0).event.text;
        assert!(long.ends_with(" … and 4096 bytes more") && long.len() < TEXT_MAX + 40, "{}", long.len());
        for _ in 0..KEPT {
            log.push(line("shop", "a".repeat(TEXT_MAX)));
        }
        let told = log.after(None, 0);
        assert_eq!((told.len(), told.last().unwrap().number), (TOLD_MAX / TEXT_MAX, 2 * KEPT as u64 + 1));
    }
}
