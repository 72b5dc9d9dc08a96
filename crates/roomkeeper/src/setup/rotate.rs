//! `roomkeeper token rotate-key` and `retire-key`: change the cluster's token keys, and then this machine's files.
//!
//! Every node derives the same keys from the authority's key, so no secret is copied between machines. Without a running cluster of
//! format 5, the commands change only this machine.

use anyhow::{Context, Result, ensure};
use clap::Args;
use reqwest::Method;
use roomkeeper_auth::{KeyId, KeyRing};
use roomkeeper_client::Error;
use roomkeeper_datadir::{TOKEN_KEYS, has_format_5};
use toml::Table;

use super::folder::{Access, CA_CERTIFICATE, CA_KEY, CONFIG, DirArg, File, Folder};
use super::keys::Keys;
use super::{profile, service};
use crate::cli::admin::AdminArgs;
use crate::cli::profile::Profile;
use crate::cli::{ConnectArgs, input};
use crate::config::{Config, KeySource, load, rewrite, set};
use crate::token_keys::{Generation, Listing, PATH, known_ring};

/// Flags of `token rotate-key`.
#[derive(Debug, Args)]
pub(crate) struct RotateArgs {
    /// The new key's id, such as main-2 [default: the next one]. With the id of a key that the cluster has, only this machine's files
    /// are written
    #[arg(value_parser = input::value::<Generation>)]
    id: Option<Generation>,
    #[command(flatten)]
    place: DirArg,
}

/// Flags of `token retire-key`.
#[derive(Debug, Args)]
pub(crate) struct RetireArgs {
    /// The key's id, such as main
    id: KeyId,
    #[command(flatten)]
    place: DirArg,
}

/// A cluster that stores its token keys.
struct Cluster {
    admin: AdminArgs,
    connect: ConnectArgs,
}

impl Cluster {
    /// `None`, after a warning: only this machine can be changed.
    async fn find(folder: &Folder, config: &Config) -> Result<Option<Self>> {
        let data_dir = &config.data_dir;
        if !has_format_5(data_dir).with_context(|| format!("cannot read {}", data_dir.display()))? {
            return Ok(only_here("it has never run, or has not yet been upgraded to format 5"));
        }
        let connect = match profile::connect(folder, config).await {
            Ok(connect) => connect,
            Err(error) => return Ok(only_here(&format!("{error:#}"))),
        };
        match connect.map().await {
            Ok(map) => {
                let silent = map.nodes.into_iter().filter(|node| !node.alive).filter_map(|node| node.admin);
                Ok(Some(Self { admin: AdminArgs::at(Vec::new()).except(silent), connect }))
            }
            Err(error @ Error::Server(_)) => {
                Err(error).context("the cluster refuses this machine, so nothing was changed")
            }
            Err(error) => Ok(only_here(&format!("the cluster does not answer: {error}"))),
        }
    }

    /// Adds or retires a key, and merges the cluster's keys into `ring`.
    async fn change(&self, method: Method, id: &KeyId, ring: &mut KeyRing) -> Result<()> {
        let answer = self.admin.send(&self.connect, method, &format!("{PATH}/{id}"), &()).await?;
        let listing: Listing = serde_json::from_slice(&answer.map_err(anyhow::Error::msg)?)?;
        ring.merge(&listing.ring_keys());
        if !listing.unconfirmed.is_empty() {
            let nodes: Vec<String> = listing.unconfirmed.iter().map(ToString::to_string).collect();
            eprintln!("not confirmed by {}: a node learns of the change when it returns", nodes.join(", "));
        }
        Ok(())
    }
}

fn only_here(why: &str) -> Option<Cluster> {
    eprintln!("warning: ONLY THIS NODE IS CHANGED, because {why}");
    None
}

