//! The records that say where a cluster's files are in S3. Backups carry them, so they hold no credentials.
//!
//! ```text
//! place     `s3://BUCKET/PREFIX`
//! former    the ids of the clusters that this one was restored from, newest first
//! shards    the fewest shards that any of them had, once a restore has added shards
//! ```

use bytes::Bytes;
use roomkeeper_consensus::versioned;
use roomkeeper_rows::{RowsError, Write};
use roomkeeper_types::{ClusterId, ShardCount};
use serde::de::DeserializeOwned;

use crate::records::{self, RecordTable, Records};

/// The table of these records.
pub const TABLE: RecordTable = RecordTable::FilePlace;
/// The key of the place.
pub const KEY: &str = "place";
const FORMER_KEY: &str = "former";
const SHARDS_KEY: &str = "shards";
const VERSION: u8 = 1;

/// The record for a place.
#[must_use]
pub fn encode(place: &str) -> Bytes {
    versioned::encode(VERSION, &place.to_owned())
}

/// The cluster's place. `None`: it has recorded none.
///
/// # Errors
/// The record is unreadable.
pub fn read(records: &Records) -> Result<Option<String>, RowsError> {
    decode(records, KEY)
}

/// The clusters whose objects this one's files may name. Restores before format 6 recorded none.
///
/// # Errors
/// The record is unreadable.
pub fn former_clusters(records: &Records) -> Result<Vec<ClusterId>, RowsError> {
    Ok(decode::<Vec<ClusterId>>(records, FORMER_KEY)?.unwrap_or_default())
}

/// Adds the cluster of a backup to the former clusters in its restored rows. Keeps as many as can be adopted.
///
/// # Errors
/// The record is unreadable.
pub fn add_former(records: &Records, cluster: ClusterId) -> Result<Write, RowsError> {
    let mut clusters = former_clusters(records)?;
    clusters.insert(0, cluster);
    clusters.truncate(RecordTable::Files.records_max());
    Ok(records::write(TABLE, FORMER_KEY, Some(&versioned::encode(VERSION, &clusters))))
}

/// The number of shards before the first restore that added any. It divides that of every former cluster. `None`: it has never changed.
///
/// # Errors
/// The record is unreadable.
pub fn original_shards(records: &Records) -> Result<Option<ShardCount>, RowsError> {
    decode(records, SHARDS_KEY)
}

/// Notes in restored rows that the restore adds shards to the `former` ones.
///
/// # Errors
/// The record is unreadable.
pub fn keep_original_shards(records: &Records, former: ShardCount) -> Result<Write, RowsError> {
    let original = original_shards(records)?.unwrap_or(former);
    Ok(records::write(TABLE, SHARDS_KEY, Some(&versioned::encode(VERSION, &original))))
}

fn decode<T: DeserializeOwned>(records: &Records, key: &str) -> Result<Option<T>, RowsError> {
    let Some(record) = records.get(&(TABLE, key.to_owned())) else { return Ok(None) };
    versioned::decode(VERSION, record).map(Some).map_err(|error| RowsError::Io(Box::new(error)))
}
