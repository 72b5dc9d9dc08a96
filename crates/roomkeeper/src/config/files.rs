//! The section `[files]`.

use std::time::Duration;

use roomkeeper_files::{FixedSettings, PlaceSetting};
use roomkeeper_host::config::{FileSettings, GatewayConfig};
use roomkeeper_objects::S3Place;

use super::values::Size;
use super::{Config, ConfigError};
use crate::files::open_place;

/// The value of `files.place` with which a cluster forgets its place.
const EMBEDDED: &str = "embedded";

impl Config {
    /// What rooms use of the sections `gateway` and `files`.
    pub(crate) fn gateway_with_files(&self) -> GatewayConfig {
        GatewayConfig { files: self.file_settings(), ..self.gateway.clone() }
    }

    /// Opens `files.place`, and sends no request.
    pub(crate) fn place_setting(&self) -> Result<PlaceSetting, ConfigError> {
        let credentials = self.files.credentials;
        let open = move |place: &str| open_place(place, credentials, "files.credentials");
        if self.files.place.is_none() {
            return Ok(PlaceSetting::Unset(Box::new(open)));
        }
        let store = self.file_place()?.map(|place| open(&place.to_string())).transpose();
        store.map(PlaceSetting::Set).map_err(|error| ConfigError(format!("files.place = {error}")))
    }

    pub(crate) fn fixed_file_settings(&self) -> FixedSettings {
        let keep = u32::try_from(self.backup.keep).unwrap_or(u32::MAX);
        let backups_kept = self.backup.place.is_some().then(|| self.backup.every.0.saturating_mul(keep));
        FixedSettings { backups_kept }
    }

    pub(super) fn validate_files(&self) -> Result<(), ConfigError> {
        let is_in_s3 = self.file_place()?.is_some();
        let settings = self.file_settings();
        let largest = FileSettings { max_bytes: Some(u64::MAX), ..settings }.file_bytes(is_in_s3);
        if settings.max_bytes.is_some_and(|bytes| !(1..=largest).contains(&bytes)) {
            let remedy = if is_in_s3 { "" } else { "; larger files need files.place" };
            return Err(ConfigError(format!(
                "files.max_bytes: expected 1 byte to {}{remedy}",
                Size(largest)
            )));
        }
        for (key, time) in [("keep_removed", settings.keep_removed), ("sweep_every", settings.sweep_every)] {
            if time < Duration::from_secs(1) {
                return Err(ConfigError(format!("files.{key}: expected 1s or more")));
            }
        }
        Ok(())
    }

    fn file_settings(&self) -> FileSettings {
        FileSettings {
            max_bytes: self.files.max_bytes.map(u64::from),
            shard_max_bytes: self.files.shard_max_bytes.into(),
            keep_removed: self.files.keep_removed.into(),
            sweep_every: self.files.sweep_every.into(),
        }
    }

    fn file_place(&self) -> Result<Option<S3Place>, ConfigError> {
        let Some(text) = self.files.place.as_deref().filter(|text| *text != EMBEDDED) else {
            return Ok(None);
        };
        let place = S3Place::parse(text, "expected s3://BUCKET/PREFIX, or embedded");
        place.map(Some).map_err(|why| ConfigError(format!("files.place = \"{text}\": {why}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Origins, load_with_origins, should_be_equal};

    const PLACE: (&str, &str) = ("files.place", "s3://bucket/chat");

    fn load(flags: &[(&'static str, &str)]) -> (Config, Origins) {
        let flags = flags.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
        load_with_origins(None, [], flags).unwrap()
    }

    #[test]
    fn impossible_values_are_refused_by_name() {
        for (key, value, expected) in [
            ("files.place", "/var/files", "expected s3://BUCKET/PREFIX"),
            ("files.max_bytes", "0", "1 byte to 625MiB"),
            ("files.max_bytes", "1GiB", "need files.place"),
            ("files.keep_removed", "0s", "1s or more"),
            ("files.sweep_every", "0s", "1s or more"),
        ] {
            let error = load(&[(key, value)]).0.validate().unwrap_err().to_string();
            assert!(error.starts_with(key) && error.contains(expected), "{error}");
        }
        assert!(load(&[PLACE, ("files.max_bytes", "1GiB")]).0.validate().is_ok());
    }

    #[test]
    fn reload_passes_limits_to_rooms_but_keeps_the_place() {
        let (old, origins) = load(&[]);
        let (new, new_origins) =
            load(&[PLACE, ("files.credentials", "web-identity"), ("files.max_bytes", "1KiB")]);
        let reloaded = old.reloaded(&origins, (&new, &new_origins)).unwrap();
        assert_eq!(reloaded.waiting, ["files.place", "files.credentials"]);
        let expected = FileSettings { max_bytes: Some(1_024), ..FileSettings::default() };
        assert_eq!(reloaded.config.gateway_with_files().files, expected);
    }

    #[test]
    fn nodes_need_the_same_limits_but_only_one_needs_the_place() {
        assert_eq!(
            ["files.max_bytes", "files.place", "files.credentials"].map(should_be_equal),
            [true, false, false]
        );
    }
}
