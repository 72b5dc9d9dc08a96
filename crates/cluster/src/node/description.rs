//! A node's settings, as the program describes them for operators and for machines that join. This crate does not read them.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roomkeeper_meta::Format;
use roomkeeper_types::NodeId;

use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};

const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// The first format whose nodes know [`Request::Settings`].
const SINCE: Format = Format(3);

/// See [`Node::describe`].
pub struct Description {
    /// JSON for operators, without secrets.
    pub settings: Bytes,
    /// What a machine receives with a [join line](crate::JoinLine). It may contain secrets.
    pub shared: String,
}

impl Shared {
    pub(crate) fn settings(&self) -> Answer {
        match self.description.get() {
            Some(description) => Answer::Events(description.settings.clone()),
            None => Answer::Later("it is starting".to_owned()),
        }
    }
}

impl Node {
    /// Sets the description, once. Until then the node accepts no join line.
    pub fn describe(&self, description: Description) {
        if self.shared.description.set(description).is_err() {
            tracing::error!("the node was described twice");
        }
    }

    /// Each node's [`Description::settings`], or why they are unknown. Takes two seconds at most.
    pub async fn settings_of_all(&self) -> Vec<(NodeId, Result<Bytes, String>)> {
        let shared = &self.shared;
        let ask = async |node: NodeId| {
            let answer = if node == shared.identity.node {
                shared.settings()
            } else if shared.meta.state().format() < SINCE {
                return Err("other nodes are asked only after `roomkeeper upgrade finish`".to_owned());
            } else if !shared.pings.is_alive(node) {
                return Err("it is silent".to_owned());
            } else {
                let asked = shared.consensus.ask(node, Request::Settings.encode(), ASK_TIMEOUT).await;
                Answer::decode(&asked.map_err(|error| error.to_string())?)
                    .map_err(|error| error.to_string())?
            };
            match answer {
                Answer::Events(settings) => Ok(settings),
                Answer::Later(why) => Err(why),
                _ => Err("it sent an unexpected answer".to_owned()),
            }
        };
        let nodes: Vec<NodeId> = self.map().nodes.iter().map(|entry| entry.node).collect();
        let answers = join_all(nodes.iter().copied().map(ask)).await;
        nodes.into_iter().zip(answers).collect()
    }
}
