//! Traces of a mirror without a stream: joins and reports in, requests out.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use prometheus_client::metrics::counter::Counter;
use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::{Hub, MemberId, SharedPush, Step, Waiter};
use roomkeeper_delivery::mirror_wire::{End, FeedId, JoinAsk, JoinId, Refusal, Report, Request};
use roomkeeper_protocol::{Data, From, Item, JoinOk, Push};
use roomkeeper_types::{
    Actions, Attributes, Epoch, ItemKind, LifeId, MessageId, NodeId, Offset, ShardId, Timestamp, Via,
};

use super::rooms::{Accepted, Answer, CHANGED_MAX, JOINS_MAX, MirroredRooms, Status};

const LIFE: LifeId = LifeId { shard: ShardId(1), index: 5, ordinal: 0 };
/// The first join begins it.
const FEED: FeedId = FeedId(1);

struct Mirror {
    rooms: MirroredRooms,
    failures: Counter,
}

impl Mirror {
    fn new() -> Self {
        let failures = Counter::default();
        let mut rooms = MirroredRooms::new(Hub::new(), failures.clone());
        rooms.begin(Arc::new(|| true));
        Self { rooms, failures }
    }

    fn ask(&mut self, user: &str) -> JoinId {
        let ask = JoinAsk {
            room: "a".parse().unwrap(),
            life: None,
            from: From::Latest,
            consumer: None,
            identity: Identity::at_its_word(user.parse().unwrap()),
            member: Some(MemberId { user: user.parse().unwrap(), device: None }),
        };
        self.rooms.join(ask, Waiter::new(0, Arc::default()))
    }

    /// A member with a grant joins when the room's next offset is `next`.
    fn join(&mut self, user: &str, next: u64) -> Box<Accepted> {
        let join = self.ask(user);
        assert_eq!(self.requests(), [format!("join {}", join.0)]);
        let ok = JoinOk {
            room: "a".parse().unwrap(),
            owner: NodeId(2),
            epoch: Epoch(1),
            life: LIFE,
            first: Offset(1),
            next: Offset(next),
            from: Offset(next),
            since: Some(Offset(1)),
            actions: Some(Actions::MEMBER),
            current: None,
            retain_ms: None,
            members: None,
            committed: None,
            unread: None,
        };
        match self.rooms.apply(Report::Joined {
            join,
            feed: FEED,
            ok: Box::new(ok),
            is_member: true,
            has_holds: true,
        }) {
            Some(Answer::Join(_, Ok(accepted))) => accepted,
            _ => panic!("the join is not accepted"),
        }
    }

    fn item(&mut self, offset: u64, revoked: Option<&str>) {
        let revocation = |user: &str| {
            let mut attributes = Attributes::default();
            attributes.kind = ItemKind::Revocation;
            attributes.user = Some(user.parse().unwrap());
            attributes
        };
        let item = Item {
            offset: Offset(offset),
            epoch: Epoch(1),
            id: MessageId([offset as u8; 16]),
            from: "ann".parse().unwrap(),
            time: Timestamp(1),
            sent: None,
            via: Via::Client,
            attributes: revoked.map(|user| revocation(user).into()),
            data: Data::Withheld,
        };
        let push = SharedPush::new(Push::Messages { room: "a".parse().unwrap(), items: vec![item] });
        self.rooms.apply(Report::Push { feed: FEED, push: Some(push) });
    }

    fn change_owner(&mut self) {
        self.rooms.interrupt();
        assert_eq!(self.requests(), [""; 0]);
        self.rooms.begin(Arc::new(|| true));
    }

    fn requests(&mut self) -> Vec<String> {
        let describe = |request| match request {
            Request::Resume(it) => format!("resume at {} for {}", it.next.get(), it.subscribers),
            Request::Join(join, _) => format!("join {}", join.0),
            Request::Change(it) => {
                let entered = it.entered.iter().map(|(join, _)| format!(" +{}", join.0));
                let members: String =
                    entered.chain(it.left.iter().map(|join| format!(" -{}", join.0))).collect();
                format!("{} of {} joins{members}", it.subscribers, it.joins)
            }
            Request::Page(..) => "page".to_owned(),
            Request::Holds(number, _) => format!("holds {number}"),
            Request::Ping => "ping".to_owned(),
        };
        std::iter::from_fn(|| self.rooms.next_request()).map(describe).collect()
    }
}

#[test]
fn next_owner_hears_where_the_feed_ends_and_who_is_here_before_any_join() {
    let mut mirror = Mirror::new();
    let ann = mirror.join("ann", 5);
    let _bob = mirror.join("bob", 9);
    mirror.item(5, None);
    mirror.rooms.set_here(FEED, JoinId(2), false);
    mirror.ask("lost");
    mirror.rooms.interrupt();
    assert!(matches!(**ann.following.status.load(), Status::Paused));
    assert!(matches!(ann.subscriber.at(Offset(5)), Step::Log(_)), "the batch may be redacted by now");
    mirror.ask("cat");
    mirror.rooms.begin(Arc::new(|| true));
    assert_eq!(mirror.requests(), ["resume at 6 for 2", "2 of 0 joins +1", "join 4"]);
    mirror.rooms.apply(Report::Resumed { feed: FEED, owner: NodeId(3), epoch: Epoch(2), has_holds: true });
    assert!(matches!(**ann.following.status.load(), Status::Live { stream: 2, resumed: Some(_), .. }));
}

