//! `presence`, `presence_stats`, and the pushes `join` and `leave`.

use std::collections::BTreeSet;

use roomkeeper_protocol::{
    Command, Error, ErrorCode, Member, Presence, PresenceOk, PresencePush, Reply, RoomRef,
};
use roomkeeper_types::UserId;
use uuid::Uuid;

use crate::wire::{Info, MemberEvent, PresenceResult, PresenceStatsResult, Push};
use crate::{Runner, channel};

/// Most members of a `presence` result.
const MEMBERS_MAX: usize = 10_000;

/// A channel's members.
///
/// # Errors
/// As `presence`; `too_large`.
pub async fn list(runner: &impl Runner, channel: &str) -> Result<PresenceResult, Error> {
    let mut result = PresenceResult::default();
    each_member(runner, channel, |member| {
        if result.presence.len() >= MEMBERS_MAX {
            let text = format!("the channel has more than {MEMBERS_MAX} members: use presence_stats");
            return Err(Error::new(ErrorCode::TooLarge, text));
        }
        let info = MemberId::of(&member).info();
        result.presence.insert(info.client.clone(), info);
        Ok(())
    })
    .await?;
    Ok(result)
}

/// Their numbers.
///
/// # Errors
/// As `presence`.
pub async fn stats(runner: &impl Runner, channel: &str) -> Result<PresenceStatsResult, Error> {
    let mut stats = PresenceStatsResult::default();
    let mut last_user = None;
    each_member(runner, channel, |member| {
        stats.num_clients += 1;
        stats.num_users += u32::from(last_user.as_ref() != Some(&member.user));
        last_user = Some(member.user);
        Ok(())
    })
    .await?;
    Ok(stats)
}

/// Visits the members in the order of their users. A missing room has none.
async fn each_member(
    runner: &impl Runner,
    channel: &str,
    mut visit: impl FnMut(Member) -> Result<(), Error>,
) -> Result<(), Error> {
    let room = RoomRef { room: Some(channel::room(channel)?), life: None };
    let mut after = None;
    loop {
        let PresenceOk { members, next } =
            match runner.run(Command::Presence(Presence { room: room.clone(), after })).await {
                Ok(Reply::Presence(page)) => page,
                Ok(other) => unreachable!("presence is answered by {:?}", other.kind()),
                Err(error) if error.code == ErrorCode::NotFound => return Ok(()),
                Err(error) => return Err(error),
            };
        members.into_iter().try_for_each(&mut visit)?;
        if next.is_none() {
            return Ok(());
        }
        after = next;
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct MemberId {
    user: UserId,
    device: Option<String>,
}

impl MemberId {
    fn of(member: &Member) -> Self {
        Self { user: member.user.clone(), device: member.device.clone() }
    }

    fn info(&self) -> Info {
        let client = match self.device.as_deref().unwrap_or_default() {
            device if Uuid::try_parse(device).is_ok() => device.to_owned(),
            // The devices of native clients are unique only within a user.
            device => format!("{}/{device}", self.user),
        };
        Info { user: self.user.to_string(), client }
    }
}

/// The members that one subscriber knows of.
#[derive(Debug, Default)]
pub struct Roster {
    /// `None` before the first list.
    known: Option<BTreeSet<MemberId>>,
}

impl Roster {
    /// The joins and leaves in a push. `client` is the subscriber's own id.
    pub fn update(&mut self, push: &PresencePush, client: &str) -> Vec<Push> {
        let before = match (self.known.take(), &push.members) {
            (Some(known), _) => known,
            (None, None) => return Vec::new(),
            // Only the subscriber and those who came after it are news.
            (None, Some(members)) => {
                let own = members.iter().find(|member| member.device.as_deref() == Some(client));
                let is_earlier = |member: &&Member| own.is_none_or(|own| member.since < own.since);
                members.iter().filter(is_earlier).map(MemberId::of).collect()
            }
        };
        let ids = |members: &[Member]| members.iter().map(MemberId::of).collect::<BTreeSet<_>>();
        let now = match &push.members {
            Some(members) => ids(members),
            None => &(&before - &ids(&push.left)) | &ids(&push.joined),
        };
        let now = self.known.insert(now);
        let plain = Push { channel: channel::of(&push.room), ..Push::default() };
        let event = |member: &MemberId| Some(MemberEvent { info: Some(member.info()) });
        let leaves = before.difference(now).map(|member| Push { leave: event(member), ..plain.clone() });
        let joins = now.difference(&before).map(|member| Push { join: event(member), ..plain.clone() });
        leaves.chain(joins).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn roster_reports_each_change_once_whether_it_comes_as_a_change_or_a_list() {
        let mut roster = Roster::default();
        let mut update = |field: &str, users: &[u64]| {
            let member = |n: &u64| json!({ "user": format!("u{n}"), "device": format!("d{n}"), "since": n });
            let push = json!({ "room": "a", "count": 1, field: users.iter().map(member).collect::<Value>() });
            let describe = |push: Push| match push.join {
                Some(join) => format!("+{}", join.info.unwrap().user),
                None => format!("-{}", push.leave.unwrap().info.unwrap().user),
            };
            roster
                .update(&serde_json::from_value(push).unwrap(), "d2")
                .into_iter()
                .map(describe)
                .collect::<String>()
        };
        assert_eq!(update("members", &[1, 2, 3]), "+u2+u3");
        assert_eq!(update("joined", &[3, 4]), "+u4");
        assert_eq!(update("left", &[1]), "-u1");
        assert_eq!(update("members", &[2, 4, 5]), "-u3+u5");
    }
}
