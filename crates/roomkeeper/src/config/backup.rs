//! The section `[backup]`.

use std::num::NonZeroUsize;
use std::path::absolute;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_backup::{Key, Place, Schedule};

use super::{Config, ConfigError};
use crate::cli::backups::{open, place};

impl Config {
    /// The schedule of backups, if there is one. Checks only the key: a machine that has just joined may lack the credentials, and must
    /// still start.
    pub(crate) fn schedule(&self) -> Result<Option<Schedule>, ConfigError> {
        let Some((place, keep)) = self.validate_backup()? else { return Ok(None) };
        let key_file = self.backup.key_file.clone();
        key_file
            .as_deref()
            .map(Key::read)
            .transpose()
            .map_err(|error| ConfigError(format!("backup: {error}")))?;
        let credentials = self.backup.credentials;
        let open = Arc::new(move || open(&place, key_file.as_deref(), credentials, true));
        Ok(Some(Schedule { open, every: self.backup.every.into(), keep }))
    }

    pub(super) fn validate_backup(&self) -> Result<Option<(Place, NonZeroUsize)>, ConfigError> {
        let wrong = |message: &str| ConfigError(message.to_owned());
        let keep =
            NonZeroUsize::new(self.backup.keep).ok_or_else(|| wrong("backup.keep: expected 1 or more"))?;
        if self.backup.every.0 < Duration::from_secs(1) {
            return Err(wrong("backup.every: expected 1s or more; to turn backups off, unset backup.place"));
        }
        let Some(text) = &self.backup.place else { return Ok(None) };
        let place = place(text).map_err(|why| ConfigError(format!("backup.place = \"{text}\": {why}")))?;
        if let Place::Folder(folder) = &place
            && let (Ok(folder), Ok(data)) = (absolute(folder), absolute(&self.data_dir))
            && folder.starts_with(data)
        {
            return Err(wrong("backup.place is inside data_dir: choose a folder on another disk"));
        }
        Ok(Some((place, keep)))
    }
}
