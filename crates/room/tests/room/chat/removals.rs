//! Removals meet retention, deletion and imports.

use roomkeeper_room::tombstones::{Removed, TOMBSTONE_MS, Tombstone, TombstoneId};
use roomkeeper_room::transfer::{CatchUp, Position, Records, Step};
use roomkeeper_room::{
    Authorship, Commit, CursorId, DEDUPE_MIN_MS, Hold, HoldRef, Import, Table, TargetError, authorship,
    orphans,
};
use roomkeeper_types::{GrantStart, Origin};

use super::*;

/// Ann's message 1 is trimmed.
fn trimmed(rules: Rules) -> Shard {
    let mut shard =
        Shard { rules, ..Shard::with(RoomOptions { retain_messages: Some(1), ..RoomOptions::default() }) };
    shard.run(&[say("ann", 1, "secret"), say("bob", 2, "hi")]);
    shard
}

impl Shard {
    fn target_error(&mut self, command: Command) -> TargetError {
        match self.refusal(command) {
            Refusal::Target { error, .. } => error,
            other => panic!("{other}"),
        }
    }

    fn authorship(&self, name: &str) -> Authorship {
        authorship(&self.rows, self.info().life, self.info().first, &user(name)).unwrap()
    }

    pub(super) fn count(&self, table: Table) -> usize {
        self.rows.iter().filter(|(key, _)| key[0] == table.byte()).count()
    }

    /// Stages a copy of the room, and returns the step that replaces the room with it.
    pub(super) fn stage(&mut self) -> Command {
        let import =
            |step: Step| Command::Import(Import { room: room(), placed: false, step: step.encode() });
        let mut export = Records::open(&self.rows, &room()).unwrap().unwrap();
        let records = std::iter::from_fn(|| export.page(&self.rows, usize::MAX).unwrap()).flatten().collect();
        let begun = self.ok(import(Step::Begin { header: export.header(), replace: true }));
        let Outcome::Staged { life } = begun else { panic!("{begun:?}") };
        assert_eq!(self.ok(import(Step::Add { life, before: 0, records })), begun);
        let present = self.info();
        let replaced =
            Some(Position { life: present.life, next: present.next, uncounted: present.uncounted });
        let settings_revision = (self.rules >= Rules::Format6).then_some(present.settings_revision);
        import(Step::CatchUp {
            life,
            replace: true,
            removals: CatchUp {
                redactions: Vec::new(),
                replaced,
                keeps_grants: true,
                settings_revision,
                has_lost_manager: false,
                keep_ms: (self.rules >= Rules::Format8).then_some(super::trash::KEEP_MS),
                former_grants: Vec::new(),
            },
        })
    }
}

#[test]
fn only_the_author_redacts_a_trimmed_message_even_after_an_import() {
    let mut shard = trimmed(Rules::Format4);
    let last = shard.stage();
    shard.ok(last);
    assert_eq!(shard.target_error(redact("bob", 3, 1)), TargetError::NotAuthor);
    assert!(matches!(shard.target_error(edit("ann", 3, 1, "new")), TargetError::Trimmed { .. }));
    shard.ok(redact("ann", 3, 1));
    assert_eq!(kind(&shard.items()[0]), ItemKind::Redaction);
    assert_eq!(["ann", "eve"].map(|name| shard.authorship(name)), [Authorship::Author, Authorship::NoAuthor]);
}

#[test]
fn manager_redacts_a_message_whose_sender_is_forgotten_or_was_never_kept() {
    let mut forgotten = trimmed(Rules::Format4);
    forgotten.index += DEDUPE_MIN_MS;
    forgotten.sweep();
    assert_eq!(forgotten.count(Table::Sender), 0);
    let mut earlier = trimmed(Rules::Format3);
    earlier.refusal(redact("backend", 3, 1));
    earlier.rules = Rules::Format4;
    for mut shard in [forgotten, earlier] {
        shard.refusal(redact("bob", 3, 1));
        shard.ok(redact("backend", 3, 1));
        assert!(shard.unscrubbed().all(|(_, value)| !value.ends_with(b"secret\"")));
    }
}

