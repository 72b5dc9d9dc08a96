//! Formats counts and rates.

use std::time::Duration;

/// A whole number with commas between thousands.
#[must_use]
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A rate, rounded to a whole number per second.
#[must_use]
pub fn rate(count: u64, time: Duration) -> u64 {
    if time.is_zero() {
        return 0;
    }
    (count as f64 / time.as_secs_f64()).round() as u64
}

/// `1 room`, `2 rooms`.
#[must_use]
pub fn count(number_of: u64, one: &str) -> String {
    format!("{} {one}{}", grouped(number_of), if number_of == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_gets_commas_between_thousands() {
        let texts = [0, 999, 1_000, 55_256, 1_234_567].map(grouped);
        assert_eq!(texts, ["0", "999", "1,000", "55,256", "1,234,567"]);
        assert_eq!(count(1, "room"), "1 room");
        assert_eq!(count(1_200, "room"), "1,200 rooms");
    }

    #[test]
    fn rate_of_no_time_is_nothing() {
        assert_eq!(rate(10, Duration::ZERO), 0);
        assert_eq!(rate(1_000, Duration::from_millis(500)), 2_000);
    }
}
