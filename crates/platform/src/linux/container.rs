//! The memory of a container in which the kernel kills all processes together, as Kubernetes arranges with cgroup v2.
//!
//! There a worker must end before memory runs out, or the node dies with it.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek};
use std::path::Path;

/// The limit and the statistics of such a container. The file stays open, because a worker cannot open any later.
pub(crate) struct ContainerMemory {
    limit: u64,
    statistics: File,
}

impl ContainerMemory {
    /// `None`: this cgroup is hidden, has no limit, or loses only one process at its limit.
    pub(crate) fn open(cgroup: &Path) -> io::Result<Option<Self>> {
        let kills_all = match fs::read_to_string(cgroup.join("memory.oom.group")) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => false,
            text => text?.trim() == "1",
        };
        if !kills_all {
            return Ok(None);
        }
        let limit = match fs::read_to_string(cgroup.join("memory.max"))?.trim() {
            "max" => return Ok(None),
            bytes => bytes.parse().map_err(io::Error::other)?,
        };
        Ok(Some(Self { limit, statistics: File::open(cgroup.join("memory.stat"))? }))
    }

    /// Fails above nine tenths of the limit. Cached files do not count, because the kernel reclaims them.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.statistics.rewind()?;
        let text = io::read_to_string(&self.statistics)?;
        let used = text.lines().find_map(|line| line.strip_prefix("anon ")?.parse::<u64>().ok());
        if used.is_some_and(|used| used > self.limit / 10 * 9) {
            return Err(io::Error::new(
                ErrorKind::OutOfMemory,
                "the container is nearly out of memory: raise its limit",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_ends_near_the_limit_only_where_the_node_would_die_too() {
        let cgroup = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(cgroup.path().join(name), text).unwrap();
        let open = || ContainerMemory::open(cgroup.path()).unwrap();
        assert!(open().is_none());
        write("memory.stat", "anon 500\nfile 500\n");
        for (kills_all, limit, is_watched) in
            [("0\n", "1000\n", false), ("1\n", "max\n", false), ("1\n", "1000\n", true)]
        {
            write("memory.oom.group", kills_all);
            write("memory.max", limit);
            assert_eq!(open().is_some(), is_watched);
        }
        let mut memory = open().unwrap();
        memory.check().unwrap();
        write("memory.stat", "anon 901\nfile 0\n");
        assert_eq!(memory.check().unwrap_err().kind(), ErrorKind::OutOfMemory);
    }
}
