//! Counts what each user holds at this node, such as connections.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use roomkeeper_fair::Mutex;
use roomkeeper_types::UserId;

/// A count for each user. Users who hold nothing are not kept.
#[derive(Debug, Default)]
pub(super) struct UserCounts(Mutex<HashMap<UserId, u32>>);

/// One thing that a user holds. Dropping it makes room for another one.
#[derive(Debug)]
pub struct Counted {
    of: Arc<UserCounts>,
    pub(super) user: UserId,
}

impl UserCounts {
    /// Counts one more. `None`: the user has `most` already, where 0 is any number.
    pub(super) fn add(self: &Arc<Self>, user: &UserId, most: u32) -> Option<Counted> {
        let mut users = self.0.lock();
        let count = users.entry(user.clone()).or_default();
        if most > 0 && *count >= most {
            return None;
        }
        *count += 1;
        Some(Counted { of: self.clone(), user: user.clone() })
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.of.0.lock().entry(self.user.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_has_room_for_another_when_one_is_dropped() {
        let counts = Arc::<UserCounts>::default();
        let [ann, bob]: [UserId; 2] = ["ann", "bob"].map(|user| user.parse().unwrap());
        let first = counts.add(&ann, 2).unwrap();
        let second = counts.add(&ann, 2).unwrap();
        assert!(counts.add(&ann, 2).is_none());
        let of_bob = counts.add(&bob, 2).unwrap();
        drop(first);
        let third = counts.add(&ann, 2).unwrap();
        assert!(counts.add(&ann, 2).is_none());
        drop((second, third, of_bob));
        assert!(counts.0.lock().is_empty(), "users who hold nothing are forgotten");
    }
}
