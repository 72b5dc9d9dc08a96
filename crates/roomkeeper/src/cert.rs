//! `roomkeeper cert …`: a small certificate authority in a folder. Only `join` asks a cluster.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Enrolled, Invitation, accept_invitation};
use roomkeeper_tls::{Authority, Issued, Person, check_replaceable, names_in, replace_files};

use crate::cli::input;

/// `roomkeeper cert`.
#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Create a certificate authority (CA): ca.crt for nodes and clients, and ca.key, which must stay secret
    Init(InitArgs),
    /// Issue a certificate for a node, or with --role for an operator: NAME.crt and NAME.key
    Issue(IssueArgs),
    /// Renew certificates in place, with the same names. Nodes reload them without a restart
    Renew(RenewArgs),
    /// Create a single-use invitation with which a new machine gets its certificate from a running node
    Invite(InviteArgs),
    /// On a new machine, exchange an invitation for NAME.crt, NAME.key and ca.crt
    Join(JoinArgs),
}

/// Flags of `cert init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Folder of the CA
    #[arg(long, value_name = "DIR", default_value = ".", value_parser = input::path())]
    dir: PathBuf,
    /// Name of the CA
    #[arg(long, default_value = "Roomkeeper")]
    name: String,
    /// Days until the CA expires
    #[arg(long, default_value_t = 3650)]
    days: u32,
}

/// Where the authority is, and for how long it issues certificates.
#[derive(Debug, Args)]
struct Terms {
    /// Folder of the CA
    #[arg(long, value_name = "DIR", default_value = ".", value_parser = input::path())]
    dir: PathBuf,
    /// Days until the certificate expires
    #[arg(long, default_value_t = 365)]
    days: u32,
}

/// Flags of `cert issue`.
#[derive(Debug, Args)]
pub(crate) struct IssueArgs {
    /// Host names and IP addresses of the node, as clients and other nodes use them, such as node1.example; the files are named
    /// after the first
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Issue an operator certificate with this role (viewer, operator or admin), which replaces a token on admin ports
    #[arg(long, value_name = "ROLE")]
    role: Option<Role>,
    #[command(flatten)]
    terms: Terms,
}

/// Flags of `cert renew`.
#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// Certificate files, such as node1.example.crt; each key must be next to its certificate
    #[arg(required = true, value_name = "FILE", value_parser = input::path())]
    certificates: Vec<PathBuf>,
    #[command(flatten)]
    terms: Terms,
}

/// Flags of `cert invite`.
#[derive(Debug, Args)]
pub(crate) struct InviteArgs {
    /// Host names and IP addresses of the new node, as clients and other nodes will use them, such as node4.example
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Peer address of a running node that has the CA's key (cluster.authority_key)
    #[arg(long, value_name = "HOST:PORT")]
    at: String,
    /// How long the invitation is valid
    #[arg(long, default_value = "1h", value_parser = humantime::parse_duration, value_name = "TIME")]
    within: Duration,
    #[command(flatten)]
    terms: Terms,
}

/// Flags of `cert join`.
#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// The invitation printed by `cert invite`; defaults to the first line of standard input
    invitation: Option<String>,
    /// Output folder. Existing certificate files are replaced
    #[arg(long, value_name = "DIR", default_value = ".", value_parser = input::path())]
    dir: PathBuf,
}

/// Longest life of an invitation: meta remembers those that were used for as long.
const INVITATION_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Runs it.
pub(crate) async fn run(command: CertCommand) -> Result<()> {
    match command {
        CertCommand::Init(args) => init(&args),
        CertCommand::Issue(args) => issue(&args),
        CertCommand::Renew(args) => renew(&args),
        CertCommand::Invite(args) => invite(args),
        CertCommand::Join(args) => join(args).await,
    }
}

fn in_days(days: u32) -> SystemTime {
    SystemTime::now() + Duration::from_secs(24 * 3600) * days
}

/// Where the nodes of `roomkeeper dev` are.
pub(crate) const LOCAL: &str = "127.0.0.1";

/// Makes an authority in this folder, unless there is one, and a new certificate for nodes on loopback.
pub(crate) fn issue_for_this_machine(dir: &Path) -> Result<()> {
    let (certificate, key) = files_in(dir);
    if !key.exists() {
        let (_, own) = Authority::found("roomkeeper dev", in_days(3650))?;
        replace_files(&[(&key, &own.key, 0o600), (&certificate, &own.certificate, 0o644)])?;
    }
    let names = [LOCAL.to_owned()];
    let issued = authority(dir)?.issue(&names, in_days(365))?;
    let (certificate, key) = files_for(dir, &names)?;
    replace_files(&[(&key, &issued.key, 0o600), (&certificate, &issued.certificate, 0o644)])?;
    Ok(())
}

/// The files of the authority: its certificate and its key.
fn files_in(dir: &Path) -> (PathBuf, PathBuf) {
    (dir.join("ca.crt"), dir.join("ca.key"))
}

fn init(args: &InitArgs) -> Result<()> {
    let (certificate, key) = files_in(&args.dir);
    let (_, own) = Authority::found(&args.name, in_days(args.days))?;
    std::fs::create_dir_all(&args.dir).with_context(|| format!("cannot create {}", args.dir.display()))?;
    write_new(&key, &own.key, 0o600)?;
    write_new(&certificate, &own.certificate, 0o644)?;
    println!(
        "Keep {} secret: with it, anyone can impersonate a node.\n{} goes to every node (cluster.ca, tls.ca) and client (--ca).",
        key.display(),
        certificate.display()
    );
    Ok(())
}

