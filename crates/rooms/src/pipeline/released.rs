//! Relayed joins in a cluster that does not have format 5 yet, at both ends.
//!
//! Such a join can become two at the owner. The client's own has no credit, so the owner checks it and counts the member, but sends no
//! messages. Those come through the node's [mirror of that owner](crate::mirrors::released), which joins too. On a link, so do signals and
//! presence; before format 4, they come over each client's channel.

use std::sync::Arc;

use roomkeeper_protocol::{Error, From, Join, JoinOk};
use roomkeeper_relay::Carrier;

use super::joins::{Begun, Joining, Served};
use super::remote::{RemoteUpstream, Service};
use crate::client::{Client, Outgoing, Responder};
use crate::mirrors::Reading;
use crate::subscription::{DeliveredFrom, Opened, Source, Subscription};

/// At the owner: serves such a join of a relaying node.
pub(super) async fn serve(
    opened: Opened,
    relay: &Client,
    join: &Join,
) -> Result<(JoinOk, Subscription), Error> {
    // A node joins for a client without credit, and for its mirror without a limit.
    if join.credit.is_some() {
        let (ok, member) = opened.serve_client(&relay.identity(), relay.member(), join).await?;
        return Ok((ok, if relay.is_linked { member.silenced() } else { member }));
    }
    let ok = opened.reply();
    let mirror = opened.serve_mirror(ok.from);
    Ok((ok, if relay.is_linked { mirror } else { mirror.without_events() }))
}

impl RemoteUpstream {
    /// At the client's node: joins as a member, and serves the client from the mirror.
    pub(super) async fn join_released(
        &mut self,
        join: &Join,
        past: Option<DeliveredFrom>,
        responder: Responder,
    ) -> Joining<Begun> {
        let carrier = self.relay.channel.carrier();
        let service = match carrier {
            Carrier::Link => Service::Nothing,
            Carrier::Released => Service::Events,
        };
        let client = self.client.clone();
        // Read first: if the owner sees a token that needs no grant, the subscription must know that.
        let identity = client.identity();
        let as_member = Join { credit: Some(0), ..join.clone() };
        let Some((ok, unanswered)) = self.relay_join(as_member, service, responder).await? else {
            return Ok(None);
        };
        let recipient = client.new_recipient();
        let waiter = recipient.waiter();
        let (followed, subscriber) =
            client.rooms.mirrors.released.follow(&self.owner, carrier, &ok.room, ok.life, &waiter);
        subscriber.reached(ok.next);
        let followed = Arc::new(followed);
        self.messages_lost = Some(followed.lost().clone());
        let to = match join.from {
            From::Range(_, to) => Some(to),
            _ => None,
        };
        let source = Source::Released(followed.clone(), Reading::default());
        let subscription = Subscription::new(recipient.id, subscriber, waiter, source, (&ok, to), &identity)
            .with_choices(join)
            .with_past(past);
        let begun = Begun::new(&ok, Served::Upstream);
        let Some(responder) = unanswered else {
            client.send(Outgoing::Subscribe(Box::new(subscription)));
            return Ok(Some(begun));
        };
        // So that the client misses no event that is sent after the reply.
        tokio::select! {
            biased;
            () = followed.established() => {}
            () = self.lost() => return Err(responder),
        }
        let subscription = subscription.with_mirrored_events(&recipient, client.member(), join, &ok);
        client.subscribe(responder, ok, subscription);
        Ok(Some(begun))
    }
}
