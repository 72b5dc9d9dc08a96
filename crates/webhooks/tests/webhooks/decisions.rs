//! Whom a round notifies, and about which message, decided from the rows without a dispatcher.

use roomkeeper_auth::{Keeping, Revocation, Revocations, Subject};
use roomkeeper_room::{Authority, Command, Describe, Payload, read};
use roomkeeper_types::{
    Access, Action, Actions, Attributes, ItemKind, NotifyLevel, Offset, Since, StreamStep, Timestamp,
};
use roomkeeper_webhooks::NotifyOptions;
use roomkeeper_webhooks::notify::{Decision, Next, Query, Recipient, Rest, decide};

use crate::chat::{Chat, mention, mention_all, reply};
use crate::fixture::pass;

const NOBODY: [&str; 0] = [];

/// Follows a room's rounds, as a dispatcher would.
struct Rounds {
    start: Offset,
    revocations: Revocations,
}

/// A decision, and the rows that it has read.
struct Counted {
    decision: Decision,
    reads: usize,
}

impl Rounds {
    fn new() -> Self {
        Self { start: Offset::FIRST, revocations: Revocations::default() }
    }

    /// All decisions of the next round, this many seconds from now.
    async fn decisions(&mut self, chat: &Chat, seconds: u64) -> Vec<Counted> {
        pass(seconds).await;
        let life = read::room(&chat.node.snapshot(), &chat.room).unwrap().unwrap().life;
        let mut decisions = Vec::new();
        let mut rest: Option<Rest> = None;
        loop {
            let rows = chat.node.snapshot();
            let query = Query {
                webhook: &chat.webhook,
                revocations: &self.revocations,
                life,
                start: self.start,
                rest: rest.as_ref(),
                users_max: usize::MAX,
                now: chat.node.now(),
            };
            let decision = decide(&rows, query, |_| Offset(0)).unwrap().unwrap();
            let next = decision.next.clone();
            decisions.push(Counted { decision, reads: rows.reads() });
            match next {
                Next::Users(more) => rest = Some(more),
                Next::Round { start, .. } => {
                    self.start = start;
                    return decisions;
                }
            }
        }
    }

    /// Each recipient as `USER REASON TEXT`.
    async fn after(&mut self, chat: &Chat, seconds: u64) -> Vec<String> {
        let mut lines = Vec::new();
        for Counted { decision, .. } in self.decisions(chat, seconds).await {
            for Recipient { user, reason, offset, .. } in &decision.recipients {
                let (_, content) = decision.messages[offset].item.payload.split();
                let words = String::from_utf8_lossy(&content.bytes).replace('"', "");
                lines.push(format!("{user} {reason:?} {words}"));
            }
        }
        lines
    }
}

#[tokio::test(start_paused = true)]
async fn levels_mutes_and_cursors_decide_who_is_named() {
    let chat = Chat::of(&["bob", "cat", "dan", "eve", "fay"]).await;
    let mut rounds = Rounds::new();
    chat.set("cat", NotifyLevel::Mentions, None);
    chat.set("dan", NotifyLevel::None, None);
    chat.set("eve", NotifyLevel::Default, Some(Timestamp(chat.node.now().millis() + 15_000)));
    let one = chat.say_with("ann", "one", &mention(&["eve"]));
    chat.mark_read("fay", None, one);
    assert_eq!(rounds.after(&chat, 9).await, NOBODY);
    assert_eq!(rounds.after(&chat, 1).await, ["bob Message one"]);

    chat.say_with("ann", "two", &mention(&["ann", "cat", "dan", "stranger"]));
    chat.say("ann", "three");
    let named = ["bob Message three", "cat Mention two", "eve Message three", "fay Message three"];
    assert_eq!(rounds.after(&chat, 10).await, named);
}

#[tokio::test(start_paused = true)]
async fn locked_out_user_is_not_named_and_a_signed_out_one_is_with_the_time() {
    let chat = Chat::of(&["bob", "cat", "dan"]).await;
    let mut rounds = Rounds::new();
    let at = chat.node.now();
    for (user, issued_before) in [("bob", None), ("cat", Some(at))] {
        let subject = Subject::User(user.to_owned());
        let revocation = Revocation { subject, issued_before, until: Revocation::NEVER, by: "op".into(), at };
        rounds.revocations.add(revocation, Keeping::WithPermanentSignOuts).unwrap();
    }
    chat.say_with("ann", "one", &mention(&["bob"]));
    let decision = rounds.decisions(&chat, 10).await.remove(0).decision;
    let named: Vec<_> = decision.recipients.iter().map(|it| (it.user.as_str(), it.valid_from)).collect();
    assert_eq!(named, [("cat", Some(at)), ("dan", None)]);
}

