//! The id of an invitation or a join line. It says when it was written, because a restored cluster refuses all earlier ones.
//!
//! ```text
//! "time" │ milliseconds since 1970, u48 big-endian │ random bytes
//! ```
//!
//! Releases up to format 3 draw all bytes at random, and accept any id. An id is no secret: the seal is.

use roomkeeper_types::Timestamp;

const MARKER: &[u8] = b"time";

/// A new id.
pub(super) fn draw<const LEN: usize>(now: Timestamp) -> [u8; LEN] {
    let head = [MARKER, &now.millis().to_be_bytes()[2..]].concat();
    std::array::from_fn(|at| head.get(at).copied().unwrap_or_else(rand::random))
}

/// When the id was drawn; 0 if it does not say.
pub(super) fn written_at(id: &[u8]) -> Timestamp {
    let time = id.strip_prefix(MARKER).and_then(|rest| rest.get(..6)).unwrap_or_default();
    Timestamp(time.iter().fold(0, |millis, byte| millis << 8 | u64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_of_an_earlier_release_counts_as_the_oldest() {
        let now = Timestamp(1_800_000_000_123);
        assert_eq!(written_at(&draw::<15>(now)), now);
        assert_eq!(written_at(&[0xff; 15]), Timestamp(0));
    }
}
