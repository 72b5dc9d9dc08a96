//! Bounds the memory of uploads and downloads, and the embedded bytes on their way through the log.
//!
//! All shards of a node share one log writer, so large pieces in flight would delay every room's messages. The user who has sent least
//! goes next.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::{FairPermit, FairSemaphore, KeyedPermit, KeyedSemaphore};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{ShardId, UserId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Bound, Exceeded, Limiter, Meter};
use crate::metrics::{Direction, Limit};

/// Embedded bytes that one shard has in flight, and so the most of one append.
pub const SHARD_FLIGHT_BYTES: u32 = 256 << 10;
const NODE_FLIGHT_BYTES: u32 = 1 << 20;

/// The memory of the transfers of one user's clients at this node, and of all clients in each direction.
const USER_MEMORY_BYTES: u32 = 64 << 20;
const NODE_MEMORY_BYTES: u32 = 512 << 20;
/// A transfer counts as at least this much, which bounds their number.
const TRANSFER_BYTES_MIN: u32 = 256 << 10;

/// How long a transfer waits for memory, and a piece for its turn.
const WAIT_MAX: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_secs(1);

const OF_USER: Bound =
    Bound { kind: Limit::FileTransfers, what: "bytes of memory for the uploads and downloads of one user" };

/// A part of a node's capacity and of a user's or a shard's, until it is dropped.
pub struct FilePermit {
    _share: OwnedSemaphorePermit,
    _node: OwnedSemaphorePermit,
}

/// An embedded piece's part of the bytes in flight, until it is dropped.
pub(crate) struct PiecePermit {
    _shard: KeyedPermit,
    _node: FairPermit<UserId>,
}

pub(super) struct FileQueues {
    user_memory: KeyedSemaphore<UserId>,
    /// Separate, so that slow uploads stop no download.
    upload_memory: Arc<Semaphore>,
    download_memory: Arc<Semaphore>,
    turns: KeyedSemaphore<(ShardId, UserId)>,
    shard_flight: KeyedSemaphore<ShardId>,
    node_flight: FairSemaphore<UserId>,
}

impl FileQueues {
    pub(super) fn new() -> Self {
        Self {
            user_memory: KeyedSemaphore::new(USER_MEMORY_BYTES),
            upload_memory: semaphore(NODE_MEMORY_BYTES),
            download_memory: semaphore(NODE_MEMORY_BYTES),
            turns: KeyedSemaphore::new(1),
            shard_flight: KeyedSemaphore::new(SHARD_FLIGHT_BYTES),
            node_flight: FairSemaphore::new(NODE_FLIGHT_BYTES),
        }
    }
}

impl Limiter {
    /// Waits for the memory of a transfer that buffers so many bytes.
    ///
    /// # Errors
    /// `rate_limited`: the user has too many transfers; `unavailable`, which tus clients retry: the node has.
    pub async fn admit_transfer(
        &self,
        user: &UserId,
        direction: Direction,
        bytes: u64,
    ) -> Result<FilePermit, Error> {
        let bytes = bytes.clamp(TRANSFER_BYTES_MIN.into(), USER_MEMORY_BYTES.into()) as u32;
        let until = Instant::now() + WAIT_MAX;
        let share = timeout_at(until, self.files.user_memory.acquire(user.clone(), bytes)).await;
        let share = share.map_err(|_| {
            self.limited.of(OF_USER.kind).inc();
            Exceeded { bound: OF_USER, most: USER_MEMORY_BYTES, wait: Some(RETRY_AFTER) }
        })?;
        let memory = match direction {
            Direction::Up => &self.files.upload_memory,
            Direction::Down => &self.files.download_memory,
        };
        let node = timeout_at(until, acquire(memory.clone(), bytes)).await.map_err(|_| {
            self.limited.of(Limit::FileTransfers).inc();
            Error::new(ErrorCode::Unavailable, "the node is busy with other transfers of files; try again")
        })?;
        Ok(FilePermit { _share: share, _node: node })
    }

