//! The token keys of a cluster: `auth.keys` of each node, as changed by the [`KeyRing`] in meta (decision 28).
//!
//! Nodes follow the ring and serve its admin routes. The commands that change it are in `setup/rotate.rs`.

mod follower;
mod freshness;
mod generation;
mod routes;
mod superseded;

use std::io::{self, ErrorKind};
use std::path::Path;

use anyhow::{Context, Result};
use roomkeeper_auth::{Fingerprint, KeyRing};
use roomkeeper_backup::OwnKeys;
use roomkeeper_datadir::TOKEN_KEYS;
use roomkeeper_monitoring::doctor::{Finding, Topic};
use roomkeeper_tls::{Authority, Issued, replace_files};

pub(crate) use self::follower::{Configured, Follower};
pub(crate) use self::generation::Generation;
pub(crate) use self::routes::{Listed, Listing, PATH, routes};
use crate::cli::{ConnectArgs, admin::AdminArgs, input};
use crate::config::Config;

/// Reads the copy of the ring in a data directory or a set-up folder. It is empty if there is none for this user.
pub(crate) fn read_copy(dir: &Path) -> Result<KeyRing> {
    let path = dir.join(TOKEN_KEYS);
    let context = || format!("cannot read {}", path.display());
    match roomkeeper_platform::text::read(&path) {
        Ok(text) => serde_json::from_str(&text).with_context(context),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            Ok(KeyRing::default())
        }
        Err(error) => Err(error).with_context(context),
    }
}

/// Writes the copy in a data directory. Blocks.
pub(crate) fn write_copy(data_dir: &Path, ring: &KeyRing) -> io::Result<()> {
    let text = serde_json::to_string_pretty(ring)?;
    replace_files(&[(&data_dir.join(TOKEN_KEYS), &text, 0o600)]).map_err(io::Error::other)
}

/// The ring as far as this machine knows it: from its node's data directory, and from the folder of the authority's key.
pub(crate) fn known_ring(config: &Config) -> Result<KeyRing> {
    let setup = config.cluster.authority_key.as_deref().and_then(Path::parent);
    let mut ring = KeyRing::default();
    for dir in setup.into_iter().chain([config.data_dir.as_path()]) {
        ring.merge(read_copy(dir)?.keys());
    }
    Ok(ring)
}

/// What a restore on this machine knows of token keys.
pub(crate) fn own_keys(config: &Config) -> Result<OwnKeys> {
    let configured = config.auth.configured_keys().into_iter();
    let mut fingerprints: Vec<Fingerprint> = configured.map(|key| key.fingerprint).collect();
    if let (Some(certificate), Some(key)) = (&config.cluster.ca, &config.cluster.authority_key) {
        let authority =
            Authority::read(&Issued { certificate: input::read(certificate)?, key: input::read(key)? })?;
        for generation in Generation::all() {
            fingerprints.push(generation.fingerprint(&authority)?);
        }
    }
    Ok(OwnKeys { fingerprints, ring: known_ring(config)? })
}

/// What `doctor` says about the keys.
pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Vec<Finding> {
    // The other requests of `doctor` report a cluster that does not answer.
    let Ok(listing) = admin.get::<Listing>(connect, PATH).await else { return Vec::new() };
    let describe = |listed: &Listed| {
        let id = &listed.key.id;
        let text = format!(
            "The token key {id} is not derived from the current authority. If you have changed the authority, anyone who has the \
             former ca.key can still sign tokens."
        );
        let advice = format!(
            "Run `sudo roomkeeper token rotate-key`, replace the tokens, and run `sudo roomkeeper token retire-key {id}`."
        );
        // A note, because the operator may have made this key.
        Finding::problem(Topic::Settings, &[], text, advice).into_note()
    };
    listing
        .keys
        .iter()
        .filter(|listed| listed.is_accepted && listed.is_of_other_authority)
        .map(describe)
        .collect()
}
