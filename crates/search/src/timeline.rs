//! Gives the items of a room times that never fall, so that one cursor has a place in every room.
//!
//! An import can store times in any order. So the offsets form a fixed binary tree, in which an item's time is clamped between the
//! times of its ancestors. That changes no time of a sorted room, and needs only the items on one path from the root.
//!
//! A node's number is its offset plus one. The last item of a span is therefore an ancestor of the span's other items.

use std::cmp::Ordering;
use std::ops::Range;

use roomkeeper_types::{Offset, Timestamp};

/// Finds the last item of a room that is not greater than a target, and returns its clamped time and its offset.
///
/// `time_of` reads an item's stored time. `compare` orders an item, by its clamped time and its offset, against the target.
///
/// # Errors
/// Those of `time_of`.
pub fn last_up_to<E>(
    offsets: Range<Offset>,
    mut time_of: impl FnMut(Offset) -> Result<Timestamp, E>,
    compare: impl Fn(Timestamp, Offset) -> Ordering,
) -> Result<Option<(Timestamp, Offset)>, E> {
    let mut found = None;
    let mut earliest = Timestamp(0);
    let mut latest = Timestamp(u64::MAX);
    let mut passed = 0_u64;
    for level in (0..=offsets.end.get().max(1).ilog2()).rev() {
        let node = passed | (1 << level);
        let offset = Offset(node - 1);
        if offset < offsets.start {
            passed = node;
        } else if offset < offsets.end {
            let time = time_of(offset)?.clamp(earliest, latest);
            match compare(time, offset) {
                Ordering::Equal => return Ok(Some((time, offset))),
                Ordering::Greater => latest = time,
                Ordering::Less => {
                    found = Some((time, offset));
                    earliest = time;
                    passed = node;
                }
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OFFSETS: Range<u64> = 5..200;

    fn find(stored: fn(u64) -> u64, compare: impl Fn(u64, u64) -> Ordering) -> Option<(u64, u64)> {
        let time_of = |offset: Offset| {
            assert!(OFFSETS.contains(&offset.get()));
            Ok::<_, ()>(Timestamp(stored(offset.get())))
        };
        let offsets = Offset(OFFSETS.start)..Offset(OFFSETS.end);
        let found = last_up_to(offsets, time_of, |time, offset| compare(time.millis(), offset.get()));
        found.unwrap().map(|(time, offset)| (time.millis(), offset.get()))
    }

    fn clamped(stored: fn(u64) -> u64) -> Vec<(u64, u64)> {
        OFFSETS.map(|target| find(stored, |_, offset| offset.cmp(&target)).unwrap()).collect()
    }

    #[test]
    fn sorted_times_stay() {
        assert!(clamped(|offset| offset / 3).into_iter().eq(OFFSETS.map(|offset| (offset / 3, offset))));
    }

    #[test]
    fn unordered_times_become_sorted_and_a_time_finds_its_place_among_them() {
        let stored: fn(u64) -> u64 = |offset| offset + offset * 7_919 % 101;
        let all = clamped(stored);
        assert!(all.is_sorted());
        for target in 0..310 {
            let expected = all.iter().copied().rfind(|(time, _)| *time <= target);
            assert_eq!(find(stored, |time, _| time.cmp(&target).then(Ordering::Less)), expected);
        }
    }
}
