//! The way from a translated request to the rooms.

use roomkeeper_protocol::{Command, Error, Reply, RoomRef};
use roomkeeper_types::{Life, Lineage, RoomName};

/// Runs commands as one client.
pub trait Runner: Sync {
    /// Runs a command. A successful reply is of the command's kind.
    fn run(&self, command: Command) -> impl Future<Output = Result<Reply, Error>> + Send;

    /// Runs commands side by side. The replies are in their order.
    fn run_all(&self, commands: Vec<Command>) -> impl Future<Output = Result<Vec<Reply>, Error>> + Send;

    /// The epoch of the positions that have this history.
    fn epoch(&self, lineage: &Lineage) -> String;
}

/// The life that has a room's name now.
pub(crate) async fn life(runner: &impl Runner, room: &RoomName) -> Result<Life, Error> {
    match runner.run(Command::Life(RoomRef { room: Some(room.clone()), life: None })).await? {
        Reply::Life(life) => Ok(life),
        other => unreachable!("life is answered by {:?}", other.kind()),
    }
}
