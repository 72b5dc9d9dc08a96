//! Keeps root from locking a node's user out of its data directory, and names the file if that has happened.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::unistd::{Uid, User};
use roomkeeper_datadir::{DATABASES, DataDir, LOST_AND_FOUND};

/// The data directory's files belong to another user.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OwnerError {
    /// Root would write files that the node's user cannot read.
    #[error(
        "the data in {dir} belongs to the user {user}, who could not read the files that root writes: run this command with \
         `sudo -u {user}`. To run the node as root from now on, first run `chown -R root {dir}`"
    )]
    RunAsRoot { dir: PathBuf, user: String },
    /// This user may not read a file.
    #[error("{path} belongs to {owner}, and {user} may not read it: run `sudo chown -R {user} {dir}`")]
    Unreadable { dir: PathBuf, path: PathBuf, owner: String, user: String },
}

/// Refuses root's first use of databases that belong to a user of this machine. The owner of the directory itself does not count,
/// because a container's volume often has another one.
pub(crate) fn check_root(dir: &Path) -> Result<(), OwnerError> {
    if !Uid::effective().is_root() {
        return Ok(());
    }
    let owner = DATABASES.iter().find_map(|name| owner_of(&dir.join(name)));
    let Some(user) = owner.and_then(|uid| User::from_uid(uid).ok().flatten()) else { return Ok(()) };
    let is_of_root = |path: &Path| owner_of(path).is_some_and(Uid::is_root);
    if DATABASES.iter().any(|name| find(&dir.join(name), &is_of_root).is_some()) {
        return Ok(());
    }
    // Some network drives give root's files to another user.
    let probe = tempfile::tempfile_in(dir).and_then(|file| file.metadata());
    if probe.is_ok_and(|file| file.uid() == 0) {
        return Err(OwnerError::RunAsRoot { dir: dir.to_owned(), user: user.name });
    }
    Ok(())
}

/// Looks for another user's file that explains why the directory did not open.
pub(crate) fn find_unreadable(dir: &Path) -> Option<OwnerError> {
    let user = Uid::effective();
    let is_unreadable = |path: &Path| {
        owner_of(path).is_some_and(|owner| owner != user)
            && (path.is_file() || path.is_dir())
            && fs::File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    };
    let is_of_node = |path: &PathBuf| {
        path.file_name()
            .and_then(|name| name.to_str())
            .is_some_and(|name| DataDir::creates(name) && name != LOST_AND_FOUND)
    };
    let path = match is_unreadable(dir) {
        true => dir.to_owned(),
        false => entries(dir).filter(is_of_node).find_map(|entry| find(&entry, &is_unreadable))?,
    };
    let owner = name_of(owner_of(&path)?);
    Some(OwnerError::Unreadable { dir: dir.to_owned(), path, owner, user: name_of(user) })
}

/// The first match among a path and all below it. Does not descend into links.
fn find(path: &Path, is_wanted: &impl Fn(&Path) -> bool) -> Option<PathBuf> {
    if is_wanted(path) {
        return Some(path.to_owned());
    }
    entries(path).filter(|entry| !entry.is_symlink()).find_map(|entry| find(&entry, is_wanted))
}

/// None if the path is no readable folder. Opening the directory reports such errors.
fn entries(path: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn owner_of(path: &Path) -> Option<Uid> {
    fs::metadata(path).ok().map(|metadata| Uid::from_raw(metadata.uid()))
}

fn name_of(uid: Uid) -> String {
    User::from_uid(uid).ok().flatten().map_or_else(|| uid.to_string(), |user| user.name)
}
