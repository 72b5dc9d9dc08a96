//! A node's settings and its report for `doctor`, as the program describes them. This crate does not read them.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use roomkeeper_room::Quotas;
use roomkeeper_types::NodeId;

use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};

const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// See [`Node::describe`].
pub struct Description {
    /// JSON for operators, without secrets.
    pub settings: Bytes,
    /// What a machine receives with a [join line](crate::JoinLine). It may contain secrets.
    pub shared: String,
}

/// Answers [`Node::reports_of_all`].
pub trait Reporter: Send + Sync {
    /// This node's report. It must take well under two seconds.
    fn report(&self) -> BoxFuture<'_, Bytes>;
}

impl Shared {
    /// Answers [`Request::Settings`] or [`Request::Report`].
    pub(crate) async fn describe(&self, request: &Request) -> Answer {
        let json = match (request, self.reporter.get().and_then(Weak::upgrade)) {
            (Request::Report, Some(reporter)) => Some(reporter.report().await),
            (Request::Report, None) => None,
            _ => self.description.read().as_ref().map(|description| description.settings.clone()),
        };
        json.map_or_else(|| Answer::Later("it is starting".to_owned()), Answer::Events)
    }
}

impl Node {
    /// Sets or replaces the description. Until then the node accepts no join line.
    pub fn describe(&self, description: Description) {
        *self.shared.description.write() = Some(Arc::new(description));
    }

    /// Replaces the quotas for the shards that this node owns.
    pub fn set_quotas(&self, quotas: Quotas) {
        *self.shared.write_path.quotas.write() = quotas;
    }

    /// Answers with this reporter while it lives. Only the first call counts.
    pub fn serve_reports(&self, reporter: Weak<dyn Reporter>) {
        self.shared.reporter.get_or_init(|| reporter);
    }

    /// Each node's [`Description::settings`], or why they are unknown. Takes two seconds at most.
    pub async fn settings_of_all(&self) -> Vec<(NodeId, Result<Bytes, String>)> {
        self.ask_all(&Request::Settings).await
    }

    /// Each node's [`Reporter::report`], or why it is unknown. Takes two seconds at most.
    pub async fn reports_of_all(&self) -> Vec<(NodeId, Result<Bytes, String>)> {
        self.ask_all(&Request::Report).await
    }

    async fn ask_all(&self, request: &Request) -> Vec<(NodeId, Result<Bytes, String>)> {
        let shared = &self.shared;
        let ask = async |node: NodeId| {
            let answer = if node == shared.identity.node {
                shared.describe(request).await
            } else if !shared.pings.is_alive(node) {
                return Err("it is silent".to_owned());
            } else {
                let asked = shared.consensus.ask(node, request.encode(), ASK_TIMEOUT).await;
                Answer::decode(&asked.map_err(|error| error.to_string())?)
                    .map_err(|error| error.to_string())?
            };
            match answer {
                Answer::Events(json) => Ok(json),
                Answer::Later(why) => Err(why),
                _ => Err("it sent an unexpected answer".to_owned()),
            }
        };
        let nodes: Vec<NodeId> = self.map().nodes.iter().map(|entry| entry.node).collect();
        let answers = join_all(nodes.iter().copied().map(ask)).await;
        nodes.into_iter().zip(answers).collect()
    }
}
