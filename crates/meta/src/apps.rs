//! The apps that are deployed: whose versions there are, and their code. Pure: equal on every replica.
//!
//! Not a part of [`MetaState`](super::MetaState), whose row is written at each of its changes, also during failovers.
//! These rows are written only on a deploy:
//!
//! ```text
//! 02                            the list of versions
//! 03 │ version u64 │ app        the code that came with a version
//! ```
//!
//! A rollback adds a version that names earlier code. Without a version it goes further back each time, so that a second rollback
//! does not restore the broken code.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use roomkeeper_consensus::versioned::{self, DecodeError};
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_types::{AppCode, AppName, AppRelease, AppVersion, Apps, RemovedApps, Timestamp};
use serde::{Deserialize, Serialize};

use crate::command::{MetaReply, Refusal};

const LIST_KEY: &[u8] = &[0x02];
const CODE_TABLE: u8 = 0x03;
const LIST_VERSION: u8 = 1;
const CODE_VERSION: u8 = 1;

/// Bytes of one version's code. A log entry has room for twice that.
const CODE_MAX: u64 = 512 << 10;
/// Versions of an app that are kept, the present one included.
const VERSIONS_MAX: usize = 10;
/// Apps of a cluster that run.
const APPS_MAX: usize = 256;
/// Names of apps, including removed ones, whose last version number is kept.
const NAMES_MAX: usize = 4 * APPS_MAX;
/// Bytes of all code that is kept. Every node has it in memory.
const BYTES_MAX: u64 = 16 << 20;

/// When an app counts as removed whose name is only reserved: its first deploy failed.
pub const NEVER_RAN: Timestamp = Timestamp(0);

/// A requested change of an app. Idempotent: the second time changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppOrder {
    /// The app.
    pub app: AppName,
    /// The requested change.
    pub change: AppChange,
    /// Who wants it, and when: milliseconds since 1970.
    pub by: String,
    /// When it was requested, in milliseconds since 1970.
    pub at_ms: u64,
}

/// What is to run from now on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppChange {
    /// This code.
    Deploy(AppCode),
    /// The code of this version again. Version 0 reserves the name of an app that never ran, from format 3 on.
    Restore(AppVersion),
    /// Nothing. That is a version too, so that the next one has a higher number than rooms have seen.
    Remove,
}

/// One version of an app that was deployed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    /// Its number.
    pub version: AppVersion,
    /// The version that its code came with: an earlier one after a rollback. 0: the app was removed.
    pub code_of: AppVersion,
    /// Size of its code.
    pub bytes: u64,
    /// Who deployed it.
    pub by: String,
    /// When, in milliseconds since 1970.
    pub at_ms: u64,
}

impl Deployment {
    /// Whether the app runs no code from this version on.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        self.code_of == AppVersion::default()
    }

    /// Whether it only reserves the name. An app has no other version then.
    pub fn is_reservation(&self) -> bool {
        self.version == AppVersion::default()
    }
}

/// Why an app stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's comment covers its fields")]
pub enum AppRefusal {
    /// More than [`CODE_MAX`].
    #[error("{app} has {bytes} bytes of code, and may have {max}: import less, or minify what you bundle", max = CODE_MAX)]
    TooLarge { app: AppName, bytes: u64 },
    /// More than [`BYTES_MAX`] in all, without any older version.
    #[error("all apps together would have {bytes} bytes of code, and may have {max}: make them smaller", max = BYTES_MAX)]
    AllTooLarge { bytes: u64 },
    /// More than [`APPS_MAX`].
    #[error(
        "there are {max} apps, which is the most that a cluster runs, or {names} with those that were removed",
        max = APPS_MAX,
        names = NAMES_MAX
    )]
    TooMany,
    /// An app that was never deployed.
    #[error("there is no app {0}: `roomkeeper app list` lists the deployed apps")]
    UnknownApp(AppName),
    /// A version that is not kept, or never was.
    #[error("{app} has no {version}, only {}", list(.kept))]
    UnknownVersion { app: AppName, version: AppVersion, kept: Vec<AppVersion> },
    /// Sent only by a leader of format 2, which asks every node before the first deployment.
    #[error("{0}")]
    OldNode(String),
}

