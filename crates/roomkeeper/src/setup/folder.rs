//! The set-up folder: which files it has, and who may read them.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown, fchown};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use nix::sys::stat::{Mode, umask};
use nix::unistd::{Uid, User};
use tempfile::NamedTempFile;

use crate::cli::input;
use crate::cli::profile::{SETUP_DIR, SETUP_DIR_VARIABLE};
use crate::config::Config;
use crate::serve::load_with_environment;

pub(super) const CONFIG: &str = "roomkeeper.toml";
pub(super) const CA_CERTIFICATE: &str = "ca.crt";
pub(super) const CA_KEY: &str = "ca.key";
pub(super) const TOKEN_KEY: &str = "token.key";
pub(super) const TOKEN_PUBLIC_KEY: &str = "token.key.pub";
pub(super) const BACKUP_KEY: &str = "backup.key";
/// The only folder here that the node may write to.
const CERTIFICATES: &str = "certificates";
pub(super) const NODE_CERTIFICATE: &str = "certificates/node.crt";
pub(super) const NODE_KEY: &str = "certificates/node.key";
/// The user that the Debian package creates.
const SERVICE_USER: &str = "roomkeeper";

/// The `--dir` flag.
#[derive(Debug, Args)]
pub(super) struct DirArg {
    /// Folder of the node's configuration and keys
    #[arg(long, env = SETUP_DIR_VARIABLE, default_value = SETUP_DIR, value_name = "DIR", value_parser = input::path())]
    pub(super) dir: PathBuf,
}

impl DirArg {
    /// The configuration of the node that was set up here.
    pub(super) fn config(&self) -> Result<Config> {
        let path = self.dir.join(CONFIG);
        match fs::File::open(&path).map_err(|error| error.kind()) {
            Err(ErrorKind::NotFound) => {
                bail!(
                    "{} has no set-up: run this on a node, or name its folder with --dir",
                    self.dir.display()
                )
            }
            Err(ErrorKind::PermissionDenied) => bail!("you may not read {}: use sudo", path.display()),
            _ => Ok(load_with_environment(Some(&path), Vec::new())?),
        }
    }
}

/// Who may use a file, besides the user who sets the node up.
#[derive(Debug, Clone, Copy)]
pub(super) enum Access {
    Nobody,
    NodeReads,
    NodeOwns,
    Public,
}

/// A file's name in the folder, its text, and who may use it.
pub(super) type File = (String, String, Access);

/// A set-up folder that this process may write. Other processes cannot open it meanwhile.
pub(super) struct Folder {
    dir: PathBuf,
    /// Who runs the node, if that is somebody else.
    user: Option<User>,
    _lock: fs::File,
}

impl Folder {
    /// Creates the folder if it is missing. `runs_here`: this process will become the node, so no other user does.
    pub(super) fn open(dir: &Path, user: Option<&str>, runs_here: bool) -> Result<Self> {
        let dir = std::path::absolute(dir)?;
        let user = match user {
            Some(name) => {
                Some(User::from_name(name)?.with_context(|| format!("--user: no user is named {name}"))?)
            }
            None if !runs_here && Uid::effective().is_root() && dir == Path::new(SETUP_DIR) => {
                User::from_name(SERVICE_USER)?
            }
            None => None,
        };
        let user = user.filter(|user| user.uid != Uid::effective());
        ensure!(
            user.is_none() || Uid::effective().is_root(),
            "--user: only root can give files to another user"
        );
        // The node's user must be able to enter the folders that are created here.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let lock = check_writable(&dir, "--dir").and_then(|()| Ok(fs::File::open(&dir)?))?;
        lock.try_lock().with_context(|| format!("another process is setting up {}", dir.display()))?;
        Ok(Self { dir, user, _lock: lock })
    }

