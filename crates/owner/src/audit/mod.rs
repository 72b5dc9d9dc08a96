//! The audit log: requests to the admin port that change something or are refused, deletions or imports of rooms and changes of
//! their options, and privileged accesses to content.
//!
//! Each record becomes a line of the node's log at once, and then a message in the room `~cluster:audit`. It waits in memory while that
//! room has no owner. Three kinds of record are only counted there, so that clients cannot fill disks or memory: refusals beyond
//! `REFUSALS_MAX`, deletions beyond `DELETIONS_MAX`, and records that arrive while `WAITING_MAX` wait. Accesses have bounds of their
//! own, in `accesses`.
//!
//! A room survives the loss of a node, and existing tools can read it. No request waits for its record, because recovery must work
//! while no room has an owner.

mod accesses;

use std::collections::{HashSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_auth::{Identity, Role};
use roomkeeper_cluster::Clock;
use roomkeeper_fair::Mutex;
use roomkeeper_types::{MessageId, NodeId, RoomName, Timestamp, UserId};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use accesses::{Accesses, Destination};

pub use accesses::{Access, AccessKind, FurtherAccesses};

/// Records that wait for the room's owner. Later ones are in the node's log only.
const WAITING_MAX: usize = 1_024;
/// Records that are published at a time.
const TOGETHER_MAX: usize = 64;
/// Different refusals that a node records in each [`WINDOW`].
const REFUSALS_MAX: usize = 20;
/// Deletions of rooms by clients without a role that a node records in each [`WINDOW`]. Later ones are in the node's log only.
const DELETIONS_MAX: usize = 500;
const WINDOW: Duration = Duration::from_secs(600);
/// Longest pause between two checks for records that were left out.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// Longest request line and note. The rest is cut off.
const TEXT_MAX: usize = 1_000;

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
    /// The first of equal privileged accesses within an hour.
    Access(Access),
    /// A user's privileged accesses that are not recorded one by one.
    FurtherAccesses(FurtherAccesses),
}

/// A request to the admin port, or to delete or change a room.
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
    /// Others, which only the node's log has: the room had no owner for too long, or clients deleted or accessed too many rooms.
    pub acts: u64,
}

/// A room as records name it. A private room's name is left out: operators cannot list those either.
#[must_use]
pub fn room_label(room: &RoomName) -> String {
    match room.as_str().split_once(':') {
        Some((owner, _)) if room.user().is_some() && !room.is_audit() => format!("{owner}:…"),
        _ => room.to_string(),
    }
}

impl Act {
    /// A successful request about a room, written as its HTTP request also if it came over a socket.
    pub fn on_room(method: &str, room: &RoomName, by: &Identity, from: Option<IpAddr>) -> Self {
        let request = format!("{method} /v1/rooms/{}", room_label(room));
        Self { request, user: Some(by.user().clone()), role: by.role(), from, status: 200, note: None }
    }

    fn log(&self) {
        let Self { request, user, role, from, status, note } = self;
        let user = user.as_ref().map(UserId::as_str);
        tracing::info!(target: "roomkeeper::audit", request, user, ?role, ?from, status, note, "administration");
    }

    /// Whether it was refused because of who asked.
    fn is_refusal(&self) -> bool {
        matches!(self.status, 401 | 403)
    }
}

fn shorten(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT_MAX));
    text
}

/// The records of one node that wait for the audit log's room.
pub struct Audit {
    node: NodeId,
    clock: Clock,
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
    accesses: Accesses,
}