#[test]
fn erasure_redacts_the_streams_that_reply_to_the_user_once() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    for (asker, number) in [("ann", 10), ("bob", 20)] {
        let opening = Attributes::of_message(Some(id(number)), false).in_stream(Some(StreamStep::Open));
        shard.ok(say(asker, number, "why?"));
        shard.ok(publish("bot", number + 1, Payload::with(&opening, json(""))));
        shard.ok(part("bot", number + 2, number + 1, StreamStep::End, &format!("answer for {asker}")));
    }
    shard.ok(reply("bob", 30, 10));
    let step = Command::Erase(erase(shard.info().life, "ann", 99));
    assert_eq!(shard.ok(step.clone()), Outcome::Erased { messages: 3 });
    assert_eq!(shard.ok(step), Outcome::Erased { messages: 0 });
    assert!(!shard.stores("answer for ann") && shard.stores("answer for bob"));
    let added: Vec<_> =
        shard.items()[7..].iter().map(|item| (kind(item), item.attributes().reference)).collect();
    assert_eq!(added, [(ItemKind::Redaction, Some(id(11))), (ItemKind::Erasure, None)]);
}

#[test]
fn author_is_listed_until_its_erasure_is_trimmed() {
    let mut shard = trimmed(Rules::Format4);
    shard.ok(Command::Erase(erase(shard.info().life, "ann", 3)));
    // An owner that has not heard of the upgrade.
    shard.rules = Rules::Format3;
    shard.run(&[say("kim", 4, "hi"), say("bob", 5, "hi")]);
    assert_eq!(["ann", "kim"].map(|name| shard.authorship(name)), [Authorship::NoAuthor, Authorship::Author]);
    shard.ok(delete());
    assert_eq!(shard.count(Table::Author) + shard.count(Table::Sender), 0);
}

#[test]
fn room_that_format_3_trimmed_may_have_any_author_and_loses_no_message_to_an_erasure() {
    let mut shard = trimmed(Rules::Format3);
    assert_eq!(shard.count(Table::Author) + shard.count(Table::Sender), 0);
    shard.rules = Rules::Format4;
    shard.ok(say("bob", 3, "state"));
    assert_eq!(shard.authorship("eve"), Authorship::Unknown);
    shard.ok(Command::Erase(erase(shard.info().life, "eve", 4)));
    assert!(shard.stores("state"));
}

#[test]
fn dues_are_swept_early_only_after_their_room_and_from_format_4_on() {
    let mut shard = Shard { rules: Rules::Format4, ..Shard::with(RoomOptions::default()) };
    let cursor = CursorId { user: user("ann"), consumer: "phone".parse().unwrap() };
    shard.ok(say("ann", 1, "hi"));
    shard.ok(Command::Commit(Commit { room: room(), life: None, cursor, offset: Offset(1), reset: false }));
    let dues = read::due(&shard.rows, EVER, 9).unwrap();
    let found = |shard: &Shard| orphans::page(&shard.rows, Table::Due, &[], usize::MAX).unwrap().orphans;
    assert_eq!(found(&shard), []);
    shard.run(&[Command::Sweep(dues.clone()), delete()]);
    for rules in [Rules::Format3, Rules::Format4] {
        assert_eq!(found(&shard), dues);
        shard.rules = rules;
        shard.ok(Command::Sweep(dues.clone()));
    }
    assert_eq!(shard.count(Table::Due), 0);
}

#[test]
fn tombstone_outlives_its_room_by_a_year() {
    let mut shard = Shard { rules: Rules::Format4, ..Shard::with(granted()) };
    let of_bob = TombstoneId::new(&room(), shard.info().created, Removed::Grant(&user("bob")));
    shard.run(&[
        grant("ann", 1, "bob", Actions::ALL, None),
        revoke("ann", 2, "bob"),
        grant("ann", 3, "bob", Actions::MEMBER, None),
        delete(),
    ]);
    shard.sweep();
    assert_eq!(Tombstone::read(&shard.rows, of_bob).unwrap().unwrap().actions, Actions::MEMBER);
    shard.index += TOMBSTONE_MS;
    shard.sweep();
    assert_eq!(shard.count(Table::Tombstone), 0);
}

