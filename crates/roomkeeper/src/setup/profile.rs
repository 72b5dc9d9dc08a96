//! `roomkeeper profile …`, and the profiles that `init` and `join` leave behind.

use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use nix::unistd::{Uid, User};
use roomkeeper_auth::{Actions, Claims, KeyId, Role, Scope, SigningKey};
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_types::{Timestamp, Token, UserId};

use super::folder::{Access, DirArg, Folder, TOKEN_KEY};
use super::keys::Keys;
use super::machine::{address, peer};
use crate::cli::profile::{FILE, Profile, user_file};
use crate::cli::{ConnectArgs, input, print};
use crate::config::Config;
use crate::token_keys::{Generation, known_ring};

const DEFAULT_USER: &str = "operator";
/// The user of commands that sign their own token. Revoking the user of a leaked profile must not stop them.
const COMMAND_USER: &str = "local-operator";
const DEFAULT_TTL: &str = "365d";
/// The life of a token that a command signs for itself.
const COMMAND_TTL: Duration = Duration::from_secs(600);
const PROFILE_MAX: u64 = 1 << 20;

/// `roomkeeper profile`.
#[derive(Debug, Subcommand)]
pub(crate) enum ProfileCommand {
    /// On a node: print a profile with the cluster's URL, its authority and a new token
    Create(CreateArgs),
    /// Make a profile yours, so that commands need no --url, --ca or --token
    Import {
        /// The profile; defaults to standard input
        #[arg(value_parser = input::path())]
        file: Option<PathBuf>,
    },
    /// Delete your profile. Its token stays valid until it expires or is revoked
    Delete,
}

/// Flags of `profile create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// The token's user, as the audit log records it
    #[arg(long, default_value = DEFAULT_USER, value_name = "USER")]
    sub: UserId,
    /// The token's cluster role: viewer, operator or admin. Only an admin's token may also use all rooms
    #[arg(long, default_value = "admin", value_name = "ROLE")]
    role: Role,
    /// How long the token is valid
    #[arg(long, default_value = DEFAULT_TTL, value_name = "TIME", value_parser = humantime::parse_duration)]
    ttl: Duration,
    #[command(flatten)]
    place: DirArg,
}

/// Runs it.
pub(crate) async fn profile(command: ProfileCommand) -> Result<()> {
    match command {
        ProfileCommand::Create(args) => {
            let config = args.place.config()?;
            let token = Some(token(&config, &args)?);
            let profile = Profile { token, ..without_token(&config)? };
            print::lines(&with_current_nodes(profile, &args.place.dir).await?.text()?);
            Ok(())
        }
        ProfileCommand::Delete => {
            let path = user_file()?;
            std::fs::remove_file(&path).with_context(|| format!("cannot delete {}", path.display()))?;
            println!("Deleted the profile {}.", path.display());
            Ok(())
        }
        ProfileCommand::Import { file } => {
            let text = file.as_deref().map_or_else(read_standard_input, input::read)?;
            Profile::parse(&text, file.as_deref().unwrap_or(Path::new("standard input")))?.import()
        }
    }
}

/// Asks the cluster for its nodes, so that the profile's first use does not depend on this one.
async fn with_current_nodes(profile: Profile, origin: &Path) -> Result<Profile> {
    let connect = ConnectArgs {
        urls: profile.urls.clone(),
        token: profile.token.clone().map(Token::from),
        ca: profile.roots(origin)?,
        ..ConnectArgs::nowhere()
    };
    match connect.map().await {
        Ok(map) => Ok(profile.with_nodes(&map)),
        Err(error) => {
            eprintln!("warning: the profile may not name all nodes: {error}");
            Ok(profile)
        }
    }
}

/// The client URL that `init` and `join` give the node with this peer address.
fn usual_url(peer_address: &str) -> Option<String> {
    let (host, port) = peer(peer_address).ok()?;
    Some(format!("https://{}", address(&host, port.checked_sub(1)?)))
}

fn read_standard_input() -> Result<String> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().take(PROFILE_MAX).read_to_end(&mut bytes);
    read.and_then(|_| roomkeeper_platform::text::decode(&bytes)).context("cannot read standard input")
}

fn without_token(config: &Config) -> Result<Profile> {
    let url = config.validate()?.advertise.client_url;
    ensure!(url.starts_with("https://"), "a profile needs TLS, but advertise.client is {url}");
    let authority = config.tls.ca.as_deref().map(crate::cert::read).transpose()?;
    Ok(Profile { urls: vec![url], token: None, authority })
}

/// Signs a token with the last of the cluster's keys that is here, or can be derived.
fn token(config: &Config, args: &CreateArgs) -> Result<String> {
    Ok(tokens(config, args)?.swap_remove(0))
}

/// A token for each such key, the last key first. There is at least one.
fn tokens(config: &Config, args: &CreateArgs) -> Result<Vec<String>> {
    ensure!(args.ttl >= Duration::from_secs(1), "--ttl: expected at least 1s");
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let all_rooms = Scope { rooms: "*".parse()?, actions: Actions::ALL.into() };
    let claims = Claims {
        sub: args.sub.clone(),
        exp: now.saturating_add(args.ttl.as_secs()),
        jti: Some(format!("{:032x}", rand::random::<u128>())),
        nbf: None,
        iat: Some(now),
        iss: config.auth.issuer.clone(),
        aud: config.auth.audience.clone().into(),
        scopes: (args.role == Role::Admin).then_some(all_rooms).into_iter().collect(),
        cluster_role: Some(args.role),
    };
    let config = &Config { auth: config.auth.with_ring(&known_ring(config)?), ..config.clone() };
    let mut tokens = Vec::new();
    let mut failures = Vec::new();
    for key in config.auth.keys.iter().rev() {
        match sign(config, &args.place.dir, &key.id, &claims, Timestamp(now * 1_000)) {
            Ok(token) => tokens.push(token),
            Err(error) => failures.push(format!("; {}: {error:#}", key.id)),
        }
    }
    ensure!(!tokens.is_empty(), "this machine has no private key for auth.keys{}", failures.concat());
    Ok(tokens)
}

