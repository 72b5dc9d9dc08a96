//! Where tokens come from, and when a connection needs the next one.

use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::FutureExt;
use futures::future::BoxFuture;
use roomkeeper_platform::text::trim;
use roomkeeper_protocol::ErrorCode;
use roomkeeper_types::Timestamp;
use serde_json::Value;
use tokio::time::{Instant, sleep_until, timeout};
use xxhash_rust::xxh3::xxh3_128;

use crate::{ClientConfig, Error, retry};

/// Before the source is asked again that had no token.
const RETRY: Duration = Duration::from_secs(1);
/// A token is not renewed more often, even where the server's clock is behind this one's.
const SHORTEST: Duration = Duration::from_secs(1);
/// A source that takes longer has failed.
const FETCH_MAX: Duration = Duration::from_secs(15);
/// How long the server may refuse a source's tokens before that is final. A source may return an expired one for a moment.
const GRACE: Duration = Duration::from_secs(10);
/// The protocol's limit for a token in a `hello`.
const TOKEN_BYTES_MAX: usize = 16 << 10;
/// How the tokens of an app's sessions begin. All others are JWTs.
const SESSION_PREFIX: &str = "rks_";

type Fetched = BoxFuture<'static, Result<String, Error>>;

/// Where a client's tokens come from: a fixed one, or a function that fetches a fresh one.
#[derive(Clone)]
pub struct TokenSource(Kind);

#[derive(Clone)]
enum Kind {
    Fixed(Arc<str>),
    Fresh(Arc<dyn Fn() -> Fetched + Send + Sync>),
    /// Like `Fresh`, but it also notices a change of user.
    Checked(Arc<dyn Fn() -> Fetched + Send + Sync>),
}

impl TokenSource {
    /// Asked before every socket, inbox and request over plain HTTP, when a shared socket's token does not allow a
    /// room's command, and when three quarters of the last token's time are over; while it fails, again every second.
    /// What it says of a failure is told to those who wait for a connection.
    ///
    /// It has also failed if it panics, takes more than 15 s, or returns something that is no token, such as an error page. Blanks
    /// and line ends around a token are ignored. The client gives up when the server has refused its tokens for 10 s
    /// (less with a short [`ClientConfig::deadline`]).
    ///
    /// ```
    /// use roomkeeper_client::{ClientConfig, TokenSource};
    ///
    /// let mut config = ClientConfig::new(["http://127.0.0.1:7700"]);
    /// config.token = Some(TokenSource::fresh(|| async { std::fs::read_to_string("/run/token") }));
    /// ```
    pub fn fresh<F, R, E>(get: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output = Result<String, E>> + Send + 'static,
        E: fmt::Display,
    {
        let fetch = move || -> Fetched {
            let got = get();
            async move { got.await.map_err(|error| Error::Token { reason: error.to_string() }) }.boxed()
        };
        Self(Kind::Fresh(Arc::new(fetch)))
    }

    /// The token to use now, without the line end or byte order mark of a file that it was read from.
    pub(crate) async fn get(&self) -> Result<String, Error> {
        match &self.0 {
            Kind::Fixed(text) => clean(text).map_err(|what| {
                roomkeeper_protocol::Error::new(ErrorCode::Unauthorized, format!("the token is {what}"))
                    .into()
            }),
            Kind::Fresh(fetch) | Kind::Checked(fetch) => {
                let failed = |reason: String| Error::Token { reason };
                let fetching = AssertUnwindSafe(async { fetch().await }).catch_unwind();
                let text = timeout(FETCH_MAX, fetching)
                    .await
                    .map_err(|_| failed(format!("the token source did not answer within {FETCH_MAX:?}")))?
                    .map_err(|_| failed("the token source panicked".to_owned()))??;
                let token = clean(&text)
                    .and_then(|token| if token.is_empty() { Err("nothing".to_owned()) } else { Ok(token) });
                token.map_err(|what| failed(format!("the token source returned {what}")))
            }
        }
    }

    /// A copy of this source whose tokens are used only if `check` accepts them.
    pub(crate) fn checked(&self, check: impl Fn(&str) -> Result<(), Error> + Send + Sync + 'static) -> Self {
        let (source, check) = (self.clone(), Arc::new(check));
        Self(Kind::Checked(Arc::new(move || {
            let (source, check) = (source.clone(), check.clone());
            async move { source.get().await.and_then(|token| check(&token).map(|()| token)) }.boxed()
        })))
    }

    /// Whether the next one may be another one.
    pub(crate) fn is_fresh(&self) -> bool {
        matches!(self.0, Kind::Fresh(_) | Kind::Checked(_))
    }

    /// Runs the check of a [`TokenSource::checked`] on its present token. Other sources are not asked.
    pub(crate) async fn check(&self) -> Result<(), Error> {
        if matches!(self.0, Kind::Checked(_)) { self.get().await.map(drop) } else { Ok(()) }
    }
}

impl<T: Into<String>> From<T> for TokenSource {
    fn from(token: T) -> Self {
        Self(Kind::Fixed(token.into().into()))
    }
}

impl fmt::Debug for TokenSource {
    // A token is a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_fresh() { "TokenSource::fresh" } else { "TokenSource" })
    }
}