/// Reads a PEM file.
pub(crate) fn read(path: &Path) -> Result<String> {
    let text = roomkeeper_platform::text::read_bytes(path)
        .and_then(|bytes| roomkeeper_platform::text::decode_pem(&bytes));
    text.with_context(|| format!("cannot read {}", path.display()))
}

fn authority(dir: &Path) -> Result<Authority> {
    let (certificate, key) = files_in(dir);
    let missing = || format!("{} has no authority: `roomkeeper cert init` makes one", dir.display());
    let own = Issued {
        certificate: read(&certificate).with_context(missing)?,
        key: read(&key).with_context(missing)?,
    };
    Authority::read(&own).with_context(|| format!("{} and {}", certificate.display(), key.display()))
}

fn issue(args: &IssueArgs) -> Result<()> {
    let (authority, until) = (authority(&args.terms.dir)?, in_days(args.terms.days));
    let (certificate, key) = files_for(Path::new(""), &args.names)?;
    let issued = match (args.role, &args.names[..]) {
        (None, names) => authority.issue(names, until)?,
        (Some(role), [operator]) => authority.issue_to(operator, role.name(), until)?,
        (Some(_), _) => bail!("--role: name one operator"),
    };
    write_new(&key, &issued.key, 0o600)?;
    write_new(&certificate, &issued.certificate, 0o644)?;
    if let Some(role) = args.role {
        println!(
            "{} and {} let {} in as {role} where tls.operators has the authority: \
             name the first one with --cert or ROOMKEEPER_CERT",
            certificate.display(),
            key.display(),
            args.names.join(", ")
        );
        return Ok(());
    }
    println!(
        "{} (tls.certificate, cluster.certificate) and {} (tls.key, cluster.key) are for {}",
        certificate.display(),
        key.display(),
        args.names.join(", ")
    );
    Ok(())
}

fn renew(args: &RenewArgs) -> Result<()> {
    let authority = authority(&args.terms.dir)?;
    for certificate in &args.certificates {
        let (text, until) = (read(certificate)?, in_days(args.terms.days));
        let of = || certificate.display().to_string();
        let (names, issued) = match Person::read(&text).with_context(of)? {
            Some(Person { name, role, .. }) => {
                let issued = authority.issue_to(&name, &role, until)?;
                (vec![format!("{name} as {role}")], issued)
            }
            None => {
                let names = names_in(&text).with_context(of)?;
                let issued = authority.issue(&names, until)?;
                (names, issued)
            }
        };
        replace_files(&[
            (&certificate.with_extension("key"), &issued.key, 0o600),
            (certificate, &issued.certificate, 0o644),
        ])?;
        println!("{} is renewed, for {}", certificate.display(), names.join(", "));
    }
    Ok(())
}

/// Where a certificate with these names goes, and its key.
fn files_for(dir: &Path, names: &[String]) -> Result<(PathBuf, PathBuf)> {
    let Some(first) = names.first() else { bail!("name the node") };
    // A wildcard names its file, too, and an IPv6 address.
    let base = first.replace(['*', ':', '/'], "_");
    Ok((dir.join(format!("{base}.crt")), dir.join(format!("{base}.key"))))
}

fn invite(args: InviteArgs) -> Result<()> {
    let InviteArgs { names, at, within, terms } = args;
    if at.rsplit_once(':').is_none_or(|(host, port)| host.is_empty() || port.parse::<u16>().is_err()) {
        bail!("--at {at} is not a peer address: write HOST:PORT, such as node1.example:7701");
    }
    if within > INVITATION_MAX {
        bail!("--within is longer than 7 days, the maximum lifetime of an invitation");
    }
    let authority = authority(&terms.dir)?;
    // A name that no certificate can have is refused here, not on the invited machine.
    authority.issue(&names, in_days(terms.days)).with_context(|| names.join(", "))?;
    let invitation = Invitation::new(at, names, terms.days, SystemTime::now() + within);
    println!("{}", invitation.seal(&authority));
    eprintln!(
        "Good for one machine within {}. There: roomkeeper cert join --dir /etc/roomkeeper/certificates, and paste the line above.",
        humantime::format_duration(within)
    );
    Ok(())
}

async fn first_line_with_text() -> Result<String> {
    let mut lines = input::Stdin::open();
    while let Some((_, line)) = lines.next().await? {
        if !line.trim().is_empty() {
            return Ok(line);
        }
    }
    bail!("standard input has no invitation: give the line that `roomkeeper cert invite` printed")
}

async fn join(args: JoinArgs) -> Result<()> {
    let invitation = match args.invitation {
        Some(invitation) => invitation,
        None => first_line_with_text().await?,
    };
    // Mail and terminals wrap long lines.
    let invitation = input::bare(&invitation).replace(char::is_whitespace, "");
    std::fs::create_dir_all(&args.dir).with_context(|| format!("cannot create {}", args.dir.display()))?;
    // An invitation is good for one attempt: see first whether files can be made here.
    check_replaceable(&args.dir.join("ca.crt"))?;
    let Enrolled { names, issued, authorities } = accept_invitation(&invitation).await?;
    let (certificate, key) = files_for(&args.dir, &names)?;
    let authority = args.dir.join("ca.crt");
    replace_files(&[
        (&key, &issued.key, 0o600),
        (&authority, &authorities, 0o644),
        (&certificate, &issued.certificate, 0o644),
    ])?;
    println!(
        "{} (cluster.certificate), {} (cluster.key) and {} (cluster.ca) are for {}",
        certificate.display(),
        key.display(),
        authority.display(),
        names.join(", ")
    );
    Ok(())
}

/// A key that is there already is not lost.
pub(crate) fn write_new(path: &Path, text: &str, mode: u32) -> Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file = file.with_context(|| format!("cannot make {}", path.display()))?;
    file.write_all(text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))
}
