//! Heartbeats: compares the messages that a client says it has received with those that it was sent in the last
//! minute.
//!
//! A heartbeat covers what was sent before the previous heartbeat, as newer messages may still be on their way.
//! Messages of the last minute that it leaves out are sent again, in `sync` pushes. Ids are compared in memory; if
//! this node does not have the whole minute, as after a failover, it reads the log first.

use std::collections::{HashSet, VecDeque};

use roomkeeper_protocol::Seen;
use roomkeeper_types::{MessageId, Offset, Timestamp};

use crate::fanout::Entry;

/// How far back a heartbeat reaches, in milliseconds.
const WINDOW_MS: u64 = 60_000;
/// Most messages that are compared, as a client may list no more ids.
const COMPARED_MAX: u64 = 1_000;

/// What a subscription remembers between heartbeats.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HeartbeatState {
    /// Where the subscription began.
    begin: Offset,
    /// Messages below it were sent over another connection, if at all.
    since: Offset,
    /// The next offset to send at the previous heartbeat.
    handed: Option<Offset>,
    /// By its last report, the client has all messages below this offset, and no others. `None`: no report, or one with ids.
    reported: Option<Offset>,
}

/// A heartbeat that is being answered.
pub(crate) struct Beat {
    seen: HashSet<MessageId>,
    /// Compared from here …
    low: Offset,
    /// … to here, exclusive.
    end: Offset,
    begin: Offset,
    /// Whether the client resumes an earlier connection, and so was sent what is below `begin`.
    resumed: bool,
    pub(crate) step: Step,
}

/// What to do next.
pub(crate) enum Step {
    /// Read the log from here on.
    Read(Offset, Vec<Entry>),
    /// Fetch these missing messages: runs in order, both ends inclusive.
    Fetch(VecDeque<(Offset, Offset)>),
}

impl HeartbeatState {
    pub(crate) fn new(begin: Offset) -> Self {
        Self { begin, since: begin, handed: None, reported: None }
    }

    /// For a client that an earlier subscription sent everything from `since` on.
    pub(crate) fn since(self, since: Option<Offset>) -> Self {
        Self { since: since.map_or(self.since, |since| since.min(self.since)), ..self }
    }

    /// Handles a heartbeat. `position` is the next offset to send.
    pub(crate) fn beat(&mut self, position: Offset, seen: Seen, resumed: bool) -> Beat {
        let end = self.handed.replace(position).unwrap_or(self.begin);
        let lacked = seen.upto.map_or(self.begin, |upto| Offset(upto.get().saturating_add(1)));
        self.reported = seen.seen.is_empty().then_some(lacked.max(self.since));
        let newest = Offset(end.get().saturating_sub(COMPARED_MAX).max(1));
        let low = seen.upto.map_or(newest, |upto| newest.max(Offset(upto.get().saturating_add(1))));
        let (begin, seen) = (self.since, seen.seen.into_iter().collect());
        Beat { seen, low, end, begin, resumed, step: Step::Read(low, Vec::new()) }
    }

    /// Handles a heartbeat that leaves the room out, and so repeats the last report. `None`: that covers all that was sent.
    pub(crate) fn repeat(&mut self, position: Offset) -> Option<Beat> {
        let lacked = self.reported.filter(|lacked| *lacked < position)?;
        let upto = Some(Offset(lacked.get().saturating_sub(1)));
        Some(self.beat(position, Seen { here: true, seen: Vec::new(), upto }, false))
    }
}

impl Beat {
    /// The offsets that it compares; the second one is exclusive.
    pub(crate) fn span(&self) -> (Offset, Offset) {
        (self.low, self.end)
    }

    /// Skips what is below `first`, as it was deleted by retention.
    pub(crate) fn go_on_at(&mut self, first: Offset) {
        match &mut self.step {
            Step::Read(at, _) => *at = first.max(*at),
            Step::Fetch(missing) => {
                missing.retain(|(_, to)| *to >= first);
                if let Some((from, _)) = missing.front_mut() {
                    *from = first.max(*from);
                }
            }
        }
    }