/// The token in a text, without a byte order mark, blanks and line ends around it. The error says what the text is instead,
/// without quoting it.
fn clean(text: &str) -> Result<String, String> {
    let token = trim(text);
    if token.len() > TOKEN_BYTES_MAX {
        return Err(format!("a text of {} bytes, which is too long for a token", token.len()));
    }
    match token.chars().find(|c| !matches!(c, ' '..='~') || matches!(c, '<' | '{' | '"')) {
        Some(c) => Err(format!("a text with {c:?} in it, which no token has")),
        None => Ok(token.to_owned()),
    }
}

/// A fingerprint of whom a token claims to be for. Nothing is verified: it only tells users apart before a server has named them.
/// `None`: the text is no token.
pub(crate) fn subject(token: &str) -> Option<String> {
    let whom = if token.starts_with(SESSION_PREFIX) {
        token.to_owned()
    } else {
        let claims = claims(token)?;
        format!("{} {}", claims["iss"], claims["sub"])
    };
    Some(format!("{:032x}", xxh3_128(whom.as_bytes())))
}

/// Whether a token's `sub` is this name. It is the user's name, unless the token is an identity provider's.
pub(crate) fn names(token: &str, user: &str) -> bool {
    claims(token).is_some_and(|claims| claims["sub"] == user)
}

/// Whether `new` is for the same user as `old`, and may allow other things. Any claim may matter with an identity provider.
pub(crate) fn may_differ_in_scope(old: &str, new: &str) -> bool {
    let lasting_claims = |token| {
        let mut claims = claims(token)?;
        claims.as_object_mut()?.retain(|name, _| !matches!(name.as_str(), "exp" | "iat" | "nbf" | "jti"));
        Some(claims)
    };
    subject(old) == subject(new) && lasting_claims(old) != lasting_claims(new)
}

/// The unverified claims of a JWT.
fn claims(token: &str) -> Option<Value> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    serde_json::from_slice(&claims).ok().filter(Value::is_object)
}

/// The server has refused `token`. If a source returned it and it is no token at all, that is a failure of the source, which may pass.
pub(crate) fn blame_source(config: &ClientConfig, token: &str) -> Option<Error> {
    let is_fresh = config.token.as_ref().is_some_and(TokenSource::is_fresh);
    let reason = format!("the token source returned {} bytes that are no token", token.len());
    (is_fresh && subject(token).is_none()).then_some(Error::Token { reason })
}

/// Decides when the server's refusal of tokens is final.
#[derive(Debug)]
pub(crate) struct Refusals {
    /// `None`: there is no other token to try.
    grace: Option<Duration>,
    /// The first and the last one of the current series.
    series: Option<(Instant, Instant)>,
}

impl Refusals {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        // Callers get the refusal before their deadline.
        let grace = GRACE.min(config.deadline.saturating_sub(retry::LONGEST) / 2);
        Self {
            grace: config.token.as_ref().is_some_and(TokenSource::is_fresh).then_some(grace),
            series: None,
        }
    }

    /// Counts a refusal, and returns whether another token is worth a try.
    pub(crate) fn may_pass(&mut self) -> bool {
        let now = Instant::now();
        let first = self.series.filter(|(_, last)| now - *last < GRACE).map_or(now, |(first, _)| first);
        self.series = Some((first, now));
        self.grace.is_some_and(|grace| now - first < grace)
    }

    /// The server has accepted a token.
    pub(crate) fn reset(&mut self) {
        self.series = None;
    }
}

