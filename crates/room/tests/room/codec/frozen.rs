//! Bytes on disk that never change: logs and stores hold them.

use bytes::Bytes;
use roomkeeper_room::hash::Digest;
use roomkeeper_room::message_log::{IdState, KnownId, TreeRow};
use roomkeeper_room::row::{CursorRow, HoldRow, NameRow, RoomRow};
use roomkeeper_room::{
    AppFence, Applier, Batch, Command, Commit, Create, CursorId, Delete, Due, DueKind, Forward, Hold, HoldId,
    HoldRef, Item, MemRows, NewMessage, Payload, PayloadKind, Publish, Quotas, RoomHash, RoomOptions, Rows,
    Rules, keys, leaf, message_log,
};
use roomkeeper_types::{
    Epoch, LifeId, LogIndex, LogPosition, MessageId, Offset, RoomName, ShardCount, ShardId, Timestamp,
    UserId, Via,
};

use super::hex;

pub(crate) fn one_of_each() -> (Batch, Item) {
    let payload = Payload { kind: PayloadKind::Json, bytes: Bytes::from_static(b"{\"a\":1}") };
    let (id, sent, from) = (MessageId([7; 16]), Some(Timestamp(900)), "ann".parse::<UserId>().unwrap());
    let life = Some(LifeId { shard: ShardId(3), index: 5, ordinal: 1 });
    let room: RoomName = "a".parse().unwrap();
    let item = Item {
        offset: Offset(2),
        epoch: Epoch(4),
        id,
        from: from.clone(),
        time: Timestamp(1000),
        sent,
        payload: payload.clone(),
        via: Via::Client,
    };
    let messages = vec![NewMessage { id, sent, payload }];
    let commands = vec![
        Command::Create(Create {
            room: room.clone(),
            from: from.clone(),
            exclusive: true,
            options: RoomOptions::default(),
            placed: false,
            app: None,
        }),
        Command::Delete(Delete { room: room.clone(), life: None }),
        Command::Publish(Publish {
            room,
            life,
            from,
            messages,
            expect: Some(Offset(2)),
            create: None,
            placed: false,
            via: Via::Client,
            is_exempt: false,
            ran: None,
        }),
    ];
    (Batch { time: Timestamp(1000), quotas: Quotas::NONE, rules: Rules::Format3, commands }, item)
}

/// One of each command that came later.
fn one_of_each_since() -> Batch {
    let (batch, item) = one_of_each();
    let Command::Publish(publish) = &batch.commands[2] else { panic!("the third command is a publish") };
    let Publish { room, life, from, messages, .. } = publish.clone();
    let options = RoomOptions {
        retain_ms: Some(1),
        retain_messages: None,
        retain_bytes: Some(3),
        presence: false,
        max_members: Some(4),
        proofs: false,
        access: roomkeeper_types::Access::Token,
    };
    let asked = HoldRef { room: room.clone(), life: None, from: from.clone(), ids: vec![item.id] };
    let due = |what| Due { time: Timestamp(5), life: life.unwrap(), what };
    let commands = vec![
        Command::Create(Create {
            room: room.clone(),
            from: from.clone(),
            exclusive: false,
            options,
            placed: true,
            app: None,
        }),
        Command::Publish(Publish { placed: true, ..publish.clone() }),
        Command::Hold(Hold {
            room: room.clone(),
            life,
            from: from.clone(),
            messages,
            hold_ms: 60_000,
            create: Some(RoomOptions::default()),
            placed: false,
        }),
        Command::Confirm(asked.clone()),
        Command::Rollback(asked),
        Command::Commit(Commit {
            room: room.clone(),
            life: None,
            cursor: CursorId { user: from, consumer: "phone".parse().unwrap() },
            offset: Offset(2),
            reset: true,
        }),
        Command::Forward(Forward { room, to: ShardId(3) }),
        Command::Sweep(vec![
            due(DueKind::Hold(HoldId { index: 5, ordinal: 1 })),
            due(DueKind::Id(item.id)),
            due(DueKind::Age),
            due(DueKind::FormerCursor("phone".parse().unwrap())),
        ]),
    ];
    Batch { time: Timestamp(1000), quotas: Quotas::NONE, rules: Rules::Format3, commands }
}

