//! Sends signals. They are not stored, so they bypass the shard's log.

use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_fair::Rate;
use roomkeeper_host::errors;
use roomkeeper_host::metrics::Limit;
use roomkeeper_protocol::{Error, Push, Signal, SignalPush};
use roomkeeper_room::Act;

use super::LocalRoom;

impl LocalRoom {
    /// Sends a signal to the room's subscribers, including the sender. At most once: clients that are away or lag
    /// miss it.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, `recreated`; `unavailable` where this node does not own the room any more.
    pub(crate) async fn signal(&self, identity: &Identity, signal: Signal) -> Result<(), Error> {
        // Without a quorum, as signals are delivered at most once anyway.
        let life = self.permitted_in(&self.owned.view(), identity, Act::Write, signal.room.life).await?;
        if !self.owned.is_current() {
            return Err(errors::ownership_lost());
        }
        let budget = Rate::new(self.rooms.config().rates.signal_deliveries_per_room);
        if budget.is_some_and(|budget| !self.rooms.hub.admit_signal(life, budget)) {
            self.rooms.metrics.limited(Limit::RoomSignals);
            return Ok(());
        }
        let push = Push::Signal(SignalPush {
            room: self.name.clone(),
            from: identity.user().clone(),
            data: signal.data,
        });
        self.rooms.hub.tell(life, SharedPush::new(push));
        Ok(())
    }
}