#[test]
fn changes_merge_and_precede_a_ping_and_only_the_owner_ends_a_feed() {
    let mut mirror = Mirror::new();
    let _joined = [mirror.join("ann", 1), mirror.join("bob", 1)];
    assert!(!mirror.rooms.set_here(FEED, JoinId(1), true));
    mirror.rooms.ping();
    mirror.rooms.release(FEED, JoinId(1));
    mirror.rooms.release(FEED, JoinId(2));
    assert_eq!(mirror.requests(), ["0 of 2 joins -1 -2", "ping"]);
    assert_eq!(mirror.rooms.feeds(), 1);
    mirror.rooms.apply(Report::Ended { feed: FEED, end: End::Dropped });
    assert_eq!((mirror.rooms.feeds(), mirror.failures.get()), (0, 0));
}

#[test]
fn room_that_was_left_is_not_resumed() {
    let mut mirror = Mirror::new();
    mirror.join("ann", 1);
    mirror.rooms.release(FEED, JoinId(1));
    mirror.change_owner();
    assert_eq!((mirror.requests().len(), mirror.rooms.feeds()), (0, 0));
}

#[test]
fn members_of_a_large_room_return_in_bounded_requests() {
    let mut mirror = Mirror::new();
    let _joined: Vec<_> = (0..=CHANGED_MAX).map(|n| mirror.join(&format!("user{n}"), 1)).collect();
    mirror.change_owner();
    let entered: Vec<_> = mirror.requests().iter().map(|request| request.matches('+').count()).collect();
    assert_eq!(entered, [0, CHANGED_MAX, 1]);
}

#[test]
fn revocation_ends_only_the_memberships_from_before_it_and_for_good() {
    let mut mirror = Mirror::new();
    let _joined = [mirror.join("ann", 5), mirror.join("bob", 5), mirror.join("bob", 7)];
    mirror.item(5, Some("bob"));
    assert!(!mirror.rooms.set_here(FEED, JoinId(2), true));
    assert_eq!(mirror.requests(), ["3 of 3 joins -2"]);
}

#[test]
fn full_room_evicts_a_returning_member_and_keeps_one_that_was_away_away() {
    let mut mirror = Mirror::new();
    let joined = [mirror.join("ann", 1), mirror.join("bob", 1)];
    mirror.rooms.set_here(FEED, JoinId(2), false);
    mirror.change_owner();
    mirror.rooms.set_here(FEED, JoinId(2), true);
    assert_eq!(mirror.requests(), ["resume at 1 for 2", "2 of 0 joins +1 +2"]);
    for join in [1, 2] {
        mirror.rooms.apply(Report::Full { feed: FEED, member: JoinId(join) });
    }
    assert_eq!(joined.map(|it| it.is_evicted.load(Ordering::Acquire)), [true, false]);
    assert!(mirror.rooms.set_here(FEED, JoinId(2), true), "the next heartbeat tries again");
}

#[test]
fn subscriptions_without_an_owner_are_dropped_and_counted() {
    let mut mirror = Mirror::new();
    let joined = [mirror.join("ann", 1), mirror.join("bob", 1)];
    mirror.rooms.interrupt();
    mirror.rooms.orphan();
    assert!(matches!(**joined[0].following.status.load(), Status::Ended(End::Dropped)));
    assert_eq!((mirror.rooms.feeds(), mirror.failures.get()), (0, 2));
    mirror.rooms.release(FEED, JoinId(1));
}

#[test]
#[should_panic(expected = "no gaps")]
fn gap_in_a_feed_is_fatal() {
    let mut mirror = Mirror::new();
    let _ann = mirror.join("ann", 5);
    mirror.item(6, None);
}

#[test]
fn mirror_is_full_of_joins_until_one_is_answered_or_the_stream_ends() {
    let mut mirror = Mirror::new();
    for _ in 0..JOINS_MAX {
        assert!(!mirror.rooms.is_full());
        mirror.ask("ann");
    }
    assert!(matches!(mirror.rooms.next_request(), Some(Request::Join(JoinId(1), _))));
    assert!(mirror.rooms.is_full(), "a join that was sent still counts");
    assert!(mirror.rooms.apply(Report::Refused { join: JoinId(1), refusal: Refusal::moved() }).is_some());
    assert!(!mirror.rooms.is_full());
    mirror.ask("bob");
    assert!(mirror.rooms.is_full());
    mirror.rooms.interrupt();
    assert!(!mirror.rooms.is_full());
}
