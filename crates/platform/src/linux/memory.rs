//! The memory that this process may use.

use std::path::Path;

/// The machine's memory, or the limit of this process's cgroup if that is lower.
pub fn usable_memory_bytes() -> Option<u64> {
    let installed = nix::sys::sysinfo::sysinfo().ok().map(|system| system.ram_total());
    installed.into_iter().chain(cgroup_memory(Path::new("/"))).min()
}

/// The lowest memory limit of the process's cgroup and its ancestors, in either version of cgroups.
///
/// A missing file and the value "max" both mean no limit. A container may see its own group at the root of the mount.
fn cgroup_memory(root: &Path) -> Option<u64> {
    let mut files = Vec::new();
    for line in std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?.lines() {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let mount = root.join("sys/fs/cgroup").join(controllers);
        for folder in Path::new(group).ancestors().map(|group| mount.join(group)) {
            files
                .extend(["memory.max", "memory.high", "memory.limit_in_bytes"].map(|name| folder.join(name)));
        }
    }
    files.iter().filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_limit_of_the_cgroup_and_its_ancestors_counts() {
        let limit = |groups: &str, files: &[(&str, &str)]| {
            let root = tempfile::tempdir().unwrap();
            let write = |path: &str, text: &str| {
                let path = root.path().join(path);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, format!("{text}\n")).unwrap();
            };
            write("proc/self/cgroup", groups);
            files.iter().for_each(|(path, text)| write(&format!("sys/fs/cgroup/{path}"), text));
            cgroup_memory(root.path())
        };
        assert_eq!(limit("0::/", &[("memory.max", "max")]), None);
        assert_eq!(limit("0::/", &[("memory.max", "9"), ("memory.high", "8")]), Some(8));
        assert_eq!(
            limit("0::/a/b", &[("a/b/memory.max", "9"), ("a/memory.max", "7"), ("c/memory.max", "1")]),
            Some(7)
        );
        assert_eq!(limit("5:cpu:/x\n4:memory:/docker/x", &[("memory/memory.limit_in_bytes", "6")]), Some(6));
    }
}
