//! Lets a node's user and its systemd unit write to the folder of scheduled backups.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use roomkeeper_backup::Place;

use super::folder::Folder;

/// The packaged unit may write nowhere else without a drop-in.
const DROP_IN_DIR: &str = "/etc/systemd/system/roomkeeper.service.d";

/// Gives the node's user the subfolders that backups write. The place itself keeps its owner, because it may hold other files.
pub(super) fn give_to_node(place: &Path, setup: &Folder) -> Result<()> {
    for subfolder in Place::SUBFOLDERS.map(|name| place.join(name)) {
        ensure!(!subfolder.is_symlink(), "{} is a link", subfolder.display());
        setup.create_for_node(&subfolder)?;
    }
    Ok(())
}

/// Writes the drop-in of the packaged unit.
pub(super) fn open_to_unit(place: &Path) -> Result<()> {
    let (text, file) = (drop_in(place)?, Path::new(DROP_IN_DIR).join("backups.conf"));
    let written = fs::create_dir_all(DROP_IN_DIR).and_then(|()| fs::write(&file, text));
    written.with_context(|| format!("cannot write {}", file.display()))
}

/// The `-` lets the node start while the disk is missing. Its backups then fail, instead of filling another disk.
fn drop_in(place: &Path) -> Result<String> {
    let path = place.to_str().filter(|path| !path.contains(char::is_control));
    let path = path.with_context(|| format!("systemd cannot name the folder {place:?}"))?;
    let path = path.replace('\\', r"\\").replace('"', r#"\""#).replace('%', "%%");
    Ok(format!(
        "# Written by `roomkeeper init` or `join`, for backup.place.\n\
         [Unit]\nAfter=remote-fs.target\n\n[Service]\nReadWritePaths=\"-{path}\"\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_in_quotes_the_folder_and_takes_no_further_line() {
        let text = drop_in(Path::new(r#"/mnt/100% "safe"\disk"#)).unwrap();
        assert_eq!(text.lines().last(), Some(r#"ReadWritePaths="-/mnt/100%% \"safe\"\\disk""#));
        assert!(drop_in(Path::new("/mnt\nUser=root")).is_err());
    }
}