/// Signs as the key `id`, and checks that the node would accept the token. A key that the operator made is expected in `token.key`.
fn sign(config: &Config, dir: &Path, id: &KeyId, claims: &Claims, now: Timestamp) -> Result<String> {
    let verifier = config.auth.with_only(id).load()?.with_context(|| format!("auth.keys has no key {id}"))?;
    let sign_with = |private_pem: &str| -> Result<String> {
        let token = SigningKey::read(private_pem)?.sign(id, claims)?;
        verifier.verify(&token, now).context("it is another key")?;
        Ok(token)
    };
    let generation = Generation::of(id);
    let own_file = generation.map(|it| dir.join(it.private_file()));
    let path = own_file.filter(|path| path.exists()).unwrap_or_else(|| dir.join(TOKEN_KEY));
    let from_file =
        input::read(&path).and_then(|pem| sign_with(&pem).with_context(|| path.display().to_string()));
    match (from_file, generation) {
        // A key that another node has added has no file here.
        (Err(error), Some(generation)) => Keys::read_folder(dir)
            .and_then(|keys| sign_with(&keys.token_key(generation)?.private_pem))
            .map_err(|_| error),
        (signed, _) => signed,
    }
}

/// Connects to the cluster of this set-up as an admin, for one command. If the cluster refuses the last key, as after its revocation,
/// an earlier one signs.
pub(super) async fn connect(folder: &Folder, config: &Config) -> Result<ConnectArgs> {
    let mut urls = vec![config.validate()?.advertise.client_url];
    let path = folder.path(FILE);
    if path.exists() {
        urls.extend(Profile::parse(&input::read(&path)?, &path)?.urls);
        urls.dedup();
    }
    let place = DirArg { dir: folder.dir().to_owned() };
    let args = CreateArgs { sub: COMMAND_USER.parse()?, role: Role::Admin, ttl: COMMAND_TTL, place };
    let ca = config.tls.ca.as_ref().map(|_| config.roots()).transpose()?;
    let with = |token: &String| ConnectArgs {
        urls: urls.clone(),
        token: Some(Token::from(token.clone())),
        ca: ca.clone(),
        ..ConnectArgs::nowhere()
    };
    let tokens = tokens(config, &args)?;
    if tokens.len() > 1 {
        for connect in tokens.iter().map(with) {
            if !connect.map().await.is_err_and(|error| is_unauthorized(&error)) {
                return Ok(connect);
            }
        }
    }
    Ok(with(&tokens[0]))
}

pub(super) fn is_unauthorized(error: &roomkeeper_client::Error) -> bool {
    matches!(error, roomkeeper_client::Error::Server(refusal) if refusal.code == ErrorCode::Unauthorized)
}

/// Writes the operator's profile into a set-up folder that has everything else.
pub(super) fn store(folder: &Folder) -> Result<Profile> {
    let (place, ttl) = (DirArg { dir: folder.dir().to_owned() }, humantime::parse_duration(DEFAULT_TTL)?);
    let config = place.config()?;
    let mut profile = without_token(&config)?;
    // Until its first use, which stores the cluster's own list.
    for url in config.cluster.join.iter().chain(&config.cluster.initial_peers).filter_map(|it| usual_url(it))
    {
        if !profile.urls.contains(&url) {
            profile.urls.push(url);
        }
    }
    // The cluster may use only token keys that its operator made.
    match token(&config, &CreateArgs { sub: DEFAULT_USER.parse()?, role: Role::Admin, ttl, place }) {
        Ok(token) => profile.token = Some(token),
        Err(error) => eprintln!("warning: commands on this machine need ROOMKEEPER_TOKEN, because {error:#}"),
    }
    folder.write(&[(FILE.to_owned(), profile.text()?, Access::Nobody)])?;
    Ok(profile)
}

/// Gives the profile to the person who runs this command. The set-up is complete without that, so a failure is only a warning.
pub(super) fn remember(folder: &Folder, profile: Profile) {
    let caller = std::env::var("SUDO_USER").ok().filter(|name| name != "root" && Uid::effective().is_root());
    if let Err(error) = caller.map_or_else(|| profile.import(), |name| import_as(&name, &profile)) {
        eprintln!("warning: only {} has the profile: {error:#}", folder.path(FILE).display());
    }
}

/// Imports it in a process of that user, so that root writes nothing in a folder that the user controls.
fn import_as(name: &str, profile: &Profile) -> Result<()> {
    let user = User::from_name(name)?.with_context(|| format!("SUDO_USER names {name}, who is unknown"))?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["profile", "import"]).env_clear().env("HOME", &user.dir).current_dir(Path::new("/"));
    let child = command.uid(user.uid.as_raw()).gid(user.gid.as_raw()).stdin(Stdio::piped()).spawn();
    let mut child = child.with_context(|| format!("cannot run `roomkeeper profile import` as {name}"))?;
    child.stdin.take().context("it has no standard input")?.write_all(profile.text()?.as_bytes())?;
    ensure!(child.wait()?.success(), "`roomkeeper profile import` failed for {name}");
    Ok(())
}
