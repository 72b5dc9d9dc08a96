//! Which settings a running node takes from a configuration that it reads again.

use anyhow::Result;
use toml::Table;

use super::load::{get, set};
use super::settings::KEYS;
use super::shared::is_among;
use super::{Config, Origins};

/// Sections and keys that SIGHUP applies …
const RELOADED: [&str; 7] =
    ["auth.keys", "auth.issuer", "auth.audience", "files", "gateway", "quotas", "log.filter"];
/// … except these.
const FIXED: [&str; 8] = [
    "files.place",
    "files.credentials",
    "gateway.max_concurrent_lists",
    "gateway.max_concurrent_reads",
    "gateway.max_pipelined_publishes",
    "gateway.max_connections",
    "gateway.removed_app_grace",
    "gateway.write_stall",
];

/// The settings after a reload.
pub(crate) struct Reloaded {
    pub(crate) config: Config,
    pub(crate) origins: Origins,
    /// The keys that have a new value.
    pub(crate) changed: Vec<String>,
    /// The keys whose new value needs a restart.
    pub(crate) waiting: Vec<String>,
}

impl Config {
    /// This configuration, with the reloadable settings of `newer`.
    pub(crate) fn reloaded(&self, origins: &Origins, newer: (&Self, &Origins)) -> Result<Reloaded> {
        let (old, new) = ((Table::try_from(self)?, origins), (Table::try_from(newer.0)?, newer.1));
        let (mut table, mut origins, mut changed, mut waiting) =
            (Table::new(), Origins::new(), Vec::new(), Vec::new());
        for path in KEYS.iter().map(|key| &key.path) {
            let is_reloaded = is_among(path, &RELOADED) && !is_among(path, &FIXED);
            let (source, differing) = if is_reloaded { (&new, &mut changed) } else { (&old, &mut waiting) };
            if get(&old.0, path) != get(&new.0, path) {
                differing.push(path.clone());
            }
            if let Some(value) = get(&source.0, path) {
                set(&mut table, path, value.clone())?;
            }
            origins.extend(source.1.get(path).map(|origin| (path.clone(), *origin)));
        }
        Ok(Reloaded { config: table.try_into()?, origins, changed, waiting })
    }
}

#[cfg(test)]
mod tests {
    use crate::config::load_with_origins;

    #[test]
    fn reload_takes_limits_and_leaves_what_needs_a_restart() {
        let load = |flags: &[(&'static str, &str)]| {
            load_with_origins(
                None,
                [],
                flags.iter().map(|(key, value)| (*key, (*value).to_owned())).collect(),
            )
            .unwrap()
        };
        let (zone, rate) = (("zone", "a"), ("gateway.rates.messages_per_room", "5"));
        let (old, origins) = load(&[zone, ("gateway.room_defaults.retain", "1h")]);
        let (new, new_origins) = load(&[rate, ("gateway.max_connections", "7")]);
        let reloaded = old.reloaded(&origins, (&new, &new_origins)).unwrap();
        assert_eq!((reloaded.config, reloaded.origins), load(&[zone, rate]));
        assert_eq!(reloaded.changed, ["gateway.room_defaults.retain", rate.0]);
        assert_eq!(reloaded.waiting, ["zone", "gateway.max_connections"]);
    }
}