fn list(versions: &[AppVersion]) -> String {
    versions.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// All that is deployed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deployments {
    /// Of each app, oldest first; the last one runs. None is empty.
    pub versions: BTreeMap<AppName, Vec<Deployment>>,
    /// By the version that each came with.
    code: BTreeMap<(AppName, AppVersion), Arc<AppCode>>,
}

impl Deployments {
    /// What the rows hold.
    pub fn read<R: Rows>(rows: &R) -> Result<Self, RowsError> {
        let unreadable = |error: DecodeError| RowsError::Io(Box::new(error));
        let Some(row) = rows.get(LIST_KEY)? else { return Ok(Self::default()) };
        let versions: BTreeMap<AppName, Vec<Deployment>> =
            versioned::decode(LIST_VERSION, &row).map_err(unreadable)?;
        let mut code = BTreeMap::new();
        for (app, deployment) in all(&versions).filter(|(_, deployment)| !deployment.is_removal()) {
            let key = (app.clone(), deployment.code_of);
            let row_key = code_key(&key);
            if let Entry::Vacant(entry) = code.entry(key) {
                let row = rows.get(&row_key)?;
                let row = row.ok_or_else(|| RowsError::corrupt(&row_key, "an app's code is missing"))?;
                entry.insert(Arc::new(versioned::decode(CODE_VERSION, &row).map_err(unreadable)?));
            }
        }
        Ok(Self { versions, code })
    }

    /// What makes the rows of `before` those of this.
    pub(crate) fn writes_since(&self, before: &Self) -> Vec<Write> {
        if self == before {
            return Vec::new();
        }
        let added = self.code.iter().filter(|(key, _)| !before.code.contains_key(key));
        let removed = before.code.keys().filter(|key| !self.code.contains_key(key));
        let list = Write::Put(Bytes::from_static(LIST_KEY), versioned::encode(LIST_VERSION, &self.versions));
        added
            .map(|(key, code)| Write::Put(code_key(key), versioned::encode(CODE_VERSION, &**code)))
            .chain(removed.map(|key| Write::Delete(code_key(key))))
            .chain([list])
            .collect()
    }

    /// The apps as they run.
    pub fn latest(&self) -> Apps {
        let release = |(app, versions): (&AppName, &Vec<Deployment>)| {
            let last = versions.last()?;
            let code = self.code.get(&(app.clone(), last.code_of))?.clone();
            Some((app.clone(), AppRelease { version: last.version, code }))
        };
        self.versions.iter().filter_map(release).collect()
    }

    /// The apps that run no more.
    pub fn removed(&self) -> RemovedApps {
        let last = self.versions.iter().filter_map(|(app, versions)| Some((app, versions.last()?)));
        let removed = last.filter(|(_, last)| last.is_removal());
        let since = |last: &Deployment| if last.is_reservation() { NEVER_RAN } else { Timestamp(last.at_ms) };
        removed.map(|(app, last)| (app.clone(), since(last))).collect()
    }

    /// Carries out an order. What is refused changes nothing.
    pub fn apply(&mut self, order: AppOrder) -> MetaReply {
        match self.change(order) {
            Ok(version) => MetaReply::Deployed(version),
            Err(refusal) => MetaReply::Refused(Refusal::App(refusal)),
        }
    }

