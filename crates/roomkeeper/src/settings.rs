//! The settings of running nodes: the admin route, `roomkeeper config show`, and the differences that `status` warns of.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use axum::Json;
use axum::extract::State;
use clap::Args;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Description, Node};
use roomkeeper_gateway::admin::Method::Get;
use roomkeeper_gateway::admin::{Route, Routes, parse_node};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use roomkeeper_types::{ClusterId, NodeId, ShardCount};
use serde::{Deserialize, Serialize};
use toml::Value;

use crate::cli::admin::AdminArgs;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, admin_answer, admin_url, print};
use crate::config::{Config, Origin, Origins, Shared, Shown, should_be_equal};

const ROUTE: &str = "/v1/cluster/config";
/// `status` must stay quick. A node waits two seconds for the others.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);

/// The body of [`ROUTE`].
#[derive(Serialize, Deserialize)]
struct Report {
    cluster: ClusterId,
    nodes: Vec<NodeSettings>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NodeSettings {
    pub(crate) node: NodeId,
    pub(crate) settings: Vec<Shown>,
    /// Why they are unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

impl NodeSettings {
    /// `None` if the setting is unset or unknown.
    pub(crate) fn value(&self, key: &str) -> Option<&Value> {
        self.settings.iter().find(|shown| shown.key == key)?.value.as_ref()
    }
}

/// What a node tells operators and new machines of its configuration.
pub(crate) fn describe(config: &Config, origins: &Origins) -> Result<Description> {
    let settings = serde_json::to_vec(&config.show(origins)?)?.into();
    // Only a node that can accept a join line reads its key files a second time.
    let shared = match config.cluster.authority_key {
        Some(_) => toml::to_string(&Shared::of(config)?)?,
        None => String::new(),
    };
    Ok(Description { settings, shared })
}

/// The admin route.
pub(crate) fn routes(node: Node) -> Routes {
    let about = "For each of the `nodes`, its `settings` with `key`, `value` and `origin`, or an `error`. Secrets are hidden.";
    Routes::default().route(Route::new(Get, ROUTE, Role::Viewer, about), report).with_state(node)
}

async fn report(State(node): State<Node>) -> Json<Report> {
    let shards = node.shards();
    let nodes = node.settings_of_all().await.into_iter().map(|(node, json)| {
        match json.and_then(|json| serde_json::from_slice(&json).map_err(|error| error.to_string())) {
            Ok(settings) => NodeSettings { node, settings: with_shards(settings, shards), error: None },
            Err(error) => NodeSettings { node, settings: Vec::new(), error: Some(error) },
        }
    });
    Json(Report { cluster: node.identity().cluster, nodes: nodes.collect() })
}

/// Only a cluster's founding reads `cluster.shards`, so a node that has joined or restored may be set to a number that does not apply.
fn with_shards(mut settings: Vec<Shown>, shards: ShardCount) -> Vec<Shown> {
    for shown in settings.iter_mut().filter(|shown| shown.key == "cluster.shards") {
        shown.value = Some(shards.get().into());
    }
    settings
}

/// Flags of `config show`.
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Show this setting or section, such as gateway.room_defaults, including its defaults
    #[arg(value_name = "KEY")]
    key: Option<String>,
    /// Also show settings that all nodes leave at their default
    #[arg(long)]
    all: bool,
    /// Show only this node, such as 3 or n3
    #[arg(long, value_parser = parse_node)]
    node: Option<NodeId>,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Prints the settings. Exit code 1: those of some node are unknown.
pub(crate) async fn show(args: ShowArgs) -> Result<u8> {
    let Report { mut nodes, .. } = args.admin.get(&args.connect, ROUTE).await?;
    if let Some(node) = args.node {
        nodes.retain(|it| it.node == node);
        ensure!(
            !nodes.is_empty(),
            "--node: the cluster has no {node}; `roomkeeper node list` lists its nodes"
        );
    }
    let given = nodes.iter().flat_map(|it| &it.settings).filter(|it| it.origin != Origin::Default);
    let given: Vec<String> = given.map(|it| it.key.clone()).collect();
    let is_wanted = |shown: &Shown| match &args.key {
        Some(key) => shown.key == *key || shown.key.starts_with(&format!("{key}.")),
        None => args.all || given.contains(&shown.key),
    };
    nodes.iter_mut().for_each(|it| it.settings.retain(is_wanted));
    if let Some(key) = &args.key
        && nodes.iter().all(|it| it.settings.is_empty() && it.error.is_none())
    {
        bail!("{key} is neither a setting nor a section; `roomkeeper config default` lists them all");
    }
    if args.json {
        print::json(&nodes)?;
    } else {
        let mut table = print::table(["SETTING", "NODES", "FROM", "VALUE"]);
        for (key, groups) in grouped(&nodes, |it| (it.origin, text(it.value.as_ref()))) {
            for ((origin, value), nodes) in groups {
                table.add_row([key, &list(&nodes), &format!("{origin:?}").to_lowercase(), &value]);
            }
        }
        print::show(&table);
    }
    let unknown: Vec<_> = nodes.iter().filter_map(|it| Some((it.node, it.error.as_ref()?))).collect();
    unknown.iter().for_each(|(node, why)| eprintln!("the settings of {node} are unknown: {why}"));
    Ok(if unknown.is_empty() { FINE } else { NO })
}

/// For each setting, the nodes that agree in `aspect`.
fn grouped<T: PartialEq>(
    nodes: &[NodeSettings],
    aspect: impl Fn(&Shown) -> T,
) -> BTreeMap<&str, Vec<(T, Vec<NodeId>)>> {
    let mut keys = BTreeMap::<_, Vec<(T, Vec<NodeId>)>>::new();
    for NodeSettings { node, settings, .. } in nodes {
        for shown in settings {
            let (groups, own) = (keys.entry(shown.key.as_str()).or_default(), aspect(shown));
            match groups.iter_mut().find(|(other, _)| *other == own) {
                Some((_, nodes)) => nodes.push(*node),
                None => groups.push((own, vec![*node])),
            }
        }
    }
    keys
}

fn text(value: Option<&Value>) -> String {
    value.map_or_else(|| "unset".to_owned(), ToString::to_string)
}

pub(crate) fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

/// Asks the node at this admin address which settings differ between nodes although they should not.
pub(crate) async fn compare(connect: &ConnectArgs, cluster: ClusterId, address: &str) -> Result<Vec<String>> {
    // One node's wrong setting must not have the token sent in the clear.
    let is_safe =
        !connect.is_encrypted() || address.starts_with("https://") || crate::cli::is_loopback(address);
    let connect = if is_safe { connect.towards(address, true) } else { ConnectArgs::nowhere() };
    let request = connect.operator(COMPARE_TIMEOUT).await?.get(admin_url(address, ROUTE));
    let answer = request.send().await.with_context(|| format!("{address} does not answer"))?;
    let report: Report = admin_answer(answer).await.map_err(anyhow::Error::msg)?.json().await?;
    ensure!(report.cluster == cluster, "another cluster answers at {address}");
    Ok(differences(&report.nodes))
}

/// Asks any node that answers what `doctor` should say about the settings.
pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Result<Vec<Finding>> {
    let nodes = admin.get::<Report>(connect, ROUTE).await?.nodes;
    let advice = "Make it equal, and reload or restart the nodes. `roomkeeper config show` says where each value comes from.";
    let problem = |text: String| Finding::problem(Topic::Settings, &[], text + ".", advice);
    Ok(differences(&nodes).into_iter().map(problem).chain(crate::exposure::unchecked_clock(&nodes)).collect())
}

fn differences(nodes: &[NodeSettings]) -> Vec<String> {
    let values = grouped(nodes, |it| text(it.value.clone().map(without_places).as_ref()));
    let different = values.into_iter().filter(|(key, groups)| should_be_equal(key) && groups.len() > 1);
    let describe = |(key, groups): (&str, Vec<(String, Vec<NodeId>)>)| {
        let groups = groups.iter().map(|(value, nodes)| format!("{value} on {}", list(nodes)));
        format!("{key} is {}", groups.collect::<Vec<_>>().join(", but "))
    };
    different.map(describe).collect()
}

/// Machines may keep the same key in different places.
fn without_places(value: Value) -> Value {
    match value {
        Value::String(text) => match ["file:", "env:", "cluster:"].iter().find_map(|kind| text.find(kind)) {
            Some(at) if at == 0 || text[..at].ends_with(' ') => format!("{}…", &text[..at]).into(),
            _ => text.into(),
        },
        Value::Array(values) => Value::Array(values.into_iter().map(without_places).collect()),
        Value::Table(table) => Value::Table(table.into_iter().map(|(k, v)| (k, without_places(v))).collect()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::load_with_origins;

    #[test]
    fn only_settings_that_should_be_equal_count_as_differences() {
        let node = |node: u32, retain: Option<&str>| {
            let mut flags = vec![
                ("zone", format!("zone-{node}")),
                ("gateway.max_connections", format!("{node}000")),
                ("auth.keys", format!("main EdDSA file:/machine-{node}/key")),
            ];
            flags.extend(retain.map(|retain| ("gateway.room_defaults.retain", retain.to_owned())));
            let (config, origins) = load_with_origins(None, [], flags).unwrap();
            NodeSettings { node: NodeId(node), settings: config.show(&origins).unwrap(), error: None }
        };
        assert_eq!(differences(&[node(1, Some("60min")), node(2, Some("1h"))]), [""; 0]);
        assert_eq!(
            differences(&[node(1, None), node(2, Some("1h")), node(3, None)]),
            [r#"gateway.room_defaults.retain is unset on n1 n3, but "1h" on n2"#]
        );
    }
}
