//! What an app's code can do while it runs: the functions behind `roomkeeper:app`, for one event or view at a time.

use std::collections::BTreeMap;
use std::{io, slice};

use bytes::Bytes;
use roomkeeper_types::{
    Access, Action, Actions, AppLimitError, AppLimits, AppName, Handled, RoomName, RowWrite, Since, Tell,
    Timestamp,
};

use crate::link::Link;
use crate::protocol::{FromWorker, GrantChange, Line, Reads};
use crate::rows::{KnownRows, successor};

/// Most rows of one list.
const LIST_MAX: usize = 1_000;
/// Most changes of grants in one publish: a log entry takes no more.
const GRANTS_MAX: usize = 1_000;
/// Most lines that an app logs at one event, and bytes of each.
const LINES_MAX: u32 = 100;
pub(crate) const LINE_MAX: usize = 4 << 10;
/// Longest reason of a refusal, in bytes.
const REASON_MAX: usize = 1_000;

/// Why code must not go on, whatever it catches.
#[derive(Debug)]
pub(crate) enum Halt {
    /// The node cannot read the room's rows now.
    Unreadable,
    /// The node is gone, or does not keep to the protocol.
    Lost(io::Error),
}

/// What runs now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The app's files: there is no room yet.
    Load,
    Event {
        now: Timestamp,
        access: Access,
    },
    /// Rows change, and nothing else happens.
    Upgrade,
    View,
}

/// The state of what runs now, and the link to the node.
pub(crate) struct Turn {
    pub(crate) link: Link,
    pub(crate) app: AppName,
    pub(crate) room: Option<RoomName>,
    pub(crate) limits: AppLimits,
    pub(crate) rows: KnownRows,
    pub(crate) halt: Option<Halt>,
    /// Why the event was refused, and whether its session is over. Stands even if the app's code caught the exception.
    pub(crate) refused: Option<(String, bool)>,
    pub(crate) reads: Reads,
    /// The changes of grants of all events of the publish so far.
    pub(crate) grants: Vec<GrantChange>,
    phase: Phase,
    writes: BTreeMap<Bytes, Option<Bytes>>,
    sends: Vec<Bytes>,
    tells: Vec<Tell>,
    /// Of all writes, sends and tells.
    bytes: u64,
    lines: u32,
}

impl Turn {
    pub(crate) fn new(link: Link, app: AppName) -> Self {
        Self {
            link,
            app,
            room: None,
            limits: AppLimits::default(),
            rows: KnownRows::default(),
            halt: None,
            refused: None,
            reads: Reads::default(),
            grants: Vec::new(),
            phase: Phase::Load,
            writes: BTreeMap::new(),
            sends: Vec::new(),
            tells: Vec::new(),
            bytes: 0,
            lines: 0,
        }
    }

    /// Begins the next event, view or load. Rows stay as they are.
    pub(crate) fn begin(&mut self, phase: Phase) {
        self.phase = phase;
        self.halt = None;
        self.refused = None;
        self.reads = Reads::default();
        self.writes.clear();
        self.sends.clear();
        self.tells.clear();
        (self.bytes, self.lines) = (0, 0);
    }

    /// What the event did, and its bytes.
    pub(crate) fn finish(
        &mut self,
        answer: Option<Bytes>,
        is_private: bool,
    ) -> Result<(Handled, u64), AppLimitError> {
        let writes =
            std::mem::take(&mut self.writes).into_iter().map(|(key, row)| RowWrite { key, row }).collect();
        let (sends, tells) = (std::mem::take(&mut self.sends), std::mem::take(&mut self.tells));
        let handled = Handled { writes, sends, tells, answer, is_private };
        let bytes = self.limits.check(&handled)?;
        Ok((handled, bytes))
    }

    pub(crate) fn get(&mut self, table: &str, id: &str) -> Result<Option<String>, String> {
        let key = key(table, id)?;
        self.needs_rows()?;
        self.note(&key, || successor(&key));
        let Self { rows, link, halt, .. } = self;
        let row = rows.get(&key, &mut |range| answered(link.ask(range), halt))?;
        row.map(text).transpose()
    }

