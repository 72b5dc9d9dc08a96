//! Reading grants: of a user in a room, of a room, and of a user.

use roomkeeper_types::{Action, LifeId, RoomName, UserId};

use super::{NameRange, Names, name_row};
use crate::entry::command::membership::CANDIDATES_MAX;
use crate::row::{GrantRow, NameRow, SlotRow};
use crate::tables::keys;
use crate::tables::scan::{Order, collect, scan_while};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// A user's grant in a life that is not over.
///
/// # Errors
/// The rows could not be read.
pub fn grant<R: Rows>(rows: &R, life: LifeId, user: &UserId) -> Result<Option<GrantRow>, RowsError> {
    let key = keys::grant(life, user);
    rows.get(&key)?.map(|value| GrantRow::decode(&key, &value)).transpose()
}

/// The grants of a life that is not over, by user, behind `after`: at most `limit`.
///
/// # Errors
/// The rows could not be read.
pub fn grants<R: Rows>(
    rows: &R,
    life: LifeId,
    after: Option<&UserId>,
    limit: usize,
) -> Result<Vec<(UserId, GrantRow)>, RowsError> {
    let (mut from, to) = keys::life_range(Table::Grant, life);
    if let Some(after) = after {
        from = [keys::grant(life, after), vec![0]].concat();
    }
    collect(rows, (from, to), Order::Forward, limit, |key, value| {
        Ok(Some((keys::read_user_key(key)?, GrantRow::decode(key, value)?)))
    })
}

/// The members among whom this user's successor would be chosen. A user who does not manage the room needs none.
///
/// # Errors
/// The rows could not be read.
pub fn candidates<R: Rows>(rows: &R, life: LifeId, user: &UserId) -> Result<Vec<UserId>, RowsError> {
    let mut members = Vec::new();
    if grant(rows, life, user)?.is_some_and(|grant| grant.actions.has(Action::Manage)) {
        for key in (0..CANDIDATES_MAX).map(|number| keys::slot(life, number)) {
            let Some(value) = rows.get(&key)? else { break };
            members.push(SlotRow::decode(&key, &value)?.user);
        }
    }
    members.retain(|member| member != user);
    Ok(members)
}

/// As [`names`](super::names), but only looks at the rooms in which the user has or had a grant. `wanted` has to check the grant: the
/// index follows a deletion with a delay.
///
/// # Errors
/// The rows could not be read.
pub fn granted_names<R: Rows>(
    rows: &R,
    user: &UserId,
    range: NameRange<'_>,
    (limit, mut looks): (usize, usize),
    wanted: impl Fn(&RoomName, LifeId) -> Result<bool, RowsError>,
) -> Result<Names, RowsError> {
    let (name_at, mut from) = (keys::granted(user, "").len(), keys::granted(user, range.prefix));
    let to = keys::successor(from.clone());
    if let Some(after) = range.after {
        from = from.max([keys::granted(user, after), vec![0]].concat());
    }
    let mut names = Names { found: Vec::new(), next: None };
    if from >= to {
        return Ok(names);
    }
    scan_while(rows, (&from, &to), Order::Forward, |key, _| {
        let name = str::from_utf8(&key[name_at..]).ok().and_then(|name| RoomName::from_stored(name).ok());
        let name = name.ok_or_else(|| RowsError::corrupt(key, "invalid room name"))?;
        if let Some(NameRow::Life(life)) = name_row(rows, &name)?
            && wanted(&name, life)?
        {
            names.found.push((name.clone(), life));
        }
        looks = looks.saturating_sub(1);
        names.next = (names.found.len() >= limit || looks == 0).then_some(name);
        Ok(names.next.is_none())
    })?;
    Ok(names)
}
