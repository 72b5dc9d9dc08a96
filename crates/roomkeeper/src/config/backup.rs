//! The section `[backup]`.

use std::num::NonZeroUsize;
use std::path::absolute;
use std::time::Duration;

use roomkeeper_backup::{Place, Schedule};

use super::{Config, ConfigError};
use crate::cli::backups::{open, place};

impl Config {
    /// The schedule of backups, if there is one. Reads its key, and creates its folder.
    pub(crate) fn schedule(&self) -> Result<Option<Schedule>, ConfigError> {
        let Some((place, keep)) = self.validate_backup()? else { return Ok(None) };
        let repository = open(&place, self.backup.key_file.as_deref(), true);
        let repository = repository.map_err(|error| ConfigError(format!("backup: {error}")))?;
        Ok(Some(Schedule { repository, every: self.backup.every.into(), keep }))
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
