//! Replaces files of certificates. None is ever seen half written, not even after a crash.

use std::fmt::Display;
use std::fs::{Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tempfile::NamedTempFile;

use crate::certificate::validity;
use crate::files::File;
use crate::{FileError, NodeCertificate};

impl NodeCertificate {
    /// The file of the certificate.
    fn file(&self) -> &Path {
        &self.shown.paths()[0]
    }

    /// Whether this process can [replace](Self::replace) the certificate. Blocks.
    ///
    /// # Errors
    /// Why not.
    pub fn check_replaceable(&self) -> Result<(), FileError> {
        check_replaceable(self.file())
    }

    /// Stores a certificate that was [renewed](crate::Authority::renew), and so has the same key, in the place of the one that is shown. The rest
    /// of its file stays. Blocks.
    ///
    /// # Errors
    /// The file cannot be replaced, or the new certificate is not valid now.
    pub fn replace(&self, renewed: &str) -> Result<(), FileError> {
        let path = self.file();
        let wrong = |why: &dyn Display| FileError(format!("{}: {why}", path.display()));
        let new = CertificateDer::from_pem_slice(renewed.as_bytes()).map_err(|error| wrong(&error))?;
        if !validity(&new).map_err(|error| wrong(&error))?.contains(&SystemTime::now()) {
            return Err(wrong(&"the renewed certificate is not valid now: compare the nodes' clocks"));
        }
        let text = File::read(path)?.pem()?;
        let stored = CertificateDer::from_pem_slice(text.as_bytes()).map_err(|error| wrong(&error))?;
        let (begin, end) = ("-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----");
        let parts = text.split_once(begin).and_then(|(before, rest)| Some((before, rest.split_once(end)?.1)));
        match parts.filter(|_| *stored == *self.certificate()) {
            Some((before, behind)) => {
                let text = [before, renewed.trim_end(), behind].concat();
                replace_files(&[(path, &text, 0o644)])
            }
            // An operator was faster, or another node with the same file.
            None => Ok(()),
        }
    }
}

/// Replaces files, or makes them with this mode. All are complete before any takes its place. Files that were there keep their owner
/// and mode, and links lead to the new ones.
///
/// # Errors
/// One cannot be written, or this process may not give it to the owner of the former one.
pub fn replace_files(files: &[(&Path, &str, u32)]) -> Result<(), FileError> {
    let wrong =
        |path: &Path, error: io::Error| FileError(format!("cannot replace {}: {error}", path.display()));
    let prepare = |(path, text, mode): &(&Path, &str, u32)| -> Result<_, FileError> {
        let path = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
        let new = write_beside(&path, text, *mode).map_err(|error| wrong(&path, error))?;
        Ok((new, path))
    };
    let new: Vec<(NamedTempFile, PathBuf)> = files.iter().map(prepare).collect::<Result<_, _>>()?;
    for (new, path) in new {
        new.persist(&path).map_err(|error| wrong(&path, error.error))?;
    }
    Ok(())
}

/// Whether [`replace_files`] can replace this file, or make it.
///
/// # Errors
/// Why not.
pub fn check_replaceable(path: &Path) -> Result<(), FileError> {
    let real = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
    let written = write_beside(&real, "", 0o600).map(drop);
    written.map_err(|error| FileError(format!("{} cannot be replaced: {error}", path.display())))
}

/// Writes what is to replace this file, into the same folder. It is removed when it is dropped.
fn write_beside(path: &Path, text: &str, mode: u32) -> io::Result<NamedTempFile> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let mut new = NamedTempFile::new_in(folder.unwrap_or(Path::new(".")))?;
    let file = new.as_file();
    match path.metadata() {
        Ok(former) => {
            let owner = |of: &Metadata| (of.uid(), of.gid());
            // The node may read it as another user than the one who renews it. Where the owner is the same, not even asking is allowed
            // to services that systemd confines.
            if owner(&former) != owner(&file.metadata()?) {
                fchown(file, Some(former.uid()), Some(former.gid()))?;
            }
            file.set_permissions(former.permissions())?;
        }
        Err(_) => file.set_permissions(Permissions::from_mode(mode))?,
    }
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    Ok(new)
}
