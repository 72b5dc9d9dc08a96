//! Rejects the certificates of removed nodes, and renews this node's certificate before it expires.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use roomkeeper_meta::{CertificateOrder, MetaReply};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_tls::KeyId;
use roomkeeper_types::Timestamp;
use tokio::time::Instant;

use crate::backoff::PATIENT_BACKOFF;
use crate::node::Shared;

/// How often this node checks whether its certificate has another key.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest and longest pause between two checks for renewal, and between two attempts: a twentieth of the time that is
/// left.
const RENEW_AGAIN_MIN: Duration = Duration::from_secs(60);
const RENEW_AGAIN_MAX: Duration = Duration::from_secs(3600);

/// A time as meta has it.
pub(crate) fn timestamp(time: SystemTime) -> Timestamp {
    let millis = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    Timestamp(u64::try_from(millis).unwrap_or(u64::MAX))
}

/// Tells meta which key this node's certificate has, whenever it is renewed.
pub(crate) async fn show_key(shared: Arc<Shared>) {
    let Some(certificate) = &shared.connections.credentials().certificate else { return };
    let node = shared.identity.node;
    let mut backoff = PATIENT_BACKOFF;
    loop {
        let (KeyId(key), until) = (certificate.key(), timestamp(certificate.expires()));
        if shared.published.certificates.borrow().has(node, key, until) {
            backoff.reset();
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        let at = shared.pings.clock().now();
        let order = CertificateOrder::Show { node, key, until, at };
        match shared.apps.certify(order, Instant::now() + shared.tuning.answer_timeout).await {
            Ok(MetaReply::Done) => {
                let reason =
                    "the cluster knows this node's certificate, and refuses it once the node is removed";
                let event = Event::new(EventKind::Membership, reason);
                shared.events.record(Event { to: Some(node), ..event });
            }
            other => tracing::debug!(?other, "meta does not know this node's certificate yet"),
        }
        // Until it comes back from meta.
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

/// Renews this node's certificate when a third of its life is left, if a node has the key of its authority.
pub(crate) async fn renew_in_time(shared: Arc<Shared>) {
    let Some(own) = &shared.connections.credentials().certificate else { return };
    let mut known = shared.published.certificates.subscribe();
    let mut told = None;
    loop {
        if own.is_due()
            && known.wait_for(|known| known.has_shown(own.key().0, timestamp(own.expires()))).await.is_ok()
        {
            let failure = shared.renew_own(own).await.err();
            if let Some(why) = failure.as_ref().filter(|why| Some(*why) != told.as_ref()) {
                let reason = format!("this node's certificate cannot be renewed (will retry): {why}");
                let event = Event::new(EventKind::Membership, reason);
                shared.events.record(Event { to: Some(shared.identity.node), ..event });
            }
            told = failure;
        }
        // Nodes that got theirs together do not ask together.
        let pause = (own.left() / 20).clamp(RENEW_AGAIN_MIN, RENEW_AGAIN_MAX);
        tokio::time::sleep(pause.mul_f64(rand::random_range(0.5..=1.0))).await;
    }
}

/// Refuses the certificates of nodes that were removed, and closes the connections on which one was shown.
pub(crate) async fn refuse_removed(shared: Arc<Shared>) {
    let (mut states, mut certificates) = (shared.meta.states(), shared.published.certificates.subscribe());
    let mut refused = BTreeMap::new();
    loop {
        let (state, known) = (states.borrow_and_update().clone(), certificates.borrow_and_update().clone());
        let removed = known.of_removed(&state);
        if removed != refused {
            refused.clone_from(&removed);
            let named = removed.into_iter().map(|(key, node)| (KeyId(key), node.to_string()));
            shared.connections.refuse(named.collect());
        }
        tokio::select! {
            changed = states.changed() => if changed.is_err() { return },
            changed = certificates.changed() => if changed.is_err() { return },
        }
    }
}
