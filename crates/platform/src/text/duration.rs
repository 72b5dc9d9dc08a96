//! Spans of time, as messages show them.

use std::time::Duration;

/// Milliseconds in the largest unit that fits, with about two digits.
#[must_use]
pub fn duration_text(ms: f64) -> String {
    let seconds = Duration::try_from_secs_f64(ms / 1_000.0).unwrap_or_default().as_secs();
    match seconds {
        0 if ms < 9.95 => format!("{ms:.1} ms"),
        0 => format!("{ms:.0} ms"),
        1..10 => format!("{:.1} s", ms / 1_000.0),
        10..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn span_below_two_days_is_given_in_a_smaller_unit() {
        let texts = [30.0, 600.0, 18_000.0, 172_799.0, 172_800.0]
            .map(|seconds: f64| duration_text(seconds * 1_000.0));
        assert_eq!(texts, ["30 s", "10 min", "5 h", "47 h", "2 days"]);
    }
}
