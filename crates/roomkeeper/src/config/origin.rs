//! A node's settings as operators see them: each value with its origin, and no secret.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::Config;
use super::load::get;
use super::settings::KEYS;

/// Where a value came from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Origin {
    #[default]
    Default,
    File,
    Environment,
    Flag,
}

/// The origin of each setting that was given, by its path.
pub(crate) type Origins = BTreeMap<String, Origin>;

/// One setting of a running node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Shown {
    pub(crate) key: String,
    /// `None`: unset.
    pub(crate) value: Option<Value>,
    pub(crate) origin: Origin,
}

impl Config {
    /// All settings. The `auth` section names only the places of its secrets.
    pub(crate) fn show(&self, origins: &Origins) -> Result<Vec<Shown>, toml::ser::Error> {
        let table = Table::try_from(self)?;
        let show = |key: &str| {
            // A URL may have a password.
            let is_secret =
                key.ends_with("secret") || ["outbound.proxy", "centrifuge.api_key"].contains(&key);
            let hide = |value: &Value| if is_secret { "(hidden)".into() } else { value.clone() };
            let origin = origins.get(key).copied().unwrap_or_default();
            Shown { key: key.to_owned(), value: get(&table, key).map(hide), origin }
        };
        Ok(KEYS.iter().map(|key| show(&key.path)).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::config::load_with_origins;

    #[test]
    fn each_value_has_the_origin_that_won_and_secrets_are_hidden() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "zone = 'file'\nweight = 2\nconsole = false\n[cluster]\nsecret = 'canary'\n").unwrap();
        let variables = ["ZONE", "WEIGHT"].map(|name| (format!("ROOMKEEPER_{name}"), "3".to_owned()));
        let flags = vec![("zone", "flag".to_owned())];
        let (config, origins) = load_with_origins(Some(file.path()), variables, flags).unwrap();
        let shown = config.show(&origins).unwrap();
        for (key, value, origin) in [
            ("zone", Some("flag".into()), Origin::Flag),
            ("weight", Some(3.into()), Origin::Environment),
            ("console", Some(false.into()), Origin::File),
            ("cluster.secret", Some("(hidden)".into()), Origin::File),
            ("cluster.replicas", Some(3.into()), Origin::Default),
            ("tls.ca", None, Origin::Default),
        ] {
            assert!(shown.contains(&Shown { key: key.to_owned(), value, origin }), "{key}");
        }
    }
}
