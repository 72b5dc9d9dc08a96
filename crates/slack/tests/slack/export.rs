//! Generates exports, and converts them.

use std::io::{Cursor, Write};

use flate2::Compression;
use flate2::write::DeflateEncoder;
use rawzip::{CompressionMethod, ZipArchiveWriter};
use roomkeeper_export::{Part, Reader};
use roomkeeper_slack::{Error, FileSource, Report, Workspace};
use serde_json::{Value, json};

pub(crate) fn zip(files: &[(&str, String)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = ZipArchiveWriter::new(&mut bytes);
    for (name, content) in files {
        let (mut entry, config) =
            archive.new_file(*name).compression_method(CompressionMethod::DEFLATE).start().unwrap();
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::fast()));
        writer.write_all(content.as_bytes()).unwrap();
        let (encoder, descriptor) = writer.finish().unwrap();
        encoder.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap();
    bytes
}

/// Ann and Bob are mapped, Cy is not, and Dan is deactivated. All are in the channel `general`, which has these files.
pub(crate) fn general(days: &[(&str, String)]) -> Vec<u8> {
    let users = json!([
        { "id": "U1", "name": "ann.a", "profile": { "real_name": "Ann A", "email": "Ann@example.com" } },
        { "id": "U2", "name": "bob.b" },
        { "id": "U3", "name": "cy" },
        { "id": "U4", "name": "dan", "deleted": true },
    ]);
    let channels = json!([{
        "id": "C1", "name": "general", "created": "1600000000", "creator": "U2", "members": ["U1", "U2", "U3", "U4"],
        "topic": { "value": "Q&amp;A" }, "pins": [{ "id": "1" }],
    }]);
    zip(&[&[("users.json", users.to_string()), ("channels.json", channels.to_string())], days].concat())
}

pub(crate) fn open(archive: &[u8]) -> Result<Workspace, Error> {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(archive).unwrap();
    let users = serde_json::from_value(json!({ "ann@example.com": "ann", "U2": "bob" })).unwrap();
    Workspace::open(file, users, "")
}

/// The file of a conversation.
pub(crate) struct Converted {
    lines: Vec<Value>,
    pub(crate) report: Report,
}

impl Converted {
    /// Converts the first conversation.
    pub(crate) fn of(archive: &[u8], files: Option<&dyn FileSource>) -> Result<Self, Error> {
        let workspace = open(archive)?;
        let mut out = Cursor::new(Vec::new());
        let report = workspace.convert(&workspace.conversations()[0], files, &mut out)?;
        let mut reader = Reader::default();
        reader.feed(Some(out.get_ref()));
        reader.feed(None);
        while !matches!(reader.read().unwrap().unwrap(), Part::End { .. }) {}
        assert!(reader.is_generated());
        let lines =
            serde_json::Deserializer::from_slice(out.get_ref()).into_iter().map(Result::unwrap).collect();
        Ok(Self { lines, report })
    }

    /// The value at a JSON pointer in each line of this kind.
    pub(crate) fn values(&self, kind: &str, pointer: &str) -> Vec<Value> {
        let lines = self.lines.iter().filter_map(|line| line.get(kind));
        lines.map(|line| line.pointer(pointer).cloned().unwrap_or_default()).collect()
    }
}
