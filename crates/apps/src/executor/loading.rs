//! Gives the worker the apps that are deployed.

use std::collections::BTreeMap;
use std::time::Duration;

use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{AppName, AppVersion};

use super::Executor;

/// Pause before the next attempt.
const RETRY: Duration = Duration::from_secs(1);
/// Attempts to load a version. It loaded once at deploy time, but it may be close to the time limit.
const ATTEMPTS: u32 = 10;

impl Executor {
    /// Loads each version that is deployed, for as long as the node runs. Rooms switch to it between two events. If a version does not
    /// load, the previous one stays.
    pub async fn load(&self) -> ! {
        let mut deployed = self.deployed.clone();
        // The last version of each app, and the attempts that are left for it: none once it is loaded.
        let mut seen: BTreeMap<AppName, (AppVersion, u32)> = BTreeMap::new();
        loop {
            let apps = deployed.borrow_and_update().clone();
            // The app was removed: events for its rooms wait.
            seen.retain(|app, _| apps.contains_key(app));
            self.loaded.send_if_modified(|loaded| {
                let before = loaded.len();
                loaded.retain(|app, _| apps.contains_key(app));
                loaded.len() < before
            });
            let mut is_done = true;
            for (app, release) in apps.iter() {
                let version = release.version;
                let (last, attempts) = seen.entry(app.clone()).or_insert((version, ATTEMPTS));
                if *last != version && !sabotage::is(Bug::OldVersionStays) {
                    (*last, *attempts) = (version, ATTEMPTS);
                }
                if *attempts == 0 {
                    continue;
                }
                let loaded = self.runner.load(app.clone(), version, release.code.as_ref().clone()).await;
                let is_tried = loaded.is_ok();
                match loaded {
                    Ok(Ok(about)) => {
                        tracing::info!(%app, %version, "app loaded");
                        *attempts = 0;
                        self.note_session(app, about.session);
                        self.abouts.lock().insert(app.clone(), about);
                        self.loaded.send_modify(|loaded| {
                            loaded.insert(app.clone(), version);
                        });
                    }
                    Ok(Err(why)) => {
                        *attempts -= 1;
                        let fate = match *attempts {
                            0 => Some("is not tried again, so the one before goes on"),
                            left if left == ATTEMPTS - 1 => {
                                Some("the one before goes on while it is tried again")
                            }
                            _ => None,
                        };
                        if let Some(fate) = fate {
                            tracing::warn!(%app, %version, attempts_left = *attempts, "app does not load: its log says why");
                            self.log(app, None, format!("{version} does not load, and {fate}: {why}"));
                        }
                    }
                    Err(error) => tracing::error!(%app, %version, %error, "app is not loaded yet"),
                }
                if is_tried {
                    self.tried.send_if_modified(|tried| tried.insert(app.clone(), version) != Some(version));
                }
                is_done &= *attempts == 0;
            }
            tokio::select! {
                () = tokio::time::sleep(RETRY), if !is_done => {}
                changed = deployed.changed() => if changed.is_err() {
                    // The cluster has stopped.
                    std::future::pending::<!>().await;
                },
            }
        }
    }
}
