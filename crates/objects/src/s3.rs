//! Reaches S3 through our own HTTP client. `object_store` signs requests, pages through lists, and retries. Objects are small enough
//! for a single request, so there are no multipart uploads to clean up.

use std::error::Error as _;
use std::str::FromStr;
use std::time::Duration;

use object_store::RetryConfig;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Setting};
use reqwest::Url;
use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};

use crate::transport::Transport;

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Quick retries of one request or page, before it counts as an outage.
const RETRIES_MAX: usize = 2;
const RETRY_FOR: Duration = Duration::from_secs(5);

/// Where the credentials for S3 come from. No source is tried unless the operator has chosen it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Credentials {
    /// Access keys in the environment.
    #[default]
    Keys,
    /// A role that STS grants for the token in a file.
    WebIdentity,
    /// The role of the container or the machine, from its metadata service.
    Instance,
}

impl FromStr for Credentials {
    type Err = serde::de::value::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::deserialize(text.into_deserializer())
    }
}

/// What differs between backups and files.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// The setting that chooses the [`Credentials`], for error messages.
    pub credentials_setting: &'static str,
    /// A request fails if no byte moves for this long.
    pub silence_max: Duration,
}

/// A failure that may pass.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// No response arrived.
    #[error("{0}")]
    Unreachable(String),
    /// The server asks for a retry.
    #[error("{0}")]
    Busy(String),
}

impl Unavailable {
    /// Finds such a failure among the causes of an error.
    #[must_use]
    pub fn cause_of(error: &object_store::Error) -> Option<&Self> {
        std::iter::successors(error.source(), |cause| (*cause).source())
            .find_map(|cause| cause.downcast_ref())
    }
}

/// Configures a bucket from the usual variables.
pub(crate) fn configure(
    bucket: &str,
    usage: Usage,
    credentials: Credentials,
    http: reqwest::ClientBuilder,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<AmazonS3Builder, String> {
    let variable = |name: &str| {
        let value = environment(name)?;
        Some(roomkeeper_platform::text::trim(&value).to_owned()).filter(|value| !value.is_empty())
    };
    // They become parts of a header or of a host name.
    let word = |name: &str| match variable(name) {
        Some(value) if !value.chars().all(|c| c.is_ascii_graphic()) => {
            Err(format!("{name} contains a space or a character that is not ASCII"))
        }
        value => Ok(value),
    };
    let url = |name: &str| {
        let parse = |text: String| {
            let url = Url::parse(&text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
            let url = url.ok_or_else(|| {
                format!("{name}: \"{text}\" is not a URL, for example https://s3.example:9000")
            })?;
            Ok::<_, String>(url.as_str().trim_end_matches('/').to_owned())
        };
        variable(name).map(parse).transpose()
    };
    let settings = match credentials {
        Credentials::Keys => {
            let keys = word("AWS_ACCESS_KEY_ID")?.zip(variable("AWS_SECRET_ACCESS_KEY"));
            let (id, secret) = keys.ok_or_else(|| {
                let setting = usage.credentials_setting;
                format!("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or choose a role with {setting}")
            })?;
            vec![
                (Setting::AccessKeyId, Some(id)),
                (Setting::SecretAccessKey, Some(secret)),
                (Setting::Token, word("AWS_SESSION_TOKEN")?),
            ]
        }
        Credentials::WebIdentity => {
            let identity = variable("AWS_WEB_IDENTITY_TOKEN_FILE").zip(word("AWS_ROLE_ARN")?);
            let (file, role) = identity.ok_or("set AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN")?;
            vec![
                (Setting::WebIdentityTokenFile, Some(file)),
                (Setting::RoleArn, Some(role)),
                (Setting::RoleSessionName, word("AWS_ROLE_SESSION_NAME")?),
                (Setting::StsEndpoint, url("AWS_ENDPOINT_URL_STS")?.or(url("AWS_ENDPOINT_URL")?)),
            ]
        }
        Credentials::Instance => {
            let container = url("AWS_CONTAINER_CREDENTIALS_FULL_URI")?;
            let token_file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
            if container.is_some() && token_file.is_none() {
                // Otherwise the machine's role would be used instead.
                return Err(
                    "AWS_CONTAINER_CREDENTIALS_FULL_URI needs AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
                        .to_owned(),
                );
            }
            vec![
                (Setting::ContainerCredentialsRelativeUri, word("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")?),
                (Setting::ContainerCredentialsFullUri, container),
                (Setting::ContainerAuthorizationTokenFile, token_file),
                (Setting::MetadataEndpoint, url("AWS_EC2_METADATA_SERVICE_ENDPOINT")?),
            ]
        }
    };
    let http = http.connect_timeout(CONNECT_TIMEOUT);
    let http = http.redirect(reqwest::redirect::Policy::none()).build().map_err(|error| error.to_string())?;
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_http_connector(Transport {
            http,
            silence_max: usage.silence_max,
            sending_bytes: std::sync::Arc::default(),
        })
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_FOR,
            ..RetryConfig::default()
        });
    for (setting, value) in settings {
        if let Some(value) = value {
            builder = builder.with_config(setting, value);
        }
    }
    if let Some(region) = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")) {
        if !region.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
            return Err(format!("AWS_REGION: \"{region}\" is not a region, for example eu-west-1"));
        }
        builder = builder.with_region(region);
    }
    if let Some(endpoint) =
        url("AWS_ENDPOINT_URL_S3").transpose().or_else(|| url("AWS_ENDPOINT_URL").transpose())
    {
        builder = builder.with_endpoint(endpoint?);
    }
    Ok(builder)
}

/// The words of the server or the system in an error, without the XML and the request around them.
#[must_use]
pub fn reason(error: &object_store::Error) -> String {
    let text = error.to_string();
    servers_words(&text).unwrap_or_else(|| error.source().map_or(text, ToString::to_string))
}

pub(crate) fn servers_words(xml: &str) -> Option<String> {
    let within = |tag: &str| Some(xml.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0);
    Some(format!("{}: {}", within("Code")?, within("Message")?))
}

/// Whether a write was refused for lack of a checksum, as under Object Lock. Other providers refuse writes that have one.
#[must_use]
pub fn demands_checksum(error: &object_store::Error) -> bool {
    let text = error.to_string().to_lowercase();
    text.contains("content-md5") || text.contains("x-amz-checksum")
}
