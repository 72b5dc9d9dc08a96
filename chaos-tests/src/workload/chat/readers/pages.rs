//! A user who reads pages over HTTP, and marks the room as read.

use std::ops::RangeInclusive;

use anyhow::Result;
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::Room;
use roomkeeper_types::Offset;
use serde_json::Value;
use tokio::time::sleep;

use super::wire::{Refusal, WireItem, decode, parse};
use super::{FINAL_UNREAD_ITEMS, RETRY_PAUSE, Reader};
use crate::history::chat::{ChatEvent, Item};
use crate::history::readers::{Page, PageQuery, PageStart, ReaderEvent};
use crate::workload::chat::users::User;

const LIMITS: RangeInclusive<usize> = 1..=20;
/// How far a read mark stays behind the end of the log.
const UNREAD_ITEMS: RangeInclusive<u64> = FINAL_UNREAD_ITEMS + 1..=60;

impl Reader {
    /// Reads at each node in turn, with or without a grant.
    pub(super) async fn read_pages(mut self, mut rng: StdRng) {
        let room = self.user.open();
        let mut head = Offset::FIRST;
        loop {
            let url = self.next_url();
            match self.read_page(&url, random_query(head, &mut rng)).await {
                Ok(Some(newer)) => {
                    head = newer;
                    if rng.random_ratio(1, 3) {
                        let offset = Offset(head.get().saturating_sub(rng.random_range(UNREAD_ITEMS)));
                        self.user.note(self.user.mark_read(&room, offset).await);
                    }
                }
                Ok(None) => {}
                Err(error) => self.note_failure(&error.context(format!("a page at {url}"))),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns the page's head, or `None` if the user has no grant.
    async fn read_page(&self, url: &str, query: PageQuery) -> Result<Option<Offset>> {
        let start = match query.start {
            PageStart::Latest => "from=latest".to_owned(),
            PageStart::Backward(offset) => format!("from={}&direction=backward", offset.get()),
            PageStart::Forward(offset) => format!("from={}&direction=forward", offset.get()),
        };
        let url =
            format!("{url}/v1/rooms/{}/messages?current=true&{start}&limit={}", self.user.room, query.limit);
        let began = self.user.recorder.now();
        let body: Value = parse(&self.http.get(url).bearer_auth(&self.token).send().await?.text().await?)?;
        if let Some(error) = body.get("error") {
            decode::<Refusal>(error)?.allow_missing_grant()?;
            return Ok(None);
        }
        let Page::<WireItem> { items, previous, next, head } = decode(&body)?;
        let page = Page { items: items.into_iter().map(Item::from).collect(), previous, next, head };
        self.record(ReaderEvent::Page { user: self.user.name.clone(), began, query, page });
        Ok(Some(head))
    }
}

fn random_query(head: Offset, rng: &mut StdRng) -> PageQuery {
    let offset = Offset(rng.random_range(1..=head.get()));
    let start = match rng.random_range(0..3) {
        0 => PageStart::Latest,
        1 => PageStart::Backward(offset),
        _ => PageStart::Forward(offset),
    };
    PageQuery { start, limit: rng.random_range(LIMITS) }
}

impl User {
    /// Moves the cursor from which summaries count.
    pub(super) async fn mark_read(
        &self,
        room: &Room,
        offset: Offset,
    ) -> Result<(), roomkeeper_client::Error> {
        self.record(ChatEvent::Reader(ReaderEvent::Marking { user: self.name.clone(), offset }));
        room.commit("read".parse().expect("a valid consumer name"), offset).await?;
        self.record(ChatEvent::Reader(ReaderEvent::Marked { user: self.name.clone(), offset }));
        Ok(())
    }
}
