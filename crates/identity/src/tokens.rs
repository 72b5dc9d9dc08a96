//! Verifies tokens, and keeps their providers' published keys up to date.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture, join_all};
use parking_lot::Mutex;
use roomkeeper_auth::{Metadata, PublishedKeys, TokenRef, Verifier};
use roomkeeper_cluster::{JobKind, JobRegistry};
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::client_secret::SecretMethod;

/// Fetches a URL, or posts a form of text fields to it; [`AUTHORIZATION_FIELD`](crate::AUTHORIZATION_FIELD) is sent as a header. A 4xx
/// response to a form counts as an answer; any other failure returns its reason. Implementations must bound the answer's size and the time.
pub type Fetch = Arc<
    dyn Fn(String, Option<Map<String, Value>>) -> BoxFuture<'static, Result<Vec<u8>, String>> + Send + Sync,
>;

/// Interval at which providers' keys are refreshed, which drops withdrawn keys.
const FRESH: Duration = Duration::from_secs(300);
/// Tokens with unknown keys make a node ask a provider once in so long …
const ASK_EVERY: Duration = Duration::from_secs(10);
/// … but so many times in a row.
const ASKS_IN_A_ROW: u32 = 5;
/// Longest time that a client waits for a provider's keys. The fetch goes on without it.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// Longest time that a provider's answers may take together.
const ANSWERS_MAX: Duration = Duration::from_secs(60);

/// Asks a provider where its endpoints are, and for its keys.
///
/// # Errors
/// It does not answer, or not what a provider answers; the text is for operators.
pub async fn ask_provider(fetch: &Fetch, issuer: &str) -> Result<(Metadata, PublishedKeys), String> {
    let (metadata, _) = fetch_metadata(fetch, issuer).await?;
    let keys = fetch_keys(fetch, &metadata.jwks_uri).await?;
    Ok((metadata, keys))
}

async fn fetch_metadata(fetch: &Fetch, issuer: &str) -> Result<(Metadata, SecretMethod), String> {
    let document = fetch(Metadata::url(issuer), None).await?;
    let metadata = Metadata::read(&document, issuer).map_err(|error| error.to_string())?;
    Ok((metadata, SecretMethod::listed_in(&document)))
}

async fn fetch_keys(fetch: &Fetch, url: &str) -> Result<PublishedKeys, String> {
    let keys = fetch(url.to_owned(), None).await?;
    PublishedKeys::read(&keys).map_err(|error| format!("{url}: {error}"))
}

/// Checks tokens. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Tokens(Arc<Inner>);

struct Inner {
    verifier: watch::Sender<Arc<Verifier>>,
    /// In the order of the verifier's providers.
    providers: Vec<Asked>,
    fetch: Fetch,
    jobs: Mutex<JobRegistry>,
}

/// What is known of asking a provider.
#[derive(Default)]
struct Asked {
    /// Counts answers, also those that did not come.
    answers: AtomicU64,
    /// Number of the newest answer for which a client has waited in vain.
    overdue: AtomicU64,
    /// Whether the latest question has brought its keys.
    has_sent_keys: AtomicBool,
    /// When the next question is due, if questions had been asked at regular intervals. Locked while the provider is asked.
    due: Arc<tokio::sync::Mutex<Option<Instant>>>,
    metadata: Mutex<Option<Metadata>>,
    /// How it says that it takes secrets.
    listed_method: Mutex<SecretMethod>,
    /// How it last accepted the secret of each configured client, by the client's id.
    accepted_methods: Mutex<HashMap<String, SecretMethod>>,
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tokens").field(&self.verifier()).finish()
    }
}

impl Tokens {
    pub(crate) fn new(verifier: Verifier, fetch: Fetch) -> Self {
        let providers = verifier.providers().iter().map(|_| Asked::default()).collect();
        Self(Arc::new(Inner {
            verifier: watch::Sender::new(Arc::new(verifier)),
            providers,
            fetch,
            jobs: Mutex::default(),
        }))
    }

    pub(super) fn report_to(&self, jobs: JobRegistry) {
        *self.0.jobs.lock() = jobs;
    }