/// Adds a key. Profiles stay as they are.
pub(crate) async fn rotate_key(args: RotateArgs) -> Result<()> {
    let (folder, config) = open(&args.place)?;
    let keys = Keys::read(&folder.path(CA_CERTIFICATE), &folder.path(CA_KEY))
        .context("token keys are derived from the authority's key; without it, add one from `roomkeeper token key` to auth.keys")?;
    let cluster = match Cluster::find(&folder, &config).await {
        // All keys may be revoked. Only a new one then lets an operator in again.
        Err(error) if error.downcast_ref().is_some_and(profile::is_unauthorized) => {
            only_here(&format!("the cluster refuses its token: {}", error.root_cause()))
        }
        found => found?,
    };
    let mut ring = known_ring(&config)?;
    if let Some(Cluster { admin, connect }) = &cluster {
        ring.merge(&admin.get::<Listing>(connect, PATH).await?.ring_keys());
    }
    let ids = config.auth.keys.iter().map(|key| &key.id).chain(ring.keys().iter().map(|key| &key.id));
    // A retired key keeps its files, so that it is not chosen again.
    let with_files = Generation::all().filter(|it| folder.path(&it.public_file()).exists());
    let newest = ids.filter_map(Generation::of).chain(with_files).max().unwrap_or(Generation::FIRST);
    let new = args
        .id
        .or_else(|| Generation::all().find(|&it| it > newest))
        .context("all of this authority's token keys are used")?;
    let id: KeyId = new.id().parse()?;
    let public_pem = keys.token_key(new)?.public_pem;
    match &cluster {
        Some(cluster) => cluster.change(Method::PUT, &id, &mut ring).await?,
        None => ring.add(id.clone(), public_pem.clone(), &config.auth.configured_keys())?,
    }
    ensure!(
        ring.added().any(|(_, added)| added == public_pem),
        "the cluster has derived {id} from another ca.key than this machine's: finish changing the authority, and rotate again"
    );
    folder.write(&keys.token_files(new)?)?;
    write_keys(&folder, &config, &ring)?;
    if cluster.is_some() {
        println!("The cluster has the key {id}, and keeps its earlier keys.");
    } else {
        println!("This node has the key {id}, and keeps its earlier keys.");
        service::reload(&folder.path(CONFIG)).await?;
        println!("On each node that lacks it, run: sudo roomkeeper token rotate-key {id}");
    }
    println!("\n1. Sign tokens with {} and the id {id}.", folder.path(&new.private_file()).display());
    println!(
        "2. Once the earlier tokens are replaced, retire their key: sudo roomkeeper token retire-key FORMER-ID"
    );
    Ok(())
}

/// Retires a key, and renews this machine's profiles with a remaining one.
pub(crate) async fn retire_key(RetireArgs { id, place }: RetireArgs) -> Result<()> {
    let (folder, config) = open(&place)?;
    let mut ring = known_ring(&config)?;
    if let Some(cluster) = Cluster::find(&folder, &config).await? {
        cluster.change(Method::DELETE, &id, &mut ring).await?;
        write_keys(&folder, &config, &ring)?;
        println!("The key {id} is retired: the cluster refuses its tokens.");
        println!(
            "To renew a profile on another node, run: sudo roomkeeper profile create | roomkeeper profile import"
        );
    } else {
        ring.retire(&id, &config.auth.configured_keys())?;
        write_keys(&folder, &config, &ring)?;
        println!("The key {id} is retired here. Its tokens work until every node has retired it.");
        service::reload(&folder.path(CONFIG)).await?;
    }
    profile::remember(&folder, profile::store(&folder)?);
    println!(
        "The new profile is that of the admin `operator`. `roomkeeper profile create` makes one for another user or role."
    );
    Ok(())
}

/// Gives the set-up the token keys of the cluster that was just restored. Returns its new profile, if the backup had such keys.
pub(super) fn adopt_restored_keys(folder: &Folder) -> Result<Option<Profile>> {
    let config = load(Some(&folder.path(CONFIG)), [], Vec::new())?;
    let ring = known_ring(&folder.config()?)?;
    if ring.keys().is_empty() {
        return Ok(None);
    }
    write_keys(folder, &config, &ring)?;
    profile::store(folder).map(Some)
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

/// Writes a copy of the ring, the files of its keys that this machine can derive, and last `auth.keys`.
fn write_keys(folder: &Folder, config: &Config, ring: &KeyRing) -> Result<()> {
    let keys = folder.path(CA_KEY).exists().then(|| Keys::read_folder(folder.dir())).transpose()?;
    let mut files: Vec<File> =
        vec![(TOKEN_KEYS.to_owned(), serde_json::to_string_pretty(ring)?, Access::NodeReads)];
    let mut entries: Vec<String> = Vec::new();
    for key in config.auth.with_ring(ring).keys {
        let KeySource::Cluster(public_pem) = &key.source else {
            entries.push(key.into());
            continue;
        };
        if let (Some(keys), Some(generation)) = (&keys, Generation::of(&key.id))
            && keys.token_key(generation)?.public_pem == *public_pem
        {
            files.extend(keys.token_files(generation)?);
            entries.push(generation.entry(folder.dir()));
        }
    }
    // Without any key the node would check no tokens. It ignores a retired one.
    if !entries.is_empty() {
        let former = input::read(&folder.path(CONFIG))?;
        let mut settings: Table = former.parse()?;
        set(&mut settings, "auth.keys", entries.into())?;
        files.push((CONFIG.to_owned(), rewrite(&former, &settings)?, Access::NodeReads));
    }
    folder.write(&files)
}
