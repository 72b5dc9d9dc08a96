//! The connection flags, and how they combine with the [profile](super::profile).

use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use roomkeeper_client::Roots;
use roomkeeper_client::types::Token;
use roomkeeper_tls::Certificate;

use crate::credentials::Login;
use crate::profile::Profile;
use crate::{ConnectArgs, input};

const DEFAULT_URL: &str = "http://127.0.0.1:7700";

/// Flags of every command that talks to a cluster.
#[derive(Debug, Default, Args)]
struct Flags {
    /// Client URLs of one or more nodes, comma-separated; the other nodes are discovered. Defaults to the profile's cluster (see
    /// `roomkeeper profile`), else http://127.0.0.1:7700
    #[arg(
        long = "url",
        env = "ROOMKEEPER_URL",
        global = true,
        value_delimiter = ',',
        value_parser = url,
        value_name = "URL,…"
    )]
    urls: Vec<String>,
    /// Access token, if the cluster requires one; defaults to the token from `roomkeeper login` or the profile. Prefer the
    /// environment variable: other users of this machine can see command lines
    #[arg(long, env = "ROOMKEEPER_TOKEN", hide_env_values = true, global = true, value_parser = input::token)]
    token: Option<Token>,
    /// PEM file with the CAs to trust instead of the profile's or the system's
    #[arg(long, env = "ROOMKEEPER_CA", global = true, value_name = "FILE", value_parser = read_authority)]
    ca: Option<Authority>,
    /// PEM file with your operator certificate, for admin ports that accept one instead of a token. The key must be next to it:
    /// ann.key for ann.crt
    #[arg(long, env = "ROOMKEEPER_CERT", global = true, value_name = "FILE", value_parser = read_certificate)]
    cert: Option<Certificate>,
}

/// The file of `--ca`.
#[derive(Debug, Clone)]
struct Authority {
    roots: Roots,
    pem: String,
}

/// One URL of a list, which may have quotes around all of it.
fn url(text: &str) -> Result<String, !> {
    Ok(input::bare(text).trim_matches(['"', '\'']).to_owned())
}

fn read_certificate(path: &str) -> Result<Certificate, String> {
    let path = input::resolve(Path::new(path))?;
    Certificate::read(&path, &path.with_extension("key")).map_err(|error| error.to_string())
}

fn read_authority(path: &str) -> Result<Authority, String> {
    let path = input::resolve(Path::new(path))?;
    let unreadable = |error| format!("cannot read {}: {error}", path.display());
    let bytes = roomkeeper_platform::text::read_bytes(&path).map_err(unreadable)?;
    let roots = Roots::parse(&path, bytes.clone()).map_err(|error| error.to_string())?;
    Ok(Authority { roots, pem: roomkeeper_platform::text::decode_pem(&bytes).map_err(unreadable)? })
}

impl Flags {
    /// Fills in what the flags leave open. The profile applies only to its own URLs, and its token only under its own authority.
    fn with(self, profile: Option<(PathBuf, Profile)>) -> anyhow::Result<ConnectArgs> {
        let Self { urls, token, ca, cert } = self;
        if cert.as_ref().is_some_and(Certificate::is_overdue) {
            eprintln!(
                "warning: the certificate of --cert expires soon, or has expired: `roomkeeper cert renew` renews it"
            );
        }
        let profile = profile.filter(|(_, profile)| profile.has_all(&urls));
        let urls = match &profile {
            _ if !urls.is_empty() => urls,
            Some((_, profile)) => profile.urls.clone(),
            None => vec![DEFAULT_URL.to_owned()],
        };
        let profile = profile.filter(|(_, it)| ca.as_ref().is_none_or(|ca| it.has_authority(&ca.pem)));
        let mut connect =
            ConnectArgs { urls, token, cert, ca: ca.map(|ca| ca.roots), ..ConnectArgs::nowhere() };
        if let Some((path, profile)) = &profile {
            connect.ca = profile.roots(path)?;
            if connect.token.is_none() && Login::at(&connect.urls).is_none() {
                profile.warn_of_expiry(path);
                connect.token = profile.token.clone().map(Token::from);
                connect.is_token_from_profile = connect.token.is_some();
            }
        }
        Ok(ConnectArgs { profile, ..connect })
    }
}

impl FromArgMatches for ConnectArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let flags = Flags::from_arg_matches(matches)?;
        let profile = match Profile::find(&flags.urls) {
            // It may be for another cluster than the one that --url names.
            Err(error) if !flags.urls.is_empty() => {
                eprintln!("warning: the profile is not used: {error:#}");
                Ok(None)
            }
            found => found,
        };
        let connect = profile.and_then(|profile| flags.with(profile));
        connect.map_err(|error| clap::Error::raw(ErrorKind::Io, format!("{error:#}")))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for ConnectArgs {
    fn augment_args(command: Command) -> Command {
        Flags::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Flags::augment_args_for_update(command)
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    fn authority() -> Authority {
        let pem = roomkeeper_tls::Authority::found("test", SystemTime::now()).unwrap().1.certificate;
        Authority { roots: Roots::parse(Path::new("ca"), pem.clone().into_bytes()).unwrap(), pem }
    }

    #[test]
    fn token_of_the_profile_goes_to_no_other_cluster_and_flags_win() {
        let own = authority();
        let urls = vec!["https://a.test:7700".to_owned(), "https://b.test:7700".to_owned()];
        let profile = Profile { urls, token: Some("stored".to_owned()), authority: Some(own.pem.clone()) };
        let connect = |flags: Flags| flags.with(Some(("file".into(), profile.clone()))).unwrap();
        let token = |connect: ConnectArgs| connect.token.map(|token| token.secret().to_owned());
        let at =
            |urls: &[&str]| Flags { urls: urls.iter().map(|&url| url.into()).collect(), ..Flags::default() };

        assert_eq!(connect(at(&[])).urls, profile.urls);
        for flags in [at(&[]), at(&["https://b.test:7700/"]), Flags { ca: Some(own), ..at(&[]) }] {
            assert_eq!(token(connect(flags)).unwrap(), "stored");
        }
        for flags in [
            at(&["https://c.test:7700"]),
            at(&["http://a.test:7700"]),
            at(&["https://a.test:7700", "https://c.test:7700"]),
            Flags { ca: Some(authority()), ..at(&[]) },
        ] {
            assert_eq!(token(connect(flags)), None);
        }
        assert!(connect(at(&["https://c.test:7700"])).ca.is_none());
        assert_eq!(token(connect(at(&[])).towards("https://a.test:7702", false)).unwrap(), "stored");
        assert_eq!(token(connect(at(&[])).towards("127.0.0.1:7702", false)), None);
        assert_eq!(token(connect(at(&[])).towards("https://c.test:7702", false)), None);
        assert_eq!(token(connect(at(&[])).towards("https://c.test:7702", true)).unwrap(), "stored");
        let given = Flags { token: Some("given".to_owned().into()), ..at(&[]) };
        assert_eq!(token(connect(given).towards("127.0.0.1:7702", false)).unwrap(), "given");
        assert_eq!(at(&[]).with(None).unwrap().urls, [DEFAULT_URL]);
    }
}
