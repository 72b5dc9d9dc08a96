//! The paths of apps: what is deployed, and what apps log.

use std::collections::BTreeMap;

use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use axum::routing::{get, post, put};
use axum::{Json, Router};
use roomkeeper_cluster::{Deployment, Node, OperateError, Told};
use roomkeeper_sandbox::{Options, Runner};
use roomkeeper_types::{AppCode, AppLine, AppName, AppVersion, UserId};
use serde::{Deserialize, Serialize};

use super::{Note, Refused, after_each, not_operated, refused};

pub(super) fn router() -> Router<Node> {
    Router::new()
        .route("/v1/apps", get(list))
        .route("/v1/apps/{app}", put(deploy).delete(remove))
        .route("/v1/apps/{app}/rollback", post(roll_back))
        .route("/v1/apps/{app}/reserve", post(reserve))
        .route("/v1/cluster/logs", get(logs))
}

/// `GET /v1/apps`: the versions of every app that one can go back to, oldest first. The last one runs.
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

/// `PUT /v1/apps/clock` with `{"entry": "clock.ts", "files": {"clock.ts": "…"}}`. 409 also if the app does not load. A first deploy
/// that is refused reserves the name.
async fn deploy(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Extension(sandbox): Extension<Options>,
    Path(app): Path<AppName>,
    Json(code): Json<AppCode>,
) -> Changed {
    let checked = Runner::start(sandbox).load(app.clone(), AppVersion::default(), code.clone()).await;
    let before = present(&node, &app);
    let outcome = match checked.map_err(|error| refused(StatusCode::SERVICE_UNAVAILABLE, error))? {
        Ok(_) => node.deploy(app.clone(), code, user.to_string()).await,
        Err(fault) => Err(OperateError::Refused(fault)),
    };
    if matches!(outcome, Err(OperateError::Refused(_)))
        && let Err(error) = node.reserve_app(app.clone(), user.to_string()).await
    {
        tracing::warn!(%app, %error, "the name of an app that was not deployed is not reserved");
    }
    let version = outcome.map_err(not_operated)?;
    Ok(deployed(version, before != Some(version)))
}

#[derive(Serialize)]
struct Reserved {
    /// `false`: the app has a version, and nothing changed.
    reserved: bool,
}

/// `POST /v1/apps/clock/reserve`: new rooms of an app that was never deployed refuse events until it is.
async fn reserve(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Path(app): Path<AppName>,
) -> Result<Json<Reserved>, Refused> {
    Ok(Json(Reserved { reserved: node.reserve_app(app, user.to_string()).await.map_err(not_operated)? }))
}

#[derive(Deserialize)]
struct To {
    version: Option<AppVersion>,
}

/// `POST /v1/apps/clock/rollback?version=2`: the app runs that version's code again, under a new number. Without `version`: the
/// code before the present one.
async fn roll_back(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Path(app): Path<AppName>,
    Query(To { version }): Query<To>,
) -> Changed {
    let before = present(&node, &app);
    let version = node.roll_back(app, version, user.to_string()).await.map_err(not_operated)?;
    Ok(deployed(version, before != Some(version)))
}

/// `DELETE /v1/apps/clock`: the app runs no more. Its rooms stay.
async fn remove(
    State(node): State<Node>,
    Extension(user): Extension<UserId>,
    Path(app): Path<AppName>,
) -> Changed {
    let before = present(&node, &app);
    let version = node.remove_app(app, user.to_string()).await.map_err(not_operated)?;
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

/// `GET /v1/cluster/logs?app=clock&after=1:17,2:4`: what apps wrote to their console, and their faults, of every node.
async fn logs(
    State(node): State<Node>,
    Query(Lines { app, after }): Query<Lines>,
) -> Result<Json<Vec<Told<AppLine>>>, Refused> {
    Ok(Json(node.app_lines_of_all(app.as_ref(), &after_each(&after)?).await))
}
