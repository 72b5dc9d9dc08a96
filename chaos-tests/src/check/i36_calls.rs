//! I36, calls: each event that started a call has one result in its room's log, which the app has counted once. The result is an answer
//! of the service or an error that faults explain, and every attempt carries the call's id as its idempotency key.

use std::collections::BTreeMap;

use roomkeeper_types::MessageId;

use super::Findings;
use super::counts::{CALLS_ANSWERED_TWICE, CALLS_RETRIED, STREAMS_COMPLETED, STREAMS_INTERRUPTED};
use crate::history::chat::{CallEvent, CallItem, CallResult, ChatEvent};
use crate::history::{At, History};

const OK: u16 = 200;
const INTERRUPTED: &str = "interrupted";

/// What is known of one event's call.
#[derive(Default)]
struct Call<'a> {
    /// When the event was acked.
    acked: Option<At>,
    is_logged: bool,
    keys: Vec<Option<&'a str>>,
    answers: Vec<(u16, &'a str)>,
    results: Vec<&'a CallResult>,
    /// The text of the deltas before the result.
    deltas: String,
    counted: u32,
}

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.chat {
        for (ask, call) in calls(events) {
            // An event without an ack may have been stored after the log was read.
            if call.acked.is_some() || call.is_logged || !call.results.is_empty() {
                findings.look(1);
                for fault in call.faults() {
                    findings.wrong(room, call.acked, || format!("the call of {ask} {fault}"));
                }
            }
        }
    }
    findings
}

/// Counts the calls that were repeated, and how streams ended.
pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for call in history.chat.values().flat_map(|events| calls(events).into_values()) {
        add(CALLS_ANSWERED_TWICE, usize::from(call.successes().count() > 1));
        let has_failed = call.answers.iter().any(|(status, _)| *status != OK);
        add(CALLS_RETRIED, usize::from(has_failed && call.keys.len() > 1));
        for result in call.results.iter().filter(|result| result.text.is_some()) {
            add(STREAMS_COMPLETED, usize::from(result.ok));
            add(STREAMS_INTERRUPTED, usize::from(result.error.as_deref() == Some(INTERRUPTED)));
        }
    }
}

/// A room's calls, by the id of their event.
fn calls(events: &[(At, ChatEvent)]) -> BTreeMap<MessageId, Call<'_>> {
    let mut calls = BTreeMap::<MessageId, Call<'_>>::new();
    for (at, event) in events {
        let ChatEvent::Call(event) = event else { continue };
        match event {
            CallEvent::Acked { ask } => calls.entry(*ask).or_default().acked = Some(*at),
            CallEvent::Requested { ask, key } => calls.entry(*ask).or_default().keys.push(key.as_deref()),
            CallEvent::Answered { ask, status, text } => {
                calls.entry(*ask).or_default().answers.push((*status, text));
            }
            CallEvent::Settled { log, counts } => {
                let mut deltas = BTreeMap::<&str, String>::new();
                for (id, item) in log {
                    match item {
                        CallItem::Ask => calls.entry(*id).or_default().is_logged = true,
                        CallItem::Delta { call, text } => deltas.entry(call).or_default().push_str(text),
                        CallItem::Answered(result) => {
                            let call = calls.entry(result.context).or_default();
                            call.results.push(result);
                            call.deltas = deltas.get(result.call.as_str()).cloned().unwrap_or_default();
                        }
                    }
                }
                for (ask, counted) in counts {
                    calls.entry(*ask).or_default().counted = *counted;
                }
            }
        }
    }
    calls
}

impl Call<'_> {
    fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if !self.is_logged {
            faults.push("has no event in the log".to_owned());
        }
        if self.results.len() != 1 {
            faults.push(format!("has {} results", self.results.len()));
        }
        if self.counted != 1 {
            faults.push(format!("was counted {} times", self.counted));
        }
        let Some(result) = self.results.last() else { return faults };
        if self.keys.iter().any(|key| *key != Some(&result.call)) {
            faults.push(format!("has the id {}, but the keys {:?}", result.call, self.keys));
        }
        if !self.explains(result) {
            faults.push(format!("ended with {result:?}, but the service gave {:?}", self.answers));
        }
        if result.text.as_deref().unwrap_or_default() != self.deltas {
            faults.push(format!("has the text {:?}, but the deltas {:?}", result.text, self.deltas));
        }
        if result.text.is_some() && self.successes().count() > 1 {
            faults.push("was streamed twice".to_owned());
        }
        faults
    }

    /// The service always exists, its answers are small, and the app cancels nothing: that rules out the other errors.
    fn explains(&self, result: &CallResult) -> bool {
        let was_given = |text: &Option<String>| {
            result.status.zip(text.as_deref()).is_some_and(|answer| self.answers.contains(&answer))
        };
        let text = result.text.as_deref().unwrap_or_default();
        let is_part = text.is_empty() || self.successes().any(|answer| answer.starts_with(text));
        match (result.ok, result.error.as_deref()) {
            (true, None) => result.status == Some(OK) && (was_given(&result.body) || was_given(&result.text)),
            (false, Some("status")) => result.status != Some(OK) && was_given(&result.body),
            (false, Some(INTERRUPTED)) => result.text.is_some() && is_part,
            (false, Some("unreachable" | "timeout" | "too_many_calls")) => is_part,
            _ => false,
        }
    }

    fn successes(&self) -> impl Iterator<Item = &str> {
        self.answers.iter().filter(|(status, _)| *status == OK).map(|(_, text)| *text)
    }
}