#[tokio::test(start_paused = true)]
async fn reply_reaches_its_author_and_an_answer_counts_as_reading() {
    let chat = Chat::of(&["bob", "cat"]).await;
    let mut rounds = Rounds::new();
    chat.set("bob", NotifyLevel::Mentions, None);
    let question = chat.say("bob", "question");
    chat.say_with("ann", "answer", &reply(question));
    pass(5).await;
    chat.say("cat", "thanks");
    chat.say_with("ann", "+1", &Attributes::of_message(Some(question.id), true));
    assert_eq!(rounds.after(&chat, 5).await, ["bob Reply answer"]);
    assert_eq!(rounds.after(&chat, 10).await, ["ann Message thanks"]);
}

#[tokio::test(start_paused = true)]
async fn room_of_more_than_ten_notifies_for_the_first_unread_message_and_once_in_each_period() {
    let chat = Chat::of_many(10).await;
    let mut rounds = Rounds::new();
    chat.say("ann", "one");
    let two = chat.say("ann", "two");
    let named = rounds.after(&chat, 10).await;
    assert!(named.len() == 10 && named.iter().all(|line| line.ends_with("Message one")), "{named:?}");

    chat.mark_read("u0001", None, two);
    chat.say("ann", "three");
    chat.say_with("ann", "four", &mention(&["u0002"]));
    assert_eq!(rounds.after(&chat, 10).await, ["u0001 Message three", "u0002 Mention four"]);

    // Neither Ann nor this user marks anything as read, but both have written.
    chat.say("u0003", "five");
    assert_eq!(rounds.after(&chat, 10).await, ["ann Message five"]);
    chat.say("ann", "six");
    assert_eq!(rounds.after(&chat, 10).await, ["u0003 Message six"]);

    pass(900).await;
    chat.say("ann", "seven");
    assert_eq!(rounds.after(&chat, 10).await.len(), 10);
}

#[tokio::test(start_paused = true)]
async fn thread_reply_reaches_only_its_participants_until_they_read_the_thread() {
    let chat = Chat::of(&["bob", "cat", "dan", "eve", "fay"]).await;
    let mut rounds = Rounds::new();
    let root = chat.say("bob", "root");
    let in_thread = reply(root).staying_in_thread(true);
    rounds.after(&chat, 10).await;
    chat.say_with("cat", "one", &in_thread);
    chat.say_with("dan", "two", &in_thread);
    assert_eq!(rounds.after(&chat, 10).await, ["bob Reply two", "cat Reply two"]);

    let three = chat.say_with("ann", "three", &in_thread.mentioning(mention(&["eve"]).mentions));
    chat.mark_read("bob", None, three);
    chat.mark_read("cat", Some(root), three);
    assert_eq!(rounds.after(&chat, 10).await, ["bob Reply three", "dan Reply three", "eve Mention three"]);
}