impl Default for State {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            left_out: LeftOut::default(),
            refusals: HashSet::new(),
            deletions: 0,
            begun: Instant::now(),
            accesses: Accesses::new(Instant::now()),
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
        // An unknown user may be anybody, whatever the status was.
        if act.is_refusal() || (act.user.is_none() && act.status >= 400) {
            let key = (act.request.clone(), act.user.clone(), act.from);
            let is_admitted = self.refusals.len() < REFUSALS_MAX && self.refusals.insert(key);
            self.left_out.refusals += u64::from(!is_admitted);
            return is_admitted;
        }
        true
    }

    /// Whether the queue takes a record that a client causes. Half of it stays free for operators.
    fn has_space_for_clients(&self) -> bool {
        self.waiting.len() < WAITING_MAX / 2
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
    pub(crate) fn new(node: NodeId, clock: Clock) -> Self {
        Self { node, clock, state: Mutex::default(), more: Notify::new() }
    }

    fn stamp(&self, event: AuditEvent) -> AuditRecord {
        AuditRecord { at: self.clock.now(), node: self.node, event }
    }

    /// Records an answered request, if it `changes` something or was refused.
    pub fn record(&self, act: Act, changes: bool) {
        if !changes && !act.is_refusal() {
            return;
        }
        let act = Act { request: shorten(act.request), note: act.note.map(shorten), ..act };
        let mut state = self.state.lock();
        self.report_left_out(&mut state);
        if !state.admits(&act) {
            return;
        }
        act.log();
        state.push(&self.stamp(AuditEvent::Act(act)));
        drop(state);
        self.more.notify_one();
    }

    /// Records the deletion of a room, or a change of its options, which may delete messages.
    pub fn record_deletion(&self, act: Act) {
        act.log();
        let mut state = self.state.lock();
        self.report_left_out(&mut state);
        if act.role.is_none() {
            if state.deletions >= DELETIONS_MAX || !state.has_space_for_clients() {
                state.left_out.acts += 1;
                return;
            }
            state.deletions += 1;
        }
        state.push(&self.stamp(AuditEvent::Act(act)));
        drop(state);
        self.more.notify_one();
    }

    /// Records a privileged access, unless it repeats a recent one.
    pub(crate) fn record_access(&self, access: Access) {
        let mut state = self.state.lock();
        self.report_left_out(&mut state);
        let has_space = state.has_space_for_clients();
        let destination = state.accesses.admit(&access, has_space);
        if destination == Destination::Room {
            state.push(&self.stamp(AuditEvent::Access(access.clone())));
            self.more.notify_one();
        }
        drop(state);
        if destination != Destination::None {
            access.log();
        }
    }

    fn report_left_out(&self, state: &mut State) {
        let now = Instant::now();
        if let Some((by_user, unattributed)) = state.accesses.turn(now) {
            state.left_out.acts += unattributed;
            for further in by_user {
                tracing::info!(target: "roomkeeper::audit", ?further, "not recorded one by one");
                if state.has_space_for_clients() {
                    state.push(&self.stamp(AuditEvent::FurtherAccesses(further)));
                } else {
                    state.left_out.acts += further.count;
                }
            }
        }
        if let Some(left_out) = state.turn(now) {
            tracing::info!(target: "roomkeeper::audit", ?left_out, "not recorded one by one");
            state.push(&self.stamp(AuditEvent::LeftOut(left_out)));
        }
    }

    /// The oldest records that wait, up to [`TOGETHER_MAX`].
    pub(crate) fn next(&self) -> Vec<(MessageId, Bytes)> {
        let mut state = self.state.lock();
        self.report_left_out(&mut state);
        state.waiting.iter().take(TOGETHER_MAX).cloned().collect()
    }

    /// Resolves when there may be more.
    pub(crate) async fn more(&self) {
        drop(tokio::time::timeout(CHECK_EVERY, self.more.notified()).await);
    }

    /// That many of the oldest records do not wait any more.
    pub(crate) fn done(&self, count: usize) {
        self.state.lock().waiting.drain(..count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn act(request: impl ToString) -> Act {
        let (request, from) = (request.to_string(), Some([10, 0, 0, 5].into()));
        Act { request, user: Some("ann".parse().unwrap()), role: None, from, status: 0, note: None }
    }

    fn records(audit: &Audit) -> Vec<AuditEvent> {
        let next = audit.next();
        audit.done(next.len());
        next.iter().map(|(_, record)| serde_json::from_slice::<AuditRecord>(record).unwrap().event).collect()
    }

    fn next_window(audit: &Audit) {
        let mut state = audit.state.lock();
        state.begun = state.begun.checked_sub(WINDOW).unwrap();
    }

    #[test]
    fn flood_of_refusals_is_counted_and_does_not_displace_acts() {
        let audit = Audit::new(NodeId(1), Clock::default());
        for number in 0..5_000 {
            // Each twice. Some get 410, as for the expired token of a session.
            let (stranger, status) =
                (Act { user: None, ..act(number / 2) }, if number % 3 > 0 { 401 } else { 410 });
            audit.record(Act { status, ..stranger }, true);
        }
        audit.record(Act { status: 200, ..act("drain") }, true);
        let found = records(&audit);
        assert_eq!(found.len(), REFUSALS_MAX + 1);
        assert!(matches!(found.last(), Some(AuditEvent::Act(act)) if act.request == "drain"));
        assert_eq!(records(&audit), []);
        next_window(&audit);
        let refusals = 5_000 - REFUSALS_MAX as u64;
        assert_eq!(records(&audit), [AuditEvent::LeftOut(LeftOut { refusals, acts: 0 })]);
        audit.record(Act { status: 403, ..act(0) }, false);
        assert_eq!(records(&audit).len(), 1, "a new window records again");
    }

    #[test]
    fn acts_wait_up_to_a_bound_and_their_number_is_told() {
        let audit = Audit::new(NodeId(1), Clock::default());
        for number in 0..WAITING_MAX + 3 {
            audit.record(Act { status: 409, ..act(number) }, true);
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
        let audit = Audit::new(NodeId(1), Clock::default());
        for number in 0..WAITING_MAX {
            audit.record_deletion(act(number));
        }
        audit.record_deletion(Act { role: Some(Role::Viewer), ..act("operator's") });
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

    #[tokio::test(start_paused = true)]
    async fn accesses_beyond_the_bound_of_a_user_are_counted_when_the_window_ends() {
        let audit = Audit::new(NodeId(1), Clock::default());
        let (kind, backend) = (AccessKind::Read, Identity::at_its_word("backend".parse().unwrap()));
        for room in 0..accesses::USER_RECORDS_MAX + 3 {
            audit.record_access(Access::new(kind, room.to_string(), (&backend, None)));
        }
        assert_eq!([records(&audit), records(&audit)].concat().len(), accesses::USER_RECORDS_MAX as usize);
        tokio::time::advance(accesses::WINDOW).await;
        let further = FurtherAccesses { kind, user: backend.user().clone(), count: 3 };
        assert_eq!(records(&audit), [AuditEvent::FurtherAccesses(further)]);
    }

    #[test]
    fn reading_is_not_recorded_unless_it_is_refused() {
        let audit = Audit::new(NodeId(1), Clock::default());
        audit.record(Act { status: 200, ..act("GET /v1/events") }, false);
        audit.record(Act { status: 404, ..act("GET /v1/nothing") }, false);
        assert_eq!(records(&audit), []);
    }
}
