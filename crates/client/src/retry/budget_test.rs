use std::cell::Cell;

use futures::future::join_all;
use roomkeeper_protocol::ErrorCode;
use tokio::time::{sleep, timeout};

use super::*;

const BACKOFF: Duration = Duration::from_millis(50);
const ROUND_TRIP: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);

fn refusal(retry_after_ms: Option<u32>) -> Error {
    let error = roomkeeper_protocol::Error::new(ErrorCode::Unavailable, "not now");
    roomkeeper_protocol::Error { retry_after_ms, ..error }.into()
}

fn loss() -> Error {
    Error::disconnected("http://a:1", "reset")
}

#[derive(Default)]
struct Rooms {
    budget: Arc<Budget>,
    failures: Cell<u32>,
}

impl Rooms {
    /// Runs `count` rooms whose attempts fail for the length of `trouble`. Returns when each has succeeded, earliest first.
    async fn run(&self, count: u32, access: Access, error: Error, trouble: Duration) -> Vec<Duration> {
        let begun = Instant::now();
        let room = async || {
            let mut retry = Retry::new(self.budget.clone());
            while begun.elapsed() < trouble {
                self.failures.set(self.failures.get() + 1);
                retry.failed(access, &error, BACKOFF);
                retry.ready().await;
                sleep(ROUND_TRIP).await;
            }
            retry.answered();
            begun.elapsed()
        };
        let mut times = join_all((0..count).map(|_| room())).await;
        times.sort();
        times
    }
}

#[tokio::test(start_paused = true)]
async fn refused_rooms_back_off_together_and_return_together() {
    for (error, attempts) in [(refusal(Some(1_000)), 1), (refusal(None), 2), (loss(), FREE_LOSSES + 1)] {
        for count in [20, 300] {
            let rooms = Rooms::default();
            let times = rooms.run(count, Access::Read, error.clone(), 10 * SECOND).await;
            assert!(rooms.failures.get() < attempts * count + 15, "{error:?}: {:?}", rooms.failures);
            assert!(times.iter().all(|time| *time < 14 * SECOND), "{error:?}: {times:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ordinary_failover_does_not_queue() {
    for (error, failures) in [(refusal(None), 1), (loss(), FREE_LOSSES)] {
        let trouble = (BACKOFF + ROUND_TRIP) * failures;
        assert_eq!(Rooms::default().run(300, Access::Read, error, trouble).await, [trouble; 300]);
    }
}

#[tokio::test(start_paused = true)]
async fn rooms_without_an_owner_do_not_delay_another_room() {
    for count in [1, 30] {
        let rooms = Rooms::default();
        let trouble = (BACKOFF + ROUND_TRIP) * 2;
        let other = async {
            sleep(30 * SECOND).await;
            assert_eq!(rooms.run(1, Access::Read, refusal(None), trouble).await, [trouble]);
        };
        tokio::join!(rooms.run(count, Access::Read, refusal(None), 40 * SECOND), other);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_joins_do_not_delay_a_rate_limited_publish() {
    let rooms = Rooms::default();
    let publish = async {
        sleep(5 * SECOND).await;
        assert!(rooms.run(1, Access::Write, refusal(Some(100)), BACKOFF).await[0] < SECOND / 4);
    };
    tokio::join!(rooms.run(300, Access::Read, refusal(Some(100)), 10 * SECOND), publish);
}

#[tokio::test(start_paused = true)]
async fn delay_of_the_server_is_a_minimum_with_jitter() {
    let times = Rooms::default().run(100, Access::Read, refusal(Some(10_000)), BACKOFF).await;
    assert!(times[0] >= 10 * SECOND && times[99] - times[0] > 2 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn abandoned_retries_block_nobody() {
    let rooms = Rooms::default();
    let abandoned = timeout(SECOND, rooms.run(100, Access::Read, refusal(None), Duration::MAX));
    let (_, times) = tokio::join!(abandoned, rooms.run(20, Access::Read, refusal(None), SECOND));
    assert!(times[19] < 5 * SECOND, "{times:?}");
}