    /// Waits until an embedded piece may be proposed. Keep the permit until the log has decided.
    ///
    /// # Errors
    /// `unavailable`, after which tus clients resume by themselves.
    pub(crate) async fn admit_piece(
        &self,
        shard: ShardId,
        user: &UserId,
        bytes: usize,
    ) -> Result<PiecePermit, Error> {
        let bytes = bytes.min(SHARD_FLIGHT_BYTES as usize) as u32;
        let entering = async {
            // Only one piece of each user waits for a shard, so users take turns there.
            let _turn = self.files.turns.acquire((shard, user.clone()), 1).await;
            let of_shard = self.files.shard_flight.acquire(shard, bytes).await;
            let of_node = self.files.node_flight.acquire(user, bytes).await;
            PiecePermit { _shard: of_shard, _node: of_node }
        };
        timeout(WAIT_MAX, entering).await.map_err(|_| {
            self.limited.of(Limit::UploadQueue).inc();
            Error::new(
                ErrorCode::Unavailable,
                "the room's owner is busy with other uploads; ask for the offset, and go on",
            )
        })
    }

    /// Waits until a piece fits into its connection's rate of bytes. A refusal would waste the rest of the request.
    pub async fn pace(&self, meter: &Meter, bytes: usize) {
        while let Some(rate) = self.bytes.get() {
            let taken = meter.bytes.lock().take(rate, bytes as u64, Instant::now());
            match taken {
                Ok(()) => return,
                Err(wait) => sleep(wait).await,
            }
        }
    }
}

fn semaphore(permits: u32) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(permits as usize))
}

async fn acquire(semaphore: Arc<Semaphore>, permits: u32) -> OwnedSemaphorePermit {
    semaphore.acquire_many_owned(permits).await.expect("the semaphore is never closed")
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use parking_lot::Mutex;

    use super::*;
    use crate::config::GatewayConfig;
    use crate::metrics::Limited;

    const PIECE: usize = SHARD_FLIGHT_BYTES as usize;

    fn limiter() -> Limiter {
        Limiter::new(&GatewayConfig::default(), 100, Limited::default())
    }

    fn user(name: impl ToString) -> UserId {
        name.to_string().parse().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn users_take_turns_at_a_shard() {
        let limiter = limiter();
        let order = Mutex::new(String::new());
        let append = async |name: char| {
            let _permit = limiter.admit_piece(ShardId(0), &user(name), PIECE).await.unwrap();
            order.lock().push(name);
            sleep(Duration::from_millis(10)).await;
        };
        join_all("aaaabb".chars().map(append)).await;
        assert_eq!(*order.lock(), "aababa");
    }

    #[tokio::test(start_paused = true)]
    async fn node_has_four_full_pieces_in_flight_and_a_long_wait_is_refused() {
        let limiter = limiter();
        let ann = user("ann");
        let mut permits =
            join_all((0..5).map(|shard| limiter.admit_piece(ShardId(shard), &ann, PIECE))).await;
        assert_eq!(permits.pop().unwrap().err().unwrap().code, ErrorCode::Unavailable);
        assert!(permits.iter().all(Result::is_ok));
        permits.pop();
        assert!(limiter.admit_piece(ShardId(0), &ann, 1).await.is_err());
        assert!(limiter.admit_piece(ShardId(4), &ann, PIECE).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn memory_of_transfers_is_bounded_for_a_user_and_for_each_direction() {
        let limiter = limiter();
        let admit = async |user: UserId, direction: Direction, bytes: u32| {
            limiter.admit_transfer(&user, direction, bytes.into()).await.map_err(|error| error.code)
        };
        let mut permits = Vec::new();
        for name in 0..NODE_MEMORY_BYTES / USER_MEMORY_BYTES {
            permits.push(admit(user(name), Direction::Up, USER_MEMORY_BYTES).await.unwrap());
            assert_eq!(admit(user(name), Direction::Down, 0).await.err(), Some(ErrorCode::RateLimited));
        }
        assert_eq!(admit(user("ann"), Direction::Up, 0).await.err(), Some(ErrorCode::Unavailable));
        assert!(admit(user("ann"), Direction::Down, 0).await.is_ok());
        drop(permits);
        assert!(admit(user("ann"), Direction::Up, 0).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn pieces_wait_for_the_rate_of_their_connection() {
        let limiter = limiter();
        let meter = Meter::default();
        let began = Instant::now();
        for _ in 0..3 {
            limiter.pace(&meter, GatewayConfig::default().rates.bytes_per_connection as usize).await;
        }
        assert_eq!(began.elapsed().as_secs(), 2);
    }
}
