//! The text of `retain` in the settings. A lone `m` is refused, because someone who means six months would keep six minutes.

use std::time::Duration;

use humantime_serde::re::humantime::{format_duration, parse_duration};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The number in a text such as `6m`.
fn count_of_bare_m(text: &str) -> Option<&str> {
    let count = text.trim().strip_suffix('m')?.trim_end();
    count.parse::<f64>().is_ok().then_some(count)
}

pub(crate) fn serialize<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    let text = time.map(|time| format_duration(time).to_string());
    text.map(|text| if count_of_bare_m(&text).is_some() { text + "in" } else { text }).serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
    if let Some(count) = count_of_bare_m(&text) {
        return Err(D::Error::custom(format!("{count}m is ambiguous: write {count}min or {count}months")));
    }
    let wrong = |_| D::Error::custom("expected a duration, such as 90min or 7d");
    parse_duration(&text).map(Some).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use crate::config::{RetentionRule, RoomDefaults};

    #[test]
    fn bare_m_is_neither_read_nor_written() {
        for text in ["6m", "6 m", "1.5m"] {
            let error = from_value::<RoomDefaults>(json!({ "retain": text })).unwrap_err().to_string();
            assert!(error.contains("min or"), "{error}");
            assert!(from_value::<RetentionRule>(json!({ "rooms": "*", "retain": text })).is_err());
        }
        for text in ["6min", "6months", "1h 30m", "500ms"] {
            let defaults: RoomDefaults = from_value(json!({ "retain": text })).unwrap();
            assert_eq!(to_value(defaults).unwrap()["retain"], text);
        }
    }
}
