//! Join lines: as text, and as the bytes behind a correct checksum.

use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use roomkeeper_cluster::JoinLine;
use roomkeeper_tls::Authority;

use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "join_line", parse, seeds };

const CHECKSUM_BYTES: usize = 4;

fn parse(input: &Bytes) -> bool {
    let checked = [input, &blake3::hash(input).as_bytes()[..CHECKSUM_BYTES]].concat();
    let wrapped = format!("{}{}", JoinLine::PREFIX, BASE64_URL_SAFE_NO_PAD.encode(checked));
    parse_text(&wrapped) || parse_text(&String::from_utf8_lossy(input))
}

fn parse_text(text: &str) -> bool {
    let Ok(line) = text.parse::<JoinLine>() else { return false };
    let again: JoinLine = line.to_string().parse().unwrap();
    assert_eq!((again.address(), again.expires()), (line.address(), line.expires()));
    true
}

fn seeds() -> Vec<Bytes> {
    let until = SystemTime::now() + Duration::from_secs(3600);
    let (authority, _) = Authority::found("fuzz", until).unwrap();
    let text = JoinLine::new("node1.example:7701".to_owned(), 5, until, &authority).to_string();
    let mut bytes = BASE64_URL_SAFE_NO_PAD.decode(&text[JoinLine::PREFIX.len()..]).unwrap();
    bytes.truncate(bytes.len() - CHECKSUM_BYTES);
    vec![text.into(), bytes.into()]
}
