//! The order of a [`FairQueue`](crate::FairQueue), for a list that its consumer scans, and to which it returns unfinished items.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

use crate::STEP_UNITS;

/// Sorts the items by the cost of their key's earlier items, so that the keys take turns. Each key's items keep their order, and an
/// item without a key keeps its place among all.
///
/// Returns how many items begin within the first step of their key. That is at least one, unless the list is empty.
pub fn interleave<T, K: Hash + Eq>(
    items: &mut VecDeque<T>,
    key_of: impl Fn(&T) -> Option<&K>,
    cost_of: impl Fn(&T) -> u32,
) -> usize {
    let mut used: HashMap<&K, u64> = HashMap::new();
    let mut starts = Vec::with_capacity(items.len());
    let mut earliest = 0;
    let mut latest = 0;
    for item in &*items {
        let Some(key) = key_of(item) else {
            earliest = latest;
            starts.push(latest);
            continue;
        };
        let used = used.entry(key).or_default();
        let start = earliest.max(*used);
        *used = start + u64::from(cost_of(item));
        latest = latest.max(start);
        starts.push(start);
    }
    let in_step = starts.iter().filter(|start| **start < u64::from(STEP_UNITS)).count();
    if !starts.is_sorted() {
        let mut sorted: Vec<(u64, T)> = starts.into_iter().zip(items.drain(..)).collect();
        sorted.sort_by_key(|(start, _)| *start);
        items.extend(sorted.into_iter().map(|(_, item)| item));
    }
    in_step
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a:200` is an item of the key `a` that costs 200, `-` is no key, and `|` is the end of the step.
    fn interleaved(items: &str) -> String {
        let mut items = items.split(' ').map(|item| item.split_once(':').unwrap()).collect();
        let in_step = interleave(
            &mut items,
            |(key, _)| (*key != "-").then_some(key),
            |(_, cost)| cost.parse().unwrap(),
        );
        let mut words: Vec<String> = items.iter().map(|(key, cost)| format!("{key}:{cost}")).collect();
        words.insert(in_step, "|".to_owned());
        words.join(" ")
    }

    #[test]
    fn keys_take_turns_by_cost_and_each_has_one_step() {
        assert_eq!(interleaved("a:200 a:100 a:1 b:1 b:2 c:900 c:1"), "a:200 b:1 c:900 b:2 a:100 | a:1 c:1");
    }

    #[test]
    fn item_without_a_key_keeps_its_place() {
        assert_eq!(interleaved("a:300 a:1 b:1 -:1 a:2 c:1"), "a:300 b:1 | a:1 -:1 c:1 a:2");
        assert_eq!(interleaved("-:900 -:1"), "-:900 -:1 |");
    }
}
