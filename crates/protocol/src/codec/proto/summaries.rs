//! The command `summaries` and its reply.

use roomkeeper_types::RoomName;

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::codec::read_room_key;
use crate::{FailedRoom, Summaries, SummariesOk};

impl Convert for Summaries {
    type Form = pb::Summaries;

    fn write(&self) -> pb::Summaries {
        pb::Summaries { rooms: self.rooms.iter().map(|(room, tag)| (room.write(), tag.clone())).collect() }
    }

    fn read(form: pb::Summaries) -> Result<Self, Wrong> {
        let mut rooms: Vec<(RoomName, String)> = Vec::new();
        for (key, tag) in form.rooms {
            let room = read_room_key(&key).map_err(|why| Wrong::new(why).at("rooms"))?;
            rooms.push((room, tag));
        }
        Ok(Self { rooms })
    }
}

impl Convert for SummariesOk {
    type Form = pb::SummariesOk;

    fn write(&self) -> pb::SummariesOk {
        pb::SummariesOk { failed: self.failed.write(), pending: self.pending.write() }
    }

    fn read(form: pb::SummariesOk) -> Result<Self, Wrong> {
        Ok(Self { failed: read("failed", form.failed)?, pending: read("pending", form.pending)? })
    }
}

impl Convert for FailedRoom {
    type Form = pb::FailedRoom;

    fn write(&self) -> pb::FailedRoom {
        pb::FailedRoom { room: self.room.write(), error: Some(self.error.write()) }
    }

    fn read(form: pb::FailedRoom) -> Result<Self, Wrong> {
        let error = form.error.ok_or_else(|| Wrong::new("missing").at("error"))?;
        Ok(Self { room: read("room", form.room)?, error: read("error", error)? })
    }
}
