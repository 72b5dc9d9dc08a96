//! The measure of the commands that a connection or a channel has in flight.

use roomkeeper_protocol::ReplySize;

use crate::limiter::REPLY_BYTES;

/// Most units in flight: 1,024 small commands, or 4 MiB.
pub const UNITS_MAX: u32 = 1024;
/// A command takes one unit, and one more for each of these bytes of its encoding.
pub const UNIT_BYTES: usize = 4 << 10;
/// Additional units of a command whose reply may be long.
pub const READ_UNITS: u32 = (REPLY_BYTES / UNIT_BYTES) as u32;

/// Bytes of a summary without the data of its last message: `meta`, and the members, cursors and mentions, all with the longest names.
const SUMMARY_FIELDS_BYTES: usize = 48 << 10;

/// The units for the first value of a summary, whose last message may be in base64.
#[must_use]
pub fn summary_units(max_message: u32) -> u32 {
    let bytes = SUMMARY_FIELDS_BYTES + max_message as usize * 4 / 3;
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).map_or(READ_UNITS, |units| units.min(READ_UNITS))
}

/// The units that a command takes, without those for the value of a watch. `parts` are the units of the commands that it stands for.
#[must_use]
pub fn units(command_bytes: usize, reply: ReplySize, parts: u32) -> u32 {
    let bytes = u32::try_from(command_bytes / UNIT_BYTES).unwrap_or(UNITS_MAX);
    let units = 1 + parts + bytes + if reply == ReplySize::Page { READ_UNITS } else { 0 };
    units.min(UNITS_MAX)
}
