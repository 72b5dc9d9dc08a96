//! Whether the reports on a stream from another node are recent enough to be shown, and how long that may be in doubt.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::select;
use futures::stream::BoxStream;
use roomkeeper_fair::with_own_waker;
use roomkeeper_host::probes::{Lease, Watch};
use roomkeeper_host::router::route_after;
use roomkeeper_host::{Owner, Tenure};
use roomkeeper_owner::Rooms;
use roomkeeper_relay::{OwnerElsewhere, RelayError};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// A node of the cluster accepts a stream at once or is not there.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two checks of a stream that is not recent.
pub(crate) const DOUBT_CHECK: Duration = Duration::from_millis(100);
/// A late owner gets this many times `gateway.hold`. It may only be busy, and giving it up adds the joins of all clients to its load.
const DOUBT_HOLDS: u32 = 2;

/// How an attempt to follow a shard has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamEnd {
    /// The owner has sent reports, so the wait for the next owner begins now.
    Served,
    /// No report has arrived, so the wait goes on.
    Unserved,
    /// The reports have been late for too long, so the wait is over.
    Stalled,
}

/// A stream is recent while its node's lease lasts. After a lapse the stream may hold outdated reports, so it has to answer a ping first.
pub(crate) struct Recency {
    watch: Watch,
    /// The term of the node's lease in which the stream was opened or pinged.
    term: AtomicU64,
    /// From the stream's own pings.
    lease: Lease,
}

impl Recency {
    /// Opens a stream to a shard's owner, and waits for that node's lease. `None`: there is no stream or no lease by `due`.
    pub(crate) async fn open(
        rooms: &Rooms,
        owner: &Owner,
        path: &str,
        outgoing: BoxStream<'static, Bytes>,
        due: Instant,
    ) -> Option<(Arc<Self>, BoxStream<'static, io::Result<Bytes>>)> {
        let watch = rooms.probes().watch(owner);
        let opening = async {
            let frames = open_stream(rooms, owner, path, outgoing).await?;
            // The stream has no report before its first request, which follows this term's beginning.
            Some((frames, watch.term_after(0).await))
        };
        let (frames, term) = tokio::select! {
            opened = opening => opened?,
            () = watch.ended() => return None,
            () = sleep_until(due.max(Instant::now() + OPEN_TIMEOUT)) => return None,
            () = route_after(rooms.host().as_ref(), owner.shard, owner.epoch) => return None,
        };
        Some((Arc::new(Self { watch, term: AtomicU64::new(term), lease: Lease::default() }), frames))
    }

    pub(crate) fn is_recent(&self) -> bool {
        self.watch.term() == Some(self.term.load(Ordering::Acquire)) || self.lease.is_valid()
    }

    /// Pings after each lapse of the owner's lease, until the owner gives no sign of life. `ping` returns whether it was answered.
    pub(crate) async fn confirm<F: Future<Output = bool>>(&self, ping: impl Fn() -> F) {
        let pinging = async {
            loop {
                let term = self.watch.term_after(self.term.load(Ordering::Acquire)).await;
                let sent = Instant::now();
                if !ping().await {
                    return pending().await;
                }
                self.lease.answered(sent);
                self.term.store(term, Ordering::Release);
            }
        };
        with_own_waker(pin!(select(pin!(pinging), pin!(self.watch.ended())))).await;
    }

    /// Runs `serving` unless the stream stalls. Counts checks and not the clock, because this process may have been suspended.
    pub(crate) async fn unless_stalled(
        &self,
        hold: Duration,
        serving: impl Future<Output = StreamEnd>,
    ) -> StreamEnd {
        let stalled = pin!(async {
            let mut doubt = Duration::ZERO;
            loop {
                if self.is_recent() {
                    doubt = Duration::ZERO;
                    // All streams from one node share this wake-up.
                    sleep_until(self.watch.expiry().max(self.lease.expiry())).await;
                } else if doubt <= hold * DOUBT_HOLDS {
                    doubt += DOUBT_CHECK;
                    sleep(DOUBT_CHECK).await;
                } else {
                    return StreamEnd::Stalled;
                }
            }
        });
        tokio::select! {
            end = serving => end,
            end = with_own_waker(stalled) => end,
        }
    }
}

/// Exchanges frames with a shard's owner under `path`. They end when the shard has a newer owner, as this one may have died
/// silently. `None`: it cannot be reached, or is not the owner.
async fn open_stream(
    rooms: &Rooms,
    owner: &Owner,
    path: &str,
    outgoing: BoxStream<'static, Bytes>,
) -> Option<BoxStream<'static, io::Result<Bytes>>> {
    let host = rooms.host().clone();
    let Tenure { shard, epoch } = owner.tenure();
    let mut overtaken =
        Box::pin(async move { with_own_waker(pin!(route_after(host.as_ref(), shard, epoch))).await });
    let path = format!("{path}/{}", shard.0);
    let opened = tokio::select! {
        opened = timeout(OPEN_TIMEOUT, rooms.peers().exchange_frames(owner, &path, outgoing)) => opened,
        () = &mut overtaken => return None,
    };
    match opened.unwrap_or_else(|_| Err(RelayError::Unsent("it took too long".to_owned()))) {
        Ok(frames) => Some(frames.take_until(overtaken).boxed()),
        Err(RelayError::Misdirected(OwnerElsewhere { node: Some(node), epoch, .. })) => {
            rooms.host().learn_owner(shard, node, epoch);
            None
        }
        Err(error) => {
            tracing::debug!(node = owner.node.0, path, %error, "cannot follow a shard");
            None
        }
    }
}
