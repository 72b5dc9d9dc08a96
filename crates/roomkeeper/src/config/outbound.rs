//! The section `[outbound]`.

use roomkeeper_outbound::Proxy;

use super::{Config, ConfigError};

impl Config {
    /// The proxy of webhooks and calls. The error does not quote the URL, which may have a password.
    pub(crate) fn proxy(&self) -> Result<Option<Proxy>, ConfigError> {
        let Some(text) = &self.outbound.proxy else { return Ok(None) };
        let url = text.parse().map_err(|_| {
            ConfigError("outbound.proxy: expected a URL such as http://proxy.example:3128".to_owned())
        })?;
        Ok(Some(Proxy { url, except: self.outbound.no_proxy.clone() }))
    }
}
