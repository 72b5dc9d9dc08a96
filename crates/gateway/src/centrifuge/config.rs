//! The settings of Centrifuge's protocol.

use std::sync::Arc;

use roomkeeper_auth::{Actions, CentrifugoTokens};
use roomkeeper_types::Token;

use super::subscribing::Subscribing;
use crate::edge::Edge;

/// The section `centrifuge` of the settings, which explains the fields.
#[derive(Debug, Clone, Default)]
pub struct CentrifugeConfig {
    /// `key`, `scopes`, `visitor_scopes` and `require_exp`.
    pub tokens: CentrifugoTokens,
    /// Actions that a token for a channel allows besides subscribing.
    pub subscriber_actions: Actions,
    /// Whether all subscribers get joins and leaves.
    pub join_leave: bool,
    /// Whether each user is subscribed to `#USER`.
    pub personal_channel: bool,
    /// The key of the HTTP API, which is off without one.
    pub api_key: Option<Token>,
}

/// The state of the protocol's routes.
pub(crate) struct Centrifuge {
    pub(crate) edge: Arc<Edge>,
    pub(crate) config: CentrifugeConfig,
    pub(crate) subscribing: Subscribing,
}
