//! `roomkeeper service …`: adds, lists and removes the services that apps call (`docs/calls.md`).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_services::{Definition, Listed, Listing, PATH, ServiceName};
use roomkeeper_types::AppName;
use roomkeeper_webhooks::Endpoint;

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};

/// `roomkeeper service`.
#[derive(Debug, Args)]
pub(crate) struct ServiceArgs {
    #[command(subcommand)]
    command: ServiceCommand,
}

#[derive(Debug, Subcommand)]
enum ServiceCommand {
    /// Let apps post to a URL, under a name
    Add {
        /// The name that apps pass to `call`
        #[arg(value_parser = input::value::<ServiceName>)]
        name: ServiceName,
        /// The service's URL, such as https://example.com/v1/chat/completions
        #[arg(long, value_name = "URL", value_parser = input::value::<Endpoint>)]
        to: Endpoint,
        /// Send the headers in this file, one on each line, such as `Authorization: Bearer KEY`
        #[arg(long, value_name = "FILE", value_parser = input::path())]
        header_file: Option<PathBuf>,
        /// Only these apps may call it, comma-separated. By default all may
        #[arg(long, value_delimiter = ',', value_name = "APP,…", value_parser = input::value::<AppName>)]
        apps: Vec<AppName>,
        /// Replace the URL, headers and apps of an existing service
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Show each service, without its credentials
    List {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Remove a service. Later calls to it fail with `not_configured`
    Remove {
        /// The service
        #[arg(value_parser = input::value::<ServiceName>)]
        name: ServiceName,
        #[command(flatten)]
        cluster: Cluster,
    },
}

#[derive(Debug, Args)]
struct Cluster {
    #[command(flatten)]
    admin: AdminArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs it. Exit code 1: refused.
pub(crate) async fn run(ServiceArgs { command }: ServiceArgs) -> Result<u8> {
    let (reply, done) = match command {
        ServiceCommand::Add { name, to, header_file, apps, replace, cluster } => {
            let headers = header_file.as_deref().map(read_headers).transpose()?.unwrap_or_default();
            let done = format!(
                "The service {name} now posts to {}\nHeaders: {}. Apps that may call it: {}.",
                print::harmless(&to.to_string()),
                list_or("none", headers.keys().map(String::as_str)),
                list_or("all", apps.iter().map(AppName::as_str))
            );
            let apps = (!apps.is_empty()).then(|| apps.into_iter().collect());
            (add(&cluster, &name, &Definition { url: to, headers, apps }, replace).await?, done)
        }
        ServiceCommand::List { json, cluster: Cluster { admin, connect } } => {
            let listing: Listing = admin.get(&connect, PATH).await?;
            if json {
                print::json(&listing)?
            } else {
                show(&listing)
            }
            return Ok(FINE);
        }
        ServiceCommand::Remove { name, cluster: Cluster { admin, connect } } => {
            let reply = admin.ask(&connect, Method::DELETE, &format!("{PATH}/{name}")).await?;
            (reply, format!("The service {name} is removed."))
        }
    };
    if let AdminReply::Refused(why) = reply {
        eprintln!("refused: {why}");
        return Ok(NO);
    }
    print::lines(&done);
    Ok(FINE)
}

async fn add(
    cluster: &Cluster,
    name: &ServiceName,
    service: &Definition,
    replace: bool,
) -> Result<AdminReply> {
    let Cluster { admin, connect } = cluster;
    let listing: Listing = admin.get(connect, PATH).await?;
    if !replace && listing.services.iter().any(|listed| listed.name == name.to_string()) {
        return Ok(AdminReply::Refused(format!("the service {name} exists: use another name, or --replace")));
    }
    admin.ask_with(connect, Method::PUT, &format!("{PATH}/{name}"), service).await
}

fn list_or<'a>(empty: &str, names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<_> = names.collect();
    if names.is_empty() { empty.to_owned() } else { names.join(",") }
}

/// Errors quote no line, which may hold a key.
fn read_headers(file: &Path) -> Result<BTreeMap<String, String>> {
    let (text, mut headers) = (input::read(file)?, BTreeMap::new());
    let lines = (1..).zip(text.lines().map(input::bare));
    for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
        let place = format!("{}, line {number}", file.display());
        let (name, value) = line
            .split_once(':')
            .with_context(|| format!("{place}: expected a header, such as `Authorization: Bearer KEY`"))?;
        let former = headers.insert(name.trim().to_lowercase(), value.trim().to_owned());
        ensure!(former.is_none(), "{place}: an earlier line has the same header");
    }
    ensure!(!headers.is_empty(), "{} has no header, such as `Authorization: Bearer KEY`", file.display());
    Ok(headers)
}

fn show(Listing { services }: &Listing) {
    if services.is_empty() {
        return println!("There are no services. `roomkeeper service add` adds one.");
    }
    let mut table = print::table(["NAME", "URL", "HEADERS", "APPS"]);
    for Listed { name, url, headers, apps, error } in services {
        let apps = apps.as_ref().map(|apps| list_or("-", apps.iter().map(AppName::as_str)));
        let headers = list_or("-", headers.iter().map(String::as_str));
        table.add_row([
            name.as_str(),
            error.as_ref().unwrap_or(url),
            &headers,
            apps.as_deref().unwrap_or("all"),
        ]);
    }
    print::show(&table);
}
