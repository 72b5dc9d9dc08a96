//! The limits of customers: their records, their usage, and the activity that shows whom to limit.

use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use bytes::Bytes;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{BackupHandler, Node, RecordTable, Records};
use roomkeeper_limits::customers::{Activity, Exchange, Limit, LimitChange, Listing, Subject};
use roomkeeper_owner::Rooms;
use roomkeeper_types::RoomName;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::Method::{Delete, Get, Put};
use super::own_rooms;
use super::{Note, Refused, Route, Routes};

const TABLE: RecordTable = RecordTable::Limits;
/// The limit of each user's own rooms, until an operator changes it.
const OWN_ROOMS_DEFAULT: Limit =
    Limit { messages_per_second: NonZeroU32::new(1_000), bytes: NonZeroU64::new(1_000_000_000) };

const LIST: Route = Route::new(
    Get,
    "/v1/limits",
    Role::Viewer,
    "The `limits` with their usage, the users who are nearest to the limit of `own_rooms`, and `errors` for missing figures.",
);
const SET: Route = Route::new(
    Put,
    "/v1/limits/{subject}",
    Role::Operator,
    r#"Takes `{"messages_per_second"?, "bytes"?}` for `user:NAME`, `prefix:TEXT` or `own-rooms`, and returns the limit. A missing field stays, and `null` removes it."#,
);
const REMOVE: Route = Route::new(
    Delete,
    "/v1/limits/{subject}",
    Role::Operator,
    "Removes the limit. `own-rooms` stays, without bounds.",
);
/// It names private rooms, so viewers may not read it.
const ACTIVITY: Route = Route::new(
    Get,
    "/v1/cluster/activity",
    Role::Operator,
    "Counts for up to 5,000 ms, and returns the busiest `rooms` and `users`, the clients that were `limited`, and `errors` for missing nodes.",
)
.with_query(&["during_ms", "prefix"]);

#[derive(Clone)]
struct Limits {
    node: Node,
    rooms: Arc<Rooms>,
    exchange: Arc<Exchange>,
}

/// Enforces the cluster's limits on this node until `stop`, and returns their routes for the admin port.
pub fn start(node: Node, rooms: Arc<Rooms>, stop: CancellationToken) -> Routes {
    let exchange = rooms.exchange(node.clone());
    let handler: Arc<dyn BackupHandler> = exchange.clone();
    node.serve_usage(Arc::downgrade(&handler));
    let mut changes = node.watch_records(&[TABLE]);
    let limits = Limits { node, rooms: rooms.clone(), exchange };
    // Before the first client is served.
    limits.load(&changes.take_change().unwrap_or_default());
    let running = limits.clone();
    tokio::spawn(stop.run_until_cancelled_owned(async move {
        let following = async {
            while let Some(records) = changes.next_change().await {
                running.load(&records);
            }
        };
        tokio::join!(following, running.exchange.run());
    }));
    Routes::default()
        .route(LIST, list)
        .route(SET, set)
        .route(REMOVE, remove)
        .route(ACTIVITY, activity)
        .with_state(limits)
        .merge(own_rooms::routes(rooms))
}

impl Limits {
    fn load(&self, limits: &Records) {
        let mut limits = limits.clone();
        limits.entry((TABLE, Subject::OwnRooms.to_string())).or_insert_with(|| OWN_ROOMS_DEFAULT.encode());
        self.rooms
            .customers()
            .set_limits(limits.iter().map(|((_, subject), record)| (subject.as_str(), record)));
    }

    fn record(&self, subject: &Subject) -> Option<Bytes> {
        self.node.records().borrow().get(&(TABLE, subject.to_string())).cloned()
    }

    async fn replace(
        &self,
        subject: &Subject,
        present: Option<Bytes>,
        new: Option<Bytes>,
    ) -> Result<(), Refused> {
        let is_set = self.node.set_record(TABLE, subject.to_string(), present, new).await?;
        is_set
            .then_some(())
            .ok_or_else(|| Refused::conflict(format!("the limit {subject} has just been changed: try again")))
    }
}

async fn list(State(limits): State<Limits>) -> Json<Listing> {
    Json(limits.exchange.list().await)
}

async fn set(
    State(limits): State<Limits>,
    Path(subject): Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, Json<Limit>), Refused> {
    let subject = parse(&subject)?;
    let change: LimitChange = serde_json::from_slice(&body).map_err(|error| {
        Refused::bad_request(format!(
            r#"{error}; an example is {{"messages_per_second": 100, "bytes": 1000000}}"#
        ))
    })?;
    limits.node.catch_up_records().await?;
    let present = limits.record(&subject);
    let former = present.as_deref().map(Limit::decode).transpose();
    let former = former.map_err(|why| Refused::conflict(format!("{why}: remove the limit first")))?;
    let default = if subject == Subject::OwnRooms { OWN_ROOMS_DEFAULT } else { Limit::default() };
    let limit = change.apply(former.unwrap_or(default));
    limits.replace(&subject, present, Some(limit.encode())).await?;
    Ok((Note::new(serde_json::json!(limit)), Json(limit)))
}

async fn remove(State(limits): State<Limits>, Path(subject): Path<String>) -> Result<StatusCode, Refused> {
    let subject = parse(&subject)?;
    limits.node.catch_up_records().await?;
    let present = limits.record(&subject);
    // Without a record, the default would return.
    let remains = (subject == Subject::OwnRooms).then(|| Limit::default().encode());
    if present.is_none() && remains.is_none() {
        return Err(Refused::conflict(format!(
            "there is no limit {subject}: `roomkeeper limit list` shows all"
        )));
    }
    limits.replace(&subject, present, remains).await.map(|()| StatusCode::NO_CONTENT)
}

fn parse(subject: &str) -> Result<Subject, Refused> {
    subject.parse().map_err(|why| Refused::bad_request(format!("subject: {why}")))
}

#[derive(Deserialize)]
struct Period {
    during_ms: Option<u64>,
    #[serde(default)]
    prefix: String,
}

async fn activity(
    State(limits): State<Limits>,
    Query(Period { during_ms, prefix }): Query<Period>,
) -> Result<Json<Activity>, Refused> {
    let during = during_ms.map_or(Activity::DURING_MAX, Duration::from_millis);
    if during.is_zero() || during > Activity::DURING_MAX {
        return Err(Refused::bad_request(format!(
            "during_ms: expected 1 to {}",
            Activity::DURING_MAX.as_millis()
        )));
    }
    if prefix.len() > RoomName::MAX_LEN {
        return Err(Refused::bad_request(format!("prefix: expected at most {} bytes", RoomName::MAX_LEN)));
    }
    Ok(Json(limits.exchange.activity(during, prefix).await))
}
