//! Reads the configuration again on SIGHUP, and applies the settings that can change while the node runs.

use std::sync::Arc;

use anyhow::{Result, ensure};
use roomkeeper_cluster::Node;
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_monitoring::Log;
use roomkeeper_monitoring::doctor::Monitor;
use roomkeeper_owner::Rooms;
use tokio::signal::unix::Signal;

use super::ServeArgs;
use crate::config::{Config, Origins, Reloaded};
use crate::settings;
use crate::token_keys::{Configured, Follower};

/// The parts of a node that take new settings.
pub(super) struct Reloader {
    pub(super) args: ServeArgs,
    /// What the node uses now.
    pub(super) current: (Config, Origins),
    pub(super) log: Log,
    pub(super) node: Node,
    pub(super) rooms: Arc<Rooms>,
    pub(super) key_follower: Arc<Follower>,
    pub(super) reconfigure_gateway: Box<dyn Fn(GatewayConfig) + Send + Sync>,
    pub(super) monitor: Arc<Monitor>,
}

impl Reloader {
    /// Reloads at each signal.
    pub(super) async fn run(mut self, mut hangup: Signal) {
        while hangup.recv().await.is_some() {
            // It reads files.
            let trouble = match tokio::task::block_in_place(|| self.reload()) {
                Ok(waiting) if waiting.is_empty() => None,
                Ok(waiting) => Some(format!("restart the node to apply {}", waiting.join(", "))),
                Err(error) => Some(format!(
                    "the configuration was not reloaded, and the former settings stay: {error:#}"
                )),
            };
            trouble.iter().for_each(|trouble| tracing::warn!("{trouble}"));
            self.monitor.set_reload_trouble(trouble);
        }
    }

    /// Applies all reloadable settings, or none. Returns the changed settings that need a restart.
    fn reload(&mut self) -> Result<Vec<String>> {
        let (read, origins) = self.args.config()?;
        read.validate()?;
        read.check_log_levels()?;
        let Reloaded { config, origins, changed, waiting } =
            self.current.0.reloaded(&self.current.1, (&read, &origins))?;
        let (quotas, filter, tokens) =
            (config.validate()?.tuning.quotas, config.log_filter()?, config.auth.load()?);
        ensure!(
            tokens.is_some() == self.rooms.access().looks_at_tokens(),
            "auth.keys: adding the first key or removing the last one needs a restart"
        );
        // The follower describes the node, and must be able to.
        settings::describe(&config, &origins)?;

        (self.reconfigure_gateway)(config.gateway_with_files());
        self.node.set_quotas(quotas);
        self.log.set_filter(filter);
        self.key_follower.configure(Configured {
            config: config.clone(),
            origins: origins.clone(),
            verifier: tokens,
        });
        tracing::info!(changed = changed.join(", "), "reloaded the configuration and the token keys");
        self.current = (config, origins);
        Ok(waiting)
    }
}
