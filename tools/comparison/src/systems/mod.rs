//! The systems under test: how each starts, and what a room and a client are there.

mod jetstream;
mod object_store;
mod redis;
mod roomkeeper;
mod secrets;
mod tus;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

pub(crate) use jetstream::JetStream;
pub(crate) use redis::Redis;
pub(crate) use roomkeeper::{Roomkeeper, http, multiplexed_socket};
pub(crate) use secrets::Secrets;

use crate::load::{File, Load};
use crate::servers::Servers;
use crate::wire::Endpoint;

/// The size of a cluster. Every node has a replica of every room.
const NODES: usize = 3;

/// A running system. A *group* names the rooms of one load.
pub(crate) trait Cluster: Sized {
    /// Starts the servers, and waits until they are ready.
    async fn start(program: &Path, servers: &mut Servers) -> Result<Self>;

    /// Starts the servers with TLS between them. Sessions then connect with TLS and a token.
    async fn start_secure(_: &Path, _: &mut Servers, _: Secrets) -> Result<Self> {
        bail!("this system is not set up for TLS")
    }

    /// Starts a cluster that keeps the rooms of a group in one Raft group, as JetStream's stream does anyway.
    async fn start_with_one_shard(program: &Path, servers: &mut Servers) -> Result<Self> {
        Self::start(program, servers).await
    }

    /// The address for clients of the first node.
    fn address(&self) -> SocketAddr;

    /// Creates the rooms, and returns an endpoint for each of [`Load::roles`].
    async fn create(&self, group: &str, load: Load) -> Result<Vec<Endpoint>>;

    /// Asks how many messages the rooms hold; `None` if the system stores none.
    async fn count_stored(&self, group: &str) -> Result<Option<u64>>;

    async fn delete(&self, group: &str, load: Load) -> Result<()>;

    /// The allocations of all servers so far; `None` if they count none.
    async fn count_allocations(&self) -> Result<Option<f64>> {
        Ok(None)
    }

    /// Prepares the place of files, if the system needs one.
    async fn create_bucket(&self) -> Result<()> {
        Ok(())
    }

    /// Stores a file through any node, and returns its id.
    async fn upload(&self, _: File) -> Result<String> {
        bail!("this system stores no files")
    }

    /// Reads a file through any node, and checks its content.
    async fn download(&self, _: File, _: &str) -> Result<()> {
        bail!("this system stores no files")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Roomkeeper,
    JetStream,
    Redis,
}

impl Kind {
    /// How it is set up.
    pub(crate) fn settings(self) -> &'static str {
        match self {
            Self::Roomkeeper => "three nodes, default settings without rate limits",
            Self::JetStream => "three nodes, one file stream with three replicas, `sync_interval: always`",
            Self::Redis => "one server, pub/sub, nothing stored",
        }
    }
}

/// A server program that takes part in the comparison.
#[derive(Debug)]
pub(crate) struct System {
    /// Its name in the table.
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) program: PathBuf,
    pub(crate) version: String,
}

impl System {
    pub(crate) fn new(name: &'static str, kind: Kind, program: &Path) -> Result<Self> {
        let (program, version) = identify(program)?;
        Ok(Self { name, kind, program, version })
    }
}

/// Checks that a program runs, and returns its path and version. A name without a slash is looked up in `PATH`.
pub(crate) fn identify(program: &Path) -> Result<(PathBuf, String)> {
    let context = || format!("cannot run {}", program.display());
    // Servers run in their own folders.
    let is_path = program.components().count() > 1;
    let program = if is_path { std::path::absolute(program)? } else { program.to_owned() };
    let output = Command::new(&program).arg("--version").output().with_context(context)?;
    ensure!(output.status.success(), "{}: {}", context(), String::from_utf8_lossy(&output.stderr).trim());
    let version = String::from_utf8_lossy(&output.stdout);
    // Redis continues with details of its build.
    let version = version.trim().split(" sha=").next().unwrap_or_default().to_owned();
    Ok((program, version))
}
