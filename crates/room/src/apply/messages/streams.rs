//! Decides whether a stream takes another part. `docs/reading.md` describes streams.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

use roomkeeper_types::{MessageId, Progress, StreamStep, Timestamp, UserId, Via};

use crate::apply::outcome::TargetError;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::apply::{Refusal, Stop};
use crate::entry::command::{NewMessage, Payload, PayloadKind, Publish};
use crate::entry::payload::{PARTS_MAX, STREAM_BYTES_MAX};
use crate::hash::Digest;
use crate::read::target::Target;
use crate::{Rows, RowsError};

/// A stream that takes parts.
#[derive(Default)]
struct OpenStream {
    parts: u64,
    bytes: u64,
}

/// Removes the indexes from the parts of a publish, and returns them by id. A retry is then the same message with or without its index.
pub(crate) fn take_part_indexes(messages: &mut [NewMessage]) -> BTreeMap<MessageId, u32> {
    let mut indexes = BTreeMap::new();
    for new in messages.iter_mut().filter(|new| new.payload.kind == PayloadKind::Extended) {
        if let (Some(mut attributes), content) = new.payload.split()
            && let Some(index) = attributes.part_index.take()
        {
            indexes.insert(new.id, index);
            new.payload = Payload::with(&attributes, content);
        }
    }
    indexes
}

/// Checks the parts of a publish, whose earlier messages may open their streams. `room` is `None` if the publish creates it.
pub(crate) fn check_parts<R: Rows>(
    mut room: Option<(&mut OpenRoom, &mut Run<'_, R>)>,
    publish: &Publish,
    part_indexes: &BTreeMap<MessageId, u32>,
    now: Timestamp,
) -> Result<(), Stop> {
    // Looked up only.
    let mut streams: HashMap<MessageId, Result<OpenStream, TargetError>> = HashMap::new();
    for (index, new) in (0..).zip(&publish.messages) {
        let Some(attributes) = new.payload.attributes() else { continue };
        let (step, target) = match (attributes.stream, attributes.reference) {
            (Some(StreamStep::Open), _) => {
                streams.insert(new.id, Ok(OpenStream::default()));
                continue;
            }
            // The result of a call must reach its app, whatever has become of the stream.
            (Some(StreamStep::End), _) if publish.via != Via::Client => continue,
            (Some(step), Some(target)) => (step, target),
            (None, _) | (_, None) => continue,
        };
        let stream = match (streams.entry(target), &mut room) {
            (Entry::Occupied(known), _) => known.into_mut(),
            (Entry::Vacant(entry), Some((room, run))) => {
                entry.insert(room.open_stream(run, target, publish, now)?)
            }
            (Entry::Vacant(entry), None) => entry.insert(Err(TargetError::NoStream)),
        };
        let refuse = |error| Refusal::Target { index, id: new.id, target, error };
        let open = stream.as_mut().map_err(|error| refuse(*error))?;
        if part_indexes.get(&new.id).is_some_and(|before| u64::from(*before) > open.parts) {
            return Err(refuse(TargetError::StreamGap).into());
        }
        open.parts += 1;
        open.bytes += new.payload.bytes.len() as u64;
        if step == StreamStep::End {
            *stream = Err(TargetError::StreamOver);
        } else if open.parts > PARTS_MAX as u64 || open.bytes > STREAM_BYTES_MAX as u64 {
            return Err(refuse(TargetError::StreamFull).into());
        }
    }
    Ok(())
}

impl OpenRoom {
    /// A stored stream, if the sender of a publish may continue it.
    fn open_stream<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        id: MessageId,
        publish: &Publish,
        now: Timestamp,
    ) -> Result<Result<OpenStream, TargetError>, RowsError> {
        let counts = self.relation_counts(run, id)?;
        let is_over = if publish.via == Via::Client {
            let Target::Kept(opening) = self.target(run, id)? else { return Ok(Err(TargetError::NoStream)) };
            let attributes = opening.attributes();
            if attributes.stream != Some(StreamStep::Open)
                || (&opening.from, opening.via) != (&publish.from, publish.via)
            {
                return Ok(Err(TargetError::NoStream));
            }
            let newest = self.item(run, counts.last_part.max(opening.offset))?;
            attributes.is_redacted || newest.progress(now) != Progress::Streaming
        } else {
            // A call goes on when retention has trimmed the beginning of its answer.
            self.is_redacted_answer(run, id)?
        };
        Ok(match is_over {
            true => Err(TargetError::StreamOver),
            false => Ok(OpenStream { parts: counts.parts, bytes: counts.part_bytes }),
        })
    }

    /// Whether a message is a call's result, and repeats the text of an answer that was redacted.
    pub(crate) fn ends_redacted_answer<R: Rows>(
        &self,
        run: &Run<'_, R>,
        new: &NewMessage,
    ) -> Result<bool, RowsError> {
        let end = new.payload.attributes().filter(|it| it.stream == Some(StreamStep::End));
        end.and_then(|it| it.reference).map_or(Ok(false), |stream| self.is_redacted_answer(run, stream))
    }

    fn is_redacted_answer<R: Rows>(&self, run: &Run<'_, R>, id: MessageId) -> Result<bool, RowsError> {
        let redacted = Digest::of_redacted((&UserId::from(&self.row.name), Via::Room));
        Ok(self.log.id(run.rows, id)?.is_some_and(|known| known.digest == redacted))
    }
}
