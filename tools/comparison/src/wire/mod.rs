//! The client side of each protocol, written by hand.
//!
//! Clients share the cores with the servers, so an SDK's cost would count against its server. These clients allocate nothing per
//! message, and all use the same [`Connection`].

mod connection;
pub(crate) mod http;
pub(crate) mod json;
pub(crate) mod nats;
pub(crate) mod protobuf;
pub(crate) mod redis;
mod websocket;

use anyhow::{Context, Result};
use uuid::Uuid;

pub(crate) use connection::{Connection, Endpoint};
pub(crate) use websocket::{Closed, Opcode, Upgrade};

/// A message to publish.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Message<'a> {
    /// Counts a connection's messages from 0. The ack repeats it.
    pub(crate) sequence: u64,
    /// The id by which the server deduplicates.
    pub(crate) id: Uuid,
    /// ASCII that needs no escapes in JSON.
    pub(crate) payload: &'a [u8],
}

/// What a server sent. Refusals and duplicates are errors, not events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event<'a> {
    /// The server accepted the message with this sequence number as a new one.
    Ack(u64),
    /// The payload of a message for a subscriber.
    Delivery(&'a [u8]),
    /// The answer to a request other than a publish.
    Reply(&'a [u8]),
    /// The protocol demands this answer.
    Ping(&'static [u8]),
}

/// Receives the events of a parser.
pub(crate) type Handler<'a> = &'a mut dyn FnMut(Event<'_>) -> Result<()>;

/// A protocol, for one connection.
pub(crate) trait Dialect: Send {
    /// Appends the command that publishes `message`.
    fn publish(&self, message: Message<'_>, out: &mut Vec<u8>);

    /// Reports the complete events at the start of `input`, and returns their length in bytes.
    fn parse(&mut self, input: &[u8], handler: Handler<'_>) -> Result<usize>;
}

fn push_decimal(number: u64, out: &mut Vec<u8>) {
    if number >= 10 {
        push_decimal(number / 10, out);
    }
    out.push(b'0' + (number % 10) as u8);
}

fn parse_decimal(digits: &[u8]) -> Result<u64> {
    let append = |number: u64, digit: &u8| {
        number.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?.into())
    };
    let number = digits.iter().try_fold(0, append).filter(|_| !digits.is_empty());
    number.with_context(|| format!("the server sent \"{}\" instead of a number", digits.escape_ascii()))
}

/// Splits off a line and its CRLF; `None` if it is incomplete.
fn split_line(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = memchr::memchr(b'\n', input)?;
    Some((&input[..end.saturating_sub(1)], &input[end + 1..]))
}

/// Splits off `length` bytes and the CRLF behind them; `None` if they are incomplete.
fn split_body(input: &[u8], length: u64) -> Option<(&[u8], &[u8])> {
    let (body, rest) = input.split_at_checked(usize::try_from(length).ok()?)?;
    Some((body, rest.get(2..)?))
}

#[cfg(test)]
mod tests;
