//! Writes the lines of a room's file. `docs/export.md` has the format.

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use roomkeeper_types::{Actions, Attachment, Mentions, MessageId, ReadMark, Timestamp, UserId};
use serde::Serialize;
use serde_json::{Value, json};

/// The header counts the messages, so it is written last, over this many spaces.
const HEADER_BYTES: usize = 1_024;
const PIECE_BYTES: u64 = 64 << 10;

/// The content of an item, as the chat writes it.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(crate) enum Data<'a> {
    Say {
        text: &'a str,
    },
    React {
        emoji: &'a str,
        #[serde(rename = "isOn")]
        is_on: bool,
    },
}

#[derive(Default, Serialize)]
pub(crate) struct Attributes {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<&'static str>,
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub(crate) reference: Option<MessageId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unread: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) thread: bool,
    #[serde(skip_serializing_if = "Mentions::is_empty")]
    pub(crate) mentions: Mentions,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) files: Vec<Attachment>,
}

pub(crate) struct Item<'a> {
    pub(crate) id: MessageId,
    pub(crate) from: &'a UserId,
    pub(crate) time: Timestamp,
    /// `None` for a redaction.
    pub(crate) data: Option<Data<'a>>,
    pub(crate) attributes: &'a Attributes,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Line<'a> {
    Message {
        offset: u64,
        epoch: u64,
        id: MessageId,
        from: &'a UserId,
        time: Timestamp,
        #[serde(skip_serializing_if = "Option::is_none")]
        data: Option<Data<'a>>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        withheld: bool,
        attributes: &'a Attributes,
    },
}

pub(crate) struct RoomFile<W: Write> {
    out: BufWriter<W>,
    records: u64,
    /// The offset and the time of the last item.
    last: u64,
    time: Timestamp,
}

impl<W: Write + Seek> RoomFile<W> {
    pub(crate) fn new(out: W) -> io::Result<Self> {
        let mut out = BufWriter::new(out);
        writeln!(out, "{:HEADER_BYTES$}", "")?;
        Ok(Self { out, records: 0, last: 0, time: Timestamp(0) })
    }

    pub(crate) fn description(&mut self, meta: &Value) -> io::Result<()> {
        self.record(&json!({ "description": { "meta": meta } }))
    }

    pub(crate) fn grant(&mut self, user: &UserId, actions: Actions) -> io::Result<()> {
        let actions: Vec<_> = actions.iter().map(|action| action.name()).collect();
        self.record(&json!({ "grant": { "user": user, "actions": actions, "since": 1 } }))
    }

    /// An item that is older than the one before it gets that one's time, because an import needs them in order.
    pub(crate) fn item(&mut self, Item { id, from, time, data, attributes }: Item<'_>) -> io::Result<()> {
        self.last += 1;
        self.time = self.time.max(time);
        let withheld = data.is_none();
        self.record(&Line::Message {
            offset: self.last,
            epoch: 1,
            id,
            from,
            time: self.time,
            data,
            withheld,
            attributes,
        })
    }

    /// Writes a file of the last item.
    pub(crate) fn file(
        &mut self,
        Attachment { id, size, .. }: &Attachment,
        mut bytes: File,
    ) -> io::Result<()> {
        self.record(&json!({ "file": { "id": id, "offset": self.last, "size": size } }))?;
        bytes.rewind()?;
        for position in (0..*size).step_by(PIECE_BYTES as usize) {
            let mut piece = vec![0; PIECE_BYTES.min(size - position) as usize];
            bytes.read_exact(&mut piece)?;
            self.record(
                &json!({ "piece": { "file": id, "position": position, "data_b64": STANDARD.encode(piece) } }),
            )?;
        }
        Ok(())
    }

    /// Marks all items so far as read.
    pub(crate) fn read_mark(&mut self, user: &UserId) -> io::Result<()> {
        if self.last == 0 {
            return Ok(());
        }
        self.record(&json!({ "cursor": { "user": user, "consumer": ReadMark::Room.consumer(), "offset": self.last } }))
    }

    /// `as_of` is the time of the newest record that Slack has exported.
    pub(crate) fn finish(mut self, creator: &UserId, created: Timestamp, as_of: Timestamp) -> io::Result<()> {
        writeln!(self.out, "{}", json!({ "end": { "records": self.records } }))?;
        let header = json!({ "export": {
            "version": 3,
            // It is no room's name, so the import asks the room that gets the file for its removals.
            "room": "from Slack",
            "created": created,
            "creator": creator,
            "first": 1,
            "next": self.last + 1,
            "options": { "presence": true, "proofs": false, "access": "granted" },
            "as_of": { "time": as_of },
        } });
        self.out.rewind()?;
        serde_json::to_writer(&mut self.out, &header)?;
        self.out.flush()
    }

    fn record(&mut self, line: &impl Serialize) -> io::Result<()> {
        self.records += 1;
        serde_json::to_writer(&mut self.out, line)?;
        self.out.write_all(b"\n")
    }
}
