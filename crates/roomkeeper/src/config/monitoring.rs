//! The sections `[log]` and `[traces]`.

use std::num::NonZeroU32;

use reqwest::Url;
use roomkeeper_monitoring::{Collector, LogFilter};
use roomkeeper_tls::Roots;

use super::{Config, ConfigError};

impl Config {
    pub(crate) fn log_filter(&self) -> Result<LogFilter, ConfigError> {
        self.log.filter.parse().map_err(|error| ConfigError(format!("log.filter: {error}")))
    }

    /// The collector's URL, and the number of publishes of which one is traced.
    pub(super) fn validate_traces(&self) -> Result<Option<(&str, NonZeroU32)>, ConfigError> {
        let one_in = NonZeroU32::new(self.traces.one_in).ok_or_else(|| {
            ConfigError("traces.one_in: expected 1 or more; to turn traces off, unset traces.url".to_owned())
        })?;
        let Some(text) = &self.traces.url else { return Ok(None) };
        let is_plain =
            |url: Url| url.username().is_empty() && url.password().is_none() && url.query().is_none();
        match Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https")).is_some_and(is_plain) {
            true => Ok(Some((text, one_in))),
            // The text is not repeated, because it may hold a password.
            false => Err(ConfigError(
                "traces.url: expected the base URL of an OTLP/HTTP collector, such as http://localhost:4318. Credentials belong in \
                 OTEL_EXPORTER_OTLP_HEADERS"
                    .to_owned(),
            )),
        }
    }

    /// Where traces go, if anywhere, and the number of publishes of which one is traced.
    pub(crate) fn collector(&self) -> Result<Option<(Collector, NonZeroU32)>, ConfigError> {
        let Some((url, one_in)) = self.validate_traces()? else { return Ok(None) };
        let collector = Collector::new(url, crate::cli::http(&Roots::default()));
        Ok(Some((collector.map_err(|error| ConfigError(format!("traces: {error}")))?, one_in)))
    }
}
