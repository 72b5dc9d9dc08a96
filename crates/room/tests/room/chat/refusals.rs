//! The refusals of checks.

use roomkeeper_room::{PublishId, Refuse};

use super::*;

#[test]
fn refusal_needs_no_room_and_lasts_two_minutes_from_its_first_time() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::default() };
    let messages = [1, 2].map(|number| NewMessage { id: id(number), sent: None, payload: json("rude") });
    let sent_by = |name: &str| PublishId::new(&room(), &user(name), Via::Client, &messages);
    let refuse = Command::Refuse(Refuse { room: room(), publishes: vec![(sent_by("ann"), 1)] });
    shard.ok(refuse.clone());
    assert_eq!(sent_by("bob").refused_index(&shard.rows).unwrap(), None);

    shard.index = 119_000;
    shard.ok(refuse);
    shard.sweep();
    assert_eq!(sent_by("ann").refused_index(&shard.rows).unwrap(), Some(1));

    shard.index = 121_000;
    shard.sweep();
    assert_eq!(sent_by("ann").refused_index(&shard.rows).unwrap(), None);
}