    /// Checks tokens by the keys that are known now.
    pub(crate) fn verifier(&self) -> Arc<Verifier> {
        self.0.verifier.borrow().clone()
    }

    /// See [`Verifier::with_configured_keys_of`].
    pub(super) fn replace_configured_keys(&self, newer: Verifier) {
        self.0.verifier.send_modify(|verifier| *verifier = Arc::new(verifier.with_configured_keys_of(newer)));
    }

    /// Changes whenever keys are replaced.
    pub(super) fn key_changes(&self) -> watch::Receiver<Arc<Verifier>> {
        self.0.verifier.subscribe()
    }

    /// Waits until the key of a token is known, if its provider may have published it since it was asked last. Those who come
    /// meanwhile wait for the same answer.
    pub(crate) async fn find_key(&self, token: &str) {
        let lacks = || self.verifier().lacks_key_of(token);
        if let Some(at) = lacks() {
            self.ask_for_client(at, || lacks().is_some()).await;
        }
    }

    /// Like `find_key`, for a token that another node has verified. Returns whether this node can tell if the key is still published.
    pub(super) async fn find_key_of_verified(&self, token: &TokenRef) -> bool {
        let lacks = || self.verifier().lacks_key_of_verified(token);
        let Some(at) = lacks() else { return true };
        self.ask_for_client(at, || lacks().is_some()).await;
        self.0.providers[at].has_sent_keys.load(Ordering::Acquire) || lacks().is_none()
    }

    /// Whether the key of a token may be in an answer that is late.
    pub(super) fn awaits_key(&self, token: &str) -> bool {
        self.verifier().lacks_key_of(token).is_some_and(|at| {
            let Asked { answers, overdue, .. } = &self.0.providers[at];
            overdue.load(Ordering::Acquire) > answers.load(Ordering::Acquire)
        })
    }

    /// Keeps what is known of all providers fresh. Never ends.
    pub(crate) async fn follow(&self) {
        loop {
            join_all((0..self.0.providers.len()).map(|at| self.ask(at, || true))).await;
            sleep(FRESH).await;
        }
    }

    /// The discovery document of the provider at this index. `None`: it has never answered.
    pub(super) async fn metadata(&self, provider: usize) -> Option<Metadata> {
        let known = &self.0.providers[provider].metadata;
        self.ask_for_client(provider, || known.lock().is_none()).await;
        known.lock().clone()
    }

    /// How to send a client's secret to a provider first.
    pub(super) fn secret_method(&self, provider: usize, client: &str) -> SecretMethod {
        let asked = &self.0.providers[provider];
        let accepted = asked.accepted_methods.lock().get(client).copied();
        accepted.unwrap_or_else(|| *asked.listed_method.lock())
    }

    /// Remembers how a provider has accepted a client's secret.
    pub(super) fn learn_secret_method(&self, provider: usize, client: &str, method: SecretMethod) {
        self.0.providers[provider].accepted_methods.lock().insert(client.to_owned(), method);
    }

    /// How providers are asked.
    pub(super) fn fetch(&self) -> &Fetch {
        &self.0.fetch
    }

    /// As [`Tokens::ask`], but waits for [`WAIT_MAX`] at most.
    async fn ask_for_client(&self, at: usize, is_necessary: impl Fn() -> bool) {
        let Asked { answers, overdue, .. } = &self.0.providers[at];
        let awaited = answers.load(Ordering::Acquire) + 1;
        if timeout(WAIT_MAX, self.ask(at, is_necessary)).await.is_err() {
            overdue.fetch_max(awaited, Ordering::Release);
        }
    }

