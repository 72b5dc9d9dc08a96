//! Deletes a room, changes its limits or trims it. These commands can remove messages, so the audit log records a client's use of them.

use std::net::IpAddr;

use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::{Act, Command, Delete as DeleteEntry, Outcome, RoomOptions, SetOptions, Trash, Trim};
use roomkeeper_types::{LifeId, OptionsChange};

use super::LocalRoom;
use super::write::unexpected;
use crate::audit;

impl LocalRoom {
    /// Deletes the room and all its messages for good.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub async fn delete(&self, life: Option<LifeId>) -> Result<(), Error> {
        self.submit_deletion(life, None).await
    }

    async fn submit_deletion(&self, life: Option<LifeId>, keep_ms: Option<u64>) -> Result<(), Error> {
        let delete = DeleteEntry { room: self.name.clone(), life };
        let command = match keep_ms {
            // The ownership adds the webhooks.
            Some(keep_ms) => Command::Trash(Trash { delete, webhooks: Vec::new(), keep_ms }),
            None => Command::Delete(delete),
        };
        match self.submit(command).await? {
            Outcome::Deleted { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    /// Deletes the room for a client, and records that in the audit log unless the deletion is known not to have happened.
    /// The room goes to the trash if the cluster keeps deleted rooms.
    ///
    /// # Errors
    /// `forbidden`, or as [`LocalRoom::delete`].
    pub async fn delete_for(
        &self,
        identity: &Identity,
        from: Option<IpAddr>,
        life: Option<LifeId>,
    ) -> Result<(), Error> {
        let life = self.check_rights(identity, Act::Delete, life).await?;
        let (room, act) = (self.clone(), audit::Act::on_room("DELETE", &self.name, identity, from));
        let keep_ms = self.rooms.host.keep_deleted_ms();
        self.audited(act, async move { room.submit_deletion(life, keep_ms).await }).await
    }

    /// Changes the room's limits for a client, records that in the audit log, and returns all options.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub async fn set_options(
        &self,
        (identity, from): (&Identity, Option<IpAddr>),
        life: Option<LifeId>,
        change: OptionsChange,
    ) -> Result<RoomOptions, Error> {
        let life = self.check_rights(identity, Act::Manage, life).await?;
        let (room, act) = (self.clone(), audit::Act::on_room("PATCH", &self.name, identity, from));
        let act = audit::Act { note: Some(serde_json::json!(change).to_string()), ..act };
        let set = async move {
            match room
                .submit(Command::SetOptions(SetOptions { room: room.name.clone(), life, change }))
                .await?
            {
                Outcome::OptionsSet(options) => Ok(options),
                other => Err(unexpected(&other)),
            }
        };
        self.audited(act, set).await
    }

    /// Trims every message that was acked before the call, and records that in the audit log. The caller has authorised it, and has
    /// checked that the cluster has format 5. A missing room has no messages.
    ///
    /// # Errors
    /// `unavailable`, …: some messages may be left.
    pub async fn trim_all(&self, identity: &Identity) -> Result<(), Error> {
        let Some(info) = self.find(None).await? else { return Ok(()) };
        let trim = Trim { room: self.name.clone(), life: info.life, before: info.next };
        let mut first = info.first;
        let room = self.clone();
        let trimming = async move {
            while first < trim.before {
                let outcome = room.submit(Command::Trim(trim.clone())).await;
                // An earlier step may have trimmed messages, which the audit log must record.
                first = match outcome.map_err(|error| Error { cause: None, ..error })? {
                    Outcome::Trimmed { first } => first,
                    other => return Err(unexpected(&other)),
                };
            }
            Ok(())
        };
        let act = audit::Act::on_room("PATCH", &self.name, identity, None);
        self.audited(audit::Act { note: Some("history_remove".to_owned()), ..act }, trimming).await
    }

    /// Runs an operation that deletes messages, and records `act` unless the operation is known not to have happened.
    pub(super) async fn audited<T: Send + 'static>(
        &self,
        act: audit::Act,
        operation: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let room = self.clone();
        // In a task, so that a client cannot avoid the record by disconnecting.
        let running = self.rooms.spawn_for_client(async move {
            let result = operation.await;
            let status = match &result {
                Ok(_) => 200,
                Err(error) if errors::was_not_run(error) => return result,
                Err(Error { code: ErrorCode::Unavailable | ErrorCode::Timeout, .. }) => 503,
                Err(_) => return result,
            };
            room.rooms.audit.record_deletion(audit::Act { status, ..act });
            result
        });
        running.await.unwrap_or_else(|_| Err(Error::new(ErrorCode::Internal, "the command's task failed")))
    }
}
