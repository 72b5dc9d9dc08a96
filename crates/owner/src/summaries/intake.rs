//! Takes the followers' requests, and holds them back until the ownership is confirmed where a first value needs that.
//!
//! A first value reflects everything acked before its `watch`. So its confirmation begins after the request has arrived, and a request never
//! joins one that is running. The requests that arrive together share one confirmation, and all requests keep their order.
//!
//! If all their asks are lazy, the confirmation may wait for the shard's next heartbeat. A later ask that is not lazy ends that wait.

use std::future::ready;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesOrdered, SelectAll};
use futures::{FutureExt, StreamExt};
use roomkeeper_delivery::summaries::wire::{Ask, Request};
use tokio::time::{Instant, sleep_until};

use super::compute::FollowerId;

/// Most requests of one batch.
const REQUESTS_MAX: usize = 1_024;
/// Most batches that wait. Beyond that, the followers' streams are not read.
const BATCHES_MAX: usize = 8;
/// While a batch waits, the next one collects for this long. So confirmations overlap only where the quorum is far away.
const COLLECT: Duration = Duration::from_millis(10);

/// `None` ends a follower's requests.
type Taken = (FollowerId, Option<Request>);

/// When a confirmation asks the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// At once. The answer also ends all earlier confirmations.
    Immediate,
    /// Perhaps only with the next heartbeat.
    Lazy,
}

/// The requests of one shard's followers.
pub(super) struct Intake {
    /// Begins a confirmation of the ownership.
    confirm: Box<dyn Fn(Urgency) -> BoxFuture<'static, ()> + Send>,
    streams: SelectAll<BoxStream<'static, Taken>>,
    /// The first request of the batch that collects. Without one, the end of [`COLLECT`] wakes nobody.
    first: Option<Taken>,
    waiting: FuturesOrdered<BoxFuture<'static, Vec<Taken>>>,
    collects_until: Instant,
    /// Whether the last confirmation of the waiting batches is lazy.
    is_waiting_lazily: bool,
}

impl Intake {
    pub(super) fn new(confirm: impl Fn(Urgency) -> BoxFuture<'static, ()> + Send + 'static) -> Self {
        Self {
            confirm: Box::new(confirm),
            streams: SelectAll::new(),
            first: None,
            waiting: FuturesOrdered::new(),
            collects_until: Instant::now(),
            is_waiting_lazily: false,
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
            if let Some(first) = self.first.take_if(|_| !is_collecting) {
                self.take_batch(first);
            }
            let may_take = self.first.is_none() && self.waiting.len() < BATCHES_MAX;
            tokio::select! {
                biased;
                Some(batch) = self.waiting.next() => return batch,
                Some(first) = self.streams.next(), if may_take => self.first = Some(first),
                () = sleep_until(self.collects_until), if self.first.is_some() => {}
                // There is no follower.
                else => std::future::pending().await,
            }
        }
    }

    fn take_batch(&mut self, first: Taken) {
        let arrived = std::iter::from_fn(|| self.streams.next().now_or_never().flatten());
        let batch: Vec<Taken> = std::iter::once(first).chain(arrived).take(REQUESTS_MAX).collect();
        self.is_waiting_lazily &= !self.waiting.is_empty();
        let confirmed = match self.urgency(&batch) {
            Some(urgency) => {
                self.is_waiting_lazily = urgency == Urgency::Lazy;
                (self.confirm)(urgency)
            }
            None => ready(()).boxed(),
        };
        self.waiting.push_back(confirmed.map(|()| batch).boxed());
        self.collects_until = Instant::now() + COLLECT;
    }

    /// `None`: the batch needs no confirmation.
    fn urgency(&self, batch: &[Taken]) -> Option<Urgency> {
        let asks = || batch.iter().filter_map(|(_, request)| request.as_ref()).flat_map(|it| &it.asks);
        let has_first = asks().any(|ask| ask.first.is_some());
        if asks().all(Ask::is_lazy) && self.waiting.len() + 1 < BATCHES_MAX {
            has_first.then_some(Urgency::Lazy)
        } else {
            (has_first || self.is_waiting_lazily).then_some(Urgency::Immediate)
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;
    use roomkeeper_types::NodeId;
    use tokio::time::{sleep, timeout};

    use super::*;
    use roomkeeper_delivery::summaries::wire::FirstAsk;

    const TRIP: Duration = Duration::from_millis(100);

    fn request(room: &str, is_first: bool) -> Request {
        let mut request = Request { room: room.parse().unwrap(), ..Request::ping(NodeId(1)) };
        request.asks[0].first =
            is_first.then(|| FirstAsk { user: "ann".parse().unwrap(), visit: None, is_lazy: false });
        request
    }

    fn lazy(room: &str) -> Request {
        let mut request = request(room, true);
        request.asks[0].first.as_mut().unwrap().is_lazy = true;
        request
    }

    fn intake() -> (Intake, mpsc::UnboundedSender<Request>) {
        let mut intake = Intake::new(|_| sleep(TRIP).boxed());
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
    async fn no_other_ask_and_no_full_queue_waits_for_a_lazy_one() {
        use Urgency::{Immediate, Lazy};
        let without_asks = |_| Request { asks: Vec::new(), ..lazy("b") };
        for (later, expected) in [
            (vec![lazy("b")], vec![Lazy, Lazy]),
            (vec![request("b", true)], vec![Lazy, Immediate]),
            (vec![request("b", false), request("c", false)], vec![Lazy, Immediate]),
            ((2..BATCHES_MAX).map(without_asks).collect(), vec![Lazy]),
            ((1..BATCHES_MAX).map(without_asks).collect(), vec![Lazy, Immediate]),
        ] {
            let (mut intake, requests) = intake();
            let (begun, urgencies) = std::sync::mpsc::channel();
            intake.confirm = Box::new(move |urgency| {
                begun.send(urgency).unwrap();
                std::future::pending().boxed()
            });
            for request in std::iter::once(lazy("a")).chain(later) {
                requests.unbounded_send(request).unwrap();
                assert!(timeout(TRIP, intake.next()).await.is_err());
            }
            assert_eq!(urgencies.try_iter().collect::<Vec<_>>(), expected);
        }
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
