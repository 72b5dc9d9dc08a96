//! Asks the owners of all shards, with one request for each node. Lists, badges and searches merge the parts.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use roomkeeper_auth::Identity;
use roomkeeper_host::{Owned, Owner, Route, errors};
use roomkeeper_protocol::{Command, Error, ErrorCode};
use roomkeeper_relay::RelayError;
use roomkeeper_types::{NodeId, ShardId};
use tokio::time::{Instant, timeout};

use crate::rooms::Rooms;

/// A command across rooms, to which each node contributes a `T`.
pub(super) struct Across<T> {
    pub(super) command: Command,
    /// `None`: every shard must answer.
    pub(super) partial: Option<Partial>,
    /// Reads another node's reply.
    pub(super) decode: fn(&Bytes) -> Option<T>,
}

/// Which nodes a command leaves out, besides the shards without an owner.
#[derive(Clone, Copy)]
pub(super) struct Partial {
    pub(super) timeout: Duration,
    pub(super) tolerates: fn(&Error) -> bool,
}

pub(super) struct Answers<T> {
    pub(super) parts: Vec<T>,
    /// Whether shards were left out.
    pub(super) incomplete: bool,
}

impl<T: Send> Across<T> {
    /// `own` computes this node's part.
    ///
    /// # Errors
    /// `unavailable`: a shard has no owner, or its owner did not answer. Any error of an owner.
    pub(super) async fn ask<F: Future<Output = Result<T, Error>> + Send>(
        &self,
        rooms: &Rooms,
        reader: &Identity,
        own: impl FnOnce(Vec<Owned>) -> F,
    ) -> Result<Answers<T>, Error> {
        let hold = if self.partial.is_some() { Duration::ZERO } else { rooms.config().hold };
        let deadline = Instant::now() + hold;
        let routes: Vec<_> =
            rooms.host.shards().iter().map(|shard| rooms.host.wait_route(shard, None, deadline)).collect();
        let mut here = Vec::new();
        let mut there: BTreeMap<NodeId, (Owner, Vec<ShardId>)> = BTreeMap::new();
        let mut incomplete = false;
        for route in join_all(routes).await {
            let shard = route.tenure().shard;
            match route {
                Route::Owned(owned) => here.push(owned),
                Route::Elsewhere(owner) => {
                    there.entry(owner.node).or_insert((owner, Vec::new())).1.push(shard)
                }
                Route::Electing(_) if self.partial.is_some() => incomplete = true,
                Route::Electing(_) => {
                    let text = format!("shard {} has no owner at the moment; try again", shard.0);
                    return Err(Error::new(ErrorCode::Unavailable, text));
                }
            }
        }
        let mut sources = vec![own(here).boxed()];
        for (owner, shards) in there.values() {
            sources.push(self.ask_node(rooms, reader, owner, shards).boxed());
        }
        let Some(partial) = self.partial else {
            return Ok(Answers { parts: try_join_all(sources).await?, incomplete });
        };
        let sources: Vec<_> = sources.into_iter().map(|source| timeout(partial.timeout, source)).collect();
        let mut parts = Vec::new();
        for answer in join_all(sources).await {
            match answer {
                Ok(Ok(part)) => parts.push(part),
                Ok(Err(error)) if !(partial.tolerates)(&error) => return Err(error),
                Ok(Err(_)) | Err(_) => incomplete = true,
            }
        }
        Ok(Answers { parts, incomplete })
    }

    async fn ask_node(
        &self,
        rooms: &Rooms,
        reader: &Identity,
        owner: &Owner,
        shards: &[ShardId],
    ) -> Result<T, Error> {
        let deadline = Instant::now() + rooms.config().command_timeout;
        match rooms.peers.ask_shards(owner, shards, reader, &self.command, deadline).await {
            Ok(reply) => (self.decode)(&reply?).ok_or_else(errors::mixed_up),
            // The retry asks the new owner.
            Err(RelayError::Misdirected(_)) => Err(errors::no_owner()),
            Err(error) => {
                let node = owner.node.0;
                tracing::info!(node, %error, "cannot ask a node about its rooms");
                Err(Error::new(
                    ErrorCode::Unavailable,
                    format!("node {node} could not be asked about its rooms"),
                ))
            }
        }
    }
}
