use roomkeeper_types::{Access, Ancestor, Life};

use super::*;

fn following() -> Story {
    let Story { session, now } = Story::new();
    Story { session: session.following_restores(), now }
}

/// A consumer that has received the offsets 1 to 5.
fn consumer() -> Story {
    let mut story = following();
    story.subscribe(SubscribeOptions::consumer("billing".parse().unwrap()), 90);
    story.connect(1);
    story.push(1..=5);
    story.told();
    story
}

fn successor(fork: Option<u64>) -> Reply {
    let lineage = fork.map(|next| vec![Ancestor { life: LIFE, next: Offset(next) }]);
    Reply::Life(Life {
        life: LifeId { index: 99, ..LIFE },
        created: Timestamp(1),
        access: Access::Granted,
        lineage,
    })
}

#[test]
fn consumer_continues_at_the_fork_and_commits_no_lost_offset() {
    let mut story = consumer();
    story.lose();
    story.publish(7);
    story.commit("billing", 4);
    story.session.connected(None);
    story.said();
    story.greeted(1);
    (2..=4).for_each(|id| story.refused(id, ErrorCode::Recreated));
    assert_eq!(story.said(), ["life"]);
    story.reply(5, Ok(successor(Some(3))));
    story.commit("billing", 5);
    assert!(story.said().is_empty());
    assert_eq!(story.told(), [Told::Restored(3), Told::Reconnect]);
    story.lose();
    story.session.connected(None);
    assert_eq!(
        story.said(),
        ["hello", "join o3 credit 1024", "publish 7 of this life", "commit o2", "commit o2"]
    );
}

#[test]
fn deletion_is_reported_unless_the_successor_continues_the_room() {
    for (reply, expected) in [
        (Ok(successor(Some(9))), Told::Restored(9)),
        (Ok(successor(None)), Told::Over(Some("deleted"))),
        (Err(server_error(ErrorCode::NotFound)), Told::Over(Some("deleted"))),
    ] {
        let mut story = consumer();
        story.pushed(Push::Deleted { room: room(), life: LIFE });
        assert_eq!(story.said(), ["life"]);
        story.reply(3, reply);
        assert_eq!(story.told()[0], expected);
    }
}

#[test]
fn publisher_names_the_life_of_a_private_room_without_joining() {
    let mut story = following();
    story.publish(1);
    story.session.connected(None);
    story.said();
    story.greeted(1);
    story.stored(2, 1);
    assert_eq!(story.said(), ["life"]);
    story.reply(3, Ok(successor(None)));
    story.publish(2);
    assert_eq!(story.said(), ["publish 2 of this life"]);
}
