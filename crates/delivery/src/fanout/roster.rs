//! The members of a mirrored room, as its owners have told this node.

use std::sync::Arc;

use roomkeeper_protocol::{Member, PresencePush, Push};

use super::event::SharedPush;
use super::members::{MemberId, SHOWN_MAX, Told};

/// A copy of a room's members, from which this node's subscribers are told about them.
#[derive(Default)]
pub struct Roster {
    /// The owner's last push. `None`: none has come, or the room has no presence.
    last: Option<Arc<SharedPush>>,
    /// How many pushes have come.
    version: u64,
    /// `None`: not known yet, or too many to list.
    members: Option<Vec<Member>>,
}

/// A client that has joined at the owner, which the roster may not show yet.
pub struct Newcomer {
    pub(crate) id: MemberId,
    /// The number of members in the reply to its join.
    pub(crate) count: Option<u64>,
}

impl Roster {
    /// Applies the owner's next presence push.
    pub fn apply(&mut self, shared: Arc<SharedPush>) {
        let Push::Presence(push) = shared.push() else { return };
        if push.members.is_some() || !push.settled || push.count > SHOWN_MAX as u64 {
            self.members.clone_from(&push.members);
        } else if let Some(members) = &mut self.members {
            members.retain(|member| !push.left.iter().any(|left| key(left) == key(member)));
            members.extend_from_slice(&push.joined);
            members.sort_by(|a, b| key(a).cmp(&key(b)));
        }
        self.last = Some(shared);
        self.version += 1;
    }

    /// The next push for a subscriber, if any, and what it knows after that. A newcomer's first list has the newcomer itself.
    pub fn tell(&self, told: Told, newcomer: Option<&Newcomer>) -> Option<(Arc<SharedPush>, Told)> {
        let shared = self.last.as_ref()?;
        let Push::Presence(last) = shared.push() else { return None };
        if !last.settled {
            return (told != Told::Unsettled).then(|| (shared.clone(), Told::Unsettled));
        }
        let newcomer = newcomer.filter(|_| !matches!(told, Told::Until(_)));
        let push = match (told, &self.members) {
            (Told::Until(version), _) if version == self.version => return None,
            (Told::Until(version), _) if version + 1 == self.version => shared.clone(),
            (_, Some(members)) if newcomer.is_some_and(|new| !members.iter().any(|it| new.id.is(it))) => {
                return None;
            }
            (_, members) => {
                let at_join = newcomer.and_then(|new| new.count).filter(|_| members.is_none());
                SharedPush::new(Push::Presence(PresencePush {
                    room: last.room.clone(),
                    joined: Vec::new(),
                    left: Vec::new(),
                    count: last.count.max(at_join.unwrap_or_default()),
                    settled: true,
                    members: members.clone(),
                }))
            }
        };
        Some((push, Told::Until(self.version)))
    }
}

fn key(member: &Member) -> impl Ord {
    (&member.user, &member.device)
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{Epoch, Timestamp};
    use tokio::time::Instant;

    use super::*;
    use crate::fanout::members::Members;

    fn id(number: usize) -> MemberId {
        MemberId { user: format!("user{number:03}").parse().unwrap(), device: None }
    }

    /// An owner's members, and a roster that follows them.
    #[derive(Default)]
    struct Pair {
        members: Members,
        told: Told,
        roster: Roster,
    }

    impl Pair {
        fn change(&mut self, come: std::ops::Range<usize>, go: std::ops::Range<usize>) {
            self.members.begin(Epoch(1), None);
            come.for_each(|number| self.members.enter(&id(number), Timestamp(1), None).unwrap());
            go.for_each(|number| self.members.exit(&id(number), Epoch(1)));
            let later = Instant::now() + std::time::Duration::from_secs(10 * self.roster.version);
            assert!(self.members.announce(later));
            let (push, told) = self.members.tell(&"a".parse().unwrap(), self.told, later).unwrap();
            self.told = told;
            self.roster.apply(push);
        }

        fn tell(&self, told: Told, newcomer: Option<&Newcomer>) -> Option<(PresencePush, Told)> {
            let (push, told) = self.roster.tell(told, newcomer)?;
            let Push::Presence(push) = push.push() else { panic!("not of presence") };
            Some((push.clone(), told))
        }
    }

    #[test]
    fn late_subscriber_gets_the_owners_list_also_after_the_room_was_large() {
        let mut pair = Pair::default();
        for (come, go) in
            [(5..9, 0..0), (0..3, 6..8), (10..120, 0..0), (0..0, 10..20), (0..0, 20..115), (3..5, 0..1)]
        {
            pair.change(come, go);
            let (picture, _) = pair.tell(Told::Nothing, None).unwrap();
            let listed = Some(pair.members.list()).filter(|all| all.len() <= SHOWN_MAX);
            assert_eq!((picture.count, picture.members), (pair.members.count(), listed));
        }
    }

    #[test]
    fn subscriber_gets_the_next_change_or_the_list_if_it_missed_one() {
        let mut pair = Pair::default();
        pair.change(0..1, 0..0);
        let (_, told) = pair.tell(Told::Nothing, None).unwrap();
        assert!(pair.tell(told, None).is_none());
        pair.change(1..2, 0..0);
        let (change, _) = pair.tell(told, None).unwrap();
        assert_eq!((change.joined.len(), change.members), (1, None));
        pair.change(2..3, 0..0);
        assert_eq!(pair.tell(told, None).unwrap().0.members.unwrap().len(), 3);
    }

    #[test]
    fn newcomer_waits_for_a_list_that_has_it() {
        let mut pair = Pair::default();
        pair.change(0..1, 0..0);
        let newcomer = Newcomer { id: id(1), count: Some(2) };
        assert!(pair.tell(Told::Nothing, Some(&newcomer)).is_none());
        pair.change(1..2, 0..0);
        assert_eq!(pair.tell(Told::Nothing, Some(&newcomer)).unwrap().0.members.unwrap().len(), 2);
    }
}
