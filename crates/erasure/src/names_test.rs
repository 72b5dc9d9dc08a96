//! Erases a user with an alias, from the survey to the rows.

use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{
    Applier, Batch, CACHED_ITEMS_MAX, Command, CreateConversation, Grant, GrantChange, Item, MemRows,
    NewMessage, Outcome, Payload, PayloadKind, Publish, Quotas, RoomOptions, Rules, StoredBatch, Table, Trim,
};
use roomkeeper_types::{
    Access, Actions, Attributes, Epoch, ItemKind, LogIndex, LogPosition, Member, Mentions, MessageId, Offset,
    ReservedName, RoomName, ShardCount, ShardId, StreamStep, Timestamp, UserId, Via,
};

use crate::steps::Step;
use crate::survey::Survey;
use crate::walk::{self, PAGE_BYTES, Position};

const EVE: &str = "eve@example.com";
const ALIAS: &str = "~erased:0123456789abcdef";

fn user(name: &str) -> UserId {
    name.parse().unwrap()
}

fn room() -> RoomName {
    "chat".parse().unwrap()
}

/// A shard with one room.
#[derive(Default)]
struct Shard {
    rows: MemRows,
    index: u64,
}

impl Shard {
    /// The user `backend` gets no grant.
    fn new(creator: &str, members: &[&str], meta: Option<String>) -> Self {
        let member = |name: &&str| Member { user: user(name), actions: Actions::MEMBER };
        let mut shard = Self::default();
        shard.apply(Command::CreateConversation(Box::new(CreateConversation {
            room: room(),
            from: user(creator),
            is_exempt: creator == "backend",
            if_missing: false,
            options: RoomOptions { access: Access::Granted, ..RoomOptions::default() },
            placed: false,
            app: None,
            meta: meta.map(Into::into),
            receipts: false,
            members: Some(members.iter().map(member).collect()),
            seed: MessageId::generate(),
        })));
        shard
    }

    #[track_caller]
    fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let time = Timestamp(self.index);
        let batch = Batch { time, quotas: Quotas::NONE, rules: Rules::Format8, commands: vec![command] };
        let at = LogPosition { epoch: Epoch(1), index: LogIndex(self.index) };
        let mut applier = Applier::new(&self.rows, ShardId(0), ShardCount::new(1).unwrap());
        let stored = StoredBatch::decode(batch.encode()).unwrap();
        let outcome = applier.apply_stored(at, stored, &mut Vec::new()).unwrap().remove(0);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        let writes = applier.into_writes();
        self.rows.apply_writes(&writes);
        outcome
    }

    fn send(&mut self, (from, via): (UserId, Via), attributes: &Attributes, data: &str) -> MessageId {
        let payload =
            Payload::with(attributes, Payload { kind: PayloadKind::Json, bytes: data.to_owned().into() });
        let id = MessageId::generate();
        self.apply(Command::Publish(Publish {
            room: room(),
            life: None,
            from,
            messages: vec![NewMessage { id, sent: None, payload }],
            expect: None,
            create: None,
            placed: false,
            via,
            is_exempt: true,
            ran: None,
        }));
        id
    }

    fn publish(&mut self, from: &str, attributes: &Attributes) -> MessageId {
        self.send((user(from), Via::Client), attributes, "1")
    }

    fn say(&mut self, from: &str) -> MessageId {
        self.publish(from, &Attributes::default())
    }

    fn grant(&mut self, from: &str, to: &str, actions: Actions) {
        self.apply(Command::Grant(Grant {
            room: room(),
            life: None,
            from: user(from),
            is_exempt: true,
            id: MessageId::generate(),
            change: GrantChange { user: user(to), actions, since: None },
            starts_read: false,
        }));
    }

    fn steps(&self, alias: Option<&str>) -> Vec<Step> {
        let mut survey = Survey::new(vec![user(EVE)], true).with_aliases(vec![alias.map(user)]);
        assert!(walk::page(&self.rows, Position::default(), PAGE_BYTES, &mut survey).unwrap().is_none());
        let work = survey.take_work();
        work.iter().flat_map(|((life, room, _), work)| work.steps(room, *life, &user(EVE))).collect()
    }

    fn erase_as(&mut self, alias: Option<&str>) {
        for step in self.steps(alias) {
            let Step::Erase(step) = step else { panic!("{step:?}") };
            let mut outcome = self.apply(Command::Erase(step));
            while let Outcome::PartlyErased { rest, .. } = outcome {
                outcome = self.apply(Command::Erase(*rest));
            }
        }
    }

    fn erase(&mut self) {
        self.erase_as(Some(ALIAS));
    }

    fn info(&self) -> RoomInfo {
        read::room(&self.rows, &room()).unwrap().unwrap()
    }

    fn items(&self) -> Vec<Item> {
        read::history(&self.rows, self.info().life, Offset::FIRST, Offset::MAX, usize::MAX, usize::MAX)
            .unwrap()
    }

    fn of_kind(&self, kind: ItemKind) -> impl Iterator<Item = Attributes> {
        self.items().into_iter().map(|item| item.attributes()).filter(move |it| it.kind == kind)
    }

    fn erased_users(&self) -> Vec<String> {
        self.of_kind(ItemKind::Erasure).map(|it| it.user.unwrap().to_string()).collect()
    }

    fn redacted_ids(&self) -> Vec<MessageId> {
        self.of_kind(ItemKind::Redaction).filter_map(|it| it.reference).collect()
    }

    fn meta(&self) -> String {
        String::from_utf8(read::meta(&self.rows, &self.info()).unwrap().unwrap().into()).unwrap()
    }

    /// The tables with Eve's name, apart from the notices for her own room.
    fn tables_with_eve(&self) -> Vec<Table> {
        let has_name = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(EVE);
        let naming = self.rows.iter().filter(|(key, value)| has_name(key) || has_name(value));
        naming.map(|(key, _)| Table::of(key).unwrap()).filter(|table| *table != Table::Tell).collect()
    }
}