    fn change(&mut self, AppOrder { app, change, by, at_ms }: AppOrder) -> Result<AppVersion, AppRefusal> {
        let kept = self.versions.get(&app).map_or(&[][..], Vec::as_slice);
        let last = kept.last();
        let version = AppVersion(last.map_or(1, |last| last.version.0 + 1));
        let (code_of, bytes) = match change {
            AppChange::Deploy(code) => {
                if let Some(last) = last
                    && self.code.get(&(app.clone(), last.code_of)).is_some_and(|known| **known == code)
                {
                    return Ok(last.version);
                }
                let bytes = versioned::encode(CODE_VERSION, &code).len() as u64;
                self.check(&app, bytes)?;
                self.code.insert((app.clone(), version), Arc::new(code));
                (version, bytes)
            }
            AppChange::Restore(AppVersion(0)) if last.is_none_or(Deployment::is_reservation) => {
                self.check(&app, 0)?;
                let version = AppVersion::default();
                self.versions
                    .entry(app)
                    .or_insert_with(|| vec![Deployment { version, code_of: version, bytes: 0, by, at_ms }]);
                return Ok(version);
            }
            AppChange::Remove if last.is_some_and(Deployment::is_reservation) => {
                self.versions.remove(&app);
                return Ok(AppVersion::default());
            }
            AppChange::Restore(wanted) => {
                let last = last
                    .filter(|last| !last.is_reservation())
                    .ok_or_else(|| AppRefusal::UnknownApp(app.clone()))?;
                let kept = || kept.iter().filter(|kept| !kept.is_removal());
                let Some(found) = kept().find(|kept| kept.version == wanted) else {
                    let kept = kept().map(|kept| kept.version).collect();
                    return Err(AppRefusal::UnknownVersion { app, version: wanted, kept });
                };
                if found.code_of == last.code_of {
                    return Ok(last.version);
                }
                (found.code_of, found.bytes)
            }
            AppChange::Remove => {
                let last = last.ok_or_else(|| AppRefusal::UnknownApp(app.clone()))?;
                if last.is_removal() {
                    return Ok(last.version);
                }
                (AppVersion::default(), 0)
            }
        };
        let versions = self.versions.entry(app).or_default();
        versions.retain(|kept| !kept.is_reservation());
        versions.push(Deployment { version, code_of, bytes, by, at_ms });
        if versions.len() > VERSIONS_MAX {
            versions.remove(0);
        }
        self.forget_code();
        self.make_room();
        Ok(version)
    }

    /// Whether an app may have code of this size.
    fn check(&self, app: &AppName, bytes: u64) -> Result<(), AppRefusal> {
        if bytes > CODE_MAX {
            return Err(AppRefusal::TooLarge { app: app.clone(), bytes });
        }
        let others = self.versions.iter().filter(|(other, _)| *other != app);
        let running = others.filter_map(|(_, versions)| versions.last()).filter(|last| !last.is_removal());
        let is_new = !self.versions.contains_key(app);
        if running.clone().count() >= APPS_MAX || (is_new && self.versions.len() >= NAMES_MAX) {
            return Err(AppRefusal::TooMany);
        }
        let bytes = bytes + running.map(|last| last.bytes).sum::<u64>();
        if bytes > BYTES_MAX { Err(AppRefusal::AllTooLarge { bytes }) } else { Ok(()) }
    }

    /// Drops the oldest versions that do not run, until the rest is no more than [`BYTES_MAX`].
    fn make_room(&mut self) {
        while self.bytes() > BYTES_MAX {
            let older = self.versions.iter_mut().filter(|(_, versions)| versions.len() > 1);
            let Some((_, versions)) = older.min_by_key(|(_, versions)| versions[0].at_ms) else { return };
            versions.remove(0);
            self.forget_code();
        }
    }

    fn bytes(&self) -> u64 {
        let sizes: BTreeMap<_, u64> =
            all(&self.versions).map(|(app, it)| ((app, it.code_of), it.bytes)).collect();
        sizes.values().sum()
    }

    /// Drops code that no version has any more.
    fn forget_code(&mut self) {
        let versions = &self.versions;
        self.code.retain(|(app, version), _| {
            versions.get(app).is_some_and(|versions| versions.iter().any(|it| it.code_of == *version))
        });
    }
}

