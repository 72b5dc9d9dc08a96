//! The options of every new room, whether a request creates it, a join, a publish, an upload, an import or a restore.

use roomkeeper_protocol as protocol;
use roomkeeper_room::{RoomOptions, is_notice_room};
use roomkeeper_types::{Access, RoomName};

use super::{GatewayConfig, RoomDefaults};

/// Notices that a user's room of notices keeps. A reader that missed some lists its rooms again.
const NOTICES_KEPT: u64 = 100;
/// Bytes of records that the audit log's room keeps.
const AUDIT_BYTES_MAX: u64 = 1 << 30;

impl GatewayConfig {
    /// The options of a new room of this name whose creator has asked for these. Only an app can change them further: it may declare
    /// the access `granted`.
    #[must_use]
    pub fn options_of_new(&self, room: &RoomName, asked: &protocol::RoomOptions) -> RoomOptions {
        if room.is_audit() {
            return audit_room_options(self);
        }
        let options = self.defaults_of(room).with(asked);
        if let Some(count) = fixed_retention(room) {
            return RoomOptions {
                retain_ms: None,
                retain_messages: Some(count),
                retain_bytes: None,
                presence: asked.presence.unwrap_or(false),
                ..options
            };
        }
        let is_reserved = room.user().is_none() && self.granted_rooms.iter().any(|it| it.matches(room));
        RoomOptions { access: if is_reserved { Access::Granted } else { options.access }, ..options }
    }

    /// A user's own rooms hold state, which must not expire as messages do. So only a rule that starts with `~` limits them.
    fn defaults_of(&self, room: &RoomName) -> RoomDefaults {
        let is_own = room.user().is_some();
        let defaults = match is_own {
            true => {
                RoomDefaults { retain: None, retain_messages: None, retain_bytes: None, ..self.room_defaults }
            }
            false => self.room_defaults,
        };
        let mut rules = self.retention.iter().filter(|rule| !is_own || rule.rooms.as_str().starts_with('~'));
        rules.find(|rule| rule.rooms.matches(room)).map_or(defaults, |rule| rule.over(defaults))
    }
}

/// The number of messages that one of the product's own rooms keeps for its user. Their readers rely on it.
pub fn fixed_retention(room: &RoomName) -> Option<u64> {
    room.user()?;
    match room.as_str().split_once(':')?.1 {
        "blocks" | "devices" => Some(1),
        "inbox" => Some(200),
        _ => is_notice_room(room).then_some(NOTICES_KEPT),
    }
}

/// The options of the audit log's room.
fn audit_room_options(config: &GatewayConfig) -> RoomOptions {
    let retain_ms = u64::try_from(config.audit_retain.as_millis()).unwrap_or(u64::MAX);
    RoomOptions {
        retain_ms: Some(retain_ms),
        retain_bytes: Some(AUDIT_BYTES_MAX),
        presence: false,
        ..RoomOptions::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// `(retain_ms, retain_messages)` of a new room.
    fn retention(settings: &Value, room: &str, asked: Value) -> (Option<u64>, Option<u64>) {
        let config: GatewayConfig = serde_json::from_value(settings.clone()).unwrap();
        let options = config.options_of_new(&room.parse().unwrap(), &serde_json::from_value(asked).unwrap());
        (options.retain_ms, options.retain_messages)
    }

    #[test]
    fn creator_overrides_the_first_matching_rule_which_overrides_the_defaults() {
        let settings = json!({
            "room_defaults": { "retain": "1s", "retain_messages": 100 },
            "retention": [{ "rooms": "chat:vip*", "retain": "5s" }, { "rooms": "chat:*", "retain_messages": 2 }],
        });
        assert_eq!(retention(&settings, "news", json!({})), (Some(1_000), Some(100)));
        assert_eq!(retention(&settings, "chat:a", json!({})), (Some(1_000), Some(2)));
        assert_eq!(retention(&settings, "chat:vip1", json!({})), (Some(5_000), Some(100)));
        assert_eq!(retention(&settings, "chat:vip1", json!({ "retain_ms": 7 })), (Some(7), Some(100)));
    }

    #[test]
    fn own_rooms_are_limited_only_by_their_creator_and_rules_that_start_with_a_tilde() {
        let settings = json!({
            "room_defaults": { "retain": "1s" },
            "retention": [{ "rooms": "*", "retain": "2s" }, { "rooms": "~*:notes", "retain_messages": 3 }],
        });
        assert_eq!(retention(&settings, "~ann:drafts", json!({})), (None, None));
        assert_eq!(retention(&settings, "~ann:notes", json!({})), (None, Some(3)));
        assert_eq!(retention(&settings, "~ann:drafts", json!({ "retain_ms": 7 })), (Some(7), None));
    }

    #[test]
    fn rooms_of_the_product_have_a_fixed_retention() {
        let settings = json!({ "retention": [{ "rooms": "~*", "retain": "2s", "retain_messages": 3 }] });
        for (kind, count) in [("blocks", 1), ("devices", 1), ("inbox", 200), ("grants", 100)] {
            let asked = json!({ "retain_ms": 7 });
            assert_eq!(retention(&settings, &format!("~ann:{kind}"), asked), (None, Some(count)), "{kind}");
        }
        assert_eq!(retention(&settings, "team:blocks", json!({})), (None, None));
    }
}