/// Logs and stores on disk hold these: a change needs a new version that still reads the old one.
#[test]
fn stored_bytes_are_frozen() {
    let (batch, item) = one_of_each();
    let life = LifeId { shard: ShardId(3), index: 5, ordinal: 1 };
    let from = item.from.clone();
    let row = RoomRow::new("a".parse().unwrap(), from, Timestamp(1000), RoomOptions::default());
    let state = IdState::Stored { offset: Offset(2), epoch: Epoch(4) };
    let known = KnownId { digest: Digest([9; 16]), state, answer: None };
    assert_eq!(
        hex(&batch.encode()),
        concat!(
            "0100000000000003e8ffffffffffffffffffffffffffffffffffffffffffffffffffffffff000000",
            "0301016103616e6e0102016100030161010000000300000000000000050000000103616e6e010000",
            "00000000000200000000010707070707070707070707070707070701000000000000038400000000",
            "00000000077b2261223a317d"
        )
    );
    assert_eq!(
        hex(&item.encode()),
        concat!(
            "01000000000000000400000000000003e80707070707070707070707070707070703616e6e010000",
            "000000000384007b2261223a317d"
        )
    );
    assert_eq!(hex(&NameRow::Life(life).encode()), "010000000003000000000000000500000001");
    assert_eq!(
        hex(&NameRow::Forward { shard: ShardId(3), life }.encode()),
        "01010000000300000003000000000000000500000001"
    );
    assert_eq!(
        hex(&row.encode()),
        concat!(
            "0100000000000003e800000000000000010000000000000001000000000000000000000000000000",
            "00000000000000000000000000000000000000000000000000000000000000000000000000000000",
            "00016103616e6e"
        )
    );
    assert_eq!(hex(&known.encode()), "010000000000000002000000000000000409090909090909090909090909090909");
    assert_eq!(
        RoomHash::default().append(&item).to_string(),
        "dbf540635394d022d06de586d9a9459e88780f04a9e05941a6192c355ef40079"
    );
}

