//! Mentions, and replies that stay in their thread.

use roomkeeper_room::Ran;
use roomkeeper_room::read::Tail;
use roomkeeper_types::{AppLimits, AppVersion, Handled, Mentions};

use super::*;

/// The name `all` mentions everyone.
fn mentioning(attributes: Attributes, names: &[&str]) -> Payload {
    let users = names.iter().filter(|name| **name != "all").map(|name| user(name)).collect();
    Payload::with(&attributes.mentioning(Some(Mentions { users, all: names.contains(&"all") })), json("hi"))
}

fn mention(from: &str, number: u32, names: &[&str]) -> Command {
    publish(from, number, mentioning(Attributes::default(), names))
}

fn in_thread(from: &str, number: u32, root: u32, names: &[&str]) -> Command {
    let attributes = Attributes::of_message(Some(id(root)), false).staying_in_thread(true);
    publish(from, number, mentioning(attributes, names))
}

fn shard_with(options: RoomOptions) -> Shard {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::default() };
    shard.ok(create(options));
    shard
}

/// Checks that a new tail counts the same.
#[track_caller]
fn count(shard: &Shard, tail: &mut Tail, name: &str, committed: u64) -> u64 {
    let info = shard.info();
    let [kept, new] = [tail, &mut Tail::default()].map(|tail| {
        tail.advance(&shard.rows, &info).unwrap();
        tail.mentions(&shard.rows, &info, &user(name), Offset(committed)).unwrap()
    });
    assert_eq!(kept, new);
    kept
}

fn is_duplicate(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Published { duplicates, .. } if *duplicates == [true])
}

#[test]
fn only_mentions_and_thread_replies_need_format_5() {
    assert!(mention("ann", 1, &["bob"]).needs_format_5() && in_thread("ann", 1, 2, &[]).needs_format_5());
    assert!(!mention("ann", 1, &[]).needs_format_5() && !reply("ann", 1, 2).needs_format_5());
}

#[test]
fn tail_counts_the_messages_of_others_that_mention_a_user() {
    let mut shard = shard_with(RoomOptions::default());
    let mut tail = Tail::default();
    assert_eq!(count(&shard, &mut tail, "bob", 0), 0);
    shard.run(&[
        mention("ann", 1, &["bob", "ann"]),
        in_thread("eve", 2, 1, &["bob"]),
        in_thread("eve", 3, 1, &[]),
    ]);
    let growth = tail.advance(&shard.rows, &shard.info()).unwrap().unwrap();
    assert_eq!((growth.messages, growth.mentions_all), (1, false));
    assert_eq!(Vec::from_iter(growth.mentioned), [user("bob")]);
    assert_eq!(tail.unread(&shard.rows, &shard.info(), &user("bob"), Offset(0)).unwrap(), 1);
    assert_eq!(tail.last(&shard.rows, &shard.info(), Timestamp(0)).unwrap().unwrap().item.id, id(1));

    shard.run(&[
        mention("eve", 4, &["bob", "all"]),
        mention("bob", 5, &["all"]),
        edit("ann", 6, 1, "edited"),
    ]);
    assert!(tail.advance(&shard.rows, &shard.info()).unwrap().unwrap().mentions_all);
    assert_eq!(["ann", "bob", "eve"].map(|name| count(&shard, &mut tail, name, 0)), [2, 3, 1]);
    assert_eq!([1, 2, 4].map(|committed| count(&shard, &mut tail, "bob", committed)), [2, 1, 0]);
    shard.ok(redact("eve", 7, 2));
    assert_eq!(count(&shard, &mut tail, "bob", 0), 2);
}

#[test]
fn trimmed_mentions_do_not_count() {
    let mut shard = shard_with(RoomOptions { retain_messages: Some(2), ..RoomOptions::default() });
    let mut tail = Tail::default();
    for (number, expected) in [(1, 1), (2, 2), (3, 2)] {
        shard.ok(mention("ann", number, &["bob"]));
        assert_eq!(count(&shard, &mut tail, "bob", 0), expected);
    }
}

#[test]
fn tail_keeps_only_the_newest_mentions() {
    let mut shard = shard_with(RoomOptions::default());
    let mut tail = Tail::default();
    tail.advance(&shard.rows, &shard.info()).unwrap();
    let crowd = |number: u32| {
        let strangers: Vec<_> = (0..49).map(|n| format!("u{number}-{n}")).collect();
        let names: Vec<_> = strangers.iter().map(String::as_str).chain(["bob"]).collect();
        mention("ann", number, &names)
    };
    shard.ok(together((1..=210).map(crowd)));
    let growth = tail.advance(&shard.rows, &shard.info()).unwrap().unwrap();
    assert!(growth.mentions_all && growth.mentioned.is_empty());
    assert_eq!(count(&shard, &mut tail, "bob", 0), 200);
}

#[test]
fn only_managers_mention_everyone_in_a_large_room() {
    let mut shard = shard_with(granted());
    shard.run(&Vec::from_iter(
        (1..100).map(|n| grant("ann", 100 + n, &format!("u{n}"), Actions::MEMBER, None)),
    ));
    shard.ok(mention("u1", 1, &["all"]));
    shard.ok(grant("ann", 2, "bob", Actions::MEMBER, None));
    assert_eq!(shard.refusal(mention("u1", 3, &["all"])), Refusal::MentionOfAll);
    assert!(is_duplicate(&shard.ok(mention("u1", 1, &["all"]))));
    for command in [mention("u1", 3, &["bob"]), mention("ann", 4, &["all"]), mention("backend", 5, &["all"])]
    {
        shard.ok(command);
    }
}

#[test]
fn redaction_and_erasure_remove_mentions_and_a_retry_stays_a_duplicate() {
    let mut shard = shard_with(RoomOptions::default());
    let commands = [mention("ann", 1, &["secret"]), in_thread("bob", 2, 1, &["secret"])];
    shard.run(&commands);
    assert!(matches!(shard.refusal(mention("ann", 1, &["other"])), Refusal::IdReused(_)));
    shard.ok(redact("ann", 3, 1));
    shard.ok(Command::Erase(erase(shard.info().life, "bob", 4)));
    assert!(!shard.stores("secret") && shard.items()[1].attributes().in_thread);
    assert!(!shard.unscrubbed().any(|(_, value)| value.windows(6).any(|part| part == b"secret")));
    assert!(shard.run(&commands).iter().all(is_duplicate));
}

#[test]
fn private_input_loses_its_mentions_and_a_retry_stays_a_duplicate() {
    let mut shard = shard_with(RoomOptions::default());
    let Command::Publish(publish) = mention("ann", 1, &["secret"]) else { unreachable!() };
    let ran = Ran {
        upon: Some((shard.info().life, Offset::FIRST)),
        app: "chat".parse().unwrap(),
        version: AppVersion(1),
        time: Timestamp(0),
        seed: [7; 16],
        limits: AppLimits::default(),
        upgrade: Vec::new(),
        handled: vec![Handled { is_private: true, ..Handled::default() }],
        grants: Vec::new(),
        is_refusal: false,
    };
    let command = Command::Publish(Publish { ran: Some(Box::new(ran)), ..publish });
    shard.ok(command.clone());
    assert!(!shard.stores("secret"));
    assert!(is_duplicate(&shard.ok(command)));
}
