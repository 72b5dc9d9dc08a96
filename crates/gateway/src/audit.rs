//! The record of administration: who asked the admin port for what, or deleted a room, from where, and what came of it.
//!
//! Each record is a line of the node's log at once, and soon a message in the cluster's own room `~cluster:audit`, which operators read
//! like any other. It waits in memory while that room has no owner. Three things are left out there, and their number is recorded
//! instead: refusals beyond [`REFUSALS_MAX`] and deletions beyond [`DELETIONS_MAX`], so that strangers and clients cannot fill the disks,
//! and what comes while [`WAITING_MAX`] wait.

use std::collections::{HashSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use axum::extract::Extension;
use axum::response::Response;
use bytes::Bytes;
use http::{StatusCode, request};
use parking_lot::Mutex;
use roomkeeper_auth::{Identity, Role};
use roomkeeper_protocol::Error;
use roomkeeper_room::RoomOptions;
use roomkeeper_types::{MessageId, NodeId, RoomName, Timestamp, UserId};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::config::GatewayConfig;
use crate::limits::Peer;

/// Records that wait for the room's owner. Later ones are in the node's log only.
const WAITING_MAX: usize = 1_024;
/// Records that are published at a time.
const TOGETHER_MAX: usize = 64;
/// Different refusals that a node records in each [`WINDOW`].
const REFUSALS_MAX: usize = 20;
/// Deletions of rooms by clients without a role that a node records in each [`WINDOW`]. Later ones are in the node's log only.
const DELETIONS_MAX: usize = 500;
const WINDOW: Duration = Duration::from_secs(600);
/// Longest pause between two looks at what was left out.
const LOOK: Duration = Duration::from_secs(60);
/// Bytes of records that the room keeps.
const ROOM_BYTES_MAX: u64 = 1 << 30;
/// Longest request line and note. The rest is cut off.
const TEXT_MAX: usize = 1_000;

/// What a handler of the admin port says of a request beside its path: what it was about, or why it was refused. Goes with the answer.
#[derive(Debug, Clone)]
pub struct Note(pub String);

impl Note {
    /// The same as an extension of the answer.
    pub fn new(text: impl ToString) -> Extension<Self> {
        Extension(Self(text.to_string()))
    }
}

/// A message of the room `~cluster:audit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// When.
    pub at: Timestamp,
    /// The node that was asked.
    pub node: NodeId,
    /// What happened.
    #[serde(flatten)]
    pub event: AuditEvent,
}

/// What is recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditEvent {
    /// A request to the admin port that was to change something, or was refused; or the deletion of a room.
    Act(Act),
    /// So much is not recorded one by one.
    LeftOut(LeftOut),
}

/// A request to the admin port, or to delete a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Act {
    /// Method, path and query.
    pub request: String,
    /// Who asked; nothing if that was not proved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
    /// The role that it was allowed by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// From which address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<IpAddr>,
    /// The status that was answered: 200 done; 401, 403 and 409 refused; 503 unknown.
    pub status: u16,
    /// What it was about, or why it was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Records that are missing since the last such message of this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOut {
    /// Refusals: there were too many, or they were the same.
    pub refusals: u64,
    /// Others, which only the node's log has: the room had no owner for too long, or clients deleted too many rooms.
    pub acts: u64,
}

impl Act {
    /// A request that is about to be served or refused.
    pub(crate) fn new(parts: &request::Parts, operator: Option<&(Role, UserId)>) -> Self {
        let path = parts.uri.path_and_query().map_or_else(|| parts.uri.path(), |path| path.as_str());
        Self {
            request: shorten(format!("{} {path}", parts.method)),
            user: operator.map(|(_, user)| user.clone()),
            role: operator.map(|(role, _)| *role),
            from: parts.extensions.get::<Peer>().map(|peer| peer.address.ip()),
            status: 0,
            note: None,
        }
    }

    /// The deletion of a room, written as its HTTP request also if it came over a socket. A private room's name is left out: operators
    /// cannot list those either.
    pub(crate) fn deletion(room: &RoomName, by: &Identity, from: Option<IpAddr>, status: StatusCode) -> Self {
        let request = match room.as_str().split_once(':') {
            Some((owner, _)) if room.user().is_some() => format!("DELETE /v1/rooms/{owner}:…"),
            _ => format!("DELETE /v1/rooms/{room}"),
        };
        Self {
            request,
            user: Some(by.user().clone()),
            role: by.role(),
            from,
            status: status.as_u16(),
            note: None,
        }
    }

    fn log(&self) {
        let Self { request, user, role, from, status, note } = self;
        let user = user.as_ref().map(UserId::as_str);
        tracing::info!(target: "roomkeeper::audit", request, user, ?role, ?from, status, note, "administration");
    }

