//! `roomkeeper token …`: creates keys and tokens. Only revocations and the cluster's keys need a cluster.

mod explain;
mod inspect;
mod keys;
mod revoke;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use roomkeeper_auth::{
    Algorithm, Claims, KeyId, KeyPair, Role, RoomPattern, Scope, ScopeActions, SigningKey,
};
use roomkeeper_client::types::{Timestamp, UserId};

use self::explain::ExplainArgs;
use self::inspect::{InspectArgs, inspect};
use self::keys::KeysArgs;
use self::revoke::{RevocationsArgs, RevokeArgs, UnrevokeArgs};
use crate::cert::write_new;
use crate::cli::trouble::FINE;
use crate::cli::{input, print};
use crate::config::KeySource;
use crate::setup::{RetireArgs, RotateArgs, retire_key, rotate_key};

/// `roomkeeper token`.
#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    command: TokenCommand,
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Create a token and print it
    Create(CreateArgs),
    /// Print a token's claims, and whether it is valid
    Inspect(InspectArgs),
    /// Show which permissions a node with this configuration grants a token, rule by rule
    Explain(ExplainArgs),
    /// Create a key for signing tokens
    Key(KeyArgs),
    /// List the cluster's token keys
    Keys(KeysArgs),
    /// On any node: add the next token key to the cluster; tokens of earlier keys stay valid
    RotateKey(RotateArgs),
    /// On any node: make the cluster refuse the tokens of an earlier key, for good
    RetireKey(RetireArgs),
    /// Revoke tokens before they expire, and close the sockets that use them
    Revoke(Box<RevokeArgs>),
    /// List the revocations
    Revocations(RevocationsArgs),
    /// Lift a revocation
    Unrevoke(UnrevokeArgs),
}

/// Runs it. Exit code 1: the token that was looked at is not valid, or the cluster refused.
pub(crate) async fn run(args: TokenArgs) -> Result<u8> {
    match args.command {
        TokenCommand::Create(args) => create(args).map(|()| FINE),
        TokenCommand::Inspect(args) => inspect(args),
        TokenCommand::Explain(args) => explain::run(args).await,
        TokenCommand::Key(args) => make_keys(&args).map(|()| FINE),
        TokenCommand::Keys(args) => keys::list(args).await.map(|()| FINE),
        TokenCommand::RotateKey(args) => rotate_key(args).await.map(|()| FINE),
        TokenCommand::RetireKey(args) => retire_key(args).await.map(|()| FINE),
        TokenCommand::Revoke(args) => revoke::revoke(*args).await,
        TokenCommand::Revocations(args) => revoke::list(args).await,
        TokenCommand::Unrevoke(args) => revoke::unrevoke(args).await,
    }
}

