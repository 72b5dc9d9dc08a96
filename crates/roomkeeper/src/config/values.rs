//! Values as people write them: `64MiB`, `250ms`, and 0 where there is no limit.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A time, written as `250ms` or `1h 30m`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Time(#[serde(with = "humantime_serde")] pub(crate) Duration);

impl From<Duration> for Time {
    fn from(time: Duration) -> Self {
        Self(time)
    }
}

impl From<Time> for Duration {
    fn from(time: Time) -> Self {
        time.0
    }
}

/// A limit for which 0 is written where there is none. The node has the largest number for that.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Limit<T>(pub(crate) T);

macro_rules! limits {
    ($($type:ty => $number:ty;)*) => {$(
        impl From<$number> for Limit<$type> {
            fn from(number: $number) -> Self {
                Self(number.into())
            }
        }

        impl From<Limit<$type>> for $number {
            fn from(limit: Limit<$type>) -> Self {
                match <$number>::from(limit.0) {
                    0 => Self::MAX,
                    number => number,
                }
            }
        }
    )*};
}

limits! {
    u32 => u32;
    u64 => u64;
    Size => u64;
}

/// Units, the largest first.
const UNITS: [(&str, u64); 4] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// A number of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Size(pub(crate) u64);

impl From<u64> for Size {
    fn from(bytes: u64) -> Self {
        Self(bytes)
    }
}

impl From<Size> for u64 {
    fn from(size: Size) -> Self {
        size.0
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match UNITS.iter().find(|(_, unit)| self.0 >= *unit && self.0.is_multiple_of(*unit)) {
            Some((name, unit)) => write!(f, "{}{name}", self.0 / unit),
            None => self.0.fmt(f),
        }
    }
}

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        roomkeeper_platform::text::parse_size(text).map(Self)
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let size: Result<Self, String> = match toml::Value::deserialize(deserializer)? {
            toml::Value::String(text) => text.parse(),
            other => other.to_string().parse(),
        };
        size.map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_is_read_as_it_is_written() {
        for (text, bytes) in
            [("0", 0), ("64MiB", 64 << 20), ("1536KiB", 1536 << 10), ("1000", 1000), ("2TiB", 2 << 40)]
        {
            assert_eq!(text.parse(), Ok(Size(bytes)));
            assert_eq!(Size(bytes).to_string(), text);
        }
        assert_eq!("64 MiB".parse(), Ok(Size(64 << 20)));
    }

    #[test]
    fn limit_of_0_is_none() {
        assert_eq!((u32::from(Limit(0_u32)), u32::from(Limit(7_u32))), (u32::MAX, 7));
        assert_eq!((u64::from(Limit(Size(0))), u64::from(Limit(Size(7)))), (u64::MAX, 7));
    }
}
