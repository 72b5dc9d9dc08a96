//! Rooms that describe themselves: `meta`, receipts and first members.

use bytes::Bytes;
use roomkeeper_room::{Authority, Commit, CreateConversation, CursorId, Describe};
use roomkeeper_types::{META_BYTES_MAX, Member};

use super::*;

const META: &str = "{ \"title\":\n\"Bike\" }";

/// Creates a room with grants, `meta` and receipts. The user `backend` is exempt.
fn conversation(from: &str, members: &[&str]) -> CreateConversation {
    let member = |name: &&str| Member { user: user(name), actions: Actions::MEMBER };
    CreateConversation {
        room: room(),
        from: user(from),
        is_exempt: from == "backend",
        if_missing: false,
        options: granted(),
        placed: false,
        app: None,
        meta: Some(META.into()),
        receipts: true,
        members: Some(members.iter().map(member).collect()),
        seed: id(0),
    }
}

fn command(create: CreateConversation) -> Command {
    Command::CreateConversation(Box::new(create))
}

fn created(create: CreateConversation) -> Shard {
    let mut shard = Shard { rules: Rules::Format5, ..Shard::default() };
    shard.ok(command(create));
    shard
}

fn describe(from: &str, authority: Authority, meta: Option<&str>, receipts: Option<bool>) -> Command {
    let meta = meta.map(|text| Bytes::copy_from_slice(text.as_bytes()));
    Command::Describe(Describe { room: room(), life: None, from: user(from), authority, meta, receipts })
}

fn meta(shard: &Shard) -> Option<Bytes> {
    read::meta(&shard.rows, &shard.info()).unwrap()
}

#[test]
fn backend_creates_a_conversation_without_joining_it() {
    let mut shard = created(conversation("backend", &["eve", "bob"]));
    assert_eq!((meta(&shard), shard.info().receipts), (Some(META.into()), true));
    assert_eq!(read::first_members(&shard.rows, &shard.info()).unwrap(), [user("bob"), user("eve")]);
    assert_eq!(shard.items().iter().map(kind).collect::<Vec<_>>(), [ItemKind::Grant; 2]);
    assert_eq!(shard.notices(), ["~eve:grants granted chat", "~bob:grants granted chat"]);
    assert_eq!(shard.grant_of("bob"), Some((Actions::MEMBER, 1)));
}

#[test]
fn other_creators_get_all_actions() {
    let shard = created(conversation("ann", &["ann", "bob"]));
    assert_eq!((shard.grant_of("ann"), shard.info().grants), (Some((Actions::ALL, 1)), 2));
    let shard = created(CreateConversation { members: None, ..conversation("backend", &[]) });
    assert_eq!(shard.grant_of("backend"), Some((Actions::ALL, 1)));
}

#[test]
fn create_if_missing_changes_nothing_in_an_existing_room() {
    let mut shard = created(conversation("backend", &["bob"]));
    let again = |from: &str| {
        command(CreateConversation { if_missing: true, meta: None, ..conversation(from, &["eve"]) })
    };
    let before = shard.rows.clone();
    let existed = Outcome::Created { life: shard.info().life, existed: true };
    assert_eq!([shard.ok(again("backend")), shard.ok(again("bob"))], [existed.clone(), existed]);
    assert_eq!(shard.rows, before);
    for refused in [again("eve"), command(conversation("backend", &[]))] {
        assert_eq!(shard.refusal(refused), Refusal::AlreadyExists);
    }
}

/// A create with `if_missing` of a room without grants.
fn open_if_missing(from: &str) -> Command {
    let options = RoomOptions::default();
    command(CreateConversation {
        if_missing: true,
        options,
        receipts: false,
        members: None,
        ..conversation(from, &[])
    })
}

fn private_if_missing(from: &str) -> Command {
    command(CreateConversation { if_missing: true, ..conversation(from, &["bob"]) })
}

#[test]
fn create_if_missing_does_not_take_an_open_room_for_a_private_one() {
    let mut shard = Shard::with(RoomOptions::default());
    for from in ["ann", "backend"] {
        assert_eq!(shard.refusal(private_if_missing(from)), Refusal::AlreadyExists);
        shard.ok(open_if_missing(from));
    }
}

#[test]
fn create_if_missing_brings_a_deleted_private_room_back_only_for_its_creator_or_a_backend() {
    let mut shard = created(conversation("ann", &["bob"]));
    shard.ok(delete());
    for refused in [open_if_missing("ann"), open_if_missing("backend"), private_if_missing("bob")] {
        assert_eq!(shard.refusal(refused), Refusal::WasPrivate);
    }
    for allowed in
        [private_if_missing("ann"), private_if_missing("backend"), command(conversation("bob", &[]))]
    {
        assert!(matches!(shard.clone().ok(allowed), Outcome::Created { existed: false, .. }));
    }
}

