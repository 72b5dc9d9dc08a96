//! `roomkeeper service …`: adds, lists and removes the services that apps call (`docs/calls.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_services::{AddService, Listed, Listing, PATH, ServiceName};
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
        #[arg(long, value_name = "URL", value_parser = input::value::<Endpoint>)]
        to: Endpoint,
        /// Send the headers in this file, one on each line, such as `Authorization: Bearer KEY`
        #[arg(long, value_name = "FILE", value_parser = input::path())]
        header_file: Option<PathBuf>,
        /// With --replace: remove its headers
        #[arg(long, conflicts_with = "header_file")]
        no_headers: bool,
        /// Only these apps may call it, comma-separated. By default all may call a new service, and --replace keeps the apps
        #[arg(long, value_delimiter = ',', value_name = "APP,…", value_parser = input::value::<AppName>)]
        apps: Vec<AppName>,
        /// With --replace: let all apps call it again
        #[arg(long, conflicts_with = "apps")]
        all_apps: bool,
        /// Change an existing service. It keeps its headers and apps, unless a flag changes them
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
    let (reply, done) = match command {
        ServiceCommand::Add { name, to, header_file, no_headers, apps, all_apps, replace, cluster } => {
            let headers = header_file.as_deref().map(read_headers).transpose()?.unwrap_or_default();
            let Cluster { admin, connect } = &cluster;
            let listing: Listing = admin.get(connect, PATH).await?;
            let former = listing.services.into_iter().find(|listed| listed.name == name.to_string());
            if former.is_some() && !replace {
                eprintln!("refused: the service {name} exists: use another name, or --replace");
                return Ok(NO);
            }
            let kept = former.as_ref().filter(|_| header_file.is_none() && !no_headers);
            let keep_headers =
                kept.is_some_and(|former| !former.headers.is_empty() || former.error.is_some());
            let header_names =
                kept.map_or_else(|| headers.keys().cloned().collect(), |former| former.headers.clone());
            let apps = allowed_apps(apps, all_apps, former)?;
            let done = format!(
                "The service {name} now posts to {}\nHeaders: {}. Apps that may call it: {}.",
                print::harmless(&to.to_string()),
                list_or("none", header_names.iter().map(String::as_str)),
                list_or("all", apps.iter().flatten().map(AppName::as_str))
            );
            let service = AddService { url: to, headers, keep_headers, apps };
            (admin.ask_with(connect, Method::PUT, &format!("{PATH}/{name}"), &service).await?, done)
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

/// The apps that may call a service. `None`: all. Only a flag widens the access of the `former` service of that name.
fn allowed_apps(
    named: Vec<AppName>,
    all_apps: bool,
    former: Option<Listed>,
) -> Result<Option<BTreeSet<AppName>>> {
    if !named.is_empty() {
        return Ok(Some(named.into_iter().collect()));
    }
    let Some(former) = former.filter(|_| !all_apps) else { return Ok(None) };
    ensure!(
        former.error.is_none(),
        "the apps of the service {} are unreadable: pass --apps or --all-apps",
        former.name
    );
    Ok(former.apps)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacement_keeps_the_apps_unless_a_flag_changes_them() {
        let app = |name: &str| name.parse::<AppName>().unwrap();
        let only = |name: &str| Some(BTreeSet::from([app(name)]));
        let former = || Some(Listed { apps: only("chat"), ..Listed::default() });
        assert_eq!(allowed_apps(Vec::new(), false, former()).unwrap(), only("chat"));
        assert_eq!(allowed_apps(vec![app("quiz")], false, former()).unwrap(), only("quiz"));
        assert_eq!(allowed_apps(Vec::new(), true, former()).unwrap(), None);
        assert_eq!(allowed_apps(Vec::new(), false, None).unwrap(), None);
        let damaged = Listed { error: Some("its record is damaged".to_owned()), ..Listed::default() };
        assert!(allowed_apps(Vec::new(), false, Some(damaged)).is_err());
    }
}
