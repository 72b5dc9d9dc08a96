//! Numbers of bytes, as flags and settings take them.

use bytesize::ByteSize;

/// Parses `4096`, `10MB` or `1.5 GiB`, in any case. kB to TB are powers of 1000, and KiB to TiB powers of 1024. Rounds down to whole bytes.
///
/// # Errors
/// It is not a size, or exceeds 64 bits. A fraction of one byte is refused, because 0 often means no limit.
pub fn parse_size(text: &str) -> Result<u64, String> {
    count_bytes(super::trim(text)).ok_or_else(|| {
        format!("'{text}' is not a size: write bytes, or a number with a unit, such as 10MB or 64MiB")
    })
}

fn count_bytes(text: &str) -> Option<u64> {
    if !text.ends_with(char::is_alphabetic) {
        return text.parse().ok();
    }
    let ByteSize(bytes) = text.parse().ok()?;
    let is_rounded_to_zero = bytes == 0 && text.contains(|digit| matches!(digit, '1'..='9'));
    // The library saturates.
    (bytes < u64::MAX && !is_rounded_to_zero).then_some(bytes)
}
