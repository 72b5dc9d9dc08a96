//! The read-only mode: its admin routes, `roomkeeper read-only`, and what `doctor` says.

use anyhow::Result;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::Role;
use roomkeeper_cluster::Node;
use roomkeeper_gateway::admin::Method::{Delete, Get, Put};
use roomkeeper_gateway::admin::{Refused, Route, Routes};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use serde::{Deserialize, Serialize};

use crate::cli::ConnectArgs;
use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};

const PATH: &str = "/v1/read-only";

const SHOW: Route = Route::new(Get, PATH, Role::Viewer, "Whether the cluster is `read_only`.");
const BEGIN: Route = Route::new(
    Put,
    PATH,
    Role::Admin,
    "Makes the cluster read-only. Succeeds once every shard refuses writes; after a failure, repeat it.",
);
const END: Route = Route::new(Delete, PATH, Role::Admin, "Lets the cluster accept writes again.");

/// The response to [`SHOW`].
#[derive(Serialize, Deserialize)]
struct Status {
    read_only: bool,
}

pub(crate) fn routes(node: Node) -> Routes {
    Routes::default().route(SHOW, show).route(BEGIN, begin).route(END, end).with_state(node)
}

async fn show(State(node): State<Node>) -> Json<Status> {
    Json(Status { read_only: node.is_read_only() })
}

async fn begin(State(node): State<Node>) -> Result<StatusCode, Refused> {
    node.begin_read_only().await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn end(State(node): State<Node>) -> Result<StatusCode, Refused> {
    node.end_read_only().await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `roomkeeper read-only`.
#[derive(Debug, Subcommand)]
pub(crate) enum ReadOnlyCommand {
    /// Refuse all writes to rooms, so that the next backup misses none. Clients keep reading, and the SDKs keep their messages
    On(Target),
    /// Accept writes again
    Off(Target),
}

/// The cluster to change.
#[derive(Debug, Args)]
pub(crate) struct Target {
    #[command(flatten)]
    admin: AdminArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs it. Exit code 1: refused.
pub(crate) async fn run(command: ReadOnlyCommand) -> Result<u8> {
    let (Target { admin, connect }, method, done) = match command {
        ReadOnlyCommand::On(target) => (
            target,
            Method::PUT,
            "The cluster is read-only: a backup from now on has every acknowledged write. `roomkeeper read-only off` ends that.",
        ),
        ReadOnlyCommand::Off(target) => (target, Method::DELETE, "The cluster accepts writes."),
    };
    if let AdminReply::Refused(why) = admin.ask(&connect, method, PATH).await? {
        eprintln!("refused: {why}");
        return Ok(NO);
    }
    println!("{done}");
    Ok(FINE)
}

/// Whether a node says that the cluster is read-only. The caller's other requests report a cluster that does not answer.
pub(crate) async fn is_on(admin: &AdminArgs, connect: &ConnectArgs) -> bool {
    admin.get::<Status>(connect, PATH).await.is_ok_and(|status| status.read_only)
}

pub(crate) async fn diagnose_at(admin: &AdminArgs, connect: &ConnectArgs) -> Option<Finding> {
    let read_only = is_on(admin, connect).await;
    let text = "The cluster is read-only: writes, timers, webhooks, retention and scheduled backups wait.";
    let advice =
        "That is right while another cluster replaces this one. Otherwise run `roomkeeper read-only off`.";
    read_only.then(|| Finding::problem(Topic::Availability, &[], text.to_owned(), advice))
}
