//! Queues that take turns, so that a long one does not hold up the others.

use std::collections::VecDeque;

/// One queue for each key, served round robin. Made for few keys.
pub(crate) struct RoundRobin<K, T> {
    /// The first one has its turn.
    queues: VecDeque<(K, VecDeque<T>)>,
}

impl<K: PartialEq, T> RoundRobin<K, T> {
    pub(crate) fn new() -> Self {
        Self { queues: VecDeque::new() }
    }

    /// The queue of a key. A new one has its turn after all others.
    pub(crate) fn queue(&mut self, key: K) -> &mut VecDeque<T> {
        let place = self.queues.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
            self.queues.push_back((key, VecDeque::new()));
            self.queues.len() - 1
        });
        &mut self.queues[place].1
    }

    /// The queue whose turn it is.
    pub(crate) fn current(&mut self) -> Option<&mut VecDeque<T>> {
        self.queues.front_mut().map(|(_, queue)| queue)
    }

    /// Ends the turn. What is `unfinished` comes first in that queue's next one.
    pub(crate) fn pass(&mut self, unfinished: Vec<T>) {
        let Some((key, mut queue)) = self.queues.pop_front() else { return };
        unfinished.into_iter().rev().for_each(|item| queue.push_front(item));
        if !queue.is_empty() {
            self.queues.push_back((key, queue));
        }
    }
}
