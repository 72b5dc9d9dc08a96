//! The section `[backup]`.

use std::num::NonZeroUsize;
use std::path::absolute;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_backup::{Error, Key, Place, Schedule};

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
        // This fails the schedule and not the start, so that an upgrade takes no node down.
        let refusal = self.check_backup_encryption().err().map(|ConfigError(why)| why);
        let open = Arc::new(move || match &refusal {
            Some(why) => Err(Error::Input(why.clone())),
            None => open(&place, key_file.as_deref(), credentials, true),
        });
        Ok(Some(Schedule { open, every: self.backup.every.into(), keep }))
    }

    /// Refuses a schedule to S3 without a key, unless the operator has declined one.
    pub(crate) fn check_backup_encryption(&self) -> Result<(), ConfigError> {
        let is_in_s3 = matches!(self.validate_backup()?, Some((Place::S3(_), _)));
        if is_in_s3 && self.backup.key_file.is_none() && !self.backup.allow_unencrypted {
            let why = "backups to S3 need a key: set backup.key_file (init --backup-key-file), or decline with \
                       backup.allow_unencrypted = true (init --no-encryption)";
            return Err(ConfigError(why.to_owned()));
        }
        Ok(())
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

#[cfg(test)]
mod tests {
    use crate::config::load;

    #[test]
    fn schedule_to_s3_without_a_key_starts_but_opens_no_place() {
        let config = load(None, [], vec![("backup.place", "s3://bucket".to_owned())]).unwrap();
        let opened = (config.schedule().unwrap().unwrap().open)();
        assert!(opened.is_err_and(|error| error.to_string().contains("need a key")));
    }
}
