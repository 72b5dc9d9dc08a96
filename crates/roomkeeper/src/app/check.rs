//! Whether an app loads: asked of a worker that runs nothing else.

use std::path::Path;

use roomkeeper_sandbox::{About, Error, Runner, needs_bundle};
use roomkeeper_types::{AppCode, AppName, AppVersion};

use super::bundle::bundle;
use crate::serve::apps;

/// Loads apps to see whether they load.
pub(crate) struct Checker(Runner);

impl Checker {
    /// Its worker starts with the first check, and ends with this. Needs a tokio runtime.
    pub(crate) fn start() -> Self {
        Self(Runner::start(apps(false, |_| {})))
    }

    /// Returns what the app has. The inner error is for its author, with file and line.
    ///
    /// # Errors
    /// The worker is not available.
    pub(crate) async fn check(&self, app: &AppName, code: AppCode) -> Result<Result<About, String>, Error> {
        self.0.load(app.clone(), AppVersion::default(), code).await
    }

    /// The code to deploy for an app of this folder: its files, or a bundle if they import packages. Only the worker can tell that,
    /// since imports of types do not count. The inner error is for the app's author.
    ///
    /// # Errors
    /// The worker is not available.
    pub(super) async fn prepare(
        &self,
        folder: &Path,
        app: &AppName,
        code: AppCode,
    ) -> Result<Result<AppCode, String>, Error> {
        match self.check(app, code.clone()).await? {
            Err(fault) if needs_bundle(&fault) => {}
            checked => return Ok(checked.map(|_| code)),
        }
        let checked = match bundle(folder, &code).await {
            Ok(bundle) => self.check(app, bundle.clone()).await?.map(|_| bundle),
            Err(error) => Err(format!("{error:#}")),
        };
        Ok(checked.map_err(|fault| {
            if fault.starts_with(&code.entry) { fault } else { format!("{}: {fault}", code.entry) }
        }))
    }
}