    /// Finds what is missing of `entries`: everything in the span that can be of the last minute, in order.
    pub(crate) fn compare(&mut self, entries: &[Entry], now: Timestamp) {
        let cutoff = now.millis().saturating_sub(WINDOW_MS);
        let window = || entries.iter().filter(|entry| entry.time.millis() >= cutoff);
        // Below `begin`, a client can only miss messages after the first one that it lists, or those of the connection that it resumes.
        let shown = window().find(|entry| self.seen.contains(&entry.id)).map(|entry| entry.offset);
        let floor = if self.resumed { Offset(0) } else { shown.unwrap_or(self.begin).min(self.begin) };
        let mut runs: VecDeque<(Offset, Offset)> = VecDeque::new();
        for entry in window().filter(|entry| entry.offset >= floor && !self.seen.contains(&entry.id)) {
            match runs.back_mut() {
                Some((_, last)) if last.next() == entry.offset => *last = entry.offset,
                _ => runs.push_back((entry.offset, entry.offset)),
            }
        }
        self.step = Step::Fetch(runs);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(100_000);

    fn id(offset: u64) -> MessageId {
        MessageId([offset as u8; 16])
    }

    fn entries(offsets: impl IntoIterator<Item = u64>) -> Vec<Entry> {
        let entry = |offset| Entry { offset: Offset(offset), id: id(offset), time: NOW };
        offsets.into_iter().map(entry).collect()
    }

    fn seen(offsets: impl IntoIterator<Item = u64>, upto: Option<u64>) -> Seen {
        Seen { here: true, seen: offsets.into_iter().map(id).collect(), upto: upto.map(Offset) }
    }

    fn missing(mut beat: Beat, entries: &[Entry]) -> Vec<(u64, u64)> {
        let (low, end) = beat.span();
        let spanned: Vec<Entry> =
            entries.iter().filter(|entry| low <= entry.offset && entry.offset < end).copied().collect();
        beat.compare(&spanned, NOW);
        match beat.step {
            Step::Fetch(runs) => runs.into_iter().map(|(a, b)| (a.get(), b.get())).collect(),
            Step::Read(..) => panic!("compared"),
        }
    }

    /// The second heartbeat of a client that joined at `begin` and had all up to `handed` (exclusive) at the first.
    fn second(begin: u64, handed: u64, seen: Seen) -> Beat {
        let mut heartbeats = HeartbeatState::new(Offset(begin));
        heartbeats.beat(Offset(handed), Seen { here: true, seen: Vec::new(), upto: None }, false);
        heartbeats.beat(Offset(handed + 5), seen, false)
    }

    #[test]
    fn beat_that_leaves_some_out_gets_exactly_those() {
        let all = entries(1..=15);
        assert_eq!(missing(second(1, 11, seen([1, 2, 4, 5, 6, 9, 10], None)), &all), [(3, 3), (7, 8)]);
        assert_eq!(missing(second(1, 11, seen(1..=10, None)), &all), []);
        assert_eq!(missing(second(1, 11, seen([9], Some(7))), &all), [(8, 8), (10, 10)]);
        assert_eq!(missing(second(1, 11, seen([], Some(10))), &all), []);
    }

    #[test]
    fn beat_does_not_count_what_was_handed_since_the_one_before() {
        assert_eq!(missing(second(1, 11, seen(1..=10, None)), &entries(1..=15)), []);
        let mut heartbeats = HeartbeatState::new(Offset(1));
        assert_eq!(missing(heartbeats.beat(Offset(9), seen([], None), false), &entries(1..=15)), []);
    }

    #[test]
    fn first_beat_of_a_client_that_came_back_is_held_to_what_it_shows_or_resumed() {
        let first = |seen, resumed| HeartbeatState::new(Offset(11)).beat(Offset(11), seen, resumed);
        let all = entries(1..=15);
        assert_eq!(missing(first(seen([], None), false), &all), [], "it may be here for the first time");
        assert_eq!(missing(first(seen([2, 4], None), false), &all), [(3, 3), (5, 10)]);
        assert_eq!(missing(first(seen([2, 4], None), true), &all), [(1, 1), (3, 3), (5, 10)]);
        assert_eq!(missing(first(seen(1..=10, None), true), &all), []);
    }

    #[test]
    fn beat_goes_on_behind_what_was_trimmed() {
        let beat = |step| Beat { step, ..second(1, 11, seen([], None)) };
        let fetch = |first| {
            let mut beat = beat(Step::Fetch([(3, 4), (6, 9)].map(|(a, b)| (Offset(a), Offset(b))).into()));
            beat.go_on_at(Offset(first));
            let Step::Fetch(left) = beat.step else { panic!("it fetches") };
            left.into_iter().map(|(a, b)| (a.get(), b.get())).collect::<Vec<_>>()
        };
        assert_eq!(fetch(4), [(4, 4), (6, 9)]);
        assert_eq!(fetch(5), [(6, 9)]);
        assert_eq!(fetch(9), [(9, 9)]);
        assert_eq!(fetch(10), []);
        let mut beat = beat(Step::Read(Offset(2), Vec::new()));
        beat.go_on_at(Offset(7));
        assert!(matches!(beat.step, Step::Read(Offset(7), _)));
    }

    #[test]
    fn beat_is_about_the_last_minute_and_a_thousand_messages() {
        let mut old = entries(1..=10);
        old[..4].iter_mut().for_each(|entry| entry.time = Timestamp(NOW.millis() - WINDOW_MS - 1));
        assert_eq!(missing(second(1, 11, seen([], None)), &old), [(5, 10)]);
        assert_eq!(second(1, 5_001, seen([], None)).span(), (Offset(4_001), Offset(5_001)));
    }
}
