//! Takes the followers' requests, and holds them back until the ownership is confirmed where a first value needs that.
//!
//! A first value reflects everything acked before its `watch`. So its confirmation begins after the request has arrived, and a request never
//! joins one that is running. The requests that arrive together share one confirmation, and all requests keep their order.

use std::future::ready;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesOrdered, SelectAll};
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until};

use super::compute::FollowerId;
use super::wire::Request;

/// Most requests of one batch.
const REQUESTS_MAX: usize = 1_024;
/// Most batches that wait. Beyond that, the followers' streams are not read.
const BATCHES_MAX: usize = 8;
/// While a batch waits, the next one collects for this long. So confirmations overlap only where the quorum is far away.
const COLLECT: Duration = Duration::from_millis(10);

/// `None` ends a follower's requests.
type Taken = (FollowerId, Option<Request>);

/// The requests of one shard's followers.
pub(super) struct Intake {
    /// Begins a confirmation of the ownership.
    confirm: Box<dyn Fn() -> BoxFuture<'static, ()> + Send>,
    streams: SelectAll<BoxStream<'static, Taken>>,
    waiting: FuturesOrdered<BoxFuture<'static, Vec<Taken>>>,
    collects_until: Instant,
}

impl Intake {
    pub(super) fn new(confirm: impl Fn() -> BoxFuture<'static, ()> + Send + 'static) -> Self {
        Self {
            confirm: Box::new(confirm),
            streams: SelectAll::new(),
            waiting: FuturesOrdered::new(),
            collects_until: Instant::now(),
        }
    }

    pub(super) fn add(&mut self, follower: FollowerId, requests: BoxStream<'static, Request>) {
        let requests = requests.map(Some).chain(stream::once(ready(None)));
        self.streams.push(requests.map(move |request| (follower, request)).boxed());
    }

    /// The next requests that may be served. Cancel-safe.
    pub(super) async fn next(&mut self) -> Vec<Taken> {
        loop {
            let is_collecting = !self.waiting.is_empty() && Instant::now() < self.collects_until;
            let may_take = !is_collecting && self.waiting.len() < BATCHES_MAX;
            tokio::select! {
                biased;
                Some(batch) = self.waiting.next() => return batch,
                Some(first) = self.streams.next(), if may_take => self.take_batch(first),
                () = sleep_until(self.collects_until), if is_collecting => {}
                // There is no follower.
                else => std::future::pending().await,
            }
        }
    }

    fn take_batch(&mut self, first: Taken) {
        let arrived = std::iter::from_fn(|| self.streams.next().now_or_never().flatten());
        let batch: Vec<Taken> = std::iter::once(first).chain(arrived).take(REQUESTS_MAX).collect();
        let mut asks =
            batch.iter().filter_map(|(_, request)| request.as_ref()).flat_map(|request| &request.asks);
        let confirmed = match asks.any(|ask| ask.first.is_some()) {
            true => (self.confirm)(),
            false => ready(()).boxed(),
        };
        self.waiting.push_back(confirmed.map(|()| batch).boxed());
        self.collects_until = Instant::now() + COLLECT;
    }
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;
    use roomkeeper_types::NodeId;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::summaries::wire::FirstAsk;

    const TRIP: Duration = Duration::from_millis(100);

    fn request(room: &str, is_first: bool) -> Request {
        let mut request = Request { room: room.parse().unwrap(), ..Request::ping(NodeId(1)) };
        request.asks[0].first = is_first.then(|| FirstAsk { user: "ann".parse().unwrap(), visit: None });
        request
    }

    fn intake() -> (Intake, mpsc::UnboundedSender<Request>) {
        let mut intake = Intake::new(|| sleep(TRIP).boxed());
        let (requests, stream) = mpsc::unbounded();
        intake.add(FollowerId(0), stream.boxed());
        (intake, requests)
    }

    async fn next_rooms(intake: &mut Intake) -> Vec<String> {
        intake.next().await.into_iter().map(|(_, request)| request.unwrap().room.to_string()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn request_during_a_confirmation_gets_its_own_at_once() {
        let (mut intake, requests) = intake();
        let start = Instant::now();
        requests.unbounded_send(request("a", true)).unwrap();
        requests.unbounded_send(request("b", true)).unwrap();
        assert!(timeout(TRIP / 2, intake.next()).await.is_err());
        requests.unbounded_send(request("c", true)).unwrap();
        assert_eq!(next_rooms(&mut intake).await, ["a", "b"]);
        assert_eq!(start.elapsed(), TRIP);
        assert_eq!(next_rooms(&mut intake).await, ["c"]);
        assert_eq!(start.elapsed(), TRIP / 2 + TRIP);
    }

    #[tokio::test(start_paused = true)]
    async fn other_requests_need_no_confirmation_but_overtake_none() {
        let (mut intake, requests) = intake();
        let start = Instant::now();
        requests.unbounded_send(request("a", false)).unwrap();
        assert_eq!(next_rooms(&mut intake).await, ["a"]);
        assert_eq!(start.elapsed(), Duration::ZERO);
        requests.unbounded_send(request("b", true)).unwrap();
        assert!(timeout(TRIP / 2, intake.next()).await.is_err());
        requests.unbounded_send(request("c", false)).unwrap();
        assert_eq!(next_rooms(&mut intake).await, ["b"]);
        assert_eq!(next_rooms(&mut intake).await, ["c"]);
        assert_eq!(start.elapsed(), TRIP);
    }
}
