//! The header `Range` (RFC 9110, section 14).

use std::ops::Range;

/// The part of a file that a request gets.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Part {
    Whole,
    /// Not empty, and within the file.
    Range(Range<u64>),
    /// The range has no byte of the file.
    Outside,
}

impl Part {
    /// A server may ignore the header, so anything but one valid range of bytes gets the whole file.
    pub(super) fn parse(header: &str, size: u64) -> Self {
        match single_range(header, size) {
            None => Self::Whole,
            Some(range) if range.is_empty() => Self::Outside,
            Some(range) => Self::Range(range),
        }
    }
}

fn single_range(header: &str, size: u64) -> Option<Range<u64>> {
    let (_, range) = header.split_once('=').filter(|(unit, _)| unit.eq_ignore_ascii_case("bytes"))?;
    match range.trim().split_once('-')? {
        // The last bytes of an empty file are the whole file.
        ("", _) if size == 0 => None,
        ("", count) => Some(size.saturating_sub(number(count)?)..size),
        (first, "") => Some(number(first)?..size),
        (first, last) => {
            let first = number(first)?;
            let last = number(last).filter(|last| *last >= first)?;
            Some(first..last.saturating_add(1).min(size))
        }
    }
}

/// A number that is too large lies beyond every file.
fn number(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_range_is_cut_to_the_file_and_anything_else_gets_all_of_it() {
        let table = [
            ("bytes=0-0", Part::Range(0..1)),
            ("bytes=3-", Part::Range(3..10)),
            ("bytes=-4", Part::Range(6..10)),
            ("bytes=-40", Part::Range(0..10)),
            ("Bytes=8-99999999999999999999999", Part::Range(8..10)),
            ("bytes=10-", Part::Outside),
            ("bytes=11-12", Part::Outside),
            ("bytes=-0", Part::Outside),
            ("bytes=5-4", Part::Whole),
            ("bytes=0-1,3-4", Part::Whole),
            ("bytes=+1-2", Part::Whole),
            ("bytes=-", Part::Whole),
            ("lines=0-1", Part::Whole),
        ];
        for (header, part) in table {
            assert_eq!(Part::parse(header, 10), part, "{header}");
        }
        assert_eq!(Part::parse("bytes=-1", 0), Part::Whole);
        assert_eq!(Part::parse("bytes=0-", 0), Part::Outside);
    }
}
