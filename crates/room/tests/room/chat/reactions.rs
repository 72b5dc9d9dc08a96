//! Reaction totals and unread replies agree with a count over the log, and a page reads a bounded number of rows for them.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_room::read::{CurrentMessage, PageReader, ReactionTotal};
use roomkeeper_room::restore::RestoreTag;
use roomkeeper_room::{Commit, CursorId, Rows, RowsError, Table, Trim, Visitor};
use roomkeeper_types::{ClusterId, ItemRole, thread_consumer};

use super::*;

/// Only message 1.
const FIRST: PageQuery = PageQuery { from: Start::Id(MessageId(1_u128.to_be_bytes())), limit: 1, ..ALL };

fn with_message(rules: Rules) -> Shard {
    let mut shard = Shard { rules, ..Shard::with(RoomOptions::default()) };
    shard.ok(say("ann", 1, "hi"));
    shard
}

/// A reaction to message 1.
fn react_with(from: &str, number: u32, content: Payload) -> Command {
    publish(from, number, Payload::with(&Attributes::of_message(Some(id(1)), true), content))
}

/// Reactions from one user each.
fn crowd(numbers: std::ops::Range<u32>, text: impl Fn(u32) -> String) -> Vec<Command> {
    numbers.map(|number| react_with(&format!("u{number}"), number, json(&text(number)))).collect()
}

fn total(text: &str, users: u64, own: impl IntoIterator<Item = u32>) -> ReactionTotal {
    ReactionTotal { data: json(text).bytes, users, own: own.into_iter().map(id).collect() }
}

impl Shard {
    /// Message 1 for a reader who sees the room from `since` on. Extends the index as a room's owner does.
    fn first_for(&mut self, name: &str, since: u64) -> CurrentMessage {
        let reader = PageReader { user: user(name), threads: true };
        for _ in 0..10 {
            let mut info = self.info();
            info.first = info.first.max(Offset(since));
            match read::page(&self.rows, &info, &FIRST, Some(&reader)).unwrap() {
                Err(PageError::NotIndexed) => self.ok(Command::Index(info.life)),
                page => return page.unwrap().messages.remove(0),
            };
        }
        panic!("the index never covers the message");
    }

    fn trim_before(&self, before: Offset) -> Command {
        Command::Trim(Trim { room: room(), life: self.info().life, before })
    }
}

#[test]
fn totals_count_each_user_once_whether_all_reactions_accompany_the_message_or_not() {
    let mut shard = with_message(Rules::Format5);
    shard.ok(react_with("bob", 2, json("heart")));
    shard.ok(together((3..15).map(|number| react_with("bob", number, json("👍")))));
    shard.ok(react_with("eve", 15, json(r"\ud83d\udc4d")));
    shard.ok(react_with("eve", 16, json(&"x".repeat(126))));
    shard.ok(react_with("eve", 17, json(&"x".repeat(127))));
    shard.ok(react_with("eve", 18, Payload { kind: PayloadKind::Binary, ..json("heart") }));
    let expected =
        |thumbs| [total("👍", thumbs, 3..13), total("heart", 1, [2]), total(&"x".repeat(126), 1, [])];
    assert_eq!(shard.first_for("bob", 1).reaction_totals, expected(2));
    shard.run(&crowd(100..220, |_| "👍".to_owned()));
    assert_eq!(shard.first_for("bob", 1).reaction_totals, expected(122));
    assert!(shard.page(FIRST).messages[0].reaction_totals.is_empty(), "a page without a reader has totals");
}

