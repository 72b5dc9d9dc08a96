//! Bytes of entries and rows: what is written is read back, is what it was in earlier versions, and anything
//! else is an error.

mod any;
mod app;
mod conversation;
mod creating;
mod files;
mod frozen;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use roomkeeper_room::message_log::KnownId;
use roomkeeper_room::row::{
    CountRow, CursorRow, HoldRow, NameRow, RoomRow, ShareRow, TellRow, decode_app_row, encode_app_row,
};
use roomkeeper_room::{
    Applier, Batch, Command, CommandError, Commit, Create, CursorId, Delete, Due, DueKind, Item, MemRows,
    NewMessage, Outcome, Payload, PayloadKind, Publish, Quotas, RoomOptions, RowsError, Rules, Table, Write,
    keys, read,
};
use roomkeeper_types::{
    Epoch, LifeId, LogIndex, LogPosition, MessageId, Offset, RoomName, ShardCount, ShardId, Timestamp,
    UserId, Via,
};

use any::{
    any_batch, any_cursor_row, any_hold_row, any_id_row, any_item, any_name_row, any_room_row, any_share_row,
    any_tell_row, any_text,
};
use frozen::one_of_each;

/// A command as it stands in an entry.
fn encoded(command: Command) -> Vec<u8> {
    Batch { time: Timestamp(1), quotas: Quotas::NONE, rules: Rules::Format3, commands: vec![command] }
        .encode()[Batch::HEADER_LEN..]
        .to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn decode_hold(key: &[u8], value: &[u8]) -> Result<HoldRow, RowsError> {
    HoldRow::decode(key, &Bytes::copy_from_slice(value))
}

fn decode_tell(key: &[u8], value: &[u8]) -> Result<TellRow, RowsError> {
    TellRow::decode(key, &Bytes::copy_from_slice(value))
}

fn decode_item(value: &[u8]) -> Result<Item, RowsError> {
    Item::decode(b"key", Offset(7), &Bytes::copy_from_slice(value))
}

/// Every row but a message's says itself where it ends.
fn cut_or_longer_is_corrupt<T>(
    value: &[u8],
    newest: u8,
    decode: impl Fn(&[u8], &[u8]) -> Result<T, RowsError>,
) {
    for len in 0..value.len() {
        assert!(matches!(decode(b"key", &value[..len]), Err(RowsError::Corrupt { .. })), "cut to {len}");
    }
    let longer = [value, b"\0"].concat();
    assert!(matches!(decode(b"key", &longer), Err(RowsError::Corrupt { .. })));
    let later = [&[newest + 1], &value[1..]].concat();
    assert!(matches!(
        decode(b"key", &later),
        Err(RowsError::Corrupt { reason: "its version is unknown", .. })
    ));
}

proptest! {
    #[test]
    fn batch_round_trips_and_its_length_is_known(batch in any_batch()) {
        let bytes = batch.encode();
        let len: usize = batch.commands.iter().map(Command::encoded_len).sum();
        let digests_len: usize = batch.commands.iter().map(Command::digests_len).sum();
        let digests_len = if batch.rules >= Rules::Format7 { digests_len } else { 0 };
        prop_assert_eq!(bytes.len(), Batch::HEADER_LEN + len + digests_len);
        prop_assert_eq!(Batch::decode(bytes).unwrap(), batch);
    }

    #[test]
    fn batch_cut_or_longer_is_refused(batch in any_batch(), cut in any::<prop::sample::Index>()) {
        let bytes = batch.encode();
        prop_assert!(Batch::decode(bytes.slice(..cut.index(bytes.len()))).is_err());
        let longer = [&bytes[..], b"\0"].concat();
        prop_assert!(Batch::decode(longer.into()).is_err());
    }

    #[test]
    fn batch_of_any_bytes_never_panics(bytes in vec(any::<u8>(), 0..200)) {
        // Most would end at the version; the second time they get past it.
        let versioned = [&[1], &bytes[..]].concat();
        let _ = Batch::decode(bytes.into());
        let _ = Batch::decode(versioned.into());
    }

    #[test]
    fn batch_with_a_byte_changed_never_panics(
        batch in any_batch(), at in any::<prop::sample::Index>(), to in any::<u8>(),
    ) {
        let mut bytes = batch.encode().to_vec();
        let at = at.index(bytes.len());
        bytes[at] = to;
        // One encoding per value: what is read at all is what the bytes say.
        if let Ok(read) = Batch::decode(bytes.clone().into()) {
            prop_assert_eq!(read.encode(), bytes);
        }
    }

    #[test]
    fn rows_round_trip(
        name in any_name_row(), room in any_room_row(), known in any_id_row(), item in any_item(),
        cursor in any_cursor_row(), hold in any_hold_row(), share in any_share_row(), tell in any_tell_row(),
        row in any_text(),
    ) {
        prop_assert_eq!(ShareRow::decode(b"key", &share.encode()).unwrap(), share);
        prop_assert_eq!(CountRow::decode(b"key", &CountRow(share.holds).encode()).unwrap().0, share.holds);
        prop_assert_eq!(NameRow::decode(b"key", &name.encode()).unwrap(), name);
        prop_assert_eq!(RoomRow::decode(b"key", &room.encode()).unwrap(), room);
        prop_assert_eq!(KnownId::decode(b"key", &known.encode()).unwrap(), known);
        prop_assert_eq!(Item::decode(b"key", item.offset, &item.encode()).unwrap(), item);
        prop_assert_eq!(CursorRow::decode(b"key", &cursor.encode()).unwrap(), cursor);
        prop_assert_eq!(decode_hold(b"key", &hold.encode()).unwrap(), hold);
        prop_assert_eq!(decode_tell(b"key", &tell.encode()).unwrap(), tell);
        let value = encode_app_row(&row);
        prop_assert_eq!(decode_app_row(b"key", &value).unwrap(), row);
    }

    #[test]
    fn rows_cut_or_longer_or_of_a_later_version_are_corrupt(
        name in any_name_row(), room in any_room_row(), known in any_id_row(), item in any_item(),
        cursor in any_cursor_row(), hold in any_hold_row(), share in any_share_row(), tell in any_tell_row(),
    ) {
        cut_or_longer_is_corrupt(&share.encode(), 1, ShareRow::decode);
        cut_or_longer_is_corrupt(&CountRow(share.holds).encode(), 1, CountRow::decode);
        cut_or_longer_is_corrupt(&name.encode(), 1, NameRow::decode);
        cut_or_longer_is_corrupt(&room.encode(), 7, RoomRow::decode);
        cut_or_longer_is_corrupt(&known.encode(), 3, KnownId::decode);
        cut_or_longer_is_corrupt(&cursor.encode(), 2, CursorRow::decode);
        cut_or_longer_is_corrupt(&hold.encode(), 1, decode_hold);
        let value = item.encode();
        for len in 0..value.len() - item.payload.bytes.len() {
            prop_assert!(decode_item(&value[..len]).is_err());
        }
        prop_assert!(decode_item(&[&[3], &value[1..]].concat()).is_err());
        let value = tell.encode();
        for len in 0..value.len() - tell.event.len() {
            prop_assert!(decode_tell(b"key", &value[..len]).is_err());
        }
        prop_assert!(decode_tell(b"key", &[&[2], &value[1..]].concat()).is_err());
        prop_assert!(decode_app_row(b"key", b"").is_err() && decode_app_row(b"key", b"\x02row").is_err());
    }

    /// One encoding per value: a row that is read at all is written again as it was.
    #[test]
    fn rows_of_any_bytes_never_panic(bytes in vec(any::<u8>(), 0..150)) {
        for version in [&[][..], &[1], &[2], &[3], &[4], &[5], &[6], &[7]] {
            let value = [version, &bytes].concat();
            if let Ok(row) = decode_tell(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = NameRow::decode(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = RoomRow::decode(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = KnownId::decode(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = ShareRow::decode(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = CountRow::decode(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = CursorRow::decode(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = decode_hold(b"key", &value) {
                prop_assert_eq!(row.encode(), &value);
            }
            if let Ok(row) = decode_item(&value) {
                prop_assert_eq!(row.encode(), &value);
            }
        }
    }

    #[test]
    fn rows_with_a_byte_changed_never_panic(
        room in any_room_row(), hold in any_hold_row(), at in any::<prop::sample::Index>(), to in any::<u8>(),
    ) {
        let changed = |value: Bytes| {
            let mut value = value.to_vec();
            let at = at.index(value.len());
            value[at] = to;
            value
        };
        let value = changed(room.encode());
        if let Ok(row) = RoomRow::decode(b"key", &value) {
            prop_assert_eq!(row.encode(), value);
        }
        let value = changed(hold.encode());
        if let Ok(row) = decode_hold(b"key", &value) {
            prop_assert_eq!(row.encode(), value);
        }
    }
}

/// The first layouts say these, so the second ones are none of ours.
#[test]
fn plain_create_or_room_in_its_second_layout_is_refused() {
    let (room, options): (RoomName, _) = ("a".parse().unwrap(), RoomOptions::default());
    let from: UserId = "ann".parse().unwrap();
    let create =
        Create { room: room.clone(), from: from.clone(), exclusive: false, options, placed: true, app: None };
    let batch = Batch {
        time: Timestamp(1),
        quotas: Quotas::NONE,
        rules: Rules::Format3,
        commands: vec![Command::Create(create)],
    };
    let mut bytes = batch.encode().to_vec();
    // Behind the header, the number, the names and the flag for exclusive.
    let placed = Batch::HEADER_LEN + 1 + 2 + 4 + 1;
    assert_eq!(bytes[placed], 1);
    bytes[placed] = 0;
    let refused = CommandError::Unreadable("non-canonical encoding of a create");
    assert_eq!(Batch::decode(bytes.into()), Err(refused));

    let mut row = RoomRow::new(room, from, Timestamp(1), options).encode().to_vec();
    row[0] = 2;
    row.extend_from_slice(&[0, 0, 0, 1, 0, 0]);
    let refused = RoomRow::decode(b"key", &row);
    let reason = "non-canonical encoding of a room";
    assert!(matches!(refused, Err(RowsError::Corrupt { reason: is, .. }) if is == reason), "{refused:?}");
}

#[test]
fn hold_without_messages_is_corrupt() {
    let (from, time) = ("ann".parse().unwrap(), Timestamp(1));
    let row = HoldRow { from, epoch: Epoch(1), time, expires: time, messages: vec![] };
    assert!(matches!(decode_hold(b"key", &row.encode()), Err(RowsError::Corrupt { .. })));
}

#[test]
fn due_rows_that_make_no_sense_are_errors() {
    let due = Due {
        time: Timestamp(5),
        life: LifeId { shard: ShardId(0), index: 1, ordinal: 0 },
        what: DueKind::Id(MessageId([7; 16])),
    };
    let key = keys::due(&due);
    let dues = |key: &[u8], value: &'static [u8]| {
        let mut rows = MemRows::default();
        let put = roomkeeper_room::Write::Put(Bytes::copy_from_slice(key), Bytes::from_static(value));
        rows.apply_writes(&[put]);
        read::due(&rows, Timestamp(0)..=Timestamp(9), 10)
    };
    assert_eq!(dues(&key, b"\x01").unwrap(), [due]);
    let unknown = [&key[..25], &[9], &key[26..]].concat();
    let broken: [(&[u8], &[u8]); 6] = [
        (&key, b""),
        (&key, b"\x02"),
        (&key, b"\x01\0"),
        (&key[..key.len() - 1], b"\x01"),
        (&[&key[..], b"\0"].concat(), b"\x01"),
        (&unknown, b"\x01"),
    ];
    for (key, value) in broken {
        assert!(matches!(dues(key, value), Err(RowsError::Corrupt { key: named, .. }) if named == key));
    }
}

#[test]
fn batch_of_a_later_version_says_so() {
    assert_eq!(Batch::decode(Bytes::from_static(b"\x08rest")), Err(CommandError::Version(8)));
}

/// A count is believed only as far as there are bytes for it: reserving for 2^32 commands would end the node.
#[test]
fn batch_with_a_huge_count_is_refused_before_memory_is_taken() {
    let bytes = [&[1][..], &[0; 36], &[0xff; 4], &[0; 20]].concat();
    assert_eq!(Batch::decode(bytes.into()), Err(CommandError::Unreadable("it is truncated")));
}

/// One encoding per value: a flag that is neither 0 nor 1 was not written by us.
#[test]
fn batch_with_a_flag_of_two_is_refused() {
    let room = "a".parse().unwrap();
    let commands = vec![Command::Create(Create {
        room,
        from: "ann".parse().unwrap(),
        exclusive: true,
        options: RoomOptions::default(),
        placed: false,
        app: None,
    })];
    let mut bytes =
        Batch { time: Timestamp(1), quotas: Quotas::NONE, rules: Rules::Format3, commands }.encode().to_vec();
    *bytes.last_mut().unwrap() = 2;
    assert_eq!(Batch::decode(bytes.into()), Err(CommandError::Unreadable("a flag is neither 0 nor 1")));
}

#[test]
fn decoded_data_are_slices_of_the_bytes() {
    let within = |part: &Bytes, whole: &Bytes| whole.as_ptr_range().contains(&part.as_ptr());
    let (batch, item) = one_of_each();
    let bytes = batch.encode();
    let Command::Publish(publish) = &Batch::decode(bytes.clone()).unwrap().commands[2] else {
        panic!("the third command is a publish");
    };
    assert!(within(&publish.messages[0].payload.bytes, &bytes));
    let value = item.encode();
    assert!(within(&Item::decode(b"key", Offset(2), &value).unwrap().payload.bytes, &value));
}

/// Only rooms of format 1 continue from cursors without a user. A later room that has such rows goes on without them.
#[test]
fn rows_of_a_former_cursor_do_no_harm() {
    let apply = |rows: &mut MemRows, index: u64, time: u64, command: Command| {
        let before = rows.clone();
        let mut applier = Applier::new(&before, ShardId(0), ShardCount::new(1).unwrap());
        let at = LogPosition { epoch: Epoch(1), index: LogIndex(index) };
        let batch = Batch {
            time: Timestamp(time),
            quotas: Quotas::NONE,
            rules: Rules::Format3,
            commands: vec![command],
        };
        let outcomes = applier.apply(at, batch, &mut vec![]).unwrap();
        rows.apply_writes(&applier.into_writes());
        outcomes
    };
    let (room, ann): (RoomName, UserId) = ("a".parse().unwrap(), "ann".parse().unwrap());
    let life = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };
    let payload = Payload { kind: PayloadKind::Json, bytes: Bytes::from_static(b"1") };
    let mut rows = MemRows::default();
    let publish = Publish {
        room: room.clone(),
        life: None,
        from: ann.clone(),
        messages: vec![NewMessage { id: MessageId([7; 16]), sent: None, payload }],
        expect: None,
        create: Some(RoomOptions::default()),
        placed: false,
        via: Via::Client,
        is_exempt: false,
        ran: None,
    };
    apply(&mut rows, 1, 1, Command::Publish(publish));
    let put = |key: Vec<u8>, value: &'static [u8]| Write::Put(key.into(), Bytes::from_static(value));
    let (life_bytes, due) = (life.to_bytes(), 9_u64.to_be_bytes());
    rows.apply_writes(&[
        put(
            [&[5][..], &life_bytes, b"phone"].concat(),
            b"\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x09\x03ann",
        ),
        put([&[7][..], &due, &life_bytes, b"\x04phone\0"].concat(), b"\x01"),
        put([&[9][..], &life_bytes, b"ann"].concat(), b"\x01\0\0\0\x01\0\0\0\0\0\0\0\0\0\0\0\0"),
    ]);

    let cursor = CursorId { user: ann, consumer: "phone".parse().unwrap() };
    assert_eq!(read::cursor(&rows, life, &cursor).unwrap(), None);
    let commit =
        Commit { room: room.clone(), life: None, cursor: cursor.clone(), offset: Offset(1), reset: false };
    apply(&mut rows, 2, 2, Command::Commit(commit));
    assert_eq!(read::cursor(&rows, life, &cursor).unwrap(), Some(Offset(1)));
    let dues = read::due(&rows, Timestamp(0)..=Timestamp(9), 10).unwrap();
    assert_eq!(dues.len(), 1);
    assert_eq!(apply(&mut rows, 3, 9, Command::Sweep(dues)), [Outcome::Swept]);
    assert_eq!(read::due(&rows, Timestamp(0)..=Timestamp(9), 10).unwrap(), []);
    apply(&mut rows, 4, 10, Command::Delete(Delete { room, life: None }));
    // Of the room only dues are left, as ever: one of its message's id is made when it is trimmed.
    assert!(rows.iter().all(|(key, _)| key[0] == Table::Due.byte()), "{rows:?}");
}
