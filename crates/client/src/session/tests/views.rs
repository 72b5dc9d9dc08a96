//! Views of the room's app over connections that come and go.

use roomkeeper_protocol::{ViewPush, Watch, WatchOk};
use tokio::sync::watch;

use super::*;
use crate::{ViewSnapshot, ViewStatus};

type Shown = watch::Receiver<ViewSnapshot>;

impl Story {
    fn watch(&mut self, view: &str, waiter: u32) -> Shown {
        let (shown, snapshots) = watch::channel(ViewSnapshot::default());
        let watch = Watch { room: RoomRef::default(), view: view.into(), args: None };
        self.session.watch(watch, shown, waiter, self.now + Duration::from_secs(30));
        snapshots
    }

    /// The answer to a watch.
    fn shows(&mut self, id: CommandId, value: &'static str) {
        self.reply(id, Ok(Reply::Watch(WatchOk { value: value.into() })));
    }

    fn changes(&mut self, view: &str, result: Result<&'static str, ErrorCode>) {
        let (value, error) = (result.ok().map(Bytes::from), result.err().map(server_error));
        self.pushed(Push::View(ViewPush {
            room: room(),
            view: view.into(),
            args: None,
            value,
            changes: None,
            error,
        }));
    }
}

/// The value and how up to date it is.
fn seen(shown: &Shown) -> String {
    let ViewSnapshot { value, status } = shown.borrow().clone();
    let status = match status {
        ViewStatus::Stale => "stale",
        ViewStatus::Live => "live",
        ViewStatus::Failed(error) => short(&error),
    };
    format!("{} {status}", String::from_utf8_lossy(&value))
}

#[test]
fn view_is_watched_again_on_each_connection_and_keeps_its_value_meanwhile() {
    let mut story = Story::new();
    let shown = story.watch("result", 1);
    assert!(story.session.has_work());
    story.session.connected(None);
    assert_eq!(story.said(), ["hello", "watch"]);
    story.greeted(1);
    story.shows(2, "1");
    assert_eq!((story.told(), seen(&shown)), (vec![Told::Joined(1)], "1 live".into()));
    story.changes("result", Ok("2"));
    story.changes("another", Ok("9"));
    assert_eq!(seen(&shown), "2 live");

    story.lose();
    assert_eq!(seen(&shown), "2 stale");
    story.session.connected(None);
    assert_eq!(story.said(), ["hello", "watch"]);
    story.greeted(1);
    story.shows(2, "3");
    assert_eq!((story.told(), seen(&shown)), (vec![], "3 live".into()));
}

#[test]
fn view_that_nobody_looks_at_any_more_is_ended_once_for_all() {
    let mut story = Story::new();
    let (first, second) = (story.watch("result", 1), story.watch("result", 2));
    story.session.connected(None);
    assert_eq!(story.said(), ["hello", "watch", "watch"]);
    story.greeted(1);
    story.shows(2, "1");
    story.shows(3, "1");
    assert_eq!(story.told(), [Told::Joined(1), Told::Joined(2)]);
    drop(first);
    story.pass(Duration::from_secs(1));
    assert_eq!(story.said(), [""; 0]);
    assert_eq!(seen(&second), "1 live");
    drop(second);
    assert!(!story.session.has_work());
    story.pass(Duration::from_secs(1));
    assert_eq!(story.said(), ["unwatch"]);
}

#[test]
fn view_that_cannot_be_shown_now_is_asked_for_again_and_holds_up_nothing() {
    let mut story = Story::new();
    let shown = story.watch("result", 1);
    story.session.connected(None);
    story.said();
    story.greeted(1);
    for (id, code) in [(2, ErrorCode::Unavailable), (4, ErrorCode::RateLimited)] {
        story.refused(id, code);
        story.publish(7);
        assert_eq!(story.said(), ["publish 7"], "{code:?}");
        story.pass(Duration::from_secs(3));
        assert_eq!(story.said(), ["watch"], "{code:?}");
    }
    assert_eq!(story.told(), []);
    story.shows(6, "1");
    assert_eq!((story.told(), seen(&shown)), (vec![Told::Joined(1)], "1 live".into()));
    // The same of one that was shown before.
    story.changes("result", Err(ErrorCode::Unavailable));
    assert_eq!(seen(&shown), "1 stale");
    story.pass(Duration::from_secs(3));
    assert_eq!(story.said(), ["watch"]);
}

#[test]
fn view_that_the_app_refuses_says_so_and_may_be_shown_later() {
    let mut story = Story::new();
    let shown = story.watch("mine", 1);
    story.session.connected(None);
    story.said();
    story.greeted(1);
    story.shows(2, "1");
    story.changes("mine", Err(ErrorCode::Invalid));
    assert_eq!(seen(&shown), "1 invalid");
    story.changes("mine", Ok("2"));
    assert_eq!(seen(&shown), "2 live");
    let _refused = story.watch("none", 2);
    story.said();
    story.refused(3, ErrorCode::Invalid);
    assert_eq!(story.told(), [Told::Joined(1), Told::Failed(2, "invalid")]);
}

#[test]
fn view_without_an_answer_in_time_or_of_a_session_that_has_failed_says_so() {
    let mut story = Story::new();
    let late = story.watch("result", 1);
    story.pass(Duration::from_secs(31));
    assert_eq!(story.told(), [Told::Failed(1, "deadline")]);
    story.watch("result", 2);
    story.session.fail(Error::Closed { code: 4500, reason: String::new() });
    assert_eq!(story.told(), [Told::Failed(2, "closed"), Told::GivenUp]);
    assert_eq!(seen(&late), " closed");
    assert!(late.has_changed().is_err(), "nothing follows");
    story.watch("result", 3);
    assert_eq!(story.told(), [Told::Failed(3, "closed")]);
}

#[test]
fn multiplexed_socket_watches_only_the_moved_room_again() {
    let mut story = Story::new();
    story.session = story.session.multiplexed();
    let [moved, other] = [room(), "other".parse().unwrap()].map(|room| {
        let (shown, snapshots) = watch::channel(ViewSnapshot::default());
        let watch =
            Watch { room: RoomRef { room: Some(room), life: None }, view: "result".into(), args: None };
        story.session.watch(watch, shown, 1, story.now + Duration::from_secs(30));
        snapshots
    });
    story.session.connected(None);
    assert_eq!(story.said(), ["hello", "watch", "watch"]);
    story.greeted(1);
    story.shows(2, "1");
    story.shows(3, "7");
    story.changes("result", Ok("2"));
    let hint =
        OwnerHint { room: room(), node: None, url: None, epoch: Epoch(2), shard: None, retry_after_ms: 0 };
    story.pushed(Push::Moved(hint));
    assert_eq!([seen(&moved), seen(&other)], ["2 stale", "7 live"]);
    story.pass(Duration::from_secs(1));
    assert_eq!(story.said(), ["watch"]);
    story.shows(4, "3");
    assert_eq!([seen(&moved), seen(&other)], ["3 live", "7 live"]);
    assert_eq!(story.told(), [Told::Joined(1), Told::Joined(1)]);
}