#[test]
fn value_of_a_repeated_key_does_not_outlast_its_redaction() {
    let raw = |text: &'static str| Payload { kind: PayloadKind::Json, bytes: text.into() };
    let plain = raw(r#"{"a":"\"\u003a"}"#);
    let mut shard = with_message(Rules::Format5);
    shard.ok(react_with("bob", 2, raw(r#"{"a":"secret","\u0061":"\":"}"#)));
    shard.ok(react_with("eve", 3, plain.clone()));
    let expected = [ReactionTotal { data: plain.bytes, users: 1, own: Vec::new() }];
    assert_eq!(shard.first_for("bob", 1).reaction_totals, expected);
    shard.ok(redact("bob", 4, 2));
    assert!(!shard.stores("secret"));
}

#[test]
fn reactions_of_format_4_get_rows_only_when_a_page_needs_them() {
    let mut shard = with_message(Rules::Format4);
    shard.run(&crowd(2..102, |_| "old".to_owned()));
    let entries = shard.index;
    assert_eq!(shard.first_for("u2", 1).reaction_totals, [total("old", 100, [2])]);
    assert_eq!(shard.index, entries);

    shard.run(&crowd(102..2_102, |_| "old".to_owned()));
    shard.ok(Command::Index(shard.info().life));
    assert_eq!(shard.rows.iter().filter(|(key, _)| key[0] == Table::Related.byte()).count(), 2_100);
    shard.rules = Rules::Format5;
    shard.ok(react_with("u2", 3_000, json("old")));
    let entries = shard.index;
    assert_eq!(shard.first_for("u2", 1).reaction_totals, [total("old", 2_100, [2, 3_000])]);
    assert_eq!(shard.index - entries, 2, "steps that extended the totals");
}

#[test]
fn totals_omit_a_reaction_that_precedes_the_start_of_the_reader() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    shard.run(&[react_with("bob", 2, json("secret")), say("ann", 1, "hi"), react_with("eve", 3, json("+1"))]);
    assert_eq!(shard.first_for("bob", 1).reaction_totals, [total("+1", 1, []), total("secret", 1, [2])]);
    assert_eq!(shard.first_for("bob", 2).reaction_totals, [total("+1", 1, [])]);
}

#[test]
fn scrub_covers_every_kind_that_a_redacted_reaction_had() {
    for is_trimmed in [false, true] {
        let mut shard = with_message(Rules::Format5);
        shard.ok(react_with("bob", 2, json("secret 1")));
        shard.ok(edit("bob", 3, 2, "secret 2"));
        shard.ok(edit("bob", 4, 2, &"too long for a kind ".repeat(10)));
        if is_trimmed {
            shard.ok(shard.trim_before(Offset(5)));
        }
        shard.ok(redact("bob", 5, 2));
        let has = |bytes: &[u8], text: &str| bytes.windows(text.len()).any(|part| part == text.as_bytes());
        for (key, value) in shard.unscrubbed() {
            // The hash of a kind always stands with the data or with a sender.
            let has_sender = key[0] == Table::Related.byte() && (has(key, "bob") || has(value, "bob"));
            assert!(!has(value, "secret") && !has_sender, "{key:02x?}");
        }
    }
}

/// Counts lookups, scans and scanned rows.
struct Counted<'a> {
    rows: &'a MemRows,
    reads: Cell<usize>,
}

impl Counted<'_> {
    fn counting<T>(&self, result: T) -> T {
        self.reads.set(self.reads.get() + 1);
        result
    }
}

impl Rows for Counted<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.counting(self.rows.get(key))
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.counting(self.rows.scan(from, to, &mut |key, value| self.counting(visit(key, value))))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.counting(self.rows.scan_back(from, to, &mut |key, value| self.counting(visit(key, value))))
    }
}

#[test]
fn page_reads_no_more_for_many_reactions_or_many_kinds() {
    let reads = |reactions: u32, kinds: u32| {
        let mut shard = with_message(Rules::Format5);
        shard.ok(say("ann", 2, "ends the page"));
        shard.run(&crowd(10..10 + reactions, |number| (number % kinds).to_string()));
        shard.ok(react_with("bob", 3, json("100")));
        let rows = Counted { rows: &shard.rows, reads: Cell::new(0) };
        let reader = PageReader { user: user("bob"), threads: false };
        let page = read::page(&rows, &shard.info(), &FIRST, Some(&reader)).unwrap().unwrap();
        let most_used = page.messages[0].reaction_totals[0].users;
        assert_eq!(most_used, u64::from(reactions / kinds) + u64::from(kinds > 100));
        rows.reads.get()
    };
    assert_eq!(reads(150, 3), reads(3_000, 3));
    assert_eq!(reads(150, 150), reads(3_000, 3_000));
}

#[test]
fn unread_replies_follow_the_cursor_of_their_thread() {
    let mut shard = with_message(Rules::Format5);
    shard.ok(together((2..=150).map(|number| reply("eve", number, 1))));
    shard.run(&[react("eve", 151, 1), redact("eve", 152, 150)]);
    for (offset, unread) in [(0, 100), (140, 9), (149, 0), (152, 0)] {
        let cursor = CursorId { user: user("bob"), consumer: thread_consumer(id(1)) };
        shard.ok(Command::Commit(Commit {
            room: room(),
            life: None,
            cursor,
            offset: Offset(offset),
            reset: false,
        }));
        assert_eq!(shard.first_for("bob", 1).unread_replies, unread, "at {offset}");
    }
    assert_eq!(shard.first_for("ann", 1).unread_replies, 100);
    let reader = PageReader { user: user("ann"), threads: false };
    let page = read::page(&shard.rows, &shard.info(), &FIRST, Some(&reader)).unwrap().unwrap();
    assert_eq!(page.messages[0].unread_replies, 0);
}

