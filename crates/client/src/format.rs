//! Features over plain HTTP. It has no `hello`, so the cluster's format decides.

use std::sync::atomic::Ordering;

use serde::Deserialize;

use crate::rest::json;
use crate::session::unsupported;
use crate::{Client, Error};

impl Client {
    /// Fails unless the cluster has format 5, which brings this feature. Only the first success costs a request.
    pub(crate) async fn require_format_5(&self, feature: &str) -> Result<(), Error> {
        /// The oldest releases report no format.
        #[derive(Deserialize)]
        struct Body {
            #[serde(default)]
            format: u32,
        }
        if self.has_format_5.load(Ordering::Relaxed) {
            return Ok(());
        }
        let (url, body) = self.get_any("/v1/cluster", &[]).await?;
        if json::<Body>(&url, &body)?.format < 5 {
            return Err(unsupported(feature));
        }
        self.has_format_5.store(true, Ordering::Relaxed);
        Ok(())
    }
}