#[test]
fn create_if_missing_refuses_the_room_of_a_stranger_who_has_left_also_after_a_restore() {
    for rules in [Rules::Format5, Rules::Format6] {
        let mut shard = Shard { rules, ..Shard::default() };
        shard.ok(command(conversation("eve", &["ann", "bob"])));
        shard.rules = Rules::Format6;
        assert_eq!(shard.refusal(private_if_missing("ann")), Refusal::AlreadyExists);
        shard.ok(grant("eve", 1, "kim", Actions::ALL, None));
        shard.ok(grant("eve", 2, "eve", Actions::NONE, None));
        let last = shard.stage();
        shard.ok(last);
        for from in ["ann", "backend"] {
            assert_eq!(shard.refusal(private_if_missing(from)), Refusal::AlreadyExists);
        }
        let without_members =
            CreateConversation { if_missing: true, members: None, ..conversation("ann", &[]) };
        let is_refused = shard.run(&[command(without_members)]) == [Outcome::Refused(Refusal::AlreadyExists)];
        assert_eq!(is_refused, rules == Rules::Format6);
    }
}

#[test]
fn create_if_missing_accepts_the_room_of_the_caller_a_named_member_or_a_backend() {
    for rules in [Rules::Format5, Rules::Format6] {
        for creator in ["ann", "bob", "backend"] {
            let mut shard = Shard { rules, ..Shard::default() };
            shard.ok(command(conversation(creator, &["ann", "bob", "agent"])));
            shard.rules = Rules::Format6;
            assert!(matches!(shard.ok(private_if_missing("ann")), Outcome::Created { existed: true, .. }));
        }
    }
}

#[test]
fn malformed_create_leaves_no_room() {
    let names: Vec<_> = (0..101).map(|n| format!("u{n}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let with_meta = |text: String| CreateConversation { meta: Some(text.into()), ..conversation("ann", &[]) };
    let open = CreateConversation { options: RoomOptions::default(), ..conversation("ann", &["bob"]) };
    for create in [
        conversation("ann", &names),
        conversation("ann", &["bob", "bob"]),
        with_meta("[]".to_owned()),
        with_meta(format!("{{\"a\":\"{}\"}}", "x".repeat(META_BYTES_MAX))),
        CreateConversation { members: None, ..open.clone() },
        CreateConversation { receipts: false, ..open },
    ] {
        assert!(matches!(Shard::default().refusal(command(create)), Refusal::Malformed(_)));
    }
    let shard = created(conversation("backend", &names[..100]));
    assert!(shard.effects.iter().any(|effect| matches!(effect, Effect::Worked { .. })));
}

#[test]
fn managers_replace_the_parts_of_the_description_that_they_name() {
    let mut shard = created(conversation("ann", &["bob"]));
    for authority in [Authority::Member, Authority::Manager] {
        let refusal = shard.refusal(describe("bob", authority, Some("{}"), None));
        assert_eq!(refusal, Refusal::NoGrant(roomkeeper_types::Action::Manage));
    }
    shard.effects.clear();
    shard.ok(describe("ann", Authority::Member, Some(META), Some(true)));
    assert_eq!(shard.effects, []);
    shard.ok(describe("backend", Authority::Exempt, None, Some(false)));
    assert_eq!(shard.effects, [Effect::Described { room: room(), life: shard.info().life }]);
    assert_eq!((meta(&shard), shard.info().receipts), (Some(META.into()), false));
    shard.ok(describe("ann", Authority::Member, Some("{ }"), None));
    assert!(meta(&shard).is_none() && !shard.stores("Bike"));
}

#[test]
fn token_decides_who_describes_a_room_without_grants() {
    let mut shard = Shard::with(RoomOptions::default());
    let plain = shard.rows.clone();
    assert_eq!(shard.refusal(describe("ann", Authority::Member, Some(META), None)), Refusal::NeedsManage);
    assert!(matches!(
        shard.refusal(describe("bob", Authority::Manager, None, Some(true))),
        Refusal::Malformed(_)
    ));
    shard.ok(describe("bob", Authority::Manager, Some(META), None));
    assert_eq!(meta(&shard), Some(META.into()));
    shard.ok(describe("bob", Authority::Manager, Some("{}"), None));
    assert_eq!(shard.rows, plain);
}

#[test]
fn members_of_a_small_room_with_receipts_are_seen() {
    let mut shard = created(conversation("ann", &["bob", "eve"]));
    for (name, consumer) in [("bob", "read"), ("eve", "phone"), ("stranger", "read")] {
        let cursor = CursorId { user: user(name), consumer: consumer.parse().unwrap() };
        shard.ok(Command::Commit(Commit {
            room: room(),
            life: None,
            cursor,
            offset: Offset(2),
            reset: false,
        }));
    }
    let seen = |shard: &Shard| read::seen(&shard.rows, &shard.info()).unwrap();
    let mut without_receipts = shard.clone();
    without_receipts.ok(describe("ann", Authority::Member, None, Some(false)));
    assert_eq!(seen(&without_receipts), []);

    shard.run(&Vec::from_iter((1..=97).map(|n| grant("ann", n, &format!("u{n}"), Actions::MEMBER, None))));
    assert_eq!(seen(&shard), [(user("bob"), Offset(2))]);
    shard.ok(grant("ann", 98, "one more", Actions::MEMBER, None));
    assert_eq!(seen(&shard), []);
}

#[test]
fn description_goes_with_its_room() {
    let mut shard = created(conversation("ann", &[]));
    shard.ok(delete());
    assert!(!shard.stores("Bike"));
    assert!(!shard.unscrubbed().any(|(_, value)| value.ends_with(META.as_bytes())));
}
