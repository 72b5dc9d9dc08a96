//! `bench pages`: how long a page of messages takes in a large room, against a small one.

use std::ops::RangeInclusive;

use anyhow::{Context, Result, ensure};
use clap::Args;
use roomkeeper_client::types::{MessageId, Timestamp};
use roomkeeper_client::{PageQuery, Room};
use serde::Serialize;
use tokio::time::Instant;

use super::{CommonArgs, Figures, Outcome, SizeArgs, Target, run_in_rooms};
use crate::numbers;
use crate::times::{Percentiles, Times};

/// Messages per publish, and their bytes.
const BATCH: usize = 500;
const BATCH_BYTES: usize = 256 << 10;
/// Every second message is a reply, so a thread fills a page.
const MESSAGES_PER_THREAD: usize = 100;

/// Flags of `bench pages`.
#[derive(Debug, Args)]
pub(super) struct PagesArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: PagesLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct PagesLoad {
    /// Messages in the small room
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    small: u32,
    /// Messages in the large room
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    large: u32,
    #[command(flatten)]
    #[serde(flatten)]
    size: SizeArgs,
}

#[derive(Debug, Serialize)]
struct Pages {
    #[serde(flatten)]
    load: PagesLoad,
    around_id: Comparison,
    at_time: Comparison,
    thread: Comparison,
}

#[derive(Debug, Serialize)]
struct Comparison {
    small_ms: Percentiles,
    large_ms: Percentiles,
    /// Of the medians.
    ratio: f64,
}

pub(super) async fn run(target: Target, PagesArgs { common, load }: PagesArgs) -> Result<Outcome> {
    run_in_rooms(target, &common, (2, 1), async |bench| {
        let rooms = [
            FilledRoom::fill(bench.room(0), load.small, load.size).await?,
            FilledRoom::fill(bench.room(1), load.large, load.size).await?,
        ];
        Ok(Pages {
            load,
            around_id: in_turns(&rooms, &common, FilledRoom::around_any_id).await?,
            at_time: in_turns(&rooms, &common, FilledRoom::at_any_time).await?,
            thread: in_turns(&rooms, &common, FilledRoom::any_thread).await?,
        })
    })
    .await
}

/// Its first messages have threads, whose replies are spread over the whole room.
struct FilledRoom {
    room: Room,
    ids: Vec<MessageId>,
    threads: usize,
    times_ms: RangeInclusive<u64>,
}

impl FilledRoom {
    async fn fill(room: Room, messages: u32, size: SizeArgs) -> Result<Self> {
        let ids: Vec<_> = (0..messages).map(|_| MessageId::generate()).collect();
        let (threads, payload) = (ids.len() / MESSAGES_PER_THREAD, size.payload());
        let draft = |n: usize| {
            let draft = payload.message().with_id(ids[n]);
            let is_reply = n >= threads && n.is_multiple_of(2);
            if is_reply { draft.referring_to(ids[n / 2 % threads]) } else { draft }
        };
        let batch = BATCH.min(BATCH_BYTES / size.size as usize);
        for start in (0..ids.len()).step_by(batch) {
            room.publish((start..ids.len().min(start + batch)).map(draft).collect()).await?;
        }
        let times_ms = time_of(&room, ids[0]).await?..=time_of(&room, ids[ids.len() - 1]).await?;
        Ok(Self { room, ids, threads, times_ms })
    }

    fn around_any_id(&self) -> PageQuery {
        PageQuery::around(self.ids[rand::random_range(0..self.ids.len())])
    }

    fn at_any_time(&self) -> PageQuery {
        PageQuery::at(Timestamp(rand::random_range(self.times_ms.clone())))
    }

    fn any_thread(&self) -> PageQuery {
        PageQuery::newest().in_thread(self.ids[rand::random_range(0..self.threads)])
    }
}

async fn time_of(room: &Room, id: MessageId) -> Result<u64> {
    let page = room.page(PageQuery::around(id).with_limit(1)).await?;
    Ok(page.messages.first().context("the page around a message is empty")?.item.time.millis())
}

/// Reads one page at a time, from each room in turn.
async fn in_turns(
    rooms: &[FilledRoom; 2],
    common: &CommonArgs,
    query: fn(&FilledRoom) -> PageQuery,
) -> Result<Comparison> {
    let mut times = [Times::default(), Times::default()];
    let span = common.span();
    while !span.is_over(Instant::now()) {
        for (filled, times) in rooms.iter().zip(&mut times) {
            let (query, begun) = (query(filled), Instant::now());
            let page = filled.room.page(query).await?;
            ensure!(!page.messages.is_empty(), "{}: the page for {query:?} is empty", filled.room.name());
            if span.contains(begun) {
                times.record(begun.elapsed());
            }
        }
    }
    ensure!(times.iter().all(|times| times.count() > 0), "no page was measured: choose a longer --duration");
    let [small_ms, large_ms] = times.map(|times| times.percentiles());
    Ok(Comparison { small_ms, large_ms, ratio: large_ms.p50 / small_ms.p50 })
}

impl Figures for Pages {
    const NAME: &'static str = "pages";

    fn settings(&self) -> String {
        let PagesLoad { small, large, size: SizeArgs { size } } = self.load;
        let [small, large] = [small, large].map(|messages| numbers::grouped(messages.into()));
        format!("rooms of {small} and {large} messages, {size} B, pages of {}", PageQuery::newest().limit)
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let tell = |Comparison { small_ms, large_ms, ratio }: &Comparison| {
            let pages = numbers::count(large_ms.count, "page");
            format!(
                "{ratio:.2} × the median; small {:.2} ms, large {:.2} ms; {pages} each",
                small_ms.p50, large_ms.p50
            )
        };
        vec![
            ("around an id", tell(&self.around_id)),
            ("at a time", tell(&self.at_time)),
            ("thread", tell(&self.thread)),
        ]
    }
}
