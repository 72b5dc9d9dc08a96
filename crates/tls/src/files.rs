//! Values that are read from files, and read again when the files change.
//!
//! The files are polled, because inotify misses changes on network drives and the links that Kubernetes swaps.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::RwLock;

/// Pause between two looks at the files. Two looks in a row must find the same, as a file may be half written, or be the
/// first of two that belong together.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// A file that is missing, or has something else in it. The text names it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(pub(crate) String);

/// A file and what is in it.
#[derive(Hash)]
pub(crate) struct File {
    pub(crate) path: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

impl File {
    pub(crate) fn read(path: &Path) -> Result<Self, FileError> {
        match roomkeeper_platform::text::read_bytes(path) {
            Ok(bytes) => Ok(Self { path: path.to_owned(), bytes }),
            Err(error) => Err(FileError(format!("cannot read {}: {error}", path.display()))),
        }
    }

    pub(crate) fn wrong(&self, why: impl fmt::Display) -> FileError {
        FileError(format!("{}: {why}", self.path.display()))
    }
}

type Parse<T> = fn(&[File]) -> Result<T, FileError>;

/// A value that is read from files. Those that cannot be used leave the former value in place.
pub(crate) struct Watched<T> {
    paths: Vec<PathBuf>,
    parse: Parse<T>,
    state: RwLock<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    /// Why the files that are there now are not used.
    problem: Option<FileError>,
    /// Of the files that were parsed last.
    fingerprint: u64,
}

impl<T> fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").field("paths", &self.paths).finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Watched<T> {
    /// Reads the files now.
    ///
    /// # Errors
    /// One cannot be read or used.
    #[cfg(feature = "server")]
    pub(crate) fn read(paths: Vec<PathBuf>, parse: Parse<T>) -> Result<Arc<Self>, FileError> {
        Self::of(read(&paths), paths, parse)
    }

    /// Parses files that were read already.
    pub(crate) fn of(
        files: Result<Vec<File>, FileError>,
        paths: Vec<PathBuf>,
        parse: Parse<T>,
    ) -> Result<Arc<Self>, FileError> {
        let fingerprint = fingerprint(&files);
        let value = Arc::new(parse(&files?)?);
        let state = State { value, problem: None, fingerprint };
        Ok(Arc::new(Self { paths, parse, state: RwLock::new(state) }))
    }

    /// Reads the files again whenever they change, while the value is in use.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub(crate) fn follow(self: &Arc<Self>) {
        tokio::spawn(follow(Arc::downgrade(self)));
    }

    /// The value of the last files that could be used.
    pub(crate) fn value(&self) -> Arc<T> {
        self.state.read().value.clone()
    }

    /// Why the files that are there now are not used, if they are not.
    pub(crate) fn problem(&self) -> Option<FileError> {
        self.state.read().problem.clone()
    }

    #[cfg(feature = "server")]
    pub(crate) fn paths(&self) -> &[PathBuf] {
        &self.paths
    }

    /// The files' names, for people.
    pub(crate) fn names(&self) -> String {
        self.paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
    }

    fn take(&self, files: Result<Vec<File>, FileError>, fingerprint: u64) {
        let parsed = files.and_then(|files| (self.parse)(&files));
        let mut state = self.state.write();
        state.fingerprint = fingerprint;
        match parsed {
            Ok(value) => {
                tracing::info!(files = self.names(), "reloaded the changed certificates");
                (state.value, state.problem) = (Arc::new(value), None);
            }
            Err(error) => {
                tracing::error!(%error, "the changed certificates are unusable: keeping the previous ones");
                state.problem = Some(error);
            }
        }
    }
}

async fn follow<T: Send + Sync + 'static>(watched: Weak<Watched<T>>) {
    let mut seen = None;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(watched) = watched.upgrade() else { return };
        let paths = watched.paths.clone();
        // Fails only when the runtime ends.
        let Ok(files) = tokio::task::spawn_blocking(move || read(&paths)).await else { return };
        let found = fingerprint(&files);
        let is_settled = seen.replace(found) == Some(found);
        if is_settled && found != watched.state.read().fingerprint {
            watched.take(files, found);
        }
    }
}

fn read(paths: &[PathBuf]) -> Result<Vec<File>, FileError> {
    paths.iter().map(|path| File::read(path)).collect()
}

/// Tells contents apart without keeping keys in memory.
fn fingerprint(files: &Result<Vec<File>, FileError>) -> u64 {
    let mut hasher = DefaultHasher::new();
    files.as_ref().map_err(|error| &error.0).hash(&mut hasher);
    hasher.finish()
}
