//! The short form of an idle group's heartbeat and of its answer. They are most of what an idle node sends, and their long forms repeat
//! one position three times.

use crate::wire::Body;
use crate::wire::pb::{self, IdleHeartbeat};

impl IdleHeartbeat {
    /// The short form of a request, if that loses nothing.
    pub(super) fn of(request: &Body) -> Option<Self> {
        let Body::Append(append) = request else { return None };
        let vote = append.vote?;
        let short = Self { term: vote.term, leader: vote.replica, index: append.prev?.index };
        (short.request() == *append).then_some(short)
    }

    pub(super) fn request(self) -> pb::Append {
        let vote = pb::VoteId { term: self.term, replica: self.leader, committed: true };
        pb::Append {
            vote: Some(vote),
            prev: Some(self.position()),
            commit: Some(self.position()),
            ..Default::default()
        }
    }

    /// The answer that [`Body::Matched`] stands for.
    pub(super) fn matched(self) -> Body {
        let matching = pb::Matching { log_id: Some(self.position()) };
        Body::Appended(pb::Appended { result: Some(pb::appended::Result::Matching(matching)) })
    }

    fn position(self) -> pb::LogId {
        pb::LogId { term: self.term, index: self.index }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_heartbeat_of_an_idle_group_is_shortened() {
        let short = IdleHeartbeat { term: 3, leader: 7, index: 40 };
        let changed = |change: fn(&mut pb::Append)| {
            let mut append = short.request();
            change(&mut append);
            IdleHeartbeat::of(&Body::Append(append))
        };
        assert_eq!(changed(|_| {}), Some(short));
        assert_eq!(changed(|append| append.commit = Some(pb::LogId { term: 3, index: 39 })), None);
        assert_eq!(changed(|append| append.prev = Some(pb::LogId { term: 2, index: 40 })), None);
        assert_eq!(changed(|append| append.prev = None), None);
        assert_eq!(changed(|append| append.entries.push(pb::Entry::default())), None);
    }
}