    /// Opens a finished set-up, whose node runs as the owner of its certificates.
    pub(super) fn reopen(dir: &Path) -> Result<Self> {
        let certificates = dir.join(CERTIFICATES);
        let metadata =
            fs::metadata(&certificates).with_context(|| format!("cannot read {}", certificates.display()))?;
        let user = User::from_uid(Uid::from_raw(metadata.uid()))?;
        Self::open(dir, user.as_ref().map(|user| user.name.as_str()), true)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// The configuration of the node that was set up here.
    pub(super) fn config(&self) -> Result<Config> {
        DirArg { dir: self.dir.clone() }.config()
    }

    /// The name of who runs the node, if that is somebody else.
    pub(super) fn user(&self) -> Option<&str> {
        self.user.as_ref().map(|user| user.name.as_str())
    }

    /// A file of an earlier set-up that must not be lost.
    pub(super) fn earlier_file(&self) -> Option<PathBuf> {
        [CONFIG, CA_KEY, TOKEN_KEY, CA_CERTIFICATE, TOKEN_PUBLIC_KEY]
            .into_iter()
            .map(|name| self.path(name))
            .find(|path| path.exists())
    }

    /// Whether writing this text under this name would lose nothing.
    pub(super) fn is_free_for(&self, name: &str, text: &str) -> bool {
        let path = self.path(name);
        !path.exists() || input::read(&path).is_ok_and(|present| present.trim() == text.trim())
    }

    /// Creates a folder that only the node may enter. An existing one, such as a mount point, becomes the node's.
    pub(super) fn create_for_node(&self, path: &Path) -> Result<()> {
        let create = || {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            let Some(user) = &self.user else { return Ok(()) };
            chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw()))
        };
        create().with_context(|| format!("cannot create {}", path.display()))
    }

    /// Writes files. All are complete and have their owner before the first takes its place. Links are replaced, not followed.
    pub(super) fn write(&self, files: &[File]) -> Result<()> {
        self.create_for_node(&self.path(CERTIFICATES))?;
        let context = |path: &Path| format!("cannot write {}", path.display());
        let mut staged = Vec::new();
        for (name, text, access) in files {
            let path = self.dir.join(name);
            staged.push((self.stage(&path, text, *access).with_context(|| context(&path))?, path));
        }
        for (new, path) in staged {
            if let Ok(target) = fs::read_link(&path) {
                eprintln!(
                    "warning: a file replaces the link {}, so {} is no longer read. Copy the file there, and link it again",
                    path.display(),
                    target.display()
                );
            }
            let sync = |_| fs::File::open(path.parent().unwrap_or(&self.dir))?.sync_all();
            new.persist(&path).map_err(|error| error.error).and_then(sync).with_context(|| context(&path))?;
        }
        Ok(())
    }

    fn stage(&self, path: &Path, text: &str, access: Access) -> io::Result<NamedTempFile> {
        let mut new = NamedTempFile::new_in(path.parent().unwrap_or(&self.dir))?;
        let node = self.user.as_ref().map(|user| (user.uid.as_raw(), user.gid.as_raw()));
        let (mode, owner, group) = match (access, node) {
            (Access::Public, _) => (0o644, None, None),
            (Access::NodeReads, Some((_, group))) => (0o640, None, Some(group)),
            (Access::NodeOwns, Some((owner, group))) => (0o600, Some(owner), Some(group)),
            _ => (0o600, None, None),
        };
        if group.is_some() {
            fchown(new.as_file(), owner, group)?;
        }
        new.as_file().set_permissions(Permissions::from_mode(mode))?;
        new.write_all(text.as_bytes())?;
        new.as_file().sync_all()?;
        Ok(new)
    }
}

/// Creates a folder, and checks that files can be created in it.
pub(super) fn check_writable(dir: &Path, flag: &str) -> Result<()> {
    match fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir)) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            bail!("you may not write to {}: use sudo, or name another folder with {flag}", dir.display())
        }
        result => result.map(drop).with_context(|| format!("{flag}: cannot write to {}", dir.display())),
    }
}