/// Freezes the stored forms that later formats added.
#[test]
fn stored_bytes_since_are_frozen() {
    let (_, item) = one_of_each();
    let batch = one_of_each_since();
    assert_eq!(
        hex(&batch.encode()),
        concat!(
            "0100000000000003e8ffffffffffffffffffffffffffffffffffffffffffffffffffffffff000000",
            "0804016103616e6e0001010000000000000001000100000000000000030001000000040501610100",
            "00000300000000000000050000000103616e6e010000000000000002000000000107070707070707",
            "0707070707070707070100000000000003840000000000000000077b2261223a317d060161010000",
            "000300000000000000050000000103616e6e000000000000ea600100000000010707070707070707",
            "07070707070707070100000000000003840000000000000000077b2261223a317d0701610003616e",
            "6e00000001070707070707070707070707070707070801610003616e6e0000000107070707070707",
            "070707070707070707090161000570686f6e6503616e6e0000000000000002010a0161000000030b",
            "00000004000000000000000500000003000000000000000500000001010000000000000005000000",
            "01000000000000000500000003000000000000000500000001020707070707070707070707070707",
            "07070000000000000005000000030000000000000005000000010300000000000000050000000300",
            "00000000000005000000010470686f6e6500"
        )
    );
    let digest = Digest([9; 16]);
    let hold = HoldId { index: 5, ordinal: 1 };
    assert_eq!(
        hex(&KnownId { digest, state: IdState::Held(hold), answer: None }.encode()),
        "020100000000000000050000000109090909090909090909090909090909"
    );
    assert_eq!(
        hex(&KnownId { digest, state: IdState::Dropped, answer: None }.encode()),
        "020209090909090909090909090909090909"
    );
    assert_eq!(
        hex(&CursorRow { offset: Offset(2), time: Timestamp(1000), due: Timestamp(2000) }.encode()),
        "02000000000000000200000000000003e800000000000007d0"
    );
    let Command::Create(create) = &batch.commands[0] else { panic!("the first command is a create") };
    let row = RoomRow::new(create.room.clone(), create.from.clone(), Timestamp(1000), create.options);
    assert_eq!(
        hex(&RoomRow { age_due: Some(Timestamp(1001)), ..row }.encode()),
        concat!(
            "0200000000000003e800000000000000010000000000000001000000000000000000000000000000",
            "00000000000000000000000000000000000000000000000000000000000000000000000000000000",
            "00016103616e6e010000000000000001000100000000000000030001000000040100000000000003",
            "e9"
        )
    );
    let Command::Hold(Hold { from, messages, .. }) = &batch.commands[2] else {
        panic!("the third is a hold")
    };
    let row = HoldRow {
        from: from.clone(),
        epoch: Epoch(4),
        time: Timestamp(1000),
        expires: Timestamp(61_000),
        messages: messages.clone(),
    };
    assert_eq!(
        hex(&row.encode()),
        concat!(
            "01000000000000000400000000000003e8000000000000ee4803616e6e0000000107070707070707",
            "0707070707070707070100000000000003840000000000000000077b2261223a317d"
        )
    );
    let life = LifeId { shard: ShardId(3), index: 5, ordinal: 1 };
    let due = |what| hex(&keys::due(&Due { time: Timestamp(5), life, what }));
    assert_eq!(
        due(DueKind::Hold(hold)),
        "0700000000000000050000000300000000000000050000000101000000000000000500000001"
    );
    assert_eq!(
        due(DueKind::Id(item.id)),
        concat!("07000000000000000500000003000000000000000500000001020707070707070707070707070707", "0707")
    );
    assert_eq!(due(DueKind::Age), "0700000000000000050000000300000000000000050000000103");
    assert_eq!(hex(&keys::hold(life, hold)), "0600000003000000000000000500000001000000000000000500000001");
    let cursor = CursorId { user: item.from, consumer: "phone".parse().unwrap() };
    assert_eq!(hex(&keys::cursor(life, &cursor)), "0500000003000000000000000500000001616e6e0070686f6e65");
    assert_eq!(
        due(DueKind::Cursor(cursor)),
        "0700000000000000050000000300000000000000050000000105616e6e0070686f6e6500"
    );
}

