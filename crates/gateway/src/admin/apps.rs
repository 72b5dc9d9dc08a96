//! The paths of apps: what is deployed, and what apps log.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Extension, Path, Query, State};
use axum::handler::Handler;
use axum::http::StatusCode;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Deployment, Node, OperateError, Told};
use roomkeeper_sandbox::{Options, Runner};
use roomkeeper_types::{AppCode, AppLine, AppName, AppVersion, UserId};
use serde::{Deserialize, Serialize};

use super::Method::{Delete, Get, Post, Put};
use super::after_each;
use super::{Note, Refused, Route, Routes};

const LIST: Route = Route::new(Get, "/v1/apps", Role::Viewer, "Each app's versions, oldest first.");
const DEPLOY: Route = Route::new(
    Put,
    "/v1/apps/{app}",
    Role::Operator,
    r#"Takes `{"entry": "clock.ts", "files": {"clock.ts": "…"}}`, and returns `{"version": 3, "changed": true}`."#,
);
const REMOVE: Route =
    Route::new(Delete, "/v1/apps/{app}", Role::Operator, "Removes the app. Its rooms stay.");
const ROLL_BACK: Route = Route::new(
    Post,
    "/v1/apps/{app}/rollback",
    Role::Operator,
    "Deploys the code of that version, or of the previous one, again.",
)
.with_query(&["version"]);
const RESERVE: Route = Route::new(
    Post,
    "/v1/apps/{app}/reserve",
    Role::Operator,
    r#"Makes new rooms refuse events until the first deploy. Returns `{"reserved": false}` if the app has a version."#,
);
const LOGS: Route =
    Route::new(Get, "/v1/cluster/logs", Role::Viewer, "Every node's app logs. `after` is as for events.")
        .with_query(&["after", "app"]);

pub(super) fn routes(sandbox: Options) -> Routes<Node> {
    Routes::default()
        .route(LIST, list)
        .route(DEPLOY, deploy.layer(Extension(sandbox)))
        .route(REMOVE, remove)
        .route(ROLL_BACK, roll_back)
        .route(RESERVE, reserve)
        .route(LOGS, logs)
}

async fn list(State(node): State<Node>) -> Json<BTreeMap<AppName, Vec<Deployment>>> {
    Json(node.deployments())
}

/// What runs after a request.
#[derive(Serialize)]
struct Deployed {
    version: AppVersion,
    /// Whether another version ran before.
    changed: bool,
}

/// With what is recorded of the request.
type Changed = Result<(Extension<Note>, Json<Deployed>), Refused>;

fn deployed(version: AppVersion, changed: bool) -> (Extension<Note>, Json<Deployed>) {
    (Note::new(version), Json(Deployed { version, changed }))
}

/// 409 also if the app does not load. A first deploy that is refused reserves the name.
async fn deploy(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Extension(sandbox): Extension<Options>,
    Path(app): Path<AppName>,
    Json(code): Json<AppCode>,
) -> Changed {
    let checked = Runner::start(sandbox).load(app.clone(), AppVersion::default(), code.clone()).await;
    let before = present(&node, &app);
    let outcome = match checked.map_err(|error| Refused::new(StatusCode::SERVICE_UNAVAILABLE, error))? {
        Ok(_) => node.deploy(app.clone(), code, user.to_string()).await,
        Err(fault) => Err(OperateError::Refused(fault)),
    };
    if matches!(outcome, Err(OperateError::Refused(_)))
        && let Err(error) = node.reserve_app(app.clone(), user.to_string()).await
    {
        tracing::warn!(%app, %error, "the name of an app that was not deployed is not reserved");
    }
    let version = outcome?;
    Ok(deployed(version, before != Some(version)))
}

#[derive(Serialize)]
struct Reserved {
    /// `false`: the app has a version, and nothing changed.
    reserved: bool,
}

async fn reserve(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Path(app): Path<AppName>,
) -> Result<Json<Reserved>, Refused> {
    Ok(Json(Reserved { reserved: node.reserve_app(app, user.to_string()).await? }))
}

#[derive(Deserialize)]
struct To {
    version: Option<AppVersion>,
}

async fn roll_back(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Path(app): Path<AppName>,
    Query(To { version }): Query<To>,
) -> Changed {
    let before = present(&node, &app);
    let version = node.roll_back(app, version, user.to_string()).await?;
    Ok(deployed(version, before != Some(version)))
}

async fn remove(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Path(app): Path<AppName>,
) -> Changed {
    let before = present(&node, &app);
    let version = node.remove_app(app, user.to_string()).await?;
    Ok(deployed(version, before.is_some() || version == AppVersion::default()))
}

fn present(node: &Node, app: &AppName) -> Option<AppVersion> {
    node.apps().borrow().get(app).map(|release| release.version)
}

#[derive(Deserialize)]
struct Lines {
    /// Of this app; otherwise of all.
    app: Option<AppName>,
    /// As of events.
    #[serde(default)]
    after: String,
}

async fn logs(
    State(node): State<Node>,
    Query(Lines { app, after }): Query<Lines>,
) -> Result<Json<Vec<Told<AppLine>>>, Refused> {
    Ok(Json(node.app_lines_of_all(app.as_ref(), &after_each(&after)?).await))
}
