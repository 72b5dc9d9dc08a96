//! The worker's ends of the pipes to its node, and the frames in them.

use std::io::{self, BufReader, PipeReader, PipeWriter, Read, Write};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::protocol::{FRAME_MAX, FromWorker, Page, Range, ToWorker};

/// How long a message may wait for others to be sent with it. Sending one and waking the node for it takes as long as an event.
const DELAY_MAX: Duration = Duration::from_millis(10);
/// Bytes that may wait.
const UNSENT_MAX: usize = 64 << 10;

pub(crate) struct Link {
    input: BufReader<PipeReader>,
    output: PipeWriter,
    /// Frames that wait.
    unsent: Vec<u8>,
    /// When the node last got something, or sent something.
    active: Instant,
}

impl Link {
    pub(crate) fn new(input: PipeReader, output: PipeWriter) -> Self {
        Self { input: BufReader::new(input), output, unsent: Vec::new(), active: Instant::now() }
    }

    /// The next message. `None`: the node is gone.
    pub(crate) fn read(&mut self) -> io::Result<Option<ToWorker>> {
        let mut len = [0; 4];
        match self.input.read_exact(&mut len) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            other => other?,
        }
        let len = u32::from_be_bytes(len) as usize;
        if len > FRAME_MAX {
            return Err(io::Error::other(format!("a frame of {len} bytes")));
        }
        let mut frame = vec![0; len];
        self.input.read_exact(&mut frame)?;
        self.active = Instant::now();
        decode(&frame).map(Some)
    }

    /// Sends a message, behind those that wait.
    pub(crate) fn write(&mut self, message: &FromWorker) -> io::Result<()> {
        self.put(message)?;
        self.send()
    }

    /// Sends a message together with those that follow.
    pub(crate) fn write_soon(&mut self, message: &FromWorker) -> io::Result<()> {
        self.put(message)?;
        let is_due = self.unsent.len() >= UNSENT_MAX || self.active.elapsed() >= DELAY_MAX;
        if is_due { self.send() } else { Ok(()) }
    }

    fn put(&mut self, message: &FromWorker) -> io::Result<()> {
        let start = self.unsent.len();
        self.unsent.extend([0; 4]);
        postcard::to_extend(message, &mut self.unsent).map_err(io::Error::other)?;
        let len = u32::try_from(self.unsent.len() - start - 4).map_err(io::Error::other)?;
        self.unsent[start..start + 4].copy_from_slice(&len.to_be_bytes());
        Ok(())
    }

    /// Sends what waits.
    pub(crate) fn send(&mut self) -> io::Result<()> {
        if self.unsent.is_empty() {
            return Ok(());
        }
        self.output.write_all(&self.unsent)?;
        self.unsent.clear();
        self.unsent.shrink_to(UNSENT_MAX);
        self.active = Instant::now();
        Ok(())
    }

    /// Asks the node for rows; `None` if it cannot read them now.
    pub(crate) fn ask(&mut self, range: Range) -> io::Result<Option<Page>> {
        self.write(&FromWorker::Read(range))?;
        match self.read()? {
            Some(ToWorker::Rows(page)) => Ok(page),
            Some(ToWorker::Work(_)) => Err(io::Error::other("tasks instead of rows")),
            None => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

/// A message without its length.
pub(crate) fn encode(message: &impl Serialize) -> io::Result<Vec<u8>> {
    postcard::to_vec(message).map_err(io::Error::other)
}

pub(crate) fn decode<T: DeserializeOwned>(frame: &[u8]) -> io::Result<T> {
    postcard::from_bytes(frame).map_err(io::Error::other)
}
