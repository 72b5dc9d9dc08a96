//! Computes the summaries of one room from one snapshot, which also decides what each reader may see.

use roomkeeper_protocol::{Error, Summary, SummaryArgs};
use roomkeeper_room::read::{self, Tail};
use roomkeeper_room::{CursorId, RowsError};
use roomkeeper_types::{Access, Action, RoomName, Timestamp};

use crate::errors;
use crate::fanout::current_to_protocol;
use crate::host::View;
use crate::visibility::Reader;

/// Asks for one reader's summary.
pub(super) struct Query {
    pub(super) reader: Reader,
    pub(super) args: SummaryArgs,
}

/// One result for each query.
pub(super) fn summarise(
    rows: &View,
    name: &RoomName,
    tail: &mut Tail,
    queries: &[Query],
    now: Timestamp,
) -> Result<Vec<Result<Summary, Error>>, RowsError> {
    let Some(whole) = read::room(rows, name)? else {
        return Ok(vec![Err(errors::not_found(name)); queries.len()]);
    };
    tail.advance(rows, &whole)?;
    let needs_last = queries.iter().any(|query| !query.args.joined);
    let last = if needs_last { tail.last(rows, &whole, now)?.map(current_to_protocol) } else { None };
    let access = whole.options.access;
    let summary = |Query { reader, args }: &Query| {
        let visibility = reader.visibility(rows, whole.life, access)?;
        if reader.needs_grant(access) && !visibility.allows_any(&[Action::Subscribe, Action::History]) {
            return Ok(Err(errors::no_grant(Action::Subscribe)));
        }
        let room = visibility.narrow(whole.clone());
        let cursor = CursorId { user: reader.user.clone(), consumer: args.consumer() };
        let committed = read::cursor(rows, room.life, &cursor)?.unwrap_or_default();
        let actions = match access {
            Access::Granted if reader.needs_grant(access) => Some(visibility.grant),
            Access::Granted => read::grant(rows, room.life, &reader.user)?.map(|grant| grant.actions),
            Access::Token => None,
        };
        Ok(Ok(Summary {
            life: room.life,
            first: room.first,
            head: room.next,
            committed,
            unread: tail.unread(rows, &room, &reader.user, committed)?,
            last: last.as_ref().filter(|last| !args.joined && last.item.offset >= room.first).cloned(),
            actions,
            retain_ms: room.options.retain_ms,
            readers: 0,
            tag: None,
        }))
    };
    queries.iter().map(summary).collect()
}