/// A seeded generator of commands. Command `n` has the id `n`.
struct Random {
    state: u64,
    number: u32,
    /// The number and the sender of each reaction.
    reactions: Vec<(u32, String)>,
}

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.state >> 33) as usize % end
    }

    /// A few kinds are frequent, and each has two spellings.
    fn content(&mut self) -> Payload {
        let kinds = [4, 4, 20, 400][self.below(4)];
        let kind = self.below(kinds);
        match self.below(12) {
            0 => json(&"x".repeat(200)),
            1..4 => json(&format!("\\u006b{kind}")),
            _ => json(&format!("k{kind}")),
        }
    }

    fn command(&mut self, life: LifeId) -> Command {
        self.number += 1;
        let number = self.number;
        let name = format!("u{}", self.below(12));
        let earlier = self.below(self.reactions.len().max(1));
        match (self.below(200), self.reactions.get(earlier).cloned()) {
            (0, _) => Command::Erase(Erase {
                offsets: (0..1_000).map(Offset).collect(),
                ..erase(life, &name, number)
            }),
            (1..30, Some((target, from))) => redact(&from, number, target),
            (30..65, Some((target, from))) => {
                let attributes = Attributes::of_target(ItemKind::Edit, id(target));
                publish(&from, number, Payload::with(&attributes, self.content()))
            }
            (65..70, _) => react(&name, number, 2),
            _ => {
                self.reactions.push((number, name.clone()));
                react_with(&name, number, self.content())
            }
        }
    }
}

/// Compares the totals of message 1 with a count over the log. Returns how many reactions it has.
fn check_totals(mut shard: Shard, seed: u64) -> u64 {
    shard.rules = Rules::Format5;
    let message = shard.first_for("u0", 1);
    // A page extends the index back to its message. A reaction of format 3 that precedes its message may stay outside.
    let indexed = shard.info().relations.from;
    assert!(indexed <= message.item.offset, "seed {seed}");

    let text = |data: &[u8]| serde_json::from_slice::<String>(data).unwrap();
    let items = shard.items();
    let mut latest = BTreeMap::new();
    for item in items.iter().filter(|item| item.has_content()) {
        latest.insert(item.attributes().content_of().unwrap_or(item.id), item.payload.split().1.bytes);
    }
    let mut kinds: BTreeMap<String, (BTreeSet<&UserId>, Vec<MessageId>)> = BTreeMap::new();
    for item in items.iter().filter(|item| item.has_content() && item.role() == ItemRole::Reaction) {
        if item.offset >= indexed
            && item.attributes().reference == Some(id(1))
            && latest[&item.id].len() <= 128
        {
            let (users, own) = kinds.entry(text(&latest[&item.id])).or_default();
            users.insert(&item.from);
            own.extend((item.from == user("u0") && own.len() < 10).then_some(item.id));
        }
    }
    let mut counts: Vec<_> = kinds.values().map(|(users, _)| users.len() as u64).collect();
    counts.sort_unstable_by(|a, b| b.cmp(a));
    counts.truncate(50);

    let found: Vec<_> = message.reaction_totals.iter().map(|total| total.users).collect();
    assert_eq!(found, counts, "seed {seed}");
    for total in &message.reaction_totals {
        let expected = kinds.remove(&text(&total.data)).map(|(users, own)| (users.len() as u64, own));
        assert_eq!(Some((total.users, total.own.clone())), expected, "seed {seed}");
    }
    message.reactions
}

#[test]
fn totals_agree_with_the_log_through_upgrades_removals_import_and_restore() {
    for seed in 0..6 {
        let mut random = Random { state: seed, number: 2, reactions: Vec::new() };
        let mut shard = Shard::with(RoomOptions::default());
        let mut stepwise = shard.clone();
        let life = shard.info().life;
        let mut most = 0;
        for round in 0..24 {
            let mut commands: Vec<_> = (0..20).map(|_| random.command(life)).collect();
            match round {
                // Retention reaches only the reactions that precede their message.
                3 => commands.push(say("ann", 1, "hi")),
                12 | 18 => commands.push(shard.trim_before(Offset(round))),
                _ if random.below(10) == 0 => commands.push(Command::Index(life)),
                _ => {}
            }
            shard.rules = match round {
                _ if round < seed => Rules::Format3,
                _ if round < 2 * seed || random.below(8) == 0 => Rules::Format4,
                _ => Rules::Format5,
            };
            stepwise.rules = shard.rules;
            shard.run(&commands);
            commands.chunks(1).for_each(|run| drop(stepwise.run(run)));
            assert_eq!(shard.rows, stepwise.rows, "seed {seed}");
            if round >= 3 {
                most = most.max(check_totals(shard.clone(), seed));
            }
        }
        assert!(most > 100, "seed {seed} never reads the stored totals");

        let tag = RestoreTag::of(ClusterId([7; 16]));
        let rows = shard.rows.iter().map(|(key, value)| tag.row(key.clone(), value.clone()).unwrap());
        let mut restored = Shard { index: shard.index, ..Shard::default() };
        restored.rows.apply_writes(&rows.map(|(key, value)| Write::Put(key, value)).collect::<Vec<_>>());
        check_totals(restored, seed);

        shard.rules = Rules::Format5;
        let last = shard.stage();
        shard.ok(last);
        check_totals(shard.clone(), seed);

        for mut shard in [shard, stepwise] {
            shard.ok(shard.trim_before(shard.info().next));
            assert!(shard.rows.iter().all(|(key, _)| key[0] != Table::Related.byte()), "seed {seed}");
        }
    }
}
