//! Bounds the memory of uploads and downloads. Each direction has its own, so slow uploads stop no download.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::{KeyedPermit, KeyedSemaphore};
use roomkeeper_host::metrics::{Direction, Limit};
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use roomkeeper_types::UserId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

use super::{Bound, Exceeded, Limiter};

/// For one user's clients at this node, and for all clients.
const USER_MEMORY_BYTES: u32 = 64 << 20;
const NODE_MEMORY_BYTES: u32 = 512 << 20;
/// A permit counts as at least this much, which bounds their number.
const PERMIT_BYTES_MIN: u32 = 256 << 10;
/// The permits that one user holds or waits for.
const USER_PERMITS_MAX: u32 = 512;
/// A wait ends after this time, or a multiple of it while S3 moves.
const WAIT_PERIOD: Duration = Duration::from_secs(50);
const RETRY_AFTER: Duration = Duration::from_secs(1);

const OF_USER: Bound = Bound::new(Limit::FileTransfers, "bytes of memory for the transfers of one user");

/// A part of a user's memory and of the node's, until it is dropped.
pub struct TransferPermit {
    _place: KeyedPermit,
    _user: KeyedPermit,
    _node: OwnedSemaphorePermit,
}

#[derive(Default)]
pub(super) struct Transfers {
    uploads: Memory,
    downloads: Memory,
}

struct Memory {
    user_places: KeyedSemaphore<UserId>,
    user_bytes: KeyedSemaphore<UserId>,
    node_bytes: Arc<Semaphore>,
}

impl Default for Memory {
    fn default() -> Self {
        Self {
            user_places: KeyedSemaphore::new(USER_PERMITS_MAX),
            user_bytes: KeyedSemaphore::new(USER_MEMORY_BYTES),
            node_bytes: Arc::new(Semaphore::new(NODE_MEMORY_BYTES as usize)),
        }
    }
}

impl Limiter {
    /// Waits for the memory of a download, or of one piece of an upload. The wait has no limit while `is_s3_moving`.
    ///
    /// # Errors
    /// `unavailable`; `rate_limited`: the user has too many downloads, or far too many uploads.
    pub async fn admit_transfer(
        &self,
        user: &UserId,
        direction: Direction,
        bytes: u64,
        is_s3_moving: impl Fn() -> bool,
    ) -> Result<TransferPermit, Error> {
        let memory = match direction {
            Direction::Up => &self.transfers.uploads,
            Direction::Down => &self.transfers.downloads,
        };
        let bytes = bytes.clamp(PERMIT_BYTES_MIN.into(), USER_MEMORY_BYTES.into()) as u32;
        memory.reserve(user, direction, bytes, is_s3_moving).await.inspect_err(|_| {
            self.limited.of(Limit::FileTransfers).inc();
        })
    }
}

impl Memory {
    async fn reserve(
        &self,
        user: &UserId,
        direction: Direction,
        bytes: u32,
        is_s3_moving: impl Fn() -> bool,
    ) -> Result<TransferPermit, Error> {
        let place = self.user_places.try_acquire(user.clone(), 1).ok_or_else(exceeded)?;
        let mut stalled = pin!(async move {
            sleep(WAIT_PERIOD).await;
            while is_s3_moving() {
                sleep(WAIT_PERIOD).await;
            }
        });
        let of_user = tokio::select! {
            permit = self.user_bytes.acquire(user.clone(), bytes) => Some(permit),
            () = &mut stalled => None,
        };
        let of_user = of_user.ok_or_else(|| match direction {
            // tus clients retry a 503, but no 429.
            Direction::Up => Error::caused_by(
                Cause::TooManyUploads,
                "your other uploads come first; ask for the offset, and go on",
            ),
            Direction::Down => exceeded(),
        })?;
        let of_node = tokio::select! {
            permit = self.node_bytes.clone().acquire_many_owned(bytes) => Some(permit),
            () = &mut stalled => None,
        };
        let of_node = of_node.ok_or_else(|| {
            Error::new(ErrorCode::Unavailable, "the node is busy with other transfers of files; try again")
        })?;
        Ok(TransferPermit {
            _place: place,
            _user: of_user,
            _node: of_node.expect("the semaphore is never closed"),
        })
    }
}

fn exceeded() -> Error {
    Exceeded { bound: OF_USER, most: USER_MEMORY_BYTES, wait: Some(RETRY_AFTER) }.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use roomkeeper_host::config::GatewayConfig;
    use roomkeeper_host::metrics::Limited;

    #[tokio::test(start_paused = true)]
    async fn memory_is_bounded_for_a_user_and_the_node_in_each_direction() {
        let limiter = Limiter::new(&GatewayConfig::default(), 100, Limited::default());
        let admit = async |user: u32, direction: Direction, bytes: u32| {
            let user: UserId = user.to_string().parse().unwrap();
            limiter.admit_transfer(&user, direction, bytes.into(), || false).await.map_err(|error| error.code)
        };
        let mut permits = Vec::new();
        for user in 0..NODE_MEMORY_BYTES / USER_MEMORY_BYTES {
            permits.push(admit(user, Direction::Up, USER_MEMORY_BYTES).await.unwrap());
            assert_eq!(admit(user, Direction::Up, 0).await.err(), Some(ErrorCode::Unavailable));
            let _download = admit(user, Direction::Down, USER_MEMORY_BYTES).await.unwrap();
            assert_eq!(admit(user, Direction::Down, 0).await.err(), Some(ErrorCode::RateLimited));
        }
        assert_eq!(admit(99, Direction::Up, 0).await.err(), Some(ErrorCode::Unavailable));
        drop(permits);
        assert!(admit(99, Direction::Up, 0).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn transfer_waits_for_memory_as_long_as_s3_moves() {
        let memory = Memory::default();
        let _all = memory.node_bytes.acquire_many(NODE_MEMORY_BYTES).await.unwrap();
        let begun = tokio::time::Instant::now();
        let is_s3_moving = || begun.elapsed().as_secs() < 990;
        assert!(memory.reserve(&"ann".parse().unwrap(), Direction::Up, 1, is_s3_moving).await.is_err());
        assert_eq!(begun.elapsed().as_secs(), 1_000);
    }
}
