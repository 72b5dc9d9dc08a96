//! Keys and values of stored rows.

use bytes::Bytes;
use roomkeeper_meta::MetaState;
use roomkeeper_room::message_log::keys::read_message_key;
use roomkeeper_room::message_log::{KnownId, TreeRow};
use roomkeeper_room::row::{
    CountRow, CursorRow, FileRow, FileState, GrantRow, HoldRow, NameRow, RoomRow, ShareRow, SlotRow, TellRow,
    decode_app_row,
};
use roomkeeper_room::{FileKey, Item, keys};
use roomkeeper_types::Offset;

use crate::Target;
use crate::target::samples;
use crate::{any, export};

/// The target.
pub const TARGET: Target = Target { name: "row", parse, seeds };

/// Appears only in errors.
const KEY: &[u8] = b"key";
const OFFSET: Offset = Offset(4);

fn parse(input: &Bytes) -> bool {
    [
        Item::decode(KEY, OFFSET, input).map(|item| item.payload.split()).is_ok(),
        TreeRow::decode(KEY, OFFSET, input).is_ok(),
        KnownId::decode(KEY, input).is_ok(),
        CountRow::decode(KEY, input).is_ok(),
        CursorRow::decode(KEY, input).is_ok(),
        FileRow::decode(KEY, input).is_ok(),
        GrantRow::decode(KEY, input).is_ok(),
        HoldRow::decode(KEY, input).is_ok(),
        NameRow::decode(KEY, input).is_ok(),
        RoomRow::decode(KEY, input).is_ok(),
        ShareRow::decode(KEY, input).is_ok(),
        SlotRow::decode(KEY, input).is_ok(),
        TellRow::decode(KEY, input).is_ok(),
        decode_app_row(KEY, input).is_ok(),
        MetaState::decode(input).is_ok(),
        keys::read_due_key(input).is_ok(),
        keys::read_hold_key(input).is_ok(),
        read_message_key(input).is_some(),
    ]
    .contains(&true)
}

fn seeds() -> Vec<Bytes> {
    let file = FileRow {
        uploader: "ann".parse().unwrap(),
        number: 0,
        size: 9,
        received: 9,
        pieces: 1,
        key: FileKey([7; 32]),
        folder: Some("cluster/0/folder".to_owned()),
        state: FileState::Attached(OFFSET),
        is_reserved: false,
    };
    let mut seeds = [
        samples(any::any_item(), Item::encode),
        samples(any::any_room_row(), RoomRow::encode),
        samples(any::any_hold_row(), HoldRow::encode),
        vec![MetaState::default().encode(), file.encode()],
    ]
    .concat();
    for shard in export::imported() {
        // Most keys are never parsed.
        seeds.extend(shard.rows.iter().flat_map(|(key, value)| [key.clone(), value.clone()]).filter(parse));
    }
    seeds
}