    /// Whether it was refused because of who asked.
    fn is_refusal(&self) -> bool {
        [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].iter().any(|status| *status == self.status)
    }
}

fn shorten(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT_MAX));
    text
}

/// What is to be recorded.
#[derive(Default)]
pub(crate) struct Audit {
    state: Mutex<State>,
    /// Notified when there is more.
    more: Notify,
}

struct State {
    /// The oldest first. The ids stay, so that a repeated publish stores nothing twice.
    waiting: VecDeque<(MessageId, Bytes)>,
    left_out: LeftOut,
    /// The refusals of this window, by request, user and address.
    refusals: HashSet<(String, Option<UserId>, Option<IpAddr>)>,
    /// Deletions of this window by clients without a role.
    deletions: usize,
    begun: Instant,
}

impl Default for State {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            left_out: LeftOut::default(),
            refusals: HashSet::new(),
            deletions: 0,
            begun: Instant::now(),
        }
    }
}

impl State {
    /// Begins a new window if it is time. Returns what the last one left out.
    fn turn(&mut self, now: Instant) -> Option<LeftOut> {
        if now.saturating_duration_since(self.begun) < WINDOW || self.waiting.len() >= WAITING_MAX {
            return None;
        }
        (self.begun, self.refusals, self.deletions) = (now, HashSet::new(), 0);
        Some(std::mem::take(&mut self.left_out)).filter(|left_out| *left_out != LeftOut::default())
    }

    /// Whether a request is recorded by itself. Others are counted.
    fn admits(&mut self, act: &Act) -> bool {
        // Who is not known may be a stranger, whatever the answer was.
        if act.is_refusal() || (act.user.is_none() && act.status >= 400) {
            let key = (act.request.clone(), act.user.clone(), act.from);
            let is_admitted = self.refusals.len() < REFUSALS_MAX && self.refusals.insert(key);
            self.left_out.refusals += u64::from(!is_admitted);
            return is_admitted;
        }
        true
    }

    fn push(&mut self, record: &AuditRecord) {
        match serde_json::to_vec(record) {
            Ok(record) if self.waiting.len() < WAITING_MAX => {
                self.waiting.push_back((MessageId::generate(), record.into()));
            }
            _ => self.left_out.acts += 1,
        }
    }
}

impl Audit {
    /// Records a request that was to change something, or was refused, with its answer.
    pub(crate) fn record(&self, (node, at): (NodeId, Timestamp), act: Act, changes: bool, answer: &Response) {
        let (status, extensions) = (answer.status().as_u16(), answer.extensions());
        let note = extensions.get::<Note>().map(|note| note.0.clone());
        let note = note.or_else(|| extensions.get::<Error>().map(|error| error.message.clone()));
        let act = Act { status, note: note.map(shorten), ..act };
        if !changes && !act.is_refusal() {
            return;
        }
        let mut state = self.state.lock();
        self.tell_what_was_left_out(&mut state, (node, at));
        if !state.admits(&act) {
            return;
        }
        act.log();
        state.push(&AuditRecord { at, node, event: AuditEvent::Act(act) });
        drop(state);
        self.more.notify_one();
    }

    /// Records an [`Act::deletion`].
    pub(crate) fn record_deletion(&self, (node, at): (NodeId, Timestamp), act: Act) {
        act.log();
        let mut state = self.state.lock();
        self.tell_what_was_left_out(&mut state, (node, at));
        if act.role.is_none() {
            // Half of the queue stays free for operators.
            if state.deletions >= DELETIONS_MAX || state.waiting.len() >= WAITING_MAX / 2 {
                state.left_out.acts += 1;
                return;
            }
            state.deletions += 1;
        }
        state.push(&AuditRecord { at, node, event: AuditEvent::Act(act) });
        drop(state);
        self.more.notify_one();
    }

    fn tell_what_was_left_out(&self, state: &mut State, (node, at): (NodeId, Timestamp)) {
        if let Some(left_out) = state.turn(Instant::now()) {
            tracing::info!(target: "roomkeeper::audit", ?left_out, "not recorded one by one");
            state.push(&AuditRecord { at, node, event: AuditEvent::LeftOut(left_out) });
        }
    }

    /// The oldest records that wait, up to [`TOGETHER_MAX`].
    pub(crate) fn next(&self, whose: (NodeId, Timestamp)) -> Vec<(MessageId, Bytes)> {
        let mut state = self.state.lock();
        self.tell_what_was_left_out(&mut state, whose);
        state.waiting.iter().take(TOGETHER_MAX).cloned().collect()
    }

