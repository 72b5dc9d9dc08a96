//! `roomkeeper service …`: adds, lists and removes the services that apps call (`docs/calls.md`).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_services::{Listed, Listing, PATH, ServiceChange, ServiceName};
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
    /// Let apps and checks post to a URL, under a name
    Add {
        /// The name that apps pass to `call`
        #[arg(value_parser = input::value::<ServiceName>)]
        name: ServiceName,
        /// The service's URL, such as https://example.com/v1/chat/completions
        #[arg(long, required_unless_present = "replace", value_name = "URL", value_parser = input::value::<Endpoint>)]
        to: Option<Endpoint>,
        /// Send the headers in this file, one on each line, such as `Authorization: Bearer KEY`
        #[arg(long, value_name = "FILE", value_parser = input::path())]
        header_file: Option<PathBuf>,
        /// With --replace: remove its headers
        #[arg(long, conflicts_with = "header_file")]
        no_headers: bool,
        /// The apps that may call it, comma-separated. By default no app may call a new service; checks need no permission
        #[arg(long, value_delimiter = ',', value_name = "APP,…", value_parser = input::value::<AppName>)]
        apps: Vec<AppName>,
        /// Let all apps call it
        #[arg(long, conflicts_with = "apps")]
        all_apps: bool,
        /// With --replace: let no app call it
        #[arg(long, conflicts_with_all = ["apps", "all_apps"])]
        no_apps: bool,
        /// Change an existing service. It keeps each setting that you omit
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
    /// Remove a service that no check uses. Later calls to it fail with `not_configured`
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
    let outcome = match command {
        ServiceCommand::Add {
            name,
            to,
            header_file,
            no_headers,
            apps,
            all_apps,
            no_apps,
            replace,
            cluster,
        } => {
            let headers = header_file.as_deref().map(read_headers).transpose()?;
            let gives_apps = all_apps || no_apps || !apps.is_empty();
            let change = ServiceChange {
                url: to,
                headers: headers.or_else(|| no_headers.then(BTreeMap::new)),
                apps: gives_apps.then(|| (!all_apps).then(|| apps.into_iter().collect())),
                replace,
                ..ServiceChange::default()
            };
            let saved = cluster.admin.post(&cluster.connect, &format!("{PATH}/{name}"), &change).await?;
            saved.map(|service| describe(&service))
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
            match admin.ask(&connect, Method::DELETE, &format!("{PATH}/{name}")).await? {
                AdminReply::Done => Ok(format!("The service {name} is removed.")),
                AdminReply::Refused(why) => Err(why),
            }
        }
    };
    match &outcome {
        Ok(done) => print::lines(done),
        Err(why) => eprintln!("refused: {why}"),
    }
    Ok(if outcome.is_ok() { FINE } else { NO })
}

fn describe(service: &Listed) -> String {
    format!(
        "The service {} now posts to {}\nHeaders: {}. Apps that may call it: {}.",
        service.name,
        print::harmless(&service.url),
        list_or("none", service.headers.iter().map(String::as_str)),
        allowed_apps(service)
    )
}

fn allowed_apps(service: &Listed) -> String {
    match &service.apps {
        Some(apps) => list_or("none", apps.iter().map(AppName::as_str)),
        None => "all".to_owned(),
    }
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
    for service @ Listed { name, url, headers, error, .. } in services {
        let headers = list_or("-", headers.iter().map(String::as_str));
        table.add_row([name, error.as_ref().unwrap_or(url), &headers, &allowed_apps(service)]);
    }
    print::show(&table);
}
