//! An operator's change of a webhook. What it omits stays as it is.

use roomkeeper_auth::RoomPattern;
use roomkeeper_outbound::{Endpoint, Secret};
use roomkeeper_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::webhook::{BatchLimits, NotifyOptions, Webhook};

const PATTERNS_MAX: usize = 32;

/// The body of `POST` and `PUT /v1/webhooks/NAME`. A new webhook needs rooms, a URL and a secret.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WebhookChange {
    /// Its rooms, which cannot change.
    pub rooms: Option<Vec<RoomPattern>>,
    /// The receiver.
    pub url: Option<Endpoint>,
    /// The caller chooses it, so that a repeated request is harmless and no response contains it.
    pub secret: Option<Secret>,
    /// The secret for a new webhook. An existing one keeps its own.
    pub initial_secret: Option<Secret>,
    /// Whether an existing webhook may change. It keeps its position.
    pub replace: bool,
    /// The size of its requests.
    pub batch: BatchLimits,
    /// Makes a new webhook a notifying one.
    pub notify: Option<NotifyChange>,
}

/// A change of [`NotifyOptions`].
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NotifyChange {
    /// As [`NotifyOptions::delay_ms`].
    pub delay_ms: Option<u64>,
    /// As [`NotifyOptions::repeat_ms`].
    pub repeat_ms: Option<u64>,
    /// As [`NotifyOptions::content`].
    pub content: Option<bool>,
}

impl NotifyChange {
    fn apply(self, options: NotifyOptions) -> NotifyOptions {
        NotifyOptions {
            delay_ms: self.delay_ms.unwrap_or(options.delay_ms),
            repeat_ms: self.repeat_ms.unwrap_or(options.repeat_ms),
            content: self.content.unwrap_or(options.content),
        }
    }
}

impl WebhookChange {
    /// Checks the given values against their limits.
    pub(crate) fn validate(&self) -> Result<(), String> {
        if self.batch.bytes.is_some_and(|bytes| bytes.get() > BatchLimits::BYTES_MAX) {
            return Err("a batch has at most 1 MiB".to_owned());
        }
        if self.rooms.as_ref().is_some_and(|rooms| !(1..=PATTERNS_MAX).contains(&rooms.len())) {
            return Err(format!("rooms: expected 1 to {PATTERNS_MAX} patterns"));
        }
        self.notify.unwrap_or_default().apply(NotifyOptions::default()).check().map_err(str::to_owned)
    }

    /// The new webhook that it describes.
    pub(crate) fn create(self, now: Timestamp) -> Result<Webhook, &'static str> {
        let (Some(rooms), Some(url), Some(secret)) =
            (self.rooms, self.url, self.secret.or(self.initial_secret))
        else {
            return Err("a new webhook needs rooms, a URL and a secret");
        };
        let mut webhook = Webhook::new(now, rooms, url, secret);
        webhook.batch = self.batch;
        webhook.notify = self.notify.map(|notify| notify.apply(NotifyOptions::default()));
        Ok(webhook)
    }

    /// The existing webhook after the change. An error continues the words "the webhook NAME".
    pub(crate) fn apply(self, former: &Webhook) -> Result<Webhook, &'static str> {
        if self.rooms.is_some_and(|rooms| rooms != former.rooms) {
            return Err(
                "exists with other rooms, which cannot change: add a second webhook for further rooms, or remove this one first",
            );
        }
        if self.notify.is_some() && former.notify.is_none() {
            return Err(
                "was added without --notify, which cannot change: use another name, or remove it first",
            );
        }
        let mut webhook = former.clone();
        // Without `replace`, only a repetition of the request that added the webhook succeeds.
        let secret = if self.replace { self.secret } else { self.secret.or(self.initial_secret) };
        if let Some(secret) = secret.filter(|secret| *secret != former.secret) {
            webhook.secret = secret;
            webhook.former_secrets.clear();
        }
        webhook.url = self.url.unwrap_or(webhook.url);
        webhook.notify = former.notify.map(|options| self.notify.unwrap_or_default().apply(options));
        webhook.batch = BatchLimits {
            items: self.batch.items.or(former.batch.items),
            bytes: self.batch.bytes.or(former.batch.bytes),
        };
        if webhook != *former && !self.replace {
            return Err("exists: use another name, or --replace to change it");
        }
        Ok(webhook)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const SECRET: &str = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
    const OTHER_SECRET: &str = "whsec_BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB";

    fn change(json: Value) -> WebhookChange {
        serde_json::from_value(json).unwrap()
    }

    fn addition() -> WebhookChange {
        change(json!({
            "rooms": ["dm:*"],
            "url": "http://127.0.0.1/old",
            "initial_secret": SECRET,
            "batch": { "items": 5 },
            "notify": { "delay_ms": 2_000, "content": false },
        }))
    }

    fn added() -> Webhook {
        addition().create(Timestamp(1)).unwrap()
    }

    #[test]
    fn omitted_settings_stay() {
        let former = added();
        let url = "http://127.0.0.1/new";
        let mut expected = former.clone();
        expected.url = url.parse().unwrap();
        for notify in [Value::Null, json!({})] {
            let moved =
                json!({ "url": url, "notify": notify, "initial_secret": OTHER_SECRET, "replace": true });
            assert_eq!(change(moved).apply(&former).unwrap(), expected);
        }
    }

    #[test]
    fn given_settings_change_and_a_new_secret_ends_a_rotation() {
        let mut former = added();
        former.rotate(Secret::generate(), Timestamp(9));
        let given = json!({ "secret": OTHER_SECRET, "notify": { "content": true }, "replace": true });
        let changed = change(given).apply(&former).unwrap();
        assert_eq!(changed.notify, Some(NotifyOptions { delay_ms: 2_000, ..NotifyOptions::default() }));
        let signing: Vec<String> = changed.secrets(Timestamp(2)).cloned().map(String::from).collect();
        assert_eq!(signing, [OTHER_SECRET]);
    }

    #[test]
    fn only_a_repetition_succeeds_without_replace() {
        let former = added();
        assert_eq!(addition().apply(&former).unwrap(), former);
        let second = WebhookChange { initial_secret: Some(Secret::generate()), ..addition() };
        assert!(second.apply(&former).unwrap_err().contains("--replace"));
    }

    #[test]
    fn rooms_and_kind_cannot_change() {
        let plain = WebhookChange { notify: None, ..addition() }.create(Timestamp(1)).unwrap();
        for (json, words) in [
            (json!({ "rooms": ["*"], "replace": true }), "other rooms"),
            (json!({ "notify": {}, "replace": true }), "without --notify"),
        ] {
            assert!(change(json).apply(&plain).unwrap_err().contains(words), "{words}");
        }
    }

    #[test]
    fn notifying_webhook_needs_times_within_bounds() {
        let validate = |notify: Value| change(json!({ "notify": notify })).validate();
        assert!(validate(json!({})).is_ok());
        assert!(validate(json!({ "delay_ms": 999 })).unwrap_err().contains("delay"));
        assert!(validate(json!({ "delay_ms": 86_400_001 })).unwrap_err().contains("delay"));
        assert!(validate(json!({ "repeat_ms": 0 })).unwrap_err().contains("repeat"));
    }
}
