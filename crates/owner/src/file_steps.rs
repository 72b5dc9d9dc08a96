//! Brings one step of an upload or a download to the room's owner, which checks grants and tickets, and holds the embedded bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use roomkeeper_auth::{Identity, LinkHolder};
use roomkeeper_host::file_wire::{Answer, Parcel, Read, Request, Step};
use roomkeeper_host::{Deadline, Owner, errors};
use roomkeeper_identity::invalid;
use roomkeeper_limits::Priority;
use roomkeeper_protocol::{Error, Links, LinksOk};
use roomkeeper_relay::Failure;
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use crate::call::{Attempt, Call, CallError};
use crate::local::LocalRoom;
use crate::rooms::Rooms;

impl Rooms {
    /// Runs an encoded step that another node relays, and encodes the answer in parts. That may have a file's key, so it is only for nodes.
    ///
    /// # Errors
    /// As the step.
    pub async fn serve_file_step(
        self: &Arc<Self>,
        room: &RoomName,
        identity: &Identity,
        step: &Bytes,
    ) -> Result<[Bytes; 2], CallError> {
        let request: Parcel<Request> = Parcel::decode(step)?;
        Ok(self.call_file_step(room, identity, &request, true).await?.encode_parts())
    }

    /// Runs the command `links` of a connected client. A channel to the owner would not carry its token, which a ticket needs.
    pub async fn links(
        self: &Arc<Self>,
        room: &RoomName,
        identity: &Identity,
        links: Links,
    ) -> Result<LinksOk, Error> {
        let holder = Box::new(LinkHolder::new(identity, room, self.access.now()));
        let request = Request { life: links.room.life, step: Step::Links { files: links.files, holder } };
        match self.file_step(room, identity, Parcel::bare(request)).await?.head {
            Answer::Links(links) => Ok(links),
            Answer::Upload(_) | Answer::Dropped | Answer::File { .. } => Err(errors::mixed_up()),
        }
    }

    /// Runs a step for a client of this node, unless its token has ended since the last one.
    pub async fn file_step(
        self: &Arc<Self>,
        room: &RoomName,
        identity: &Identity,
        request: Parcel<Request>,
    ) -> Result<Parcel<Answer>, Error> {
        let continues_download = matches!(request.head.step, Step::Read(Read { range: Some(_), .. }));
        let is_allowed = if continues_download {
            self.access.may_continue(identity)
        } else {
            self.access.is_valid(identity)
        };
        if !is_allowed {
            return Err(invalid());
        }
        self.call_file_step(room, identity, &request, false).await.map_err(|error| Failure::from(error).error)
    }

    /// The refusal of an object is definite only if no attempt can have committed it, because its sender then deletes it.
    async fn call_file_step(
        self: &Arc<Self>,
        name: &RoomName,
        identity: &Identity,
        request: &Parcel<Request>,
        is_relayed: bool,
    ) -> Result<Parcel<Answer>, CallError> {
        let deadline = Deadline::of_command(&self.config(), Instant::now());
        let step = &request.head.step;
        // A transfer was admitted as a whole, and `links` by its connection.
        let is_read = matches!(step, Step::Status(_) | Step::Read(Read { range: None, .. }));
        let has_ticket = matches!(step, Step::Read(Read { ticket: Some(_), .. }));
        let priority = if has_ticket { Priority::Low } else { Priority::High };
        let messages = usize::from(matches!(step, Step::Begin { .. } | Step::Drop(_)));
        if !is_relayed {
            self.charge_request(identity.user(), messages)?;
        }
        let has_object = matches!(step, Step::Append { object: Some(_), .. });
        let may_be_done = &AtomicBool::new(false);
        let note = |attempt: Attempt| may_be_done.fetch_or(attempt.may_be_done, Ordering::Relaxed);
        let local = |room: LocalRoom, attempt: Attempt| async move {
            note(attempt);
            let admitted = room.admit_messages(identity, messages);
            let admitted = admitted.inspect_err(|error| self.customers.note_error(identity.user(), error))?;
            let answer = room.run_file_step(identity, request.clone(), deadline.reply).await?;
            admitted.commit();
            Ok::<_, Error>(Ok::<_, Error>(answer))
        };
        let remote = |owner: Owner, attempt: Attempt| async move {
            note(attempt);
            let relayed =
                self.peers.file_step(&owner, (name, identity), request.encode(), deadline.reply).await;
            relayed.map(|answer| answer.and_then(|encoded| Parcel::<Answer>::decode(&encoded)))
        };
        let call = Call {
            is_relayed,
            is_repeatable: true,
            is_read,
            priority,
            user: Some(identity.user()),
            ..Call::new(name, deadline)
        };
        // Boxed, because each transfer has this future in several places.
        let failure = match Box::pin(self.call(call, local, remote)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => Failure::from(error),
            Err(CallError::Failed(failure)) => failure,
            Err(misdirected @ CallError::Misdirected(_)) => return Err(misdirected),
        };
        if has_object && may_be_done.load(Ordering::Relaxed) && !failure.error.code.is_unknown() {
            return Err(errors::no_owner().into());
        }
        Err(CallError::Failed(failure))
    }
}
