//! `roomkeeper token rotate-key` and `retire-key` change `auth.keys` of this machine's node.
//!
//! Every node derives the same keys from the authority's key, so no secret is copied between machines.

use anyhow::{Context, Result, ensure};
use clap::Args;
use roomkeeper_auth::KeyId;
use toml::Table;

use super::folder::{Access, CA_CERTIFICATE, CA_KEY, CONFIG, DirArg, File, Folder};
use super::keys::{Generation, Keys};
use super::machine::HEADING;
use super::{profile, service};
use crate::cli::input;
use crate::config::{Config, load, set};

/// Flags of `token rotate-key`.
#[derive(Debug, Args)]
pub(crate) struct RotateArgs {
    /// The new key's id, such as main-2 [default: the next one]
    #[arg(value_parser = input::value::<Generation>)]
    id: Option<Generation>,
    #[command(flatten)]
    place: DirArg,
}

/// Flags of `token retire-key`.
#[derive(Debug, Args)]
pub(crate) struct RetireArgs {
    /// The key's id in auth.keys, such as main
    id: KeyId,
    #[command(flatten)]
    place: DirArg,
}

/// Adds a key. Profiles stay as they are, because the other nodes may not accept it yet.
pub(crate) async fn rotate_key(args: RotateArgs) -> Result<()> {
    let (folder, config) = open(&args.place)?;
    let keys = Keys::read(&folder.path(CA_CERTIFICATE), &folder.path(CA_KEY))
        .context("token keys are derived from the authority's key; without it, add one from `roomkeeper token key` to auth.keys")?;
    let is_listed =
        |generation: Generation| config.auth.keys.iter().any(|key| key.id.as_str() == generation.id());
    // A retired key keeps its files, so that it is not chosen again.
    let used = Generation::all().filter(|&it| is_listed(it) || folder.path(&it.public_file()).exists());
    let newest = used.max().unwrap_or(Generation::FIRST);
    let new = args
        .id
        .or_else(|| Generation::all().find(|&it| it > newest))
        .context("all of this authority's token keys are used")?;
    if !is_listed(new) {
        let entries = config.auth.keys.iter().cloned().map(String::from).chain([new.entry(&folder)]);
        write_keys(&folder, entries.collect(), keys.token_files(new)?)?;
    }
    let id = new.id();
    println!("This node has the key {id}, and keeps its earlier keys.");
    service::reload(&folder.path(CONFIG)).await?;
    println!("\n1. On each other node, run: sudo roomkeeper token rotate-key {id}");
    println!("2. Sign tokens with {} and the id {id}.", folder.path(&new.private_file()).display());
    println!(
        "3. Once the earlier tokens are replaced, run on each node: sudo roomkeeper token retire-key ID"
    );
    Ok(())
}

/// Removes a key, and renews this machine's profiles with a remaining one.
pub(crate) async fn retire_key(RetireArgs { id, place }: RetireArgs) -> Result<()> {
    let (folder, config) = open(&place)?;
    ensure!(config.auth.keys.iter().any(|key| key.id == id), "auth.keys has no key {id}");
    let entries: Vec<String> =
        config.auth.keys.into_iter().filter(|key| key.id != id).map(String::from).collect();
    ensure!(!entries.is_empty(), "{id} is the only key: run `roomkeeper token rotate-key` first");
    write_keys(&folder, entries, Vec::new())?;
    println!("The key {id} is retired here. Its tokens work until every node has retired it.");
    service::reload(&folder.path(CONFIG)).await?;
    profile::remember(&folder, profile::store(&folder)?);
    Ok(())
}

/// Opens a set-up whose file decides the token keys.
fn open(place: &DirArg) -> Result<(Folder, Config)> {
    let config = place.config()?;
    ensure!(
        config.cluster.initial_peers.is_empty(),
        "`init --peers` rewrites this set-up at each start: change its --token-keys instead, which is authority.tokenKeys in the chart \
         and TOKEN_KEYS in Compose"
    );
    let folder = Folder::reopen(&place.dir)?;
    let in_file = load(Some(&folder.path(CONFIG)), [], Vec::new())?;
    ensure!(
        in_file.auth.keys == config.auth.keys,
        "ROOMKEEPER_AUTH_KEYS overrides the file: change that variable instead"
    );
    Ok((folder, config))
}

/// Writes the files, and then `auth.keys`. The configuration loses its comments, so a copy stays.
fn write_keys(folder: &Folder, entries: Vec<String>, mut files: Vec<File>) -> Result<()> {
    let former = input::read(&folder.path(CONFIG))?;
    let mut settings: Table = former.parse()?;
    set(&mut settings, "auth.keys", entries.into())?;
    files.push((format!("{CONFIG}.old"), former, Access::NodeReads));
    files.push((CONFIG.to_owned(), format!("{HEADING}\n{}", toml::to_string(&settings)?), Access::NodeReads));
    folder.write(&files)
}
