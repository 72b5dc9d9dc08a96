//! Checks the times of messages in a file that another program has generated.
//!
//! A release's own export is never refused: a clock that was set back, or an earlier import, may have left any times in a room.
//! Its times are not corrected either, because they are part of the room's hash.

use std::ops::Range;

use roomkeeper_types::Timestamp;

/// As milliseconds these times end in 1973; as seconds they begin there.
const SECONDS: Range<u64> = 100_000_000..100_000_000_000;
/// As microseconds this time is in 1973; as milliseconds it is in the year 5138.
const MICROSECONDS_MIN: u64 = 100_000_000_000_000;

/// Checks a message's time, given that of the message before it.
pub(crate) fn check(previous: Timestamp, time: Timestamp) -> Result<(), String> {
    let millis = time.millis();
    if SECONDS.contains(&millis) {
        return Err(format!(
            "time: {millis} looks like seconds, expected milliseconds since 1970: multiply it by 1000"
        ));
    }
    if millis >= MICROSECONDS_MIN {
        return Err(format!(
            "time: {millis} looks like microseconds or nanoseconds, expected milliseconds since 1970"
        ));
    }
    if time < previous {
        return Err(format!(
            "time: {millis} is before the previous message's {}: sort all messages by time, including the replies in threads",
            previous.millis()
        ));
    }
    Ok(())
}
