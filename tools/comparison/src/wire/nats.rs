//! The NATS client protocol, with JetStream's acks and API.

use anyhow::{Result, bail, ensure};
use memchr::memmem;
use serde_json::json;
use uuid::Uuid;

use super::{Dialect, Event, Handler, Message, parse_decimal, push_decimal, split_body, split_line};

// The ids of a connection's subscriptions.
const ACKS: &str = "1";
const DELIVERIES: &str = "2";
const REPLIES: &str = "3";

const ID_HEADER: &[u8] = b"NATS/1.0\r\nNats-Msg-Id: ";
const HEADERS_SIZE: usize = ID_HEADER.len() + uuid::fmt::Hyphenated::LENGTH + 4;

#[derive(Debug)]
pub(crate) struct Nats {
    /// The subject to publish to.
    pub(crate) subject: String,
    /// A subject prefix that no other connection uses.
    pub(crate) inbox: String,
}

impl Nats {
    /// The first request. It subscribes to acks, and to the deliveries on a subject.
    pub(crate) fn connect(&self, deliveries: Option<&str>, token: Option<&str>) -> Vec<u8> {
        let options = json!({
            "verbose": false, "headers": true, "no_responders": true, "protocol": 1,
            "auth_token": token.unwrap_or_default(),
        });
        let deliveries =
            deliveries.map(|subject| format!("SUB {subject} {DELIVERIES}\r\n")).unwrap_or_default();
        format!("CONNECT {options}\r\nSUB {}.* {ACKS}\r\n{deliveries}PING\r\n", self.inbox).into()
    }

    /// A request to JetStream's API. It leaves no subscription behind.
    pub(crate) fn api(&self, operation: &str, body: &str) -> Vec<u8> {
        let reply = format!("{}.api.reply", self.inbox);
        let subscribe = format!("SUB {reply} {REPLIES}\r\nUNSUB {REPLIES} 1\r\n");
        format!("{subscribe}PUB $JS.API.{operation} {reply} {}\r\n{body}\r\n", body.len()).into()
    }
}

impl Dialect for Nats {
    fn publish(&self, message: Message<'_>, out: &mut Vec<u8>) {
        for part in ["HPUB ", &self.subject, " ", &self.inbox, "."] {
            out.extend(part.as_bytes());
        }
        push_decimal(message.sequence, out);
        for size in [HEADERS_SIZE, HEADERS_SIZE + message.payload.len()] {
            out.push(b' ');
            push_decimal(size as u64, out);
        }
        out.extend(b"\r\n");
        out.extend(ID_HEADER);
        out.extend(message.id.hyphenated().encode_lower(&mut Uuid::encode_buffer()).as_bytes());
        out.extend(b"\r\n\r\n");
        out.extend(message.payload);
        out.extend(b"\r\n");
    }

    fn parse(&mut self, input: &[u8], handler: Handler<'_>) -> Result<usize> {
        let mut rest = input;
        while let Some((line, mut behind)) = split_line(rest) {
            let mut words = line.split(|byte| *byte == b' ').filter(|word| !word.is_empty());
            let mut next = || words.next().unwrap_or_default();
            match next() {
                // MSG subject subscription [reply] size, or HMSG subject subscription [reply] headers size
                verb @ (b"MSG" | b"HMSG") => {
                    let (subject, subscription) = (next(), next());
                    let mut last_number = || parse_decimal(words.next_back().unwrap_or_default());
                    let size = last_number()?;
                    let headers = if verb == b"HMSG" { last_number()? } else { 0 };
                    ensure!(headers <= size, "the server sent {}", line.escape_ascii());
                    let Some((body, end)) = split_body(behind, size) else { break };
                    behind = end;
                    handler(classify(subject, subscription, body.split_at(headers as usize))?)?;
                }
                b"PING" => handler(Event::Ping(b"PONG\r\n"))?,
                b"PONG" => handler(Event::Reply(b""))?,
                b"INFO" => {}
                _ => bail!("the server sent {}", line.escape_ascii()),
            }
            rest = behind;
        }
        Ok(input.len() - rest.len())
    }
}

fn classify<'a>(
    subject: &[u8],
    subscription: &[u8],
    (headers, body): (&[u8], &'a [u8]),
) -> Result<Event<'a>> {
    ensure!(!body.is_empty(), "the server sent the status {}", headers.trim_ascii().escape_ascii());
    if subscription == DELIVERIES.as_bytes() {
        return Ok(Event::Delivery(body));
    }
    if subscription == REPLIES.as_bytes() {
        ensure!(memmem::find(body, br#""error":"#).is_none(), "the server refused: {}", body.escape_ascii());
        return Ok(Event::Reply(body));
    }
    // {"stream":"chat","seq":7}. An error or a duplicate has a further field.
    let is_new = body.starts_with(br#"{"stream":"#) && memchr::memchr_iter(b',', body).count() == 1;
    ensure!(is_new, "the server did not store a new message: {}", body.escape_ascii());
    Ok(Event::Ack(parse_decimal(subject.rsplit(|byte| *byte == b'.').next().unwrap_or_default())?))
}