fn all(versions: &BTreeMap<AppName, Vec<Deployment>>) -> impl Iterator<Item = (&AppName, &Deployment)> {
    versions.iter().flat_map(|(app, versions)| versions.iter().map(move |deployment| (app, deployment)))
}

fn code_key((app, version): &(AppName, AppVersion)) -> Bytes {
    let mut key = BytesMut::with_capacity(9 + app.as_str().len());
    key.put_u8(CODE_TABLE);
    key.put_u64(version.0);
    key.put_slice(app.as_str().as_bytes());
    key.freeze()
}

#[cfg(test)]
mod tests {
    use roomkeeper_rows::MemRows;

    use super::*;

    /// What a node has of it: the value, and its rows.
    #[derive(Default)]
    struct World {
        deployments: Deployments,
        rows: MemRows,
        now: u64,
    }

    impl World {
        fn order(&mut self, app: &str, change: AppChange) -> Result<u64, String> {
            self.now += 1;
            let order = AppOrder { app: app.parse().unwrap(), change, by: "ann".into(), at_ms: self.now };
            let before = self.deployments.clone();
            let reply = self.deployments.apply(order.clone());
            let writes = self.deployments.writes_since(&before);
            self.rows.apply_writes(&writes);
            assert_eq!(Deployments::read(&self.rows).unwrap(), self.deployments, "the rows say the same");
            match reply {
                MetaReply::Deployed(version) => {
                    let after = self.deployments.clone();
                    assert_eq!(self.deployments.apply(order), reply, "ordered twice");
                    assert_eq!(self.deployments, after);
                    Ok(version.0)
                }
                MetaReply::Refused(refusal) => {
                    assert!(writes.is_empty(), "what is refused changes nothing");
                    Err(refusal.to_string())
                }
                reply => panic!("{reply:?}"),
            }
        }

        fn deploy(&mut self, app: &str, source: &str) -> Result<u64, String> {
            let entry = format!("{app}.ts");
            self.order(
                app,
                AppChange::Deploy(AppCode { files: [(entry.clone(), source.into())].into(), entry }),
            )
        }

        fn restore(&mut self, app: &str, version: u64) -> Result<u64, String> {
            self.order(app, AppChange::Restore(AppVersion(version)))
        }

        fn runs(&self, app: &str) -> (u64, String) {
            let release = &self.deployments.latest()[&app.parse().unwrap()];
            (release.version.0, release.code.files[&release.code.entry].clone())
        }

        fn versions(&self, app: &str) -> Vec<u64> {
            let versions = &self.deployments.versions[&app.parse().unwrap()];
            versions.iter().map(|deployment| deployment.version.0).collect()
        }
    }

    #[test]
    fn app_deployed_again_gets_the_next_version_unless_nothing_changed() {
        let mut world = World::default();
        assert_eq!(world.deploy("clock", "a"), Ok(1));
        assert_eq!(world.deploy("shop", "a"), Ok(1));
        assert_eq!(world.deploy("clock", "b"), Ok(2));
        assert_eq!(world.deploy("clock", "b"), Ok(2));
        assert_eq!((world.runs("clock"), world.runs("shop")), ((2, "b".into()), (1, "a".into())));
    }

    #[test]
    fn version_restored_runs_under_a_higher_number() {
        let mut world = World::default();
        for source in ["a", "b", "c"] {
            world.deploy("clock", source).unwrap();
        }
        assert_eq!(world.restore("clock", 1), Ok(4));
        assert_eq!(world.runs("clock"), (4, "a".into()));
        assert_eq!(world.restore("clock", 3), Ok(5));
        assert_eq!(world.runs("clock"), (5, "c".into()));
        assert!(world.restore("clock", 9).unwrap_err().contains("no v9, only v1, v2, v3, v4, v5"));
        assert!(world.restore("shop", 1).unwrap_err().contains("no app shop"));
    }

