//! A user who has a pair with one partner on every shard, and blocks that partner.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use rand::RngExt;
use rand::rngs::StdRng;
use reqwest::{Method, StatusCode};
use roomkeeper_types::{MessageId, RoomName, UserId};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Caller, Site};
use crate::cluster::SHARDS;
use crate::history::Event;
use crate::history::people::BlockEvent;
use crate::workload::shard_of;

/// Creating the pairs waits for every shard. After this pause, a fault may have begun again.
const BLOCK_AFTER_MS: Range<u64> = 2_000..4_000;
const UNBLOCK_AFTER_MS: Range<u64> = 0..2_000;
/// How long a whole cluster may take to bring a list to all shards.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);
const SETTLE_PAUSE: Duration = Duration::from_secs(1);

struct Blocker {
    site: Site,
    user: UserId,
    partner: UserId,
    pairs: Vec<RoomName>,
}

/// Blocks the partner, and in every other round unblocks them again.
pub(super) async fn round(site: Site, number: usize, mut rng: StdRng) -> Result<()> {
    let (user, partner) = (format!("blocker-{number}").parse()?, format!("partner-{number}").parse()?);
    let blocker = Blocker { site, user, partner, pairs: one_room_per_shard(number)? };
    let Blocker { site, user, partner, pairs } = &blocker;
    for room in pairs {
        site.create(room, json!([{ "user": user }, { "user": partner }])).await?;
    }
    let path = format!("/v1/users/{user}/blocks/{partner}");
    site.pause(Duration::from_millis(rng.random_range(BLOCK_AFTER_MS))).await;
    let began = site.recorder.now();
    let reply = site.call(Caller::Member(user), Method::PUT, &path, None).await?;
    blocker.record(BlockEvent::Blocked { began, is_pending: reply["pending"] == true });
    blocker.publish_in_all_pairs().await?;
    if number.is_multiple_of(2) {
        site.pause(Duration::from_millis(rng.random_range(UNBLOCK_AFTER_MS))).await;
        blocker.record(BlockEvent::Unblocking);
        site.call(Caller::Member(user), Method::DELETE, &path, None).await?;
    }
    site.until_stopped().await;
    blocker.settle().await
}

impl Blocker {
    /// Waits until all pairs agree with the user's list, at most for [`SETTLE_LIMIT`], and records what they do.
    async fn settle(&self) -> Result<()> {
        let (path, end) = (format!("/v1/users/{}", self.user), Instant::now() + SETTLE_LIMIT);
        loop {
            let is_last_attempt = Instant::now() >= end;
            let reply = self.site.call(Caller::Member(&self.user), Method::GET, &path, None).await?;
            let blocked = reply["blocked"].as_array().with_context(|| format!("{path} has no list"))?;
            let is_listed = blocked.iter().any(|name| name == self.partner.as_str());
            let pairs = self.publish_in_all_pairs().await?;
            if is_last_attempt || pairs.iter().all(|(_, is_stored)| *is_stored != is_listed) {
                self.record(BlockEvent::Settled { is_listed, pairs });
                return Ok(());
            }
            sleep(SETTLE_PAUSE).await;
        }
    }

    async fn publish_in_all_pairs(&self) -> Result<Vec<(RoomName, bool)>> {
        try_join_all(self.pairs.iter().map(|room| self.publish(room))).await
    }

    /// Returns the room, and whether it stores the partner's message.
    async fn publish(&self, room: &RoomName) -> Result<(RoomName, bool)> {
        let (began, path) = (self.site.recorder.now(), format!("/v1/rooms/{room}/messages"));
        let body = json!({ "messages": [{ "id": MessageId::generate(), "data": "hello" }] });
        let is_stored =
            match self.site.send(Caller::Member(&self.partner), Method::POST, &path, Some(body)).await? {
                (status, _) if status.is_success() => true,
                (StatusCode::FORBIDDEN, _) => false,
                (_, reply) => bail!("cannot publish in {room}: {reply}"),
            };
        self.record(BlockEvent::Published { began, room: room.clone(), is_stored });
        Ok((room.clone(), is_stored))
    }

    fn record(&self, what: BlockEvent) {
        self.site.recorder.record(Event::Block { user: self.user.clone(), what });
    }
}

fn one_room_per_shard(round: usize) -> Result<Vec<RoomName>> {
    let (mut rooms, mut number) = (BTreeMap::new(), 0);
    while rooms.len() < SHARDS as usize {
        let room: RoomName = format!("pair:{round}-{number}").parse()?;
        rooms.entry(shard_of(&room)).or_insert(room);
        number += 1;
    }
    Ok(rooms.into_values().collect())
}