fn mention_of_eve() -> Attributes {
    Attributes::default().mentioning(Some(Mentions { all: false, users: vec![user("bob"), user(EVE)] }))
}

#[test]
fn no_row_keeps_the_name_and_a_second_erasure_changes_nothing() {
    let mut shard = Shard::new(EVE, &["bob"], None);
    let own = shard.say(EVE);
    let others = shard.publish("bob", &mention_of_eve());
    shard.publish(EVE, &Attributes::of_target(ItemKind::Edit, own));
    shard.publish(EVE, &Attributes::of_message(Some(others), true));
    shard.publish("bot", &Attributes::of_message(Some(own), false).in_stream(Some(StreamStep::Open)));
    shard.grant("backend", EVE, Actions::ALL);
    let joined = format!(r#"{{"type":"joined","user":"{EVE}"}}"#);
    shard.send((ReservedName::Presence.user(), Via::Room), &Attributes::default(), &joined);
    shard.erase();

    assert_eq!(shard.tables_with_eve(), []);
    assert_eq!(shard.erased_users(), [ALIAS]);
    let items = shard.items();
    assert_eq!((items[1].from.as_str(), items[1].has_content()), (ALIAS, false));
    assert_eq!((items[2].users(), items[2].has_content()), (["bob", "bob", ALIAS].map(user).into(), true));
    assert!(!items[5].has_content(), "the answer follows a message that is renamed first");
    assert_eq!(shard.info().bytes, items.iter().map(|item| item.payload.bytes.len() as u64).sum::<u64>());
    let before = shard.rows.clone();
    shard.erase();
    assert_eq!(shard.rows, before);
    // The room still counts for its creator.
    shard.apply(Command::Delete(roomkeeper_room::Delete { room: room(), life: None }));
}

#[test]
fn room_that_only_mentions_the_user_or_was_left_gets_the_item() {
    let mut mentioning = Shard::new("backend", &["bob"], None);
    mentioning.publish("bob", &mention_of_eve());
    let mut left = Shard::new("backend", &["bob", EVE], None);
    left.grant(EVE, EVE, Actions::NONE);
    for mut shard in [mentioning, left] {
        shard.erase();
        assert_eq!((shard.tables_with_eve(), shard.erased_users()), (vec![], vec![ALIAS.to_owned()]));
    }
}

#[test]
fn later_holder_of_the_name_shows_under_it() {
    let mut shard = Shard::new("backend", &[EVE], None);
    shard.say(EVE);
    shard.erase();
    shard.say(EVE);
    let messages = shard.items().into_iter().filter(|item| item.attributes().kind == ItemKind::Message);
    assert_eq!(Vec::from_iter(messages.map(|item| item.from)), [ALIAS, EVE].map(user));
}

#[test]
fn only_what_devices_may_have_gets_a_redaction_item() {
    let mut shard = Shard::new("backend", &[EVE], None);
    let old = shard.say(EVE);
    for _ in 0..CACHED_ITEMS_MAX {
        shard.say("bob");
    }
    let edit_of_old = shard.publish(EVE, &Attributes::of_target(ItemKind::Edit, old));
    let recent = shard.say(EVE);
    shard.publish(EVE, &Attributes::of_target(ItemKind::Edit, recent));
    shard.erase();
    assert_eq!(shard.redacted_ids(), [edit_of_old, recent]);
    assert_eq!(shard.tables_with_eve(), []);
}

#[test]
fn item_keeps_the_name_for_the_copies_of_trimmed_messages() {
    let mut shard = Shard::new("backend", &[EVE], None);
    shard.say(EVE);
    let RoomInfo { life, next, .. } = shard.info();
    shard.apply(Command::Trim(Trim { room: room(), life, before: next }));
    shard.say(EVE);
    for _ in 0..2 {
        shard.erase();
        assert_eq!((shard.erased_users(), shard.redacted_ids()), (vec![EVE.to_owned()], vec![]));
        assert_eq!(shard.items()[0].from.as_str(), ALIAS);
    }
    shard.apply(Command::Trim(Trim { room: room(), life, before: shard.info().next }));
    assert!(!shard.tables_with_eve().contains(&Table::Author));
}

#[test]
fn repeating_an_erasure_of_format_7_removes_the_names_that_it_left() {
    let mut shard = Shard::new("backend", &[EVE], Some(format!(r#"{{"direct":true,"erased":"{EVE}"}}"#)));
    shard.say(EVE);
    shard.erase_as(None);
    assert_eq!(shard.erased_users(), [EVE]);
    shard.erase();
    assert_eq!((shard.tables_with_eve(), shard.erased_users()), (vec![], vec![ALIAS.to_owned(); 2]));
}

#[test]
fn next_owner_completes_a_room_whose_items_are_renamed_already() {
    let mut shard = Shard::new("backend", &["bob"], None);
    shard.publish("bob", &mention_of_eve());
    let Some(Step::Erase(step)) = shard.steps(Some(ALIAS)).pop() else { panic!("no step") };
    shard.apply(Command::Erase(roomkeeper_room::Erase { is_last: false, ..step }));
    shard.erase();
    assert_eq!(shard.erased_users(), [ALIAS]);
}

#[test]
fn direct_conversation_is_marked_only_if_the_user_is_one_of_the_two() {
    const UNMARKED: &str = r#"{"direct":true,"opener":"bob"}"#;
    const MARKED: &str = r#"{"direct":true,"erased":true}"#;
    let cases: [(&[&str], bool, &str); 5] = [
        (&["bob", EVE], false, MARKED),
        (&["bob", EVE], true, MARKED),
        (&["bob", "kim", EVE], false, UNMARKED),
        (&["bob", "kim", EVE], true, UNMARKED),
        (&["bob"], false, UNMARKED),
    ];
    for (members, has_left, expected) in cases {
        let mut shard = Shard::new("backend", members, Some(UNMARKED.to_owned()));
        if has_left {
            shard.grant(EVE, EVE, Actions::NONE);
        }
        shard.erase();
        assert_eq!(shard.meta(), expected, "{members:?}, {has_left}");
    }
}
