//! Sweeps the [orphans](roomkeeper_room::orphans) of deleted rooms. An owner searches its shard once for those that earlier owners and
//! releases have left, and again after deletions and undeletes. It also searches once for the [parts of trimmed streams](trimmed_parts), and
//! sweeps [hidden parts](hidden_parts) as soon as there are any.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{join_all, join3};
use roomkeeper_net::shared_tick;
use roomkeeper_room::{Command, RowsError, Table, hidden_parts, orphans, trimmed_parts};
use roomkeeper_types::ShardCount;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::shard::completion::Completion;
use crate::shard::ownership::{Ownership, SubmitError};
use crate::shard::traffic::Traffic;

/// Time between two checks for deletions.
const POLL: Duration = Duration::from_secs(1);
const PAGE_BYTES: usize = 256 << 10;
/// A search pauses this many times as long as it reads, for each shard. So all searches of a table use a tenth of one core at most.
const PAUSE_FACTOR: u32 = 10;
/// One stalled read must not hold up a search for long.
const PAUSE_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Rows(#[from] RowsError),
    #[error(transparent)]
    Shard(#[from] SubmitError),
}

/// What a search looks for.
#[derive(Clone, Copy)]
enum Sought {
    Orphans(Table),
    Parts,
    HiddenParts,
}

/// Works until the ownership ends. Each table has its own search, so that millions of other dues do not hold up the timers.
pub(crate) async fn run(ownership: Ownership, traffic: Arc<Traffic>, shards: ShardCount) {
    let tables = join_all(orphans::tables().map(|table| watch(&ownership, &traffic, table, shards)));
    join3(tables, search_parts(&ownership, shards), sweep_hidden_parts(&ownership, &traffic, shards)).await;
}

/// Each search takes one step for each stream, so no redaction waits for another to end. A step that leaves parts causes the next search.
async fn sweep_hidden_parts(ownership: &Ownership, traffic: &Traffic, shards: ShardCount) {
    loop {
        // Created first, so that it also hears of the runs during the search.
        let hidden = traffic.hidden_parts.notified();
        let waited = match search(ownership, Sought::HiddenParts, shards).await {
            Ok(()) => while_owned(ownership, hidden).await,
            Err(_) if ownership.has_ended() => return,
            Err(_) if ownership.is_read_only() => while_owned(ownership, shared_tick(POLL)).await,
            Err(error) => {
                tracing::warn!(shard = %ownership.shard(), %error, "cannot rewrite the parts of removed streams, will retry");
                while_owned(ownership, shared_tick(POLL)).await
            }
        };
        if waited.is_err() {
            return;
        }
    }
}

async fn search_parts(ownership: &Ownership, shards: ShardCount) {
    while while_owned(ownership, shared_tick(POLL)).await.is_ok() {
        if ownership.is_read_only() {
            continue;
        }
        match search(ownership, Sought::Parts, shards).await {
            Ok(()) => return,
            Err(_) if ownership.has_ended() => {}
            Err(error) => {
                tracing::warn!(shard = %ownership.shard(), %error, "cannot remove the parts of trimmed streams, will retry")
            }
        }
    }
}

async fn watch(ownership: &Ownership, traffic: &Traffic, table: Table, shards: ShardCount) {
    let mut handled = None;
    while while_owned(ownership, shared_tick(POLL)).await.is_ok() {
        let deletions = Some(traffic.deletions.load(Ordering::Acquire));
        if deletions == handled || ownership.is_read_only() {
            continue;
        }
        match search(ownership, Sought::Orphans(table), shards).await {
            Ok(()) => handled = deletions,
            Err(_) if ownership.has_ended() => {}
            Err(error) => {
                tracing::warn!(shard = %ownership.shard(), %error, "cannot remove the timers of deleted rooms, will retry")
            }
        }
    }
}

async fn search(ownership: &Ownership, sought: Sought, shards: ShardCount) -> Result<(), Error> {
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let store = ownership.store().clone();
        let read = tokio::task::spawn_blocking(move || {
            let began = Instant::now();
            let rows = store.view().uncached();
            let page = match sought {
                Sought::Orphans(table) => orphans::page(&rows, table, &from, PAGE_BYTES),
                Sought::Parts => trimmed_parts::page(&rows, &from),
                Sought::HiddenParts => hidden_parts::page(&rows, &from),
            };
            page.map(|page| (page, began.elapsed()))
        });
        // Awaited in any case: a read that outlives its task would keep the store open.
        let (page, took) = read.await.map_err(|stopped| RowsError::Io(stopped.into()))??;
        if !page.orphans.is_empty() {
            let (done, outcome) = oneshot::channel();
            let done = Completion::new(move |result| drop(done.send(result)));
            while_owned(ownership, ownership.submit(Command::Sweep(page.orphans), done)).await?;
            outcome.await.unwrap_or(Err(SubmitError::NotProposed))?;
        }
        match sought {
            Sought::Orphans(_) | Sought::Parts => {
                let pause = PAUSE_MAX.min(took * PAUSE_FACTOR * shards.get());
                while_owned(ownership, tokio::time::sleep(pause)).await?;
            }
            // Its page is one seek, and the batcher paces its steps.
            Sought::HiddenParts => {}
        }
        next = page.next;
    }
    Ok(())
}

async fn while_owned(ownership: &Ownership, work: impl Future<Output = ()>) -> Result<(), SubmitError> {
    tokio::select! {
        () = ownership.lost() => Err(SubmitError::NotProposed),
        () = work => Ok(()),
    }
}
