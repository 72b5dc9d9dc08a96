//! The part of RFC 6455 that the servers use: an upgrade, and frames that are neither fragmented nor compressed.

use std::fmt;
use std::net::SocketAddr;

use anyhow::{Result, bail};

const FINAL: u8 = 0x80;
const MASKED: u8 = 0x80;

/// The types of frames that a client sends.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Opcode {
    Text = 1,
    Binary = 2,
    Pong = 10,
}

/// How to open a WebSocket.
#[derive(Debug)]
pub(crate) struct Upgrade {
    pub(crate) path: String,
    pub(crate) subprotocol: Option<&'static str>,
    /// The type of the data frames.
    pub(crate) opcode: Opcode,
}

impl Upgrade {
    pub(super) fn request(&self, host: SocketAddr) -> String {
        let subprotocol = self.subprotocol.map(|name| format!("Sec-WebSocket-Protocol: {name}\r\n"));
        format!(
            "GET {} HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n{}\r\n",
            self.path,
            subprotocol.unwrap_or_default()
        )
    }
}

/// The error for a server's close frame.
#[derive(Debug)]
pub(crate) struct Closed {
    pub(crate) code: u16,
    reason: String,
}

impl fmt::Display for Closed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the server closed the WebSocket with code {}: {}", self.code, self.reason)
    }
}

impl std::error::Error for Closed {}

/// A frame from a server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Frame<'a> {
    Data(&'a [u8]),
    Ping(&'a [u8]),
}

/// Appends a frame. Its mask is zero, which saves the client a pass over the payload; the server still unmasks.
pub(super) fn push_frame(opcode: Opcode, payload: &[u8], out: &mut Vec<u8>) {
    out.push(FINAL | opcode as u8);
    match u16::try_from(payload.len()) {
        Ok(length @ ..126) => out.push(MASKED | length as u8),
        Ok(length) => {
            out.push(MASKED | 126);
            out.extend(length.to_be_bytes());
        }
        Err(_) => {
            out.push(MASKED | 127);
            out.extend((payload.len() as u64).to_be_bytes());
        }
    }
    out.extend([0; 4]);
    out.extend(payload);
}

/// Splits off the first frame; `None` if it is incomplete.
pub(super) fn split_frame(input: &[u8]) -> Result<Option<(Frame<'_>, &[u8])>> {
    let Some((head, payload, rest)) = split_payload(input) else { return Ok(None) };
    match (head ^ FINAL, payload) {
        (1 | 2, _) => Ok(Some((Frame::Data(payload), rest))),
        (9, _) => Ok(Some((Frame::Ping(payload), rest))),
        (8, [high, low, reason @ ..]) => {
            let code = u16::from_be_bytes([*high, *low]);
            Err(Closed { code, reason: reason.escape_ascii().to_string() }.into())
        }
        _ => bail!("the server sent an unexpected WebSocket frame, which starts with {head:#04x}"),
    }
}

fn split_payload(input: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[head, length], rest) = input.split_first_chunk()?;
    let (length, rest) = match length {
        126 => rest.split_first_chunk().map(|(bytes, rest)| (u16::from_be_bytes(*bytes).into(), rest))?,
        127 => rest.split_first_chunk().map(|(bytes, rest)| (u64::from_be_bytes(*bytes), rest))?,
        _ => (length.into(), rest),
    };
    let (payload, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
    Some((head, payload, rest))
}
