//! What this machine can do: asked, never assumed.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::command::succeeds;
use crate::disk::{Disk, DiskKind, Slowed};
use crate::net::{Bridged, Link, Links, Net};
use crate::scratch::Scratch;

/// Something that a scenario may need of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Network namespaces on a bridge, and links between them that nft can cut.
    Partitions,
    /// ext4 images whose power can be cut.
    PowerCuts,
    /// A disk that can be slowed down by the `blkio` controller.
    SlowDisk,
    /// A disk that can be frozen.
    Freeze,
    /// System calls of a running process that can be made to fail.
    Inject,
    /// Packets between network namespaces that can be delayed and lost.
    Distance,
    /// The binary of a release, which founds the cluster.
    Release(Release),
}

/// A release that can run beside today's code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    /// Its abbreviated commit.
    pub commit: &'static str,
    /// The format of the clusters that it founds.
    pub format: u64,
}

impl Release {
    /// The release of format 2.
    pub const FORMAT_2: Self = Self { commit: "89fa779", format: 2 };
    /// The release of format 3.
    pub const FORMAT_3: Self = Self { commit: "62b355e", format: 3 };
    /// The release of format 4.
    pub const FORMAT_4: Self = Self { commit: "c704809", format: 4 };
    /// The release of format 5.
    pub const FORMAT_5: Self = Self { commit: "ef52f7c", format: 5 };
    const ALL: [Self; 4] = [Self::FORMAT_2, Self::FORMAT_3, Self::FORMAT_4, Self::FORMAT_5];

    /// Identifies a binary by the format in its `--version`, which the release of format 2 omits.
    fn of_binary(binary: &Path) -> anyhow::Result<Self> {
        let output = Command::new(binary).arg("--version").output()?;
        let version = String::from_utf8(output.stdout)?;
        let format = match version.trim().split_once("format ") {
            Some((_, number)) => number.trim_end_matches(')').parse()?,
            None => Self::FORMAT_2.format,
        };
        let release = Self::ALL.into_iter().find(|release| release.format == format);
        release.with_context(|| format!("no release has its format, {format}"))
    }
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Partitions => "network namespaces and nft (root; packages iproute2, nftables)",
            Self::PowerCuts => "ext4 images on loop devices (root; package e2fsprogs)",
            Self::SlowDisk => "the blkio controller, cgroup version 1 (root)",
            Self::Freeze => "fsfreeze (root; package util-linux)",
            Self::Inject => "strace (package strace), and leave to trace",
            Self::Distance => "TUN devices (root)",
            Self::Release(release) => return write!(f, "the binary of release {}", release.commit),
        })
    }
}

/// What was found. Each need is tried once, by doing it on something small.
#[derive(Debug, Clone)]
pub struct Machine {
    lacks: Vec<(Need, String)>,
    binaries: BTreeMap<Release, PathBuf>,
}

/// Does on something small what a need is for.
type Attempt = fn() -> anyhow::Result<()>;

impl Machine {
    /// Tries everything. Takes some tenths of a second and leaves nothing behind.
    #[must_use]
    pub fn look() -> Self {
        Self::with_probe(|attempt| attempt())
    }

    /// Tries nothing, and so lacks every need. Trying adds a network interface, at which a browser on this machine aborts its requests.
    #[must_use]
    pub fn unprobed() -> Self {
        Self::with_probe(|_| anyhow::bail!("this run does not look for it"))
    }

    fn with_probe(probe: fn(Attempt) -> anyhow::Result<()>) -> Self {
        let tries: [(Need, Attempt); 6] = [
            (Need::Partitions, partitions),
            (Need::PowerCuts, power_cuts),
            (Need::SlowDisk, slow_disk),
            (Need::Freeze, freeze),
            (Need::Inject, inject),
            (Need::Distance, crate::net::distance::probe),
        ];
        let failed =
            |(need, attempt): (Need, Attempt)| probe(attempt).err().map(|error| (need, format!("{error:#}")));
        let releases = Release::ALL.map(|release| {
            (
                Need::Release(release),
                format!("add --release \"$(scripts/release-binary.sh {})\"", release.commit),
            )
        });
        Self {
            lacks: tries.into_iter().filter_map(failed).chain(releases).collect(),
            binaries: BTreeMap::new(),
        }
    }

    /// The same machine with the binary of a release.
    ///
    /// # Errors
    /// The binary does not run, or has the format of no release.
    pub fn with_release(mut self, binary: PathBuf) -> anyhow::Result<Self> {
        let release =
            Release::of_binary(&binary).with_context(|| format!("--release {}", binary.display()))?;
        self.lacks.retain(|(need, _)| *need != Need::Release(release));
        self.binaries.insert(release, binary);
        Ok(self)
    }

    /// The binary of the release among these needs.
    #[must_use]
    pub fn release(&self, needs: &[Need]) -> Option<&Path> {
        let needed = self.binaries.iter().find(|(release, _)| needs.contains(&Need::Release(**release)));
        needed.map(|(_, binary)| binary.as_path())
    }

    /// Why one of these needs cannot be had, if one cannot.
    #[must_use]
    pub fn refuses(&self, needs: &[Need]) -> Option<String> {
        let (need, why) = self.lacks.iter().find(|(need, _)| needs.contains(need))?;
        Some(format!("needs {need}: {why}"))
    }

    /// What it cannot do, and why.
    #[must_use]
    pub fn lacks(&self) -> &[(Need, String)] {
        &self.lacks
    }
}

fn partitions() -> anyhow::Result<()> {
    let mut bridged = Net::Bridged(Bridged::new()?);
    bridged.add_node(0)?;
    bridged.cut(&Links::from([Link { from: 0, to: 1 }]))?.heal().map(drop)
}

/// The smallest disk on which ext4 has a journal is about 2 MiB.
const MIB: u64 = 8;

fn small_disk(scratch: &Scratch) -> anyhow::Result<Disk> {
    Disk::new(DiskKind::Image { mib: MIB }, scratch.path(), "disk")
}

fn power_cuts() -> anyhow::Result<()> {
    let scratch = Scratch::new()?;
    let mut disk = small_disk(&scratch)?;
    let before = disk.image()?.cut()?;
    disk.image_mut()?.power_on(before).map(drop)
}

fn slow_disk() -> anyhow::Result<()> {
    let scratch = Scratch::new()?;
    let disk = small_disk(&scratch)?;
    Slowed::new(disk.image()?, 1_000)?.lift()
}

fn freeze() -> anyhow::Result<()> {
    let scratch = Scratch::new()?;
    let disk = small_disk(&scratch)?;
    crate::disk::Frozen::new(disk.image()?)?.thaw()
}

fn inject() -> anyhow::Result<()> {
    let works = succeeds("strace", ["-o", "/dev/null", "-e", "inject=fdatasync:error=EIO", "true"]);
    anyhow::ensure!(works, "strace does not run");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn need_that_the_machine_lacks_is_refused_with_its_reason() {
        let machine =
            Machine { lacks: vec![(Need::Freeze, "not root".to_owned())], binaries: BTreeMap::new() };
        assert_eq!(machine.refuses(&[Need::PowerCuts]), None);
        assert!(
            machine.refuses(&[Need::PowerCuts, Need::Freeze]).is_some_and(|why| why.contains("not root"))
        );
    }
}
