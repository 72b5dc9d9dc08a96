//! Quotas per user, and the number of ids that a room remembers.
//!
//! The limits are settings of the shard's owner. Apply may not read a configuration, so each entry brings them along.

use roomkeeper_types::UserId;

/// Limits that an entry's commands keep to. What exists already stays when a limit is lowered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quotas {
    /// Rooms of one shard that one user created.
    pub rooms_per_user: u32,
    /// Cursors of one user in one room.
    pub cursors_per_user: u32,
    /// Open holds of one user in one room.
    pub holds_per_user: u32,
    /// Bytes of data in those holds.
    pub held_bytes_per_user: u64,
    /// Ids that one room remembers of messages that it does not keep any more. From half of them on it forgets new
    /// ones sooner, see [`remembered_ms`].
    pub ids_per_room: u64,
}

impl Quotas {
    /// No limits.
    pub const NONE: Self = Self {
        rooms_per_user: u32::MAX,
        cursors_per_user: u32::MAX,
        holds_per_user: u32::MAX,
        held_bytes_per_user: u64::MAX,
        ids_per_room: u64::MAX,
    };
}

impl Default for Quotas {
    fn default() -> Self {
        Self::NONE
    }
}

/// For how long an id is known at least, from the entry that stored or held its message: 7 days. A message that is sent
/// again later may be stored twice.
pub const DEDUPE_MIN_MS: u64 = 7 * 24 * 60 * 60 * 1000;
/// For how long an id is known at least in a room that remembers as many ids as it may: one hour.
pub const DEDUPE_CROWDED_MS: u64 = 60 * 60 * 1000;

/// For how long a room remembers an id that it has just let go of, when it remembers `gone` others: [`DEDUPE_MIN_MS`] up to
/// half of `most`, then less in proportion, [`DEDUPE_CROWDED_MS`] at the least.
#[must_use]
pub fn remembered_ms(gone: u64, most: u64) -> u64 {
    let half = (most / 2).max(1);
    let above = u128::from(gone.saturating_sub(half).min(half));
    let span = u128::from(DEDUPE_MIN_MS - DEDUPE_CROWDED_MS);
    // At most `span`, which has 64 bits.
    DEDUPE_MIN_MS - (span * above / u128::from(half)) as u64
}

/// A limit that a command met.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// See [`Quotas::rooms_per_user`].
    #[error(
        "user {0} has created {1} rooms of this shard, the limit per user: delete some, or raise quotas.rooms_per_user"
    )]
    Rooms(UserId, u32),
    /// See [`Quotas::cursors_per_user`].
    #[error(
        "user {0} has {1} cursors in this room, the limit per user: use an older consumer, or raise \
         quotas.cursors_per_user"
    )]
    Cursors(UserId, u32),
    /// See [`Quotas::holds_per_user`].
    #[error(
        "user {0} has {1} open holds in this room, the limit per user: confirm some or roll them back, or raise \
         quotas.holds_per_user"
    )]
    Holds(UserId, u32),
    /// See [`Quotas::held_bytes_per_user`].
    #[error(
        "user {0} would have more than {1} bytes in open holds in this room: confirm some or roll them back, or raise \
         quotas.held_bytes_per_user"
    )]
    HeldBytes(UserId, u64),
    /// See [`UploadLimits::uploads_per_user`](crate::UploadLimits::uploads_per_user).
    #[error("user {0} has {1} unsent uploads in this shard, the limit per user: send or delete some")]
    Uploads(UserId, u32),
    /// See [`UploadLimits::embedded_bytes_per_user`](crate::UploadLimits::embedded_bytes_per_user).
    #[error("user {0} would have more than {1} bytes of unsent uploads in this shard: send or delete some")]
    UploadBytes(UserId, u64),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_remembers_ids_for_a_shorter_time_the_more_it_has_above_half_of_its_quota() {
        let days = |gone| remembered_ms(gone, 1_000) as f64 / f64::from(24 * 60 * 60 * 1000);
        assert_eq!([0, 499, 500].map(days), [7.0; 3]);
        assert!((days(750) - 3.52).abs() < 0.01, "{}", days(750));
        assert_eq!([1_000, 1_001, u64::MAX].map(|gone| remembered_ms(gone, 1_000)), [DEDUPE_CROWDED_MS; 3]);
        assert_eq!(remembered_ms(u64::MAX / 4, u64::MAX), DEDUPE_MIN_MS);
        assert_eq!((remembered_ms(1, 0), remembered_ms(2, 1)), (DEDUPE_MIN_MS, DEDUPE_CROWDED_MS));
    }
}