#[test]
fn last_step_of_an_import_applies_the_removals_just_before_it() {
    let mut shard = Shard { rules: Rules::Format4, ..Shard::with(granted()) };
    shard.run(&[
        grant("ann", 1, "bob", Actions::MEMBER, None),
        say("ann", 2, "secret"),
        edit("ann", 3, 2, "secret too"),
    ]);
    let last = shard.stage();
    let commands = [
        redact("ann", 4, 2),
        revoke("ann", 5, "bob"),
        grant("ann", 6, "kim", Actions::MEMBER, Some(Since::Now)),
        last.clone(),
        last,
    ];
    let mut stepwise = shard.clone();
    commands.iter().for_each(|command| drop(stepwise.ok(command.clone())));
    assert_eq!(shard.run(&commands)[4], Outcome::Staged { life: shard.info().life });
    assert_eq!(shard.rows, stepwise.rows);
    assert!(!shard.stores("secret"));
    assert_eq!(shard.items().last().map(kind), Some(ItemKind::Redaction));
    assert_eq!(["bob", "kim"].map(|name| shard.grant_of(name)), [None, Some((Actions::MEMBER, 4))]);
}

#[test]
fn last_step_of_an_import_drops_a_hold_that_was_confirmed_and_redacted_meanwhile() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(RoomOptions::default()) };
    let hold = |numbers: &[u32], text: &str| {
        let message = |number: &u32| NewMessage { id: id(*number), sent: None, payload: json(text) };
        Command::Hold(Hold {
            room: room(),
            life: None,
            from: user("ann"),
            messages: numbers.iter().map(message).collect(),
            hold_ms: 60_000,
            create: None,
            placed: false,
        })
    };
    let confirm = |numbers: &[u32]| {
        let ids = numbers.iter().copied().map(id).collect();
        Command::Confirm(HoldRef { room: room(), life: None, from: user("ann"), ids })
    };
    shard.ok(hold(&[1, 2], "secret"));
    shard.ok(hold(&[3], "other"));
    let last = shard.stage();
    for command in [confirm(&[1, 2]), redact("ann", 4, 1), redact("ann", 5, 2)] {
        shard.ok(command);
    }
    assert!(matches!(shard.ok(last), Outcome::Staged { .. }));
    assert!(!shard.stores("secret"));
    assert!(matches!(shard.refusal(confirm(&[1, 2])), Refusal::Gone(_)));
    shard.ok(confirm(&[3]));
    assert_eq!(shard.items().len(), 1);
}

#[test]
fn grant_during_an_import_of_an_empty_room_does_not_start_at_the_beginning() {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(granted()) };
    let origin = Some(Origin { life: shard.info().life, offset: Offset(2) });
    let last = shard.stage();
    shard.run(&[say("ann", 1, "secret"), grant("ann", 2, "kim", Actions::MEMBER, Some(Since::Now)), last]);
    let grant = read::grant(&shard.rows, shard.info().life, &user("kim")).unwrap().unwrap();
    assert_eq!(grant.since, GrantStart::At { offset: Offset::FIRST, origin });
}

#[test]
fn import_is_discarded_if_it_cannot_apply_a_late_removal() {
    let erasure = Command::Erase(erase(trimmed(Rules::Format4).info().life, "bob", 3));
    for late in [vec![redact("bob", 3, 2), say("bob", 4, "trims it")], vec![erasure], vec![delete()]] {
        let mut shard = trimmed(Rules::Format4);
        let last = shard.stage();
        shard.run(&late);
        assert!(matches!(shard.ok(last), Outcome::Discarded { .. }));
        assert!(!shard.stores("\"hi\""));
    }
}
