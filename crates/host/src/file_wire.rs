//! The steps of uploads and downloads, and their answers, as nodes send them to each other.
//!
//! ```text
//! parcel    its head as one line of JSON │ line feed │ embedded bytes
//! ```
//!
//! Steps have tickets, and answers have keys, so none of these types has `Debug`.

#![allow(missing_docs, reason = "most fields have the names and the meaning that they have in the protocol")]

use std::ops::Range;

use bytes::Bytes;
use roomkeeper_auth::LinkHolder;
use roomkeeper_protocol::{Error, ErrorCode, LinksOk};
use roomkeeper_room::PIECES_MAX;
use roomkeeper_room::row::FileRow;
use roomkeeper_types::{FileId, LifeId, Offset, Timestamp, UserId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Most embedded bytes of one answer.
pub const READ_BYTES: u64 = 1 << 20;

/// A request or an answer, with the bytes of a file that belong to it.
#[derive(Clone)]
pub struct Parcel<T> {
    pub head: T,
    pub bytes: Bytes,
}

impl<T: Serialize + DeserializeOwned> Parcel<T> {
    pub fn bare(head: T) -> Self {
        Self { head, bytes: Bytes::new() }
    }

    pub fn encode(&self) -> Bytes {
        self.encode_parts().concat().into()
    }

    /// Encodes the parcel in two parts, to avoid a copy of the embedded bytes.
    pub fn encode_parts(&self) -> [Bytes; 2] {
        let mut head = serde_json::to_vec(&self.head).expect("the keys of its maps are text");
        head.push(b'\n');
        [head.into(), self.bytes.clone()]
    }

    pub fn decode(encoded: &Bytes) -> Result<Self, Error> {
        let unreadable =
            || Error::new(ErrorCode::Internal, "two nodes misunderstand each other about a file");
        let end = encoded.iter().position(|byte| *byte == b'\n').ok_or_else(unreadable)?;
        let head = serde_json::from_slice(&encoded[..end]).map_err(|_| unreadable())?;
        Ok(Self { head, bytes: encoded.slice(end + 1..) })
    }
}

/// A step in a room.
#[derive(Clone, Serialize, Deserialize)]
pub struct Request {
    /// Only this life of the room.
    pub life: Option<LifeId>,
    pub step: Step,
}

/// Each may be repeated after an unknown outcome.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Status(FileId),
    Begin {
        file: FileId,
        size: u64,
    },
    /// Without an object, the parcel has the bytes.
    Append {
        file: FileId,
        position: u64,
        object: Option<NewObject>,
    },
    Drop(FileId),
    Read(Read),
    Links {
        files: Vec<FileId>,
        holder: Box<LinkHolder>,
    },
}

/// A piece that is durable in S3.
#[derive(Clone, Serialize, Deserialize)]
pub struct NewObject {
    pub name: String,
    pub size: u32,
}

/// Asks for an attached file.
#[derive(Clone, Serialize, Deserialize)]
pub struct Read {
    pub file: FileId,
    /// Its holder reads, and not the identity for which the step is sent.
    pub ticket: Option<String>,
    /// The answer has the start of this range. `None`: it has only the description.
    pub range: Option<Range<u64>>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Upload(UploadState),
    Dropped,
    /// Without an object, the parcel has the bytes from the range's start on.
    File {
        info: Box<FileInfo>,
        object: Option<StoredObject>,
    },
    Links(LinksOk),
}

/// How far an upload has come.
#[derive(Serialize, Deserialize)]
pub struct UploadState {
    /// Its bytes once it is complete.
    pub size: u64,
    /// The bytes that are durable.
    pub received: u64,
    /// When it is dropped unless it gets more bytes. `None` once it is attached.
    pub expires: Option<Timestamp>,
    pub life: LifeId,
    /// `None`: its bytes are embedded.
    pub folder: Option<Folder>,
}

/// Where a file's objects go, and the key that seals them.
#[derive(Serialize, Deserialize)]
pub struct Folder {
    pub name: String,
    pub key: [u8; 32],
    /// Whether the file has as many objects as it may have.
    pub is_full: bool,
}

impl UploadState {
    pub fn new(life: LifeId, file: FileRow) -> Self {
        let expires = file.expires();
        let FileRow { size, received, pieces, key, folder, .. } = file;
        let folder = folder.map(|name| Folder { name, key: key.0, is_full: pieces >= PIECES_MAX });
        Self { size, received, expires, life, folder }
    }
}

/// An attached file or thumbnail.
#[derive(Clone, Serialize, Deserialize)]
pub struct FileInfo {
    /// The user who reads it.
    pub reader: UserId,
    /// The life of its room.
    pub life: LifeId,
    /// The offset of its message. An id may be used again, but not with the same life and offset.
    pub offset: Offset,
    /// Its bytes.
    pub size: u64,
    /// Its name. For a thumbnail, that of the file which it shows.
    pub name: String,
    /// Its type as the sender states it. For a thumbnail, that of the file which it shows.
    pub media_type: String,
    /// Whether it is a thumbnail.
    pub is_thumbnail: bool,
    pub is_embedded: bool,
}

/// A piece to fetch from S3.
#[derive(Serialize, Deserialize)]
pub struct StoredObject {
    pub name: String,
    pub key: [u8; 32],
    /// The number of the file's bytes before it.
    pub position: u64,
}

#[cfg(test)]
mod tests {
    use roomkeeper_room::FileKey;
    use roomkeeper_room::row::FileState;
    use roomkeeper_types::ShardId;

    use super::*;

    #[test]
    fn folder_is_full_when_the_log_would_refuse_another_object() {
        let is_full = |pieces: u32| {
            let file = FileRow {
                uploader: "ann".parse().unwrap(),
                number: 0,
                size: 1 << 30,
                received: pieces.into(),
                pieces,
                key: FileKey([7; 32]),
                folder: Some("f".to_owned()),
                state: FileState::Unattached { touched: Timestamp(0), due: Timestamp(1) },
                is_reserved: false,
            };
            UploadState::new(LifeId { shard: ShardId(0), index: 1, ordinal: 0 }, file).folder.unwrap().is_full
        };
        assert_eq!([PIECES_MAX - 1, PIECES_MAX].map(is_full), [false, true]);
    }
}
