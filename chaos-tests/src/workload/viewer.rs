//! A client that watches the view of a purse.

use std::time::Duration;

use anyhow::{Context, Result};
use roomkeeper_client::{Room, ViewSnapshot};
use tokio::sync::watch;
use tokio::time::timeout;

use super::Heads;
use crate::history::{Event, Recorder};

const VIEW: &str = "left";

pub(super) struct Viewer {
    recorder: Recorder,
    purse: Room,
    shown: watch::Receiver<ViewSnapshot>,
}

impl Viewer {
    pub(super) async fn watch(recorder: Recorder, purse: Room) -> Result<Self> {
        let shown =
            purse.watch(VIEW, None).await.with_context(|| format!("cannot watch {}", purse.name()))?;
        Ok(Self { recorder, purse, shown })
    }

    /// Notes each value until nothing is published any more, and waits up to `patience` for the last one.
    pub(super) async fn run(mut self, patience: Duration, mut heads: watch::Receiver<Option<Heads>>) {
        tokio::select! {
            () = self.note_until(None) => return,
            _ = heads.wait_for(Option::is_some) => {}
        }
        let catch_up = async {
            // With other arguments it is computed anew.
            let fresh = self.purse.watch(VIEW, Some(r#"{"again":true}"#.into())).await;
            self.note_until(fresh.ok().and_then(|fresh| left(&fresh.borrow()))).await;
        };
        // The checker says what is missing.
        let _ = timeout(patience, catch_up).await;
    }

    async fn note_until(&mut self, last: Option<i64>) {
        loop {
            let Some(left) = left(&self.shown.borrow_and_update()) else {
                panic!("the view of {} is no number", self.purse.name());
            };
            self.recorder.record(Event::Viewed { room: self.purse.name().clone(), left });
            if Some(left) == last || self.shown.changed().await.is_err() {
                return;
            }
        }
    }
}

fn left(view: &ViewSnapshot) -> Option<i64> {
    serde_json::from_slice(&view.value).ok()
}
