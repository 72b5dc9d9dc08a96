//! Checks the times of messages in a file that another program has generated.
//!
//! A release's own export is never checked: a clock that was set back, or an earlier import, may have left any times in a room.

use std::ops::Range;

use roomkeeper_types::Timestamp;

/// As milliseconds these times end in 1973; as seconds they begin there.
const SECONDS: Range<u64> = 100_000_000..100_000_000_000;
/// As microseconds this time is in 1973; as milliseconds it is in the year 5138.
const MICROSECONDS_MIN: u64 = 100_000_000_000_000;

/// The time of the latest message.
#[derive(Default)]
pub(crate) struct Times(Timestamp);

impl Times {
    /// Takes the time of the next message.
    pub(crate) fn check(&mut self, time: Timestamp) -> Result<(), String> {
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
        if time < self.0 {
            return Err(format!(
                "time: {millis} is before the previous message's {}: sort all messages by time, including the replies in threads",
                self.0.millis()
            ));
        }
        self.0 = time;
        Ok(())
    }
}
