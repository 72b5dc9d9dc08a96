//! When to send a request again.

use std::time::{Duration, SystemTime};

use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};

/// The longest delay that a service can ask for.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// Whether the same request may succeed later.
#[must_use]
pub fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 429 | 500..)
}

/// The header `Retry-After`: seconds, or a date (RFC 9110, 10.2.3). A date counts from the response's own, as the clocks may differ.
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok();
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    match text(RETRY_AFTER)?.parse::<f64>() {
        // Some services send fractions.
        Ok(seconds) => {
            (seconds >= 0.0).then(|| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX))
        }
        Err(_) => Some(
            date(RETRY_AFTER)?.duration_since(date(DATE).unwrap_or_else(SystemTime::now)).unwrap_or_default(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_by_the_services_clock() {
        for (text, ms) in [
            ("7", Some(7_000)),
            ("1.5", Some(1_500)),
            ("Mon, 01 Jan 2001 00:00:30 GMT", Some(30_000)),
            ("Monday, 01-Jan-01 00:00:30 GMT", Some(30_000)),
            ("Sun, 31 Dec 2000 00:00:00 GMT", Some(0)),
            ("-1", None),
            ("soon", None),
        ] {
            let date = "Mon, 01 Jan 2001 00:00:00 GMT".parse().unwrap();
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap()), (DATE, date)]);
            assert_eq!(retry_after(&headers), ms.map(Duration::from_millis), "{text}");
        }
    }
}
