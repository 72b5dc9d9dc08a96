//! Reads the event streams of server-sent events and of the HTTP fallback.

use anyhow::{Result, bail, ensure};
use reqwest::{RequestBuilder, Response};

const LINE_BYTES_MAX: usize = 4 << 20;

/// One event. A field that it lacks is empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SentEvent {
    pub(super) name: String,
    pub(super) id: String,
    pub(super) data: String,
}

/// What a chunk of a response completed.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    pub(super) events: Vec<SentEvent>,
    pub(super) has_comment: bool,
}

pub(super) struct EventStream {
    response: Response,
    parser: Parser,
}

impl EventStream {
    pub(super) async fn open(request: RequestBuilder) -> Result<Self> {
        Ok(Self { response: send(request).await?, parser: Parser::default() })
    }

    /// `None`: the response has ended.
    pub(super) async fn next(&mut self) -> Result<Option<Chunk>> {
        self.response.chunk().await?.map(|bytes| self.parser.feed(&bytes)).transpose()
    }
}

/// Sends a request that has to succeed.
pub(super) async fn send(request: RequestBuilder) -> Result<Response> {
    let response = request.send().await?;
    let status = response.status();
    if !status.is_success() {
        bail!("{status}: {}", response.text().await?);
    }
    Ok(response)
}

/// Relies on the nodes' format: lines end with `\n`, and an event has one line of data.
#[derive(Default)]
struct Parser {
    line: Vec<u8>,
    event: SentEvent,
}

impl Parser {
    fn feed(&mut self, bytes: &[u8]) -> Result<Chunk> {
        let mut chunk = Chunk::default();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            ensure!(self.line.len() <= LINE_BYTES_MAX, "a line has more than {LINE_BYTES_MAX} bytes");
            if piece.ends_with(b"\n") {
                let line = String::from_utf8(std::mem::take(&mut self.line))?;
                self.add_line(line.trim_end(), &mut chunk);
            }
        }
        Ok(chunk)
    }

    fn add_line(&mut self, line: &str, chunk: &mut Chunk) {
        match line.split_once(':').map(|(field, value)| (field, value.trim_start().to_owned())) {
            Some(("", _)) => chunk.has_comment = true,
            Some(("event", name)) => self.event.name = name,
            Some(("id", id)) => self.event.id = id,
            Some(("data", data)) => self.event.data = data,
            Some(_) => {}
            None => {
                let event = std::mem::take(&mut self.event);
                if !event.data.is_empty() {
                    chunk.events.push(event);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_events_are_returned_wherever_the_chunks_end() {
        let text =
            b"retry: 5\nevent: ready\nid: a:0\ndata: {}\n\n:\n\nid: a:1\ndata: 1\n\nid: a:2\ndata: 2\n";
        for cut in 0..text.len() {
            let mut parser = Parser::default();
            let chunks = [parser.feed(&text[..cut]).unwrap(), parser.feed(&text[cut..]).unwrap()];
            assert!(chunks.iter().any(|chunk| chunk.has_comment));
            let events = chunks.iter().flat_map(|chunk| &chunk.events);
            let fields: Vec<[&str; 3]> = events.map(|it| [&*it.name, &*it.id, &*it.data]).collect();
            assert_eq!(fields, [["ready", "a:0", "{}"], ["", "a:1", "1"]]);
        }
    }
}