    #[test]
    fn app_removed_runs_no_more_and_comes_back_under_a_higher_number() {
        let mut world = World::default();
        assert!(world.order("clock", AppChange::Remove).unwrap_err().contains("no app clock"));
        world.deploy("clock", "a").unwrap();
        assert_eq!(world.order("clock", AppChange::Remove), Ok(2));
        assert!(world.deployments.latest().is_empty());
        assert!(world.deployments.removed().keys().eq([&"clock".parse::<AppName>().unwrap()]));
        assert!(world.restore("clock", 2).unwrap_err().contains("no v2, only v1"));
        assert_eq!(world.restore("clock", 1), Ok(3));
        assert_eq!(world.runs("clock"), (3, "a".into()));
        assert!(world.deployments.removed().is_empty());
        assert_eq!(world.order("clock", AppChange::Remove), Ok(4));
        assert_eq!(world.deploy("clock", "a"), Ok(5));
        assert_eq!(world.runs("clock"), (5, "a".into()));
    }

    #[test]
    fn name_is_reserved_until_the_first_version_or_its_removal() {
        let mut world = World::default();
        let clock: AppName = "clock".parse().unwrap();
        assert_eq!(world.restore("clock", 0), Ok(0));
        assert_eq!(world.deployments.removed()[&clock], NEVER_RAN);
        assert!(world.restore("clock", 1).unwrap_err().contains("no app clock"));
        let mut freed = world.deployments.clone();
        freed.apply(AppOrder { app: clock, change: AppChange::Remove, by: "ann".into(), at_ms: 1 });
        assert_eq!(freed, Deployments::default());
        assert_eq!(world.deploy("clock", "a"), Ok(1));
        assert_eq!(world.versions("clock"), [1]);
        assert!(world.deployments.removed().is_empty());
    }

    #[test]
    fn versions_beyond_the_bound_are_forgotten_and_code_in_use_is_kept() {
        let mut world = World::default();
        world.deploy("clock", "first").unwrap();
        for source in 2..VERSIONS_MAX {
            world.deploy("clock", &source.to_string()).unwrap();
        }
        assert_eq!(world.restore("clock", 1), Ok(10));
        assert_eq!(world.deploy("clock", "new"), Ok(11));
        assert_eq!(world.versions("clock"), (2..=11).collect::<Vec<_>>());
        assert_eq!(world.restore("clock", 10), Ok(12));
        assert_eq!(world.runs("clock"), (12, "first".into()));
    }

    #[test]
    fn code_beyond_the_bounds_is_refused_and_old_versions_give_way() {
        let mut world = World::default();
        let source = |letter: &str| letter.repeat(CODE_MAX as usize - 100);
        assert!(
            world.deploy("clock", &"a".repeat(CODE_MAX as usize)).unwrap_err().contains("may have 524288")
        );
        for number in 0..16 {
            let app = format!("app{number}");
            assert_eq!(world.deploy(&app, &source("a")), Ok(1));
            assert_eq!(world.deploy(&app, &source("b")), Ok(2));
        }
        // As much as fits; each further version takes the place of the oldest that does not run.
        assert_eq!(world.deploy("app15", &source("c")), Ok(3));
        assert_eq!((world.versions("app0"), world.versions("app1")), (vec![2], vec![1, 2]));
        for number in 16..32 {
            assert_eq!(world.deploy(&format!("app{number}"), &source("a")), Ok(1));
        }
        assert!(world.deploy("app32", &source("a")).unwrap_err().contains("all apps together"));
        assert_eq!(world.runs("app0").0, 2);
    }

    #[test]
    fn apps_beyond_the_bound_are_refused() {
        let mut world = World::default();
        for number in 0..APPS_MAX {
            world.deploy(&format!("app{number}"), "a").unwrap();
        }
        assert!(world.deploy("more", "a").unwrap_err().contains("256 apps"));
        assert_eq!(world.deploy("app0", "b"), Ok(2));
    }
}
