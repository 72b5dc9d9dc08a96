//! Starts the node that was just set up: through systemd, in this process, or not at all.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use roomkeeper_backup::Place;
use roomkeeper_cluster::has_identity;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::backup_folder;
use super::folder::{CONFIG, Folder};
use super::machine::Machine;
use crate::cli::backups::place;
use crate::cli::profile::SETUP_DIR;
use crate::cli::trouble::{FINE, NO};
use crate::config::load;

const UNIT: &str = "roomkeeper";
/// A node tries to join for a minute.
const START_MAX: Duration = Duration::from_secs(65);
const LOOK: Duration = Duration::from_millis(250);

/// What happens once the files are written.
#[derive(Debug, Args)]
pub(super) struct StartArgs {
    /// Only write the files; do not start the systemd service
    #[arg(long)]
    no_start: bool,
    /// Run the node in this process instead, as in a container
    #[arg(long, conflicts_with_all = ["no_start", "user"])]
    pub(super) serve: bool,
}

impl StartArgs {
    /// Does not return after `--serve`. Exit code 1: the service did not become a member of the cluster.
    pub(super) async fn run(&self, machine: &Machine, serve_flags: &[OsString]) -> Result<u8> {
        let config = machine.folder.path(CONFIG);
        if self.serve {
            let error = std::process::Command::new(std::env::current_exe()?)
                .args(["serve", "--config"])
                .arg(config)
                .args(serve_flags)
                .exec();
            return Err(error).context("cannot run `roomkeeper serve`");
        }
        // The node is set up by now, and serves rooms without backups too.
        if let Err(error) = permit_backups(&machine.folder).await {
            eprintln!("warning: the node may be unable to write its backups: {error:#}");
        }
        if self.no_start || !is_served_by_unit(&config).await {
            let user = machine.folder.user().map(|name| format!(" as the user {name}")).unwrap_or_default();
            println!("Start the node{user}, or its service: roomkeeper serve --config {}", quoted(&config));
            return Ok(FINE);
        }
        match start_unit(machine).await {
            Ok(()) => {
                println!("The node runs as the service {UNIT}. `roomkeeper status` shows the cluster.");
                Ok(FINE)
            }
            Err(error) => {
                eprintln!("error: the node is set up, but {error:#}. `journalctl -u {UNIT}` shows why.");
                Ok(NO)
            }
        }
    }
}

/// Lets the node write its scheduled backups, if they go to a folder.
async fn permit_backups(setup: &Folder) -> Result<()> {
    let config = setup.path(CONFIG);
    let scheduled = load(Some(&config), [], Vec::new())?.backup.place;
    let Some(Ok(Place::Folder(folder))) = scheduled.as_deref().map(place) else { return Ok(()) };
    if setup.user().is_some() {
        backup_folder::give_to_node(&folder, setup)?;
    }
    if setup.dir() == Path::new(SETUP_DIR) && is_served_by_unit(&config).await {
        backup_folder::open_to_unit(&folder)?;
        systemctl(&["daemon-reload"]).await?;
    }
    Ok(())
}

/// Makes a running node read its configuration again, or says how.
pub(super) async fn reload(config: &Path) -> Result<()> {
    if is_served_by_unit(config).await {
        systemctl(&["try-reload-or-restart", UNIT]).await?;
    } else {
        println!("Send SIGHUP to this machine's node to apply the change.");
    }
    Ok(())
}

fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Whether systemd runs here, and has a unit that uses this configuration.
async fn is_served_by_unit(config: &Path) -> bool {
    let command = systemctl(&["show", UNIT, "--property=ExecStart"]).await.unwrap_or_default();
    command.split([' ', '=', '\n']).any(|word| Path::new(word) == config)
}

async fn start_unit(machine: &Machine) -> Result<()> {
    systemctl(&["enable", UNIT]).await?;
    systemctl(&["restart", UNIT]).await?;
    let begun = Instant::now();
    while !has_identity(&machine.data_dir) {
        ensure!(systemctl(&["is-failed", UNIT]).await.is_err(), "its service has failed");
        ensure!(
            begun.elapsed() < START_MAX,
            "is still not a member. Other nodes must reach it at {}, and on the port before that",
            machine.peer_address()
        );
        sleep(LOOK).await;
    }
    Ok(())
}

async fn systemctl(args: &[&str]) -> Result<String> {
    let output = Command::new("systemctl").args(args).output().await.context("systemctl cannot be run")?;
    let why = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`systemctl {}` failed: {}", args.join(" "), why.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