    pub(crate) fn set(&mut self, table: &str, id: &str, row: Option<String>) -> Result<(), String> {
        let key = key(table, id)?;
        self.needs_rows()?;
        if self.phase == Phase::View {
            return Err("a view only reads: write rows in a handler of `on` or `told`".into());
        }
        let write = RowWrite { key, row: row.map(Bytes::from) };
        let replaced =
            self.writes.get(&write.key).map(|row| RowWrite { key: write.key.clone(), row: row.clone() });
        let refund = self.limits.check_writes(replaced.as_slice()).map_err(|error| error.to_string())?;
        self.charge(self.limits.check_writes(slice::from_ref(&write)), refund)?;
        let RowWrite { key, row } = write;
        self.writes.insert(key.clone(), row.clone());
        self.count(self.writes.len())?;
        self.rows.set(key, row);
        Ok(())
    }

    /// The text of a JSON array of `[id, row]`.
    pub(crate) fn list(
        &mut self,
        table: &str,
        after: Option<&str>,
        before: Option<&str>,
        limit: Option<u32>,
        is_last: bool,
    ) -> Result<String, String> {
        // The table's value, which has no id, is no row of the table.
        let from = successor(&key(table, after.unwrap_or_default())?);
        let to = match before {
            Some(before) => key(table, before)?,
            None => [table.as_bytes(), &[1]].concat().into(),
        };
        self.needs_rows()?;
        let wanted = limit.map_or(LIST_MAX + 1, |limit| (limit as usize).min(LIST_MAX));
        let Self { rows, link, halt, .. } = self;
        let found = rows.list(&from, &to, wanted, is_last, &mut |range| answered(link.ask(range), halt))?;
        if found.len() > LIST_MAX {
            self.note(&from, || to);
            return Err(format!(
                "\"{table}\" has more than {LIST_MAX} rows here: list them in parts, with limit and after"
            ));
        }
        // What lies beyond a full list does not change it.
        let (first, last) =
            (found.first().map(|row| row.0.clone()), found.last().map(|row| successor(&row.0)));
        let (from, to) = match (found.len() == wanted, is_last) {
            (true, false) => (from, last.unwrap_or(to)),
            (true, true) => (first.unwrap_or(from), to),
            (false, _) => (from, to),
        };
        self.note(&from, || to);

        let mut json = String::from("[");
        for (key, row) in found {
            let id = text(key.slice(table.len() + 1..))?;
            let id = serde_json::to_string(&id).map_err(|error| error.to_string())?;
            let comma = if json.len() > 1 { "," } else { "" };
            json.extend([comma, "[", &id, ",", &text(row)?, "]"]);
        }
        json.push(']');
        Ok(json)
    }

    pub(crate) fn tell(&mut self, room: &str, event: String, after_ms: u64) -> Result<(), String> {
        self.needs_event("tell")?;
        let room = room.parse().map_err(|error| format!("tell(\"{room}\"): {error}"))?;
        let tell = Tell { room, event: event.into(), after_ms };
        self.charge(self.limits.check_part(tell.event.len()), 0)?;
        self.tells.push(tell);
        self.count(self.tells.len())
    }

    pub(crate) fn send(&mut self, data: String) -> Result<(), String> {
        self.needs_event("send")?;
        let data = Bytes::from(data);
        self.charge(self.limits.check_part(data.len()), 0)?;
        self.sends.push(data);
        self.count(self.sends.len())
    }

    /// Sets a user's grant to these actions, which the library has checked. Without any, it revokes the grant.
    pub(crate) fn grant(
        &mut self,
        user: &str,
        actions: &[String],
        since: Option<&str>,
    ) -> Result<(), String> {
        let call = if actions.is_empty() { "revoke" } else { "grant" };
        self.needs_event(call)?;
        if !matches!(self.phase, Phase::Event { access: Access::Granted, .. }) {
            return Err(format!(
                "{call} works only in a room with grants, and this one was created without: \
                 app({{ access: \"granted\" }}) applies to new rooms"
            ));
        }
        let user = user.parse().map_err(|error| format!("{call}({user:?}): {error}"))?;
        let actions: Result<Actions, _> = actions.iter().map(|name| name.parse::<Action>()).collect();
        let actions = actions.map_err(|error| format!("grant(user, actions): {error}"))?;
        let since = since.map(|since| if since == "now" { Since::Now } else { Since::Beginning });
        if self.grants.len() == GRANTS_MAX {
            return Err(format!(
                "more than {GRANTS_MAX} calls of grant and revoke in one publish: tell the room itself to go on"
            ));
        }
        self.grants.push(GrantChange { user, actions, since });
        Ok(())
    }

