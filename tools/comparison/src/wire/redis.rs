//! Redis's pub/sub in RESP2.

use anyhow::{Result, bail};

use super::{Dialect, Event, Handler, Message, parse_decimal, push_decimal, split_body, split_line};

pub(crate) const PING: &[u8] = b"PING\r\n";

#[derive(Debug)]
pub(crate) struct Resp {
    channel: String,
    /// What precedes the payload's length in a publish, and in a delivery.
    publish_head: Vec<u8>,
    delivery_head: Vec<u8>,
    /// Acks have no id, but arrive in order.
    acks: u64,
}

impl Resp {
    pub(crate) fn new(channel: String) -> Self {
        let head = |verb| format!("*3\r\n$7\r\n{verb}\r\n${}\r\n{channel}\r\n$", channel.len()).into();
        Self { publish_head: head("PUBLISH"), delivery_head: head("message"), channel, acks: 0 }
    }

    pub(crate) fn subscribe(&self) -> Vec<u8> {
        format!("SUBSCRIBE {}\r\n", self.channel).into()
    }

    /// Splits off the first event; `None` if it is incomplete.
    fn split_event<'a>(&mut self, input: &'a [u8]) -> Result<Option<(Event<'a>, &'a [u8])>> {
        if let Some(rest) = input.strip_prefix(&self.delivery_head[..]) {
            let Some((length, rest)) = split_line(rest) else { return Ok(None) };
            let body = split_body(rest, parse_decimal(length)?);
            return Ok(body.map(|(payload, rest)| (Event::Delivery(payload), rest)));
        }
        let Some((line, rest)) = split_line(input) else { return Ok(None) };
        match line {
            [b':', ..] => {
                self.acks += 1;
                Ok(Some((Event::Ack(self.acks - 1), rest)))
            }
            b"+PONG" => Ok(Some((Event::Reply(line), rest))),
            // The five lines that confirm a subscription. An incomplete delivery has fewer.
            b"*3" => {
                let end = (0..5).try_fold(rest, |rest, _| Some(split_line(rest)?.1));
                Ok(end.map(|rest| (Event::Reply(line), rest)))
            }
            _ => bail!("the server sent {}", line.escape_ascii()),
        }
    }
}

impl Dialect for Resp {
    fn publish(&self, message: Message<'_>, out: &mut Vec<u8>) {
        out.extend(&self.publish_head);
        push_decimal(message.payload.len() as u64, out);
        out.extend(b"\r\n");
        out.extend(message.payload);
        out.extend(b"\r\n");
    }

    fn parse(&mut self, input: &[u8], handler: Handler<'_>) -> Result<usize> {
        let mut rest = input;
        while let Some((event, behind)) = self.split_event(rest)? {
            handler(event)?;
            rest = behind;
        }
        Ok(input.len() - rest.len())
    }
}
