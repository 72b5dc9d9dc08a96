//! Bounds the embedded bytes on their way through the log, and the objects of one upload on their way to S3.
//!
//! All shards of a node share one log writer, so large pieces in flight would delay every room's messages. The user who has sent least
//! goes next.

use std::time::Duration;

use roomkeeper_fair::{FairPermit, FairSemaphore, KeyedPermit, KeyedSemaphore};
use roomkeeper_host::metrics::Limit;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{FileId, ShardId, UserId};
use tokio::time::{Instant, sleep, timeout};

use super::{Limiter, Meter};

/// Embedded bytes that one shard has in flight, and so the most of one append.
pub const SHARD_FLIGHT_BYTES: u32 = 256 << 10;
const NODE_FLIGHT_BYTES: u32 = 1 << 20;

/// How long a piece waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// An embedded piece's part of the bytes in flight, until it is dropped.
pub struct PiecePermit {
    _shard: KeyedPermit,
    _node: FairPermit<UserId>,
}

pub(super) struct FileQueues {
    turns: KeyedSemaphore<(ShardId, UserId)>,
    shard_flight: KeyedSemaphore<ShardId>,
    node_flight: FairSemaphore<UserId>,
    objects: KeyedSemaphore<(UserId, FileId)>,
}

impl FileQueues {
    pub(super) fn new() -> Self {
        Self {
            turns: KeyedSemaphore::new(1),
            shard_flight: KeyedSemaphore::new(SHARD_FLIGHT_BYTES),
            node_flight: FairSemaphore::new(NODE_FLIGHT_BYTES),
            objects: KeyedSemaphore::new(1),
        }
    }
}

impl Limiter {
    /// Waits until an embedded piece may be proposed. Keep the permit until the log has decided.
    ///
    /// # Errors
    /// `unavailable`, after which tus clients resume by themselves.
    pub async fn admit_piece(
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

    /// Waits until this node stores no other object of the upload. Keep the permit until the log has decided.
    pub async fn admit_object(&self, user: &UserId, upload: FileId) -> KeyedPermit {
        self.files.objects.acquire((user.clone(), upload), 1).await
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

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use roomkeeper_fair::Mutex;

    use super::*;
    use roomkeeper_host::config::GatewayConfig;
    use roomkeeper_host::metrics::Limited;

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