    /// Asks a provider if that is still necessary, and it was not asked too often.
    async fn ask(&self, at: usize, is_necessary: impl Fn() -> bool) {
        if !is_necessary() {
            return;
        }
        let provider = &self.0.providers[at];
        let before = provider.answers.load(Ordering::Acquire);
        let mut due = provider.due.clone().lock_owned().await;
        // All who waited share one answer, even if it was an error.
        if provider.answers.load(Ordering::Acquire) != before {
            return;
        }
        let now = Instant::now();
        let next = due.map_or(now, |due| due.max(now));
        if !is_necessary() || next > now + ASK_EVERY * (ASKS_IN_A_ROW - 1) {
            return;
        }
        *due = Some(next + ASK_EVERY);
        let tokens = self.clone();
        // In a task: a client that leaves does not end what others wait for.
        let asking = tokio::spawn(async move {
            tokens.take_answer(at).await;
            tokens.0.providers[at].answers.fetch_add(1, Ordering::Release);
            drop(due);
        });
        if let Err(error) = asking.await {
            tracing::error!(%error, "asking a provider for its keys failed");
        }
    }

    async fn take_answer(&self, at: usize) {
        self.0.providers[at].has_sent_keys.store(false, Ordering::Release);
        let issuer = self.verifier().providers()[at].config().url.clone();
        let refreshed = timeout(ANSWERS_MAX, self.refresh(at, &issuer)).await;
        let job = self.0.jobs.lock().job(JobKind::Provider, &issuer);
        match refreshed.unwrap_or_else(|_| Err(format!("no answer within {ANSWERS_MAX:?}"))) {
            Ok(()) => job.succeed(),
            Err(error) => {
                tracing::warn!(issuer, %error, "asking a provider for its keys failed");
                job.fail(error);
            }
        }
    }

    /// Fetches a provider's discovery document and its keys. Once their URL is known, the keys are fetched even if discovery fails.
    async fn refresh(&self, at: usize, issuer: &str) -> Result<(), String> {
        let asked = &self.0.providers[at];
        let known = asked.metadata.lock().as_ref().map(|metadata| metadata.jwks_uri.clone());
        let keys = OptionFuture::from(known.as_deref().map(|url| self.refresh_keys(at, url)));
        let (discovered, refreshed) = tokio::join!(fetch_metadata(&self.0.fetch, issuer), keys);
        let (metadata, method) =
            discovered.map_err(|error| format!("its discovery document cannot be fetched: {error}"))?;
        let url = metadata.jwks_uri.clone();
        *asked.listed_method.lock() = method;
        *asked.metadata.lock() = Some(metadata);
        match refreshed.filter(|_| known.as_ref() == Some(&url)) {
            Some(result) => result,
            None => self.refresh_keys(at, &url).await,
        }
    }

