//! The settings of apps whose rooms are sessions, and an app's choice of a node for a new session.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_host::{Owned, View, errors};
use roomkeeper_owner::AppRuntime;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::read;
use roomkeeper_sandbox::{Page, Range, Rows, Seen, Session, SessionPlace, View as Task};
use roomkeeper_types::{AppLimits, AppName, AppVersion, NodeId, RoomName, UserId};
use serde::Serialize;
use serde_json::value::RawValue;

use super::Executor;

/// Bytes that an app keeps in a session at most: anybody may begin one.
pub(crate) const SESSION_BYTES: u64 = 256 << 10;

/// The row that every session has, and no table of an app. Same key in clients/app/src/library.js.
const CLOCK: &[u8] = b"\0session";

/// A node that can own a session, as the app sees it.
#[derive(Debug, Serialize)]
pub(crate) struct SessionNode {
    pub(crate) node: NodeId,
    /// It is the one that was asked.
    pub(crate) here: bool,
    pub(crate) zone: Option<String>,
    pub(crate) load: Option<roomkeeper_cluster::Load>,
}

impl Executor {
    /// How the sessions of this app live. Waits for a moment if the node has just started.
    ///
    /// # Errors
    /// `not_found`: there is no such app, or its rooms are not sessions; `unavailable`: it does not run here yet.
    pub(crate) async fn session(&self, app: &AppName) -> Result<Session, Error> {
        if !self.is_deployed(app) {
            return Err(errors::no_app(app));
        }
        let loaded = self.wait_for(app, AppVersion::default()).await;
        loaded.map_err(|error| Error::new(ErrorCode::Unavailable, error.to_string()))?;
        let session = self.sessions.lock().get(app).copied();
        session.ok_or_else(|| {
            let text = format!("the rooms of app {app} are no sessions: app({{ session }}) makes them so");
            Error::new(ErrorCode::NotFound, text)
        })
    }

    /// Notes what a version says of its sessions, before it is used.
    pub(super) fn note_session(&self, app: &AppName, session: Option<Session>) {
        let mut sessions = self.sessions.lock();
        match session {
            Some(session) => sessions.insert(app.clone(), session),
            None => sessions.remove(app),
        };
    }

    /// Whether the rooms of an app that this node has loaded are sessions.
    fn has_sessions(&self, app: &AppName) -> bool {
        self.sessions.lock().contains_key(app)
    }

    /// Whether the room is a session: by its app, as far as this node has loaded it, or by what a removed app has left there.
    pub(crate) async fn is_session(&self, owned: &Owned, room: &RoomName) -> bool {
        if let Some(app) = self.named_by(room) {
            return self.has_sessions(&app);
        }
        let name = room.clone();
        let has_clock = move |rows: &View| {
            let Some(info) = read::room(rows, &name)? else { return Ok(false) };
            Ok(read::app_row(rows, info.life, CLOCK)?.is_some())
        };
        self.reads.read(&owned.view(), has_clock).await.unwrap_or(false)
    }

    /// What the app may keep in a room.
    pub(super) fn limits(&self, app: &AppName) -> AppLimits {
        let limits = self.options.limits;
        match self.has_sessions(app) {
            true => AppLimits { room_bytes: limits.room_bytes.min(SESSION_BYTES), ..limits },
            false => limits,
        }
    }

    /// Asks the app which node shall own the session that begins with this event. `None`: it names none, or fails, which is for
    /// its author.
    pub(crate) async fn choose_node(
        &self,
        app: &AppName,
        event: &Bytes,
        nodes: &[SessionNode],
    ) -> Option<NodeId> {
        #[derive(Serialize)]
        struct Choice<'a> {
            event: &'a RawValue,
            nodes: &'a [SessionNode],
        }
        let event = serde_json::from_slice(event).ok()?;
        let args = serde_json::to_vec(&Choice { event, nodes }).ok()?.into();
        // There is no room yet.
        let room = format!("{app}:new").parse().ok()?;
        let (name, from) = (SessionPlace::VIEW.to_owned(), UserId::anonymous());
        let view = Task { app: app.clone(), room, name, args, from, ran_last: None };
        let why = match self.runner.view(view, Arc::new(NoRows)).await.map(|(seen, _)| seen) {
            Ok(Seen::Value { value, .. }) => match serde_json::from_slice::<Option<u32>>(&value) {
                Ok(node) => return node.map(NodeId),
                Err(_) => {
                    format!("it returned {}, which is no node's number", String::from_utf8_lossy(&value))
                }
            },
            Ok(Seen::Refused { refusal, .. }) => refusal.fault.unwrap_or(refusal.reason),
            Ok(Seen::Unreadable) => "it read rows, and there is no room yet".to_owned(),
            Err(error) => error.to_string(),
        };
        self.log(app, None, format!("session.place failed, so the session is local: {why}"));
        None
    }
}

/// The rows of a room that does not exist yet.
struct NoRows;

impl Rows for NoRows {
    fn read(&self, _: Range) -> BoxFuture<'_, Option<Page>> {
        Box::pin(async { Some(Page::default()) })
    }
}