/// When a connection's token has to be replaced, and the replacement while it is fetched.
pub(crate) struct Renewal {
    source: Option<TokenSource>,
    due: Option<Instant>,
    fetching: Option<Fetched>,
}

impl Renewal {
    pub(crate) fn new(source: Option<TokenSource>) -> Self {
        Self { source: source.filter(TokenSource::is_fresh), due: None, fetching: None }
    }

    /// The token in use is good until then.
    pub(crate) fn expires(&mut self, at: Timestamp) {
        let expires = UNIX_EPOCH + Duration::from_millis(at.millis());
        let left = expires.duration_since(SystemTime::now()).unwrap_or_default();
        self.due = Some(Instant::now() + (left * 3 / 4).max(SHORTEST));
    }

    /// The connection is gone: the next one begins with a token of its own.
    pub(crate) fn stop(&mut self) {
        self.due = None;
        self.fetching = None;
    }

    /// Whether there may be a token that is still good when the last one is not.
    pub(crate) fn is_possible(&self) -> bool {
        self.source.is_some()
    }

    /// The next token, when it is time. Nothing is lost when the future is dropped.
    pub(crate) async fn next(&mut self) -> String {
        loop {
            let (Some(due), Some(source)) = (self.due, &self.source) else {
                return std::future::pending().await;
            };
            if self.fetching.is_none() {
                sleep_until(due).await;
            }
            let source = source.clone();
            let fetching = self.fetching.get_or_insert_with(|| async move { source.get().await }.boxed());
            let got = fetching.await;
            self.fetching = None;
            match got {
                Ok(token) => {
                    self.due = None;
                    return token;
                }
                Err(error) => {
                    tracing::warn!(%error, "the token cannot be renewed");
                    self.due = Some(Instant::now() + RETRY);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::time::timeout;

    use super::*;

    fn in_ms(ms: u64) -> Timestamp {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        Timestamp(u64::try_from(now.as_millis()).unwrap() + ms)
    }

    #[tokio::test(start_paused = true)]
    async fn token_is_renewed_when_three_quarters_of_its_time_are_over() {
        let source = TokenSource::fresh(|| async { Ok::<_, String>("next\n".to_owned()) });
        let mut renewal = Renewal::new(Some(source));
        let begun = Instant::now();
        renewal.expires(in_ms(40_000));
        assert_eq!(renewal.next().await, "next");
        let took = begun.elapsed();
        assert!((29_000..=30_100).contains(&took.as_millis()), "{took:?}");
        let again = timeout(Duration::from_secs(3_600), renewal.next()).await;
        assert!(again.is_err(), "until the server says how long the new one is good");
    }

    #[tokio::test(start_paused = true)]
    async fn source_that_fails_is_asked_again() {
        let asked = Arc::new(AtomicU32::new(0));
        let count = asked.clone();
        let source = TokenSource::fresh(move || {
            let n = count.fetch_add(1, Ordering::SeqCst);
            async move { if n < 2 { Err("no network") } else { Ok(format!("token {n}")) } }
        });
        assert!(source.get().await.unwrap_err().to_string().contains("no network"));
        let mut renewal = Renewal::new(Some(source));
        renewal.expires(in_ms(0));
        // Dropped while it waits, as a select does.
        assert!(timeout(Duration::from_millis(500), renewal.next()).await.is_err());
        assert_eq!(renewal.next().await, "token 2");
    }

    #[tokio::test(start_paused = true)]
    async fn fixed_token_is_never_renewed_and_never_shown() {
        let source = TokenSource::from("\u{feff}secret\r\n");
        assert_eq!(source.get().await.unwrap(), "secret");
        assert!(!format!("{source:?}").contains("secret"));
        let mut renewal = Renewal::new(Some(source));
        renewal.expires(in_ms(0));
        assert!(timeout(Duration::from_secs(3_600), renewal.next()).await.is_err());
    }
}