    /// Resolves when there may be more.
    pub(crate) async fn more(&self) {
        drop(tokio::time::timeout(LOOK, self.more.notified()).await);
    }

    /// That many of the oldest records do not wait any more.
    pub(crate) fn done(&self, count: usize) {
        self.state.lock().waiting.drain(..count);
    }
}

/// What the room is created with.
pub(crate) fn room_options(config: &GatewayConfig) -> RoomOptions {
    let retain_ms = u64::try_from(config.audit_retain.as_millis()).unwrap_or(u64::MAX);
    RoomOptions {
        retain_ms: Some(retain_ms),
        retain_bytes: Some(ROOM_BYTES_MAX),
        presence: false,
        ..RoomOptions::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOSE: (NodeId, Timestamp) = (NodeId(1), Timestamp(5));

    fn answer(status: u16) -> Response {
        let mut answer = Response::default();
        *answer.status_mut() = StatusCode::from_u16(status).unwrap();
        answer
    }

    fn act(request: impl ToString) -> Act {
        let (request, from) = (request.to_string(), Some([10, 0, 0, 5].into()));
        Act { request, user: Some("ann".parse().unwrap()), role: None, from, status: 0, note: None }
    }

    fn records(audit: &Audit) -> Vec<AuditEvent> {
        let next = audit.next(WHOSE);
        audit.done(next.len());
        next.iter().map(|(_, record)| serde_json::from_slice::<AuditRecord>(record).unwrap().event).collect()
    }

    fn next_window(audit: &Audit) {
        let mut state = audit.state.lock();
        state.begun = state.begun.checked_sub(WINDOW).unwrap();
    }

    #[test]
    fn flood_of_refusals_is_counted_and_does_not_displace_acts() {
        let audit = Audit::default();
        for number in 0..5_000 {
            // Each twice. Some get 410, as for the expired token of a session.
            let (stranger, status) =
                (Act { user: None, ..act(number / 2) }, if number % 3 > 0 { 401 } else { 410 });
            audit.record(WHOSE, stranger, true, &answer(status));
        }
        audit.record(WHOSE, act("drain"), true, &answer(200));
        let found = records(&audit);
        assert_eq!(found.len(), REFUSALS_MAX + 1);
        assert!(matches!(found.last(), Some(AuditEvent::Act(act)) if act.request == "drain"));
        assert_eq!(records(&audit), []);
        next_window(&audit);
        let refusals = 5_000 - REFUSALS_MAX as u64;
        assert_eq!(records(&audit), [AuditEvent::LeftOut(LeftOut { refusals, acts: 0 })]);
        audit.record(WHOSE, act(0), false, &answer(403));
        assert_eq!(records(&audit).len(), 1, "a new window records again");
    }

    #[test]
    fn acts_wait_up_to_a_bound_and_their_number_is_told() {
        let audit = Audit::default();
        for number in 0..WAITING_MAX + 3 {
            audit.record(WHOSE, act(number), true, &answer(409));
        }
        next_window(&audit);
        let mut found = Vec::new();
        for _ in 0..=WAITING_MAX / TOGETHER_MAX {
            found.extend(records(&audit));
        }
        assert_eq!(found.len(), WAITING_MAX + 1);
        assert!(matches!(&found[0], AuditEvent::Act(act) if act.request == "0"));
        assert!(found.contains(&AuditEvent::LeftOut(LeftOut { refusals: 0, acts: 3 })));
    }

    #[test]
    fn flood_of_deletions_is_counted_and_does_not_displace_those_of_operators() {
        let audit = Audit::default();
        for number in 0..WAITING_MAX {
            audit.record_deletion(WHOSE, act(number));
        }
        audit.record_deletion(WHOSE, Act { role: Some(Role::Viewer), ..act("operator's") });
        next_window(&audit);
        let found: Vec<_> = (0..WAITING_MAX / TOGETHER_MAX).flat_map(|_| records(&audit)).collect();
        let [AuditEvent::Act(last), AuditEvent::LeftOut(left_out)] = &found[DELETIONS_MAX..] else {
            panic!("{found:?}")
        };
        assert_eq!(
            (last.request.as_str(), left_out.acts),
            ("operator's", (WAITING_MAX - DELETIONS_MAX) as u64)
        );
    }

    #[test]
    fn reading_is_not_recorded_unless_it_is_refused() {
        let audit = Audit::default();
        audit.record(WHOSE, act("GET /v1/events"), false, &answer(200));
        audit.record(WHOSE, act("GET /v1/nothing"), false, &answer(404));
        assert_eq!(records(&audit), []);
    }
}
