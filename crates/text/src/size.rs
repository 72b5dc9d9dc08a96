//! Numbers of bytes, as flags and settings take them.

/// Parses `4096`, `10MB` or `1.5 GiB`, in any case. kB to TB are powers of 1000, and KiB to TiB powers of 1024. Rounds down to whole bytes.
///
/// # Errors
/// It is not a size, or exceeds 64 bits. A fraction of one byte is refused, because 0 often means no limit.
pub fn parse_size(text: &str) -> Result<u64, String> {
    count_bytes(crate::trim(text)).ok_or_else(|| {
        format!("'{text}' is not a size: write bytes, or a number with a unit, such as 10MB or 64MiB")
    })
}

fn count_bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit: u128 = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => return number.trim_end().parse().ok(),
        "k" | "kb" => 1_000,
        "m" | "mb" => 1_000_000,
        "g" | "gb" => 1_000_000_000,
        "t" | "tb" => 1_000_000_000_000,
        "ki" | "kib" => 1 << 10,
        "mi" | "mib" => 1 << 20,
        "gi" | "gib" => 1 << 30,
        "ti" | "tib" => 1 << 40,
        _ => return None,
    };
    let number = number.trim_end();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let bytes = u64::try_from(digits.checked_mul(unit)? / divisor).ok()?;
    (bytes > 0 || digits == 0).then_some(bytes)
}
