//! A group whose manager departs together with the first candidates for the succession.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use rand::RngExt;
use rand::rngs::StdRng;
use reqwest::{Method, StatusCode};
use roomkeeper_types::{RoomName, UserId};
use serde::Deserialize;
use serde_json::json;

use super::{Caller, Site};
use crate::history::Event;
use crate::history::people::GroupEvent;

/// The members who depart. The first one manages the group.
const DEPARTING: [&str; 4] = ["a", "b", "c", "d"];
/// An erasure reads every room, so only one round in this many has them.
const ERASURES_EVERY: usize = 8;
const LEAVE_AFTER_MS: Range<u64> = 2_000..2_020;
/// An erasure reaches the group at an unknown time, some seconds after its ack.
const LEAVE_BESIDE_ERASURES_MS: Range<u64> = 2_000..10_000;

#[derive(Deserialize)]
struct Grant {
    user: UserId,
    actions: Vec<String>,
}

struct Group {
    site: Site,
    room: RoomName,
}

/// All members but one depart. In a round with erasures, two are erased while the others leave.
pub(super) async fn round(site: Site, number: usize, mut rng: StdRng) -> Result<()> {
    let group = Group { site, room: format!("group:{number}").parse()? };
    let has_erasures = number.is_multiple_of(ERASURES_EVERY);
    let users: Vec<UserId> =
        DEPARTING.iter().map(|name| format!("{name}-{number}").parse()).collect::<Result<_, _>>()?;
    let mut members = vec![json!({ "user": users[0], "actions": ["publish", "subscribe", "manage"] })];
    members.extend(users[1..].iter().map(|user| json!({ "user": user })));
    members.push(json!({ "user": format!("stays-{number}") }));
    group.site.create(&group.room, members.into()).await?;
    group.record(GroupEvent::Created { manager: users[0].clone(), is_erased: has_erasures });

    let (erased, leaving) = users.split_at(if has_erasures { 2 } else { 0 });
    let delays = if has_erasures { LEAVE_BESIDE_ERASURES_MS } else { LEAVE_AFTER_MS };
    let leaves =
        leaving.iter().map(|user| group.leave(user, Duration::from_millis(rng.random_range(delays.clone()))));
    tokio::try_join!(try_join_all(leaves), try_join_all(erased.iter().map(|user| group.erase(user))))?;
    group.site.until_stopped().await;
    group.read_grants().await
}

impl Group {
    async fn leave(&self, user: &UserId, delay: Duration) -> Result<()> {
        self.site.pause(delay).await;
        let path = format!("/v1/users/{user}/rooms/{}", self.room);
        self.site.call(Caller::Member(user), Method::DELETE, &path, None).await?;
        self.read_grants().await
    }

    async fn erase(&self, user: &UserId) -> Result<()> {
        let (path, body) = (
            format!("/v1/erasures/~{user}"),
            json!({ "revoke_for_ms": 3_600_000, "delete_empty_groups": true }),
        );
        self.site.call(Caller::Operator, Method::POST, &path, Some(body)).await.map(drop)
    }

    async fn read_grants(&self) -> Result<()> {
        let path = format!("/v1/rooms/{}/grants", self.room);
        let grants: Vec<Grant> = match self.site.send(Caller::Backend, Method::GET, &path, None).await? {
            (StatusCode::OK, mut reply) => serde_json::from_value(reply["grants"].take()).context(path)?,
            (StatusCode::NOT_FOUND, _) => Vec::new(),
            (_, reply) => bail!("cannot read {path}: {reply}"),
        };
        let managers = grants.iter().filter(|grant| grant.actions.iter().any(|action| action == "manage"));
        let managers = managers.map(|grant| grant.user.clone()).collect();
        let members = grants.into_iter().map(|grant| grant.user).collect();
        self.record(GroupEvent::Grants { members, managers });
        Ok(())
    }

    fn record(&self, what: GroupEvent) {
        self.site.recorder.record(Event::Group { room: self.room.clone(), what });
    }
}
