//! Users' block lists. `copier` brings their changes to every shard, and `migration` finds those from before format 8. The crate `room`
//! reads the lists, and applies the copies.

mod copier;
mod migration;

use futures::future::join_all;
use roomkeeper_host::{Completion, Owned, Route, errors};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::{BlockCopy, Blocks, Command, Outcome};
use roomkeeper_types::ShardId;
use tokio::sync::oneshot;

use crate::rooms::Rooms;

impl Rooms {
    /// Stores copies of block lists in these shards. One shard's failure does not keep them from the others.
    ///
    /// # Errors
    /// `unavailable`: this node does not own one of the shards, or that shard takes no writes.
    pub async fn store_blocks(&self, shards: &[ShardId], copies: &[BlockCopy]) -> Result<(), Error> {
        let store = |shard: &ShardId| {
            let route = self.host.route(*shard);
            async move {
                let Route::Owned(owned) = route else { return Err(errors::no_owner()) };
                submit(&owned, Command::Blocks(Blocks::Store(copies.to_vec()))).await.map(drop)
            }
        };
        join_all(shards.iter().map(store)).await.into_iter().collect()
    }
}

async fn submit(owned: &Owned, command: Command) -> Result<Outcome, Error> {
    let (done, outcome) = oneshot::channel();
    owned.submit(command, Completion::new(move |result| drop(done.send(result)))).await;
    match outcome.await.map_err(|_| errors::no_owner())?.map_err(|error| errors::unsubmitted(&error))? {
        Outcome::Refused(refusal) if refusal != roomkeeper_room::Refusal::NotFound => {
            Err(Error::new(ErrorCode::Unavailable, refusal.to_string()))
        }
        outcome => Ok(outcome),
    }
}