    pub(crate) fn refuse(&mut self, mut reason: String, is_session_over: bool) {
        shorten(&mut reason, REASON_MAX);
        self.refused.get_or_insert((reason, is_session_over));
    }

    pub(crate) fn now(&self) -> Result<u64, String> {
        match self.phase {
            Phase::Event { now, .. } => Ok(now.millis()),
            _ => Err("there is no clock here: the time is that of an event, `now`".into()),
        }
    }

    pub(crate) fn log(&mut self, level: String, mut text: String) {
        self.lines += 1;
        if self.lines > LINES_MAX + 1 {
            return;
        }
        if self.lines == LINES_MAX + 1 {
            text = format!("more than {LINES_MAX} lines at one event: the rest is not kept");
        }
        shorten(&mut text, LINE_MAX);
        let line = Line { app: self.app.clone(), room: self.room.clone(), level, text };
        if let Err(error) = self.link.write(&FromWorker::Log(line)) {
            self.halt = Some(Halt::Lost(error));
        }
    }

    /// A view depends on these rows.
    fn note(&mut self, from: &Bytes, to: impl FnOnce() -> Bytes) {
        if matches!(self.phase, Phase::View | Phase::Upgrade) {
            self.reads.add(from.clone(), to());
        }
    }

    fn needs_rows(&self) -> Result<(), String> {
        match self.phase {
            Phase::Load => {
                Err("there are no rows while the app is loaded: read and write them in handlers".into())
            }
            _ => Ok(()),
        }
    }

    fn needs_event(&self, what: &str) -> Result<(), String> {
        match self.phase {
            Phase::Event { .. } => Ok(()),
            _ => Err(format!("{what} works only in handlers of events")),
        }
    }

    /// Counts a row, message or event, less the `refund` for one that it replaces, so that an error names the line that goes too far.
    fn charge(&mut self, bytes: Result<u64, AppLimitError>, refund: u64) -> Result<(), String> {
        let bytes = self.bytes + bytes.map_err(|error| error.to_string())? - refund;
        let max = self.limits.event_bytes;
        if bytes > u64::from(max) {
            return Err(AppLimitError::Event { bytes, max }.to_string());
        }
        self.bytes = bytes;
        Ok(())
    }

    fn count(&self, parts: usize) -> Result<(), String> {
        let max = self.limits.event_parts;
        match parts > max as usize {
            true => Err(AppLimitError::Parts { parts, max }.to_string()),
            false => Ok(()),
        }
    }
}

/// Cuts a text that has more than `max` bytes.
pub(crate) fn shorten(text: &mut String, max: usize) {
    if text.len() > max {
        text.truncate(text.floor_char_boundary(max));
        text.push('…');
    }
}

/// Rows sort by table, then by id: `table 00 id`.
fn key(table: &str, id: &str) -> Result<Bytes, String> {
    if table.contains('\0') {
        return Err(format!("{table:?} has a zero character, which a table's name must not have"));
    }
    let key = [table.as_bytes(), &[0], id.as_bytes()].concat();
    if key.len() > RowWrite::KEY_MAX {
        let max = RowWrite::KEY_MAX - 1;
        return Err(format!(
            "a key in \"{table}\" has {} bytes: table and key together have at most {max}",
            id.len()
        ));
    }
    Ok(key.into())
}

fn answered<T>(answer: io::Result<Option<T>>, halt: &mut Option<Halt>) -> Result<T, String> {
    let why = match answer {
        Ok(Some(page)) => return Ok(page),
        Ok(None) => Halt::Unreadable,
        Err(error) => Halt::Lost(error),
    };
    *halt = Some(why);
    Err("the room's rows cannot be read now".into())
}

fn text(bytes: Bytes) -> Result<String, String> {
    String::from_utf8(bytes.into()).map_err(|_| "a stored row is not text".into())
}