/// A file, or with `env:` before it an environment variable.
fn parse_source(text: &str) -> Result<KeySource, String> {
    match text.parse() {
        Ok(source) => Ok(source),
        Err(_) if text.is_empty() => Err("expected a file, or env:VARIABLE".to_owned()),
        Err(_) => Ok(KeySource::File(text.into())),
    }
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Flags of `token key`.
#[derive(Debug, Args)]
struct KeyArgs {
    /// eddsa: a private key that signs tokens and a public key for the nodes; hs256: one shared secret, for development
    #[arg(long, value_enum, ignore_case = true, default_value = "eddsa")]
    algorithm: AlgorithmArg,
    /// The file to create; a public key is written to FILE.pub
    #[arg(long, value_name = "FILE", value_parser = input::path())]
    out: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AlgorithmArg {
    Eddsa,
    Hs256,
}

/// Writes the key and says what to do with it.
fn make_keys(args: &KeyArgs) -> Result<()> {
    // Nodes run elsewhere than this shell.
    let out = std::path::absolute(&args.out)?;
    let (for_nodes, algorithm) = match args.algorithm {
        AlgorithmArg::Eddsa => {
            let pair = KeyPair::of_seed(&rand::random())?;
            let public = public_path(&args.out);
            write_new(&args.out, &pair.private_pem, 0o600)?;
            write_new(&public, &pair.public_pem, 0o644)?;
            let public = std::path::absolute(public)?;
            println!("{} makes tokens: keep it where they are issued, and nowhere else.", out.display());
            println!("{} checks them.", public.display());
            (public, Algorithm::EdDsa)
        }
        AlgorithmArg::Hs256 => {
            let secret: [u8; 32] = rand::random();
            let text: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
            write_new(&args.out, &format!("{text}\n"), 0o600)?;
            println!("{} makes and checks tokens: everybody who has it can act as any user.", out.display());
            println!(
                "The secret is the file's text without the line end, not the bytes that its digits stand for."
            );
            (out.clone(), Algorithm::Hs256)
        }
    };
    print::lines(&format!("\n{}", next_steps(&out, &for_nodes, algorithm)));
    Ok(())
}

/// All that it takes until a client is let in. `key` makes tokens, `for_nodes` checks them.
fn next_steps(key: &Path, for_nodes: &Path, algorithm: Algorithm) -> String {
    let (key, for_nodes) = (key.display(), for_nodes.display());
    format!(
        "1. Start each node with the key, for example\n\
         \x20      ROOMKEEPER_AUTH_KEYS='main {algorithm} file:{for_nodes}' roomkeeper dev\n\
         \x20  or in its configuration file: auth.keys = [\"main {algorithm} file:{for_nodes}\"]\n\
         \x20  For several machines, `roomkeeper init` creates all keys and certificates instead.\n\
         2. Make a token, which the command line takes from the environment:\n\
         \x20      export ROOMKEEPER_TOKEN=$(roomkeeper token create --key '{key}' --kid main --sub ann --rooms '*' --actions all \
         --role admin --ttl 1h)\n\
         \x20      roomkeeper room publish hello 'Hello, world'\n\
         \x20  Clients send theirs as `Authorization: Bearer …`, or in `hello`. Give them no role."
    )
}

fn public_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".pub");
    name.into()
}

/// Flags of `token create`.
#[derive(Debug, Args)]
struct CreateArgs {
    /// The signing key (a PEM private key or a secret), as a file name or env:VARIABLE
    #[arg(long, value_name = "FILE|env:VARIABLE", value_parser = parse_source)]
    key: KeySource,
    /// The key's id in auth.keys
    #[arg(long, value_name = "ID")]
    kid: KeyId,
    /// The user
    #[arg(long, value_name = "USER")]
    sub: UserId,
    /// Rooms that the token may use; `*` matches any characters. The user's own rooms are always included
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',', requires = "actions")]
    rooms: Vec<RoomPattern>,
    /// Actions allowed in those rooms: publish, subscribe, history, create, delete, presence, manage, or all. `member` allows publish,
    /// subscribe, history and presence, but only in rooms where the user has a grant
    #[arg(long, value_name = "ACTION,…", value_delimiter = ',', requires = "rooms")]
    actions: Vec<ScopeActions>,
    /// Cluster role: viewer reads state, operator also drains nodes, admin also removes them
    #[arg(long, value_name = "ROLE")]
    role: Option<Role>,
    /// How long the token is valid
    #[arg(long, default_value = "1h", value_name = "TIME", value_parser = humantime::parse_duration)]
    ttl: Duration,
    /// Issuer, if the nodes require one (auth.issuer)
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// Audience, if the nodes require one (auth.audience)
    #[arg(long, value_name = "NAME")]
    audience: Option<String>,
}

/// Prints the token, and nothing else.
fn create(args: CreateArgs) -> Result<()> {
    println!("{}", make(args)?);
    Ok(())
}

fn make(args: CreateArgs) -> Result<String> {
    let text = args.key.read().map_err(anyhow::Error::msg)?;
    let key = SigningKey::read(&text).with_context(|| args.key.to_string())?;
    if args.ttl < Duration::from_secs(1) {
        bail!("--ttl: expected at least 1s");
    }
    let issued = now().millis() / 1_000;
    let actions = ScopeActions::from_iter(args.actions);
    let claims = Claims {
        sub: args.sub,
        exp: issued.saturating_add(args.ttl.as_secs()),
        jti: Some(format!("{:032x}", rand::random::<u128>())),
        nbf: None,
        iat: Some(issued),
        iss: args.issuer,
        aud: args.audience.into(),
        scopes: args.rooms.into_iter().map(|rooms| Scope { rooms, actions }).collect(),
        cluster_role: args.role,
    };
    key.sign(&args.kid, &claims).with_context(|| args.key.to_string())
}