    async fn refresh_keys(&self, at: usize, url: &str) -> Result<(), String> {
        let keys = fetch_keys(&self.0.fetch, url).await;
        let keys =
            keys.map_err(|error| format!("its keys cannot be fetched, so those known stay in use: {error}"))?;
        let is_empty = keys.is_empty();
        self.0.verifier.send_modify(|verifier| *verifier = Arc::new(verifier.with_keys(at, keys)));
        self.0.providers[at].has_sent_keys.store(true, Ordering::Release);
        if is_empty {
            return Err(format!(
                "{url} has no key for EdDSA, ES256 or RS256 (from 2048 bits) with a kid, so its tokens are refused"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
    use futures::FutureExt;
    use roomkeeper_auth::Provider;
    use serde_json::json;

    use super::*;

    /// A provider that publishes one key, whose name a test changes.
    #[derive(Default)]
    struct Fake {
        key: Mutex<Option<&'static str>>,
        asked: AtomicUsize,
    }

    fn tokens(fake: &Arc<Fake>) -> Tokens {
        let config =
            json!({ "name": "corp", "url": "https://corp.example", "client_id": "c", "audience": "rooms" });
        let provider = Provider::new(serde_json::from_value(config).unwrap()).unwrap();
        let verifier = Verifier::new([], None, None).unwrap().with_providers(vec![provider]).unwrap();
        let fake = fake.clone();
        let fetch = move |url: String, _| {
            let fake = fake.clone();
            async move {
                sleep(Duration::from_millis(100)).await;
                let key = *fake.key.lock();
                let Some(kid) = key else { return Err("away".to_owned()) };
                let answer = match url.as_str() {
                    "https://corp.example/.well-known/openid-configuration" => {
                        fake.asked.fetch_add(1, Relaxed);
                        json!({ "issuer": "https://corp.example", "jwks_uri": "https://corp.example/keys" })
                    }
                    "https://corp.example/keys" => {
                        let x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
                        json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": kid, "x": x }] })
                    }
                    _ => return Err(url),
                };
                Ok(answer.to_string().into_bytes())
            }
            .boxed()
        };
        Tokens::new(verifier, Arc::new(fetch))
    }

    /// A token that names this key. These tests do not check its signature.
    fn token(kid: &str) -> String {
        let header = json!({ "alg": "EdDSA", "kid": kid }).to_string();
        let claims = json!({ "iss": "https://corp.example" }).to_string();
        format!("{}.{}.AAAA", BASE64.encode(header), BASE64.encode(claims))
    }

    #[tokio::test(start_paused = true)]
    async fn new_key_is_fetched_when_a_token_names_it_and_old_ones_stay_while_the_provider_is_away() {
        let fake = Arc::new(Fake::default());
        let tokens = tokens(&fake);
        let knows = async |kid: &str| {
            tokens.find_key(&token(kid)).await;
            tokens.verifier().lacks_key_of(&token(kid)).is_none()
        };
        assert!(!knows("first").await);
        *fake.key.lock() = Some("first");
        assert!(knows("first").await);
        *fake.key.lock() = None;
        assert!(!knows("second").await);
        assert!(knows("first").await);
        *fake.key.lock() = Some("second");
        assert!(knows("second").await);
        assert!(!knows("first").await, "a withdrawn key is forgotten");
        assert!(tokens.metadata(0).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn strangers_cannot_make_a_node_flood_a_provider() {
        let fake = Arc::new(Fake { key: Mutex::new(Some("first")), ..Fake::default() });
        let tokens = tokens(&fake);
        let begun = Instant::now();
        join_all((0..100).map(|_| async { tokens.find_key(&token("first")).await })).await;
        assert_eq!(fake.asked.load(Relaxed), 1, "those who wait for the same answer ask once");
        while begun.elapsed() < Duration::from_secs(100) {
            tokens.find_key(&token("unknown")).await;
            sleep(Duration::from_millis(10)).await;
        }
        let asked = fake.asked.load(Relaxed);
        assert!((10..=15).contains(&asked), "{asked}");
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_leaves_does_not_end_what_others_wait_for() {
        let fake = Arc::new(Fake { key: Mutex::new(Some("first")), ..Fake::default() });
        let tokens = tokens(&fake);
        assert!(timeout(Duration::from_millis(50), tokens.find_key(&token("first"))).await.is_err());
        tokens.find_key(&token("first")).await;
        assert_eq!(fake.asked.load(Relaxed), 1);
        assert_eq!(tokens.verifier().lacks_key_of(&token("first")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn keys_are_fetched_without_any_token_and_again_after_a_while() {
        let fake = Arc::new(Fake { key: Mutex::new(Some("first")), ..Fake::default() });
        let tokens = tokens(&fake);
        let following = timeout(FRESH + Duration::from_secs(1), tokens.follow());
        assert!(following.await.is_err());
        assert_eq!(fake.asked.load(Relaxed), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn key_of_a_verified_token_counts_as_withdrawn_only_after_its_provider_has_answered() {
        let fake = Arc::new(Fake::default());
        let tokens = tokens(&fake);
        // `None`: the node cannot tell.
        let is_withdrawn = async |kid: &str| {
            let token = TokenRef {
                issuer: Some("corp".to_owned()),
                key: Some(kid.to_owned()),
                ..TokenRef::default()
            };
            tokens.find_key_of_verified(&token).await.then(|| tokens.verifier().is_withdrawn(&token))
        };
        assert_eq!(is_withdrawn("first").await, None);
        *fake.key.lock() = Some("first");
        assert_eq!(is_withdrawn("first").await, Some(false));
        assert_eq!(is_withdrawn("former").await, Some(true));
        *fake.key.lock() = None;
        assert_eq!(is_withdrawn("second").await, None);
        assert_eq!(is_withdrawn("first").await, Some(false));
    }
}