/// What a room with proofs keeps of a message. A leaf that changed would make every proof of before worthless.
#[test]
fn leaves_are_frozen() {
    let (_, item) = one_of_each();
    let (room, life) = ("a".parse().unwrap(), LifeId { shard: ShardId(3), index: 5, ordinal: 1 });
    let leaf = |item: &Item| String::from_utf8(leaf(&room, life, item)).unwrap();
    let head =
        r#"{"room":"a","life":"3-5-1","offset":2,"epoch":4,"id":"07070707-0707-0707-0707-070707070707","#;
    assert_eq!(leaf(&item), format!(r#"{head}"from":"ann","time":1000,"sent":900,"data":{{"a":1}}}}"#));
    let payload = |kind, bytes: &'static str| Payload { kind, bytes: Bytes::from_static(bytes.as_bytes()) };
    let from = r#"a"n\n"#.parse().unwrap();
    let lines = payload(PayloadKind::Json, "{\r\n\"a\": 1\n}");
    let item = Item { from, sent: None, payload: lines, via: Via::Timer, ..item };
    assert_eq!(
        leaf(&item),
        format!(r#"{head}"from":"a\"n\\n","time":1000,"via":"timer","data":{{  "a": 1 }}}}"#)
    );
    let item = Item { payload: payload(PayloadKind::Binary, "hi"), via: Via::Room, ..item };
    let head = format!(r#"{head}"from":"a\"n\\n","time":1000,"via":"room""#);
    assert_eq!(leaf(&item), format!(r#"{head},"data_b64":"aGk="}}"#));
    assert_eq!(leaf(&Item { payload: Payload::withheld(), ..item }), format!("{head}}}"));

    let row = TreeRow(vec![[7; 32], [8; 32]]);
    assert_eq!(hex(&row.encode()), format!("01{}{}", "07".repeat(32), "08".repeat(32)));
    assert_eq!(
        hex(&message_log::keys::tree(life, Offset(2))),
        "0d000000030000000000000005000000010000000000000002"
    );
}

/// A digest that changed would take every retry across an upgrade for another message.
#[test]
fn digest_of_a_message_is_frozen() {
    let (_, item) = one_of_each();
    let room: RoomName = "a".parse().unwrap();
    let messages = vec![NewMessage { id: item.id, sent: item.sent, payload: item.payload }];
    let create = Some(RoomOptions::default());
    let (from, via) = (item.from, Via::Client);
    let publish = Publish {
        room,
        life: None,
        from,
        messages,
        expect: None,
        create,
        placed: false,
        via,
        is_exempt: false,
        ran: None,
    };
    let batch = Batch {
        time: Timestamp(1000),
        quotas: Quotas::NONE,
        rules: Rules::Format3,
        commands: vec![Command::Publish(publish)],
    };
    let rows = MemRows::default();
    let mut applier = Applier::new(&rows, ShardId(0), ShardCount::new(1).unwrap());
    applier.apply(LogPosition::default(), batch, &mut vec![]).unwrap();
    let mut rows = rows.clone();
    rows.apply_writes(&applier.into_writes());
    let key = message_log::keys::id(LifeId { shard: ShardId(0), index: 0, ordinal: 0 }, item.id);
    let row = KnownId::decode(&key, &rows.get(&key).unwrap().unwrap()).unwrap();
    assert_eq!(hex(&row.digest.0), "363cfa21f28999dade6581d46ee915c9");
}

#[test]
fn change_of_options_has_these_bytes() {
    let mut change = roomkeeper_types::OptionsChange::default();
    (change.retain_ms, change.retain_bytes, change.max_members) = (Some(Some(9)), Some(None), Some(Some(7)));
    let set = roomkeeper_room::SetOptions { room: "a".parse().unwrap(), life: None, change };
    let batch = Batch {
        time: Timestamp(1000),
        quotas: Quotas::NONE,
        rules: Rules::Format3,
        commands: vec![Command::SetOptions(set)],
    };
    let expected = [17, 1, b'a', 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0, 1, 1, 0, 0, 0, 7];
    assert_eq!(batch.encode()[Batch::HEADER_LEN..], expected);
}

#[test]
fn first_byte_of_an_entry_names_its_rules() {
    let (batch, _) = one_of_each();
    let rest = batch.encode().slice(1..);
    for (rules, byte) in [(Rules::Format3, 1), (Rules::Format4, 2), (Rules::Format5, 3), (Rules::Format6, 4)]
    {
        let stored = Bytes::from([&[byte], &rest[..]].concat());
        let batch = Batch { rules, ..batch.clone() };
        assert_eq!(batch.encode(), stored);
        assert_eq!(Batch::decode(stored), Ok(batch));
    }
}

#[test]
fn entry_and_rolling_hash_of_format_7_have_these_bytes() {
    let (batch, item) = one_of_each();
    let digest = Digest::of_stored((&item.from, item.via), &item.payload);
    assert_eq!(hex(&digest.0), "363cfa21f28999dade6581d46ee915c9");
    let stored = Bytes::from([&[5], &batch.encode()[1..], &digest.0].concat());
    assert_eq!(Batch { rules: Rules::Format7, ..batch }.encode(), stored);
    assert_eq!(
        RoomHash::default().append_digest(&item, digest).to_string(),
        "5c98a9ffe8956e1d04d3ed94e83720f7b7445e35c7d1eb3de14f9801790f9db8"
    );
}

#[test]
fn entry_of_format_8_differs_from_format_7_in_its_version() {
    let encode = |rules| Batch { rules, ..one_of_each().0 }.encode();
    assert_eq!(encode(Rules::Format8), [&[6], &encode(Rules::Format7)[1..]].concat());
}

#[test]
fn sweep_of_parts_has_these_bytes() {
    let life = LifeId { shard: ShardId(3), index: 5, ordinal: 1 };
    let due = Due { time: Timestamp(5), life, what: DueKind::Parts(MessageId([7; 16])) };
    let commands = vec![Command::Sweep(vec![due.clone()])];
    let batch = Batch { time: Timestamp(1000), quotas: Quotas::NONE, rules: Rules::Format5, commands };
    let expected = "0000000000000005000000030000000000000005000000010d07070707070707070707070707070707";
    assert!(hex(&batch.encode()).ends_with(expected), "{}", hex(&batch.encode()));
    assert_eq!(hex(&keys::due(&due)[1..]), expected);
    assert_eq!(Batch::decode(batch.encode()), Ok(batch));
    let hidden = Due { what: DueKind::HiddenParts(MessageId([7; 16])), ..due };
    assert_eq!(hex(&keys::due(&hidden)[1..]), expected.replace("0d", "15"));
}

#[test]
fn reported_deletion_fences_and_blocks_keep_their_bytes() {
    let delete = Delete { room: "r".parse().unwrap(), life: None };
    let due = Due { time: Timestamp(0), life: LifeId::NONE, what: DueKind::Deleted("w".parse().unwrap()) };
    let at = LogPosition { epoch: Epoch(2), index: LogIndex(3) };
    for (command, end) in [
        (Command::DeleteAndReport(delete, vec!["w".parse().unwrap()]), &b"\x22\x01r\0\0\0\0\x01\x01w"[..]),
        (Command::Sweep(vec![due]), b"\x14w\0"),
        (
            Command::FenceApp(AppFence { app: "a".parse().unwrap(), at }),
            b"\x23\x01a\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03",
        ),
        (
            Command::FenceReadOnly(roomkeeper_room::ReadOnlyFence(at)),
            b"\x25\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03",
        ),
        (
            Command::Blocks(roomkeeper_room::Blocks::Store(vec![roomkeeper_room::BlockCopy {
                user: "u".parse().unwrap(),
                version: 3,
                list: [&"abc".parse().unwrap()].into_iter().collect(),
            }])),
            b"\x26\x01\0\0\0\x01\x01u\0\0\0\0\0\0\0\x03\0\0\0\x01\x64\x37\xb3\xac\x38\x46\x51\x33\xff\xb6\x3b\x75\x27\x3a\x8d\xb5",
        ),
        (Command::Blocks(roomkeeper_room::Blocks::Delivered(vec![3])), b"\x26\x02\0\0\0\x01\0\0\0\0\0\0\0\x03"),
        (
            Command::Blocks(roomkeeper_room::Blocks::Migrate { rooms: vec!["r".parse().unwrap()], is_last: true }),
            b"\x26\x03\0\0\0\x01\x01r\x01",
        ),
    ] {
        let batch = Batch {
            time: Timestamp(1),
            quotas: Quotas::NONE,
            rules: Rules::Format6,
            commands: vec![command],
        };
        assert!(batch.encode().ends_with(end), "{batch:?}");
        assert_eq!(Batch::decode(batch.encode()).unwrap(), batch);
    }
}

#[test]
fn trash_keeps_its_bytes() {
    let delete = Delete { room: "r".parse().unwrap(), life: None };
    let trash = roomkeeper_room::Trash { delete, webhooks: vec!["w".parse().unwrap()], keep_ms: 9 };
    let commands = vec![Command::Trash(trash), roomkeeper_room::trash::purge([LifeId::NONE])];
    let batch = Batch { time: Timestamp(1), quotas: Quotas::NONE, rules: Rules::Format7, commands };
    let expected =
        format!("240172000000000101770000000000000009 0b00000001{}16", "00".repeat(24)).replace(' ', "");
    assert!(hex(&batch.encode()).contains(&expected), "{}", hex(&batch.encode()));
    assert_eq!(Batch::decode(batch.encode()), Ok(batch));

    let row =
        RoomRow::new("r".parse().unwrap(), "ann".parse().unwrap(), Timestamp(1), RoomOptions::default());
    let trashed = Some(roomkeeper_room::row::Trashed { deleted: Timestamp(2), expires: Timestamp(3) });
    let marked = RoomRow { trashed, ..row.clone() };
    assert_eq!(hex(&marked.encode()), format!("0800000000000000020000000000000003{}", hex(&row.encode())));
    assert_eq!(RoomRow::decode(b"", &marked.encode()).unwrap(), marked);
}

#[test]
fn undelete_and_the_step_that_keeps_a_replaced_room_keep_their_bytes() {
    use roomkeeper_room::transfer::{CatchUp, Step};
    use roomkeeper_room::{Undelete, UndeleteStep};

    let (life, target) = (hex(&LifeId::NONE.to_bytes()), MessageId([7; 16]));
    let cases = [
        (UndeleteStep::Redact { target, event: None }, format!("01 {} 00", hex(&target.0))),
        (
            UndeleteStep::Redact { target, event: Some("{}".into()) },
            format!("01 {} 01 0000000000000002 7b7d", hex(&target.0)),
        ),
        (UndeleteStep::Narrow("a".parse().unwrap()), "02 0161".to_owned()),
        (UndeleteStep::Finish { webhooks: vec!["w".parse().unwrap()] }, "03 00000001 0177".to_owned()),
    ];
    for (step, expected) in cases {
        let command = Command::Undelete(Undelete { room: "r".parse().unwrap(), life: LifeId::NONE, step });
        let expected = format!("2c 0172 {life} {expected}").replace(' ', "");
        assert_eq!(command.encoded_len() * 2, expected.len());
        let commands = vec![command];
        let batch = Batch { time: Timestamp(1), quotas: Quotas::NONE, rules: Rules::Format8, commands };
        assert!(hex(&batch.encode()).ends_with(&expected), "{}", hex(&batch.encode()));
        assert_eq!(Batch::decode(batch.encode()), Ok(batch));
    }

    let removals = CatchUp {
        redactions: Vec::new(),
        replaced: None,
        keeps_grants: false,
        settings_revision: Some(2),
        has_lost_manager: true,
        keep_ms: Some(9),
        former_grants: vec![("a".parse().unwrap(), roomkeeper_types::Actions::NONE)],
    };
    let step = Step::CatchUp { life: LifeId::NONE, replace: true, removals };
    let expected = format!("0a {life} 01 00000000 00 00 0100000002 01 010000000000000009 00000001 0161 00");
    assert_eq!(hex(&step.encode()), expected.replace(' ', ""));
    assert_eq!(Step::decode(&step.encode()), Ok(step));
}

#[test]
fn membership_and_erasure_with_an_alias_keep_their_bytes() {
    use roomkeeper_room::{Erase, Membership, MembershipChange};

    let (room, user, seed) = (|| "r".parse().unwrap(), || "a".parse().unwrap(), MessageId([7; 16]));
    let membership = |change| Command::Membership(Membership { room: room(), user: user(), seed, change });
    let erase = Erase {
        room: room(),
        life: LifeId::NONE,
        user: user(),
        offsets: Vec::new(),
        consumers: Vec::new(),
        holds: Vec::new(),
        seed,
        is_last: true,
        alias: "b".parse().ok(),
        meta: Some("{}".into()),
        locked_out: vec![user()],
    };
    let disband = MembershipChange::Disband { webhooks: vec!["w".parse().unwrap()], keep_ms: Some(9) };
    let (life, seed) = (hex(&LifeId::NONE.to_bytes()), hex(&seed.0));
    let cases = [
        (
            membership(MembershipChange::Leave { locked_out: vec![user()] }),
            format!("2b 0172 0161 {seed} 01 000000010161"),
        ),
        (
            membership(MembershipChange::Return { life: LifeId::NONE, by: user() }),
            format!("2b 0172 0161 {seed} 02 {life} 0161"),
        ),
        (membership(disband), format!("2b 0172 0161 {seed} 03 000000010177 010000000000000009")),
        (
            Command::Erase(erase),
            format!(
                "2a 0172 {life} 0161 {} {seed} 01 010162 0100000000000000027b7d 000000010161",
                "00".repeat(12)
            ),
        ),
    ];
    for (command, expected) in cases {
        let expected = expected.replace(' ', "");
        assert_eq!(command.encoded_len() * 2, expected.len());
        let batch = Batch {
            time: Timestamp(1),
            quotas: Quotas::NONE,
            rules: Rules::Format8,
            commands: vec![command],
        };
        assert!(hex(&batch.encode()).ends_with(&expected), "{}", hex(&batch.encode()));
        assert_eq!(Batch::decode(batch.encode()), Ok(batch));
    }
}