#[cfg(test)]
mod tests {
    use super::super::counts::counts;
    use super::super::sample::chat::{CALL, Chat, answer};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    /// The service answers two attempts of a call.
    fn repeated() -> Chat {
        Chat::default().ask().attempt(CALL, OK, "one").attempt(CALL, OK, "two")
    }

    fn failure(error: &str, text: Option<&str>) -> CallResult {
        let (error, text) = (Some(error.to_owned()), text.map(str::to_owned));
        CallResult { ok: false, status: None, body: None, text, error, ..answer("") }
    }

    #[test]
    fn one_result_of_any_attempt_is_fine() {
        for result in [answer("one"), answer("two"), failure("timeout", None)] {
            assert_fine(&check(&repeated().settle(&[], &[result], 1)), 1);
        }
    }

    #[test]
    fn missing_and_repeated_results_and_counts_are_found() {
        assert_found(&check(&repeated().history), "has no event in the log");
        assert_found(&check(&repeated().settle(&[], &[], 1)), "has 0 results");
        assert_found(&check(&repeated().settle(&[], &[answer("one"), answer("two")], 1)), "has 2 results");
        assert_found(&check(&repeated().settle(&[], &[answer("one")], 0)), "counted 0 times");
        assert_found(&check(&repeated().settle(&[], &[answer("one")], 2)), "counted 2 times");
    }

    #[test]
    fn event_without_an_ack_is_judged_only_if_it_is_in_the_log() {
        let chat = Chat::default().attempt(CALL, OK, "one");
        assert_fine(&check(&chat.history), 0);
        assert_found(&check(&chat.settle(&[], &[], 0)), "has 0 results");
    }

    #[test]
    fn result_needs_an_answer_or_a_possible_error() {
        let chat = repeated().attempt(CALL, 503, "busy");
        let status =
            |body| CallResult { ok: false, status: Some(503), error: Some("status".into()), ..answer(body) };
        assert_fine(&check(&chat.clone().settle(&[], &[status("busy")], 1)), 1);
        let errors = ["not_configured", INTERRUPTED].map(|error| failure(error, None));
        for result in [answer("three"), answer("busy"), status("one")].into_iter().chain(errors) {
            assert_found(&check(&chat.clone().settle(&[], &[result], 1)), "but the service gave");
        }
    }

    #[test]
    fn attempt_with_another_key_is_found() {
        let chat = repeated().attempt("other", OK, "three");
        assert_found(&check(&chat.settle(&[], &[answer("one")], 1)), "but the keys");
    }

    #[test]
    fn stream_is_sent_once_and_its_result_has_the_text_of_its_deltas() {
        let once = || Chat::default().ask().attempt(CALL, OK, "one");
        let whole = |text: &str| [CallResult { body: None, text: Some(text.to_owned()), ..answer("") }];
        let part = |text| [failure(INTERRUPTED, Some(text))];
        assert_fine(&check(&once().settle(&["", "o", "ne"], &whole("one"), 1)), 1);
        assert_fine(&check(&once().settle(&["", "o"], &part("o"), 1)), 1);
        assert_found(&check(&once().settle(&["o"], &whole("o"), 1)), "but the service gave");
        assert_found(&check(&once().settle(&["t"], &part("t"), 1)), "but the service gave");
        assert_found(&check(&once().settle(&["o", "o"], &part("o"), 1)), "but the deltas");
        assert_found(&check(&repeated().settle(&["two"], &whole("two"), 1)), "streamed twice");
    }

    #[test]
    fn retry_after_an_error_is_no_second_answer() {
        let retried = Chat::default().ask().attempt(CALL, 503, "busy").attempt(CALL, OK, "one");
        for (chat, expected) in [(retried, (1, 0)), (repeated(), (0, 1))] {
            let counts = counts(&chat.history);
            assert_eq!((counts[CALLS_RETRIED], counts[CALLS_ANSWERED_TWICE]), expected);
        }
    }
}
