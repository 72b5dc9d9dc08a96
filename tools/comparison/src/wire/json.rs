//! Roomkeeper's JSON frames on a multiplexed socket, as the TypeScript SDK sends them.
//!
//! Payloads contain no quotes, so a search for a key cannot match inside one.

use std::net::SocketAddr;
use std::sync::LazyLock;

use anyhow::{Context, Result, bail, ensure};
use memchr::memchr;
use memchr::memmem::Finder;
use serde_json::json;
use uuid::Uuid;

use super::{Dialect, Endpoint, Event, Handler, Message, Opcode, Upgrade, parse_decimal, push_decimal};

pub(crate) const SUBPROTOCOL: &str = "roomkeeper.v1.json";

static DATA: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(r#""data":""#));
static DUPLICATES: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(r#""duplicates":["#));

#[derive(Debug)]
pub(crate) struct Json {
    /// The rooms that it publishes to in rotation.
    pub(crate) rooms: Vec<String>,
}

impl Json {
    /// Says hello. A subscriber also joins the first room, without presence, which is the SDK's default.
    pub(crate) fn greeting(&self, user: &str, subscribes: bool) -> Vec<Vec<u8>> {
        let hello = json!({"id": 1, "hello": {"user": user}});
        let join = json!({"id": 1, "join": {"room": self.rooms[0], "presence": false}});
        std::iter::once(hello)
            .chain(subscribes.then_some(join))
            .map(|frame| frame.to_string().into())
            .collect()
    }
}

impl Dialect for Json {
    fn publish(&self, message: Message<'_>, out: &mut Vec<u8>) {
        out.extend(br#"{"id":"#);
        push_decimal(message.sequence + 1, out);
        out.extend(br#","publish":{"room":""#);
        out.extend(self.rooms[message.sequence as usize % self.rooms.len()].as_bytes());
        out.extend(br#"","messages":[{"id":""#);
        out.extend(message.id.hyphenated().encode_lower(&mut Uuid::encode_buffer()).as_bytes());
        out.extend(br#"","data":""#);
        out.extend(message.payload);
        out.extend(br#""}]}}"#);
    }

    fn parse(&mut self, frame: &[u8], handler: Handler<'_>) -> Result<usize> {
        if let Some(mut rest) = frame.strip_prefix(br#"{"messages":"#) {
            while let Some(key) = DATA.find(rest) {
                let data = &rest[key + DATA.needle().len()..];
                let (payload, behind) = data.split_at(memchr(b'"', data).context("a string has no end")?);
                handler(Event::Delivery(payload))?;
                rest = behind;
            }
            return Ok(frame.len());
        }
        let Some((id, ok)) = split_ok(frame) else { bail!("the server sent {}", frame.escape_ascii()) };
        match DUPLICATES.find(ok).map(|key| &ok[key + DUPLICATES.needle().len()..]) {
            Some(duplicates) => {
                ensure!(duplicates.starts_with(b"false]"), "the server took a new message for a duplicate");
                handler(Event::Ack(parse_decimal(id)?.checked_sub(1).context("an ack has no id")?))?;
            }
            None => handler(Event::Reply(ok))?,
        }
        Ok(frame.len())
    }
}

/// Splits a successful reply into its id and the rest.
fn split_ok(frame: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = frame.strip_prefix(br#"{"id":"#)?;
    let (id, rest) = rest.split_at(memchr(b',', rest)?);
    Some((id, rest.strip_prefix(br#","ok":"#)?))
}

/// A multiplexed socket that reports every frame as a reply.
pub(crate) fn unparsed_socket(address: SocketAddr, greeting: Vec<Vec<u8>>) -> Endpoint {
    let upgrade = Upgrade { path: "/v1/ws".into(), subprotocol: Some(SUBPROTOCOL), opcode: Opcode::Text };
    Endpoint { address, roots: None, upgrade: Some(upgrade), dialect: Box::new(Unparsed), greeting }
}

struct Unparsed;

impl Dialect for Unparsed {
    fn publish(&self, message: Message<'_>, out: &mut Vec<u8>) {
        out.extend(message.payload);
    }

    fn parse(&mut self, frame: &[u8], handler: Handler<'_>) -> Result<usize> {
        handler(Event::Reply(frame)).map(|()| frame.len())
    }
}
