//! The admin routes. Changes take the role admin, because a service receives what apps send it.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Extension, Path, State};
use axum::http::StatusCode;
use bytes::Bytes;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Node, RecordTable};
use roomkeeper_gateway::admin::Method::{Delete, Get, Post, Put};
use roomkeeper_gateway::admin::{Note, Refused, Route, Routes};
use roomkeeper_types::AppName;
use serde::{Deserialize, Serialize};

use crate::checks::users_of;
use crate::definition::{Definition, ServiceChange, ServiceName};

/// The list of services on the admin port. Each service is below it, by name.
pub const PATH: &str = "/v1/services";

/// The response to `GET /v1/services`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing {
    /// By name.
    pub services: Vec<Listed>,
}

/// A service without its credentials. Also the response to `POST /v1/services/NAME`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// Its URL without user, password and query.
    pub url: String,
    /// The names of its headers.
    pub headers: Vec<String>,
    /// The apps that may call it. `None`: all.
    pub apps: Option<BTreeSet<AppName>>,
    /// Why its record cannot be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Listed {
    fn of(name: String, Definition { url, headers, apps }: Definition) -> Self {
        Self { name, url: url.to_string(), headers: headers.into_keys().collect(), apps, error: None }
    }
}

const LIST: Route = Route::new(Get, PATH, Role::Viewer, "The services, without their credentials.");
const POST: Route = Route::new(
    Post,
    "/v1/services/{name}",
    Role::Admin,
    r#"Takes `{"url", "headers"?, "apps"?}`, and adds the service. `"apps": null` allows all apps. With `"replace": true`, it changes an existing service, and omitted fields stay."#,
);
const PUT: Route =
    Route::new(Put, "/v1/services/{name}", Role::Admin, "As `POST` with `replace`, with an empty response.");
const REMOVE: Route =
    Route::new(Delete, "/v1/services/{name}", Role::Admin, "Removes the service, unless a check uses it.");

/// The routes for the admin port.
pub fn routes(node: Node) -> Routes {
    Routes::default()
        .route(LIST, list)
        .route(POST, post)
        .route(PUT, put)
        .route(REMOVE, remove)
        .with_state(node)
}

async fn list(State(node): State<Node>) -> Json<Listing> {
    let records = node.records().borrow().clone();
    let services = records.iter().filter(|((table, _), _)| *table == RecordTable::Services);
    let services = services.map(|((_, name), record)| match Definition::decode(record) {
        Ok(definition) => Listed::of(name.clone(), definition),
        Err(why) => Listed { name: name.clone(), error: Some(why.to_owned()), ..Listed::default() },
    });
    Json(Listing { services: services.collect() })
}

async fn post(
    State(node): State<Node>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, Json<Listed>), Refused> {
    let (note, definition) = save(&node, &name, parse(&body)?).await?;
    Ok((note, Json(Listed::of(name, definition))))
}

async fn put(
    State(node): State<Node>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, StatusCode), Refused> {
    let (note, _) = save(&node, &name, ServiceChange { replace: true, ..parse(&body)? }).await?;
    Ok((note, StatusCode::NO_CONTENT))
}

fn parse(body: &[u8]) -> Result<ServiceChange, Refused> {
    let change: ServiceChange = serde_json::from_slice(body).map_err(|error| {
        // The parser quotes misplaced strings and unknown fields, which may be credentials.
        let why = error.to_string();
        let expected =
            r#"expected {"url": "https://…", "headers": {"Authorization": "…"}, "apps": ["chat"]}"#;
        Refused::bad_request(if why.contains(['"', '`']) { expected } else { &why })
    })?;
    if change.keep_headers && change.headers.as_ref().is_some_and(|headers| !headers.is_empty()) {
        return Err(Refused::bad_request("expected either headers or keep_headers"));
    }
    Ok(change)
}

/// Adds or changes. Succeeds with a note for the audit log.
async fn save(
    node: &Node,
    name: &str,
    change: ServiceChange,
) -> Result<(Extension<Note>, Definition), Refused> {
    check_name(name)?;
    node.catch_up_records().await?;
    let present = record_of(node, name);
    if present.is_some() && !change.replace {
        return Err(Refused::conflict(format!("the service {name} exists: use another name, or --replace")));
    }
    let former = match present.as_deref().map(Definition::decode) {
        Some(Ok(former)) => Some(former),
        Some(Err(why)) if change.url.is_none() || change.headers.is_none() || change.apps.is_none() => {
            return Err(Refused::conflict(format!("{name}: {why}: give its URL, headers and apps again")));
        }
        Some(Err(_)) | None => None,
    };
    let definition = change.apply(former).map_err(Refused::conflict)?;
    definition.header_map().map_err(Refused::bad_request)?;
    set(node, name, present, Some(definition.encode())).await?;
    Ok((Note::new(format!("to {}", definition.url)), definition))
}

async fn remove(State(node): State<Node>, Path(name): Path<String>) -> Result<StatusCode, Refused> {
    check_name(&name)?;
    let unknown =
        || Refused::conflict(format!("there is no service {name}: `roomkeeper service list` shows all"));
    node.catch_up_records().await?;
    let present = record_of(&node, &name).ok_or_else(unknown)?;
    if let Some(check) = users_of(&node, &name).map_err(Refused::conflict)?.first() {
        return Err(Refused::conflict(format!(
            "the check {check} uses the service {name}: run `roomkeeper check remove {check}` first"
        )));
    }
    set(&node, &name, Some(present), None).await.map(|()| StatusCode::NO_CONTENT)
}

fn check_name(name: &str) -> Result<(), Refused> {
    name.parse::<ServiceName>().map(drop).map_err(Refused::bad_request)
}

fn record_of(node: &Node, name: &str) -> Option<Bytes> {
    node.records().borrow().get(&(RecordTable::Services, name.to_owned())).cloned()
}

async fn set(node: &Node, name: &str, present: Option<Bytes>, record: Option<Bytes>) -> Result<(), Refused> {
    let is_set = node.set_record(RecordTable::Services, name.to_owned(), present, record).await?;
    is_set
        .then_some(())
        .ok_or_else(|| Refused::conflict(format!("the service {name} has just been changed: try again")))
}
