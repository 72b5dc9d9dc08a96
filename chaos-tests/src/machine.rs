//! What this machine can do: asked, never assumed.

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
    /// The binary of the previous release, which founds the cluster.
    Release,
}

/// The only release that can run beside today's code.
const PREVIOUS_RELEASE: &str = "d685c47";
/// The format of the clusters that it founds.
pub(crate) const PREVIOUS_FORMAT: u64 = 7;

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Partitions => "network namespaces and nft (root; packages iproute2, nftables)",
            Self::PowerCuts => "ext4 images on loop devices (root; package e2fsprogs)",
            Self::SlowDisk => "the blkio controller, cgroup version 1 (root)",
            Self::Freeze => "fsfreeze (root; package util-linux)",
            Self::Inject => "strace (package strace), and leave to trace",
            Self::Distance => "TUN devices (root)",
            Self::Release => return write!(f, "the binary of release {PREVIOUS_RELEASE}"),
        })
    }
}

/// What was found. Each need is tried once, by doing it on something small.
#[derive(Debug, Clone)]
pub struct Machine {
    lacks: Vec<(Need, String)>,
    release: Option<PathBuf>,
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
        let release =
            (Need::Release, format!("add --release \"$(tools/release-binary.sh {PREVIOUS_RELEASE})\""));
        Self { lacks: tries.into_iter().filter_map(failed).chain([release]).collect(), release: None }
    }

    /// Adds the binary of the previous release.
    ///
    /// # Errors
    /// The binary does not run, or has another format.
    pub fn with_release(mut self, binary: PathBuf) -> anyhow::Result<Self> {
        let flag = format!("--release {}", binary.display());
        let output = Command::new(&binary).arg("--version").output().context(flag.clone())?;
        let version = String::from_utf8_lossy(&output.stdout);
        let is_previous = version.contains(&format!("format {PREVIOUS_FORMAT})"));
        anyhow::ensure!(is_previous, "{flag}: expected release {PREVIOUS_RELEASE}, found {}", version.trim());
        self.lacks.retain(|(need, _)| *need != Need::Release);
        self.release = Some(binary);
        Ok(self)
    }

    /// The binary of the previous release, if it is among these needs.
    #[must_use]
    pub fn release(&self, needs: &[Need]) -> Option<&Path> {
        self.release.as_deref().filter(|_| needs.contains(&Need::Release))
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
        let machine = Machine { lacks: vec![(Need::Freeze, "not root".to_owned())], release: None };
        assert_eq!(machine.refuses(&[Need::PowerCuts]), None);
        assert!(
            machine.refuses(&[Need::PowerCuts, Need::Freeze]).is_some_and(|why| why.contains("not root"))
        );
    }
}