#[cfg(test)]
mod tests {
    use roomkeeper_auth::{Action, Actions};
    use std::os::unix::fs::PermissionsExt;

    use clap::Parser;
    use roomkeeper_auth::{Verifier, VerifyingKey};

    use super::*;

    #[test]
    fn key_is_named_by_its_file_or_variable() {
        assert_eq!(parse_source("a/b.key"), Ok(KeySource::File("a/b.key".into())));
        assert_eq!(parse_source("file:b.key"), Ok(KeySource::File("b.key".into())));
        assert_eq!(parse_source("env:KEY"), Ok(KeySource::Env("KEY".into())));
        assert!(parse_source("").is_err());
    }

    #[test]
    fn keys_fit_each_other_and_are_never_written_over() {
        let folder = tempfile::tempdir().unwrap();
        for (algorithm, name) in [(AlgorithmArg::Eddsa, "ed"), (AlgorithmArg::Hs256, "hs")] {
            let args = KeyArgs { algorithm, out: folder.path().join(name) };
            make_keys(&args).unwrap();
            let private = std::fs::read_to_string(&args.out).unwrap();
            assert_eq!(std::fs::metadata(&args.out).unwrap().permissions().mode() & 0o777, 0o600);
            SigningKey::read(&private).unwrap();
            match algorithm {
                AlgorithmArg::Eddsa => {
                    let public = std::fs::read_to_string(public_path(&args.out)).unwrap();
                    VerifyingKey::read(Algorithm::EdDsa, &public).unwrap();
                }
                AlgorithmArg::Hs256 => drop(VerifyingKey::read(Algorithm::Hs256, &private).unwrap()),
            }
            assert!(make_keys(&args).is_err());
            assert_eq!(std::fs::read_to_string(&args.out).unwrap(), private);
        }
    }

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        args: CreateArgs,
    }

    fn made(flags: &[&str]) -> Result<String> {
        let folder = tempfile::tempdir()?;
        let key = folder.path().join("key");
        std::fs::write(&key, SECRET)?;
        let key = format!("--key={}", key.display());
        let flags = ["create", &key, "--kid=k", "--sub=ann"].into_iter().chain(flags.iter().copied());
        make(Cli::try_parse_from(flags)?.args)
    }

    #[test]
    fn token_that_is_made_is_valid_and_grants_what_was_asked() {
        let key = VerifyingKey::read(Algorithm::Hs256, SECRET).unwrap();
        let audience = Some("rooms".to_owned());
        let verifier = Verifier::new([("k".parse().unwrap(), key)], None, audience).unwrap();
        let flags = ["--rooms=chat.*,log", "--actions=publish,subscribe", "--ttl=1h", "--audience=rooms"];
        let token = made(&flags).unwrap();
        let identity = verifier.verify(&token, now()).unwrap();
        assert_eq!(identity.user().as_str(), "ann");
        let left = identity.expires().unwrap().millis() - now().millis();
        assert!((3_500_000..=3_600_000).contains(&left), "{left}");
        assert!(identity.allows(Action::Publish, &"chat.a".parse().unwrap()));
        assert!(identity.allows(Action::Subscribe, &"log".parse().unwrap()));
        assert!(!identity.allows(Action::Delete, &"log".parse().unwrap()));
        let all = verifier
            .verify(&made(&["--rooms=*", "--actions=all", "--audience=rooms"]).unwrap(), now())
            .unwrap();
        assert_eq!((all.actions(&"any".parse().unwrap()), all.role()), (Actions::ALL, None));
        let operator = made(&["--role=operator", "--audience=rooms"]).unwrap();
        assert_eq!(verifier.verify(&operator, now()).unwrap().role(), Some(Role::Operator));
    }

    #[test]
    fn flags_that_make_no_sense_are_refused() {
        for flags in [
            &["--rooms=chat"][..],
            &["--actions=publish"],
            &["--rooms=chat", "--actions=moderate"],
            &["--rooms=a b", "--actions=publish"],
            &["--role=root"],
            &["--ttl=0s"],
            &["--ttl=soon"],
        ] {
            assert!(made(flags).is_err(), "{flags:?}");
        }
    }
}