#[tokio::test(start_paused = true)]
async fn thread_reply_counts_as_unread_in_its_own_notification() {
    let chat = Chat::of(&["bob"]).await;
    let root = chat.say("bob", "root");
    chat.say_with("ann", "reply", &reply(root).staying_in_thread(true));
    let decision = Rounds::new().decisions(&chat, 10).await.remove(0).decision;
    let bob = decision.recipients.iter().find(|it| it.user.as_str() == "bob").unwrap();
    assert_eq!((bob.unread, bob.mentions), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn nobody_gets_text_that_they_may_not_read() {
    let chat = Chat::of(&["bob", "revoked"]).await;
    let mut rounds = Rounds::new();
    chat.grant("writer", Actions::from_iter([Action::Publish]), None);
    let first = chat.say_with("ann", "typo", &mention_all());
    chat.grant("late", Actions::MEMBER, Some(Since::Now));
    chat.grant("revoked", Actions::NONE, None);
    let regretted = chat.say_with("ann", "regretted", &mention_all());
    chat.send("ann", Payload::withheld());
    pass(5).await;
    chat.say_with("ann", "corrected", &Attributes::of_target(ItemKind::Edit, first.id));
    chat.redact(regretted);
    assert_eq!(rounds.after(&chat, 5).await, ["bob Mention corrected"]);
    assert_eq!(rounds.after(&chat, 10).await, NOBODY, "an edit notifies nobody");

    chat.say("ann", "welcome");
    let decision = rounds.decisions(&chat, 10).await.remove(0).decision;
    let counts: Vec<_> =
        decision.recipients.iter().map(|it| (it.user.as_str(), it.unread, it.mentions)).collect();
    assert_eq!(counts, [("bob", 2, 1), ("late", 1, 0)]);
}

#[tokio::test(start_paused = true)]
async fn content_is_left_out_on_request_and_in_rooms_without_grants() {
    let mut discreet = Chat::of(&["bob"]).await;
    discreet.webhook.notify = Some(NotifyOptions { content: false, ..NotifyOptions::default() });
    let open = Chat::named("lobby", Access::Token).await;
    for chat in [discreet, open] {
        chat.node.apply(Command::Describe(Describe {
            room: chat.room.clone(),
            life: None,
            from: "ann".parse().unwrap(),
            authority: Authority::Exempt,
            meta: Some(r#"{"title":"secret"}"#.into()),
            receipts: None,
        }));
        chat.set("bob", NotifyLevel::Mentions, None);
        let secret = chat.say_with("ann", "secret", &mention(&["bob", "cat"]));
        let decision = Rounds::new().decisions(&chat, 10).await.remove(0).decision;
        assert_eq!(Vec::from_iter(decision.recipients.iter().map(|it| it.user.as_str())), ["bob"]);
        assert_eq!(decision.messages[&secret.offset].item.payload, Payload::withheld());
        assert_eq!(decision.meta, None);
    }
}

#[tokio::test(start_paused = true)]
async fn room_without_grants_notifies_only_users_who_chose_a_level() {
    let chat = Chat::named("lobby", Access::Token).await;
    let mut rounds = Rounds::new();
    chat.set("bob", NotifyLevel::All, None);
    chat.set("cat", NotifyLevel::Mentions, None);
    chat.say("ann", "one");
    assert_eq!(rounds.after(&chat, 10).await, ["bob Message null"]);
    chat.say_with("ann", "two", &mention_all());
    assert_eq!(rounds.after(&chat, 10).await, ["bob Mention null", "cat Mention null"]);
}

#[tokio::test(start_paused = true)]
async fn private_room_notifies_only_its_user() {
    let chat = Chat::named("~bob:inbox", Access::Token).await;
    chat.say_with("ann", "one", &mention(&["cat"]));
    assert_eq!(Rounds::new().after(&chat, 10).await, ["bob Message one"]);
}

#[tokio::test(start_paused = true)]
async fn stream_notifies_when_it_has_ended() {
    let chat = Chat::of(&["bob", "cat"]).await;
    let mut rounds = Rounds::new();
    let opening = chat.say_with("ann", "answer", &Attributes::default().in_stream(Some(StreamStep::Open)));
    chat.say_with("ann", "Hel", &reply(opening).in_stream(Some(StreamStep::Part)));
    chat.mark_read("cat", None, opening);
    assert_eq!(rounds.after(&chat, 60).await, NOBODY);

    chat.say_with("ann", "lo", &reply(opening).in_stream(Some(StreamStep::End)));
    let decision = rounds.decisions(&chat, 10).await.remove(0).decision;
    let named: Vec<_> = decision.recipients.iter().map(|it| (it.user.as_str(), it.offset)).collect();
    assert_eq!(named, [("bob", opening.offset)]);
    assert_eq!(decision.messages[&opening.offset].parts, [r#""Hel""#, r#""lo""#]);
}

#[tokio::test(start_paused = true)]
async fn stream_without_an_end_is_not_the_first_unread_message() {
    for is_in_same_round in [true, false] {
        let chat = Chat::of_many(10).await;
        let mut rounds = Rounds::new();
        let open = Attributes::default().in_stream(Some(StreamStep::Open));
        chat.say_with("ann", "first", &open);
        chat.say_with("ann", "second", &open);
        if !is_in_same_round {
            assert_eq!(rounds.after(&chat, 10).await, NOBODY);
        }
        chat.say("ann", "one");
        let named = rounds.after(&chat, 10).await;
        assert!(named.len() == 10 && named.iter().all(|line| line.ends_with("Message one")), "{named:?}");

        chat.say_with("ann", "third", &open);
        chat.say("ann", "two");
        assert_eq!(rounds.after(&chat, 10).await, NOBODY);
    }
}

#[tokio::test(start_paused = true)]
async fn large_room_reads_few_rows_for_one_mention_and_pages_through_a_mention_of_all() {
    let chat = Chat::of_many(1_200).await;
    let mut rounds = Rounds::new();
    chat.say("ann", "nobody has the level all");
    assert_eq!(rounds.after(&chat, 10).await, NOBODY);

    chat.say_with("ann", "one", &mention(&["u0777"]));
    let [Counted { decision, reads }] = &rounds.decisions(&chat, 10).await[..] else { panic!("one request") };
    assert!(*reads < 1_030, "{reads}");
    let [Recipient { unread: 2, mentions: 1, .. }] = &decision.recipients[..] else { panic!("{decision:?}") };

    // The message alone exceeds a request's size.
    chat.say_with("ann", &"x".repeat(70_000), &mention_all());
    let decisions = rounds.decisions(&chat, 10).await;
    assert!(decisions.len() <= 5 && decisions.iter().all(|it| it.reads < 4_000), "{}", decisions.len());
    let users = decisions.iter().flat_map(|it| &it.decision.recipients).map(|it| it.user.to_string());
    assert_eq!(Vec::from_iter(users), Vec::from_iter((1..=1_200).map(|number| format!("u{number:04}"))));
}
