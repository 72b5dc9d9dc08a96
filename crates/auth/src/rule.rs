//! From a provider's claims to rooms: the rules of the configuration.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::pattern::is_like;
use crate::{Role, RoomPattern, Scope, ScopeActions};

/// Patterns of rooms that the rules may grant one token. Nodes tell each other of each of them with every request that they
/// relay.
pub(crate) const SCOPES_MAX: usize = 48;

/// A rule as the configuration has it: `{ when = { groups = "staff" }, rooms = "team.*", actions = ["subscribe"] }`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RuleConfig {
    /// Claims with the texts of which each must have one; `*` stands for any characters. Empty: every token of the provider.
    pub when: BTreeMap<String, Texts>,
    /// Patterns of rooms. `{claim}` stands for the texts of a claim.
    pub rooms: Texts,
    /// What may be done there: names of actions, or `all`.
    pub actions: Texts,
    /// What may be done with the cluster itself.
    pub cluster_role: Option<String>,
}

/// One text or several. Numbers, `true` and `false` count as the text that they are written as.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Texts(pub Vec<String>);

impl<'de> Deserialize<'de> for Texts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum One {
            Text(String),
            Number(i64),
            Switch(bool),
        }
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "expected a text, a number, true or false, or an array of them")]
        enum Form {
            One(One),
            Several(Vec<One>),
        }
        let text = |one| match one {
            One::Text(text) => text,
            One::Number(number) => number.to_string(),
            One::Switch(is_on) => is_on.to_string(),
        };
        Ok(Self(match Form::deserialize(deserializer)? {
            Form::One(one) => vec![text(one)],
            Form::Several(several) => several.into_iter().map(text).collect(),
        }))
    }
}

/// What tokens with certain claims may do.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    when: BTreeMap<String, Texts>,
    rooms: Vec<Template>,
    actions: ScopeActions,
    pub(crate) role: Option<Role>,
}

impl Rule {
    /// Reads a rule.
    ///
    /// # Errors
    /// It can never grant anything, or has something unreadable in it, which the text names.
    pub(crate) fn new(config: &RuleConfig) -> Result<Self, String> {
        let RuleConfig { when, rooms, actions, cluster_role } = config;
        if let Some((claim, _)) = when.iter().find(|(_, wanted)| wanted.0.is_empty()) {
            return Err(format!("when.{claim}: expected at least one text"));
        }
        if rooms.0.is_empty() != actions.0.is_empty() || (rooms.0.is_empty() && cluster_role.is_none()) {
            return Err("expected rooms with actions, or a cluster_role".to_owned());
        }
        let action = |name: &String| {
            name.parse::<ScopeActions>().map_err(|error| format!("actions: \"{name}\": {error}"))
        };
        let role = cluster_role.as_ref().map(|name| match name.parse() {
            Ok(role) => Ok(role),
            Err(error) => Err(format!("cluster_role: \"{name}\": {error}")),
        });
        Ok(Self {
            when: when.clone(),
            rooms: rooms.0.iter().map(|text| Template::read(text)).collect::<Result<_, _>>()?,
            actions: actions.0.iter().map(action).collect::<Result<_, _>>()?,
            role: role.transpose()?,
        })
    }

    /// The first claim that is not what the rule asks for, and the texts that it asks for. `None`: the rule applies.
    pub(crate) fn obstacle(&self, claims: &Map<String, Value>) -> Option<(&str, &Texts)> {
        let is_met = |(claim, wanted): &(&String, &Texts)| {
            let found = texts(claims, claim);
            found.iter().any(|text| wanted.0.iter().any(|pattern| is_like(pattern, text)))
        };
        let obstacle = self.when.iter().find(|condition| !is_met(condition));
        obstacle.map(|(claim, wanted)| (claim.as_str(), wanted))
    }

    /// What it grants a token with these claims, if it applies: one scope more than [`SCOPES_MAX`] at most.
    pub(crate) fn scopes(&self, claims: &Map<String, Value>) -> Vec<Scope> {
        let patterns = self.rooms.iter().flat_map(|template| template.fill(claims));
        patterns.map(|rooms| Scope { rooms, actions: self.actions }).take(SCOPES_MAX + 1).collect()
    }
}

/// A claim, also one within others: `realm_access.roles`.
fn find<'c>(claims: &'c Map<String, Value>, name: &str) -> Option<&'c Value> {
    claims.get(name).or_else(|| {
        name.match_indices('.')
            .find_map(|(at, _)| find(claims.get(&name[..at])?.as_object()?, &name[at + 1..]))
    })
}

/// The texts of a claim. Of several claims, written `uid or sub`, those of the first that has any.
pub(crate) fn texts<'c>(claims: &'c Map<String, Value>, names: &str) -> Vec<Cow<'c, str>> {
    let mut found = names.split(" or ").map(|name| texts_of_one(claims, name));
    found.find(|texts| !texts.is_empty()).unwrap_or_default()
}

/// An `email` has no texts unless the provider has verified it: until then anybody can name somebody else's.
fn texts_of_one<'c>(claims: &'c Map<String, Value>, name: &str) -> Vec<Cow<'c, str>> {
    fn add<'c>(value: &'c Value, texts: &mut Vec<Cow<'c, str>>) {
        match value {
            Value::String(text) => texts.push(text.into()),
            Value::Number(_) | Value::Bool(_) => texts.push(value.to_string().into()),
            Value::Array(values) => values.iter().for_each(|value| add(value, texts)),
            Value::Null | Value::Object(_) => {}
        }
    }
    let is_verified = || texts(claims, "email_verified").iter().any(|text| text == "true");
    match find(claims, name) {
        Some(_) if name == "email" && !is_verified() => Vec::new(),
        // Lists, written as one text (RFC 9068, 2.2.3; `scp` is Microsoft's name for it).
        Some(Value::String(list)) if matches!(name, "scope" | "scp") => {
            list.split_ascii_whitespace().map(Cow::from).collect()
        }
        Some(value) => {
            let mut texts = Vec::new();
            add(value, &mut texts);
            texts
        }
        None => Vec::new(),
    }
}

/// A pattern of rooms in which claims stand for whole parts of names: `team.{groups}.*`.
#[derive(Debug, Clone)]
struct Template(Vec<Piece>);

#[derive(Debug, Clone)]
enum Piece {
    Text(String),
    Claim(String),
}

impl Template {
    fn read(text: &str) -> Result<Self, String> {
        let wrong = |why: &str| format!("rooms: \"{text}\": {why}");
        let (mut pieces, mut rest) = (Vec::new(), text);
        while let Some((before, behind)) = rest.split_once('{') {
            let (claim, after) = behind.split_once('}').ok_or_else(|| wrong("expected } after {"))?;
            let begins = before.ends_with(['.', ':']) || (before.is_empty() && pieces.is_empty());
            // Otherwise `{sub}*` would be for all users whose name begins like this one's.
            if !begins || !(after.is_empty() || after.starts_with(['.', ':'])) {
                return Err(wrong(
                    "a claim must fill a whole segment between dots or colons, as in team.{sub}.*",
                ));
            }
            pieces.extend([Piece::Text(before.to_owned()), Piece::Claim(claim.to_owned())]);
            rest = after;
        }
        pieces.push(Piece::Text(rest.to_owned()));
        let template = Self(pieces);
        let example = template.join(|_| vec!["x".to_owned()]).remove(0);
        example.parse::<RoomPattern>().map_err(|error| wrong(&error.to_string()))?;
        Ok(template)
    }

    /// The patterns for these claims: one for each text that a claim has. Those too long for a room's name are left out.
    fn fill(&self, claims: &Map<String, Value>) -> Vec<RoomPattern> {
        let values = |claim: &str| {
            let texts = texts(claims, claim);
            texts.iter().filter(|text| !text.is_empty()).map(|text| escape(text)).collect()
        };
        self.join(values).into_iter().filter_map(|text| text.parse().ok()).collect()
    }

    fn join(&self, values: impl Fn(&str) -> Vec<String>) -> Vec<String> {
        self.0.iter().fold(vec![String::new()], |begun, piece| {
            let next = match piece {
                Piece::Text(text) => vec![text.clone()],
                Piece::Claim(claim) => values(claim),
            };
            let joined = begun.iter().flat_map(|begun| next.iter().map(move |next| format!("{begun}{next}")));
            joined.take(SCOPES_MAX + 1).collect()
        })
    }
}

/// A claim's text as one part of a room's name: all but `A-Z a-z 0-9 _ -` is written as `~` and two hexadecimal digits. So no text
/// matches more than itself, and no two are written the same.
fn escape(text: &str) -> String {
    text.bytes().fold(String::new(), |mut out, byte| {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-' => out.push(byte.into()),
            _ => out.push_str(&format!("~{byte:02x}")),
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn rule(config: Value) -> Result<Rule, String> {
        Rule::new(&serde_json::from_value(config).map_err(|error| error.to_string())?)
    }

    /// The patterns that a rule makes of claims; `None` if it does not apply.
    fn granted(config: Value, claims: &Value) -> Option<Vec<String>> {
        let (rule, claims) = (rule(config).unwrap(), claims.as_object().unwrap());
        let patterns = || rule.scopes(claims).into_iter().map(|scope| scope.rooms.to_string()).collect();
        rule.obstacle(claims).is_none().then(patterns)
    }

    fn fill(rooms: &str, claims: &Value) -> Vec<String> {
        granted(json!({ "rooms": rooms, "actions": "publish" }), claims).unwrap()
    }

    #[test]
    fn rule_applies_if_each_claim_has_one_of_its_texts() {
        let claims = json!({
            "sub": "ann", "groups": ["staff", "chess"], "level": 3, "hd": "example.com", "scope": "openid rooms:read",
            "realm_access": { "roles": ["ops"] }, "https://example.com/plan": "gold",
        });
        let table = [
            (json!({}), true),
            (json!({ "groups": "staff" }), true),
            (json!({ "groups": ["admins", "chess"] }), true),
            (json!({ "groups": "staf" }), false),
            (json!({ "groups": "Staff" }), false),
            (json!({ "groups": "st*" }), true),
            (json!({ "groups": "staff", "hd": "other.example" }), false),
            (json!({ "groups": "staff", "hd": "*.com" }), true),
            (json!({ "level": 3 }), true),
            (json!({ "scope": "rooms:read" }), true),
            (json!({ "scope": "openid rooms:read" }), false),
            (json!({ "realm_access.roles": "ops" }), true),
            (json!({ "realm_access": "*" }), false),
            (json!({ "https://example.com/plan": "gold" }), true),
            (json!({ "missing": "*" }), false),
        ];
        for (when, applies) in table {
            let config = json!({ "when": when, "rooms": "a", "actions": "all" });
            assert_eq!(granted(config, &claims).is_some(), applies, "{when}");
        }
    }

    /// Without that check, users could enter a colleague's address.
    #[test]
    fn email_counts_only_if_its_provider_has_verified_it() {
        let config = || json!({ "when": { "email": "*@example.com" }, "rooms": "a", "actions": "all" });
        for (verified, counts) in
            [(json!(true), true), (json!("true"), true), (json!(false), false), (json!(null), false)]
        {
            let claims = json!({ "email": "ann@example.com", "email_verified": verified });
            assert_eq!(granted(config(), &claims).is_some(), counts, "{verified}");
            assert_eq!(fill("mail.{email}", &claims).len(), usize::from(counts));
        }
        assert_eq!(granted(config(), &json!({ "email": "ann@example.com" })), None);
    }

    #[test]
    fn claim_in_a_pattern_matches_nothing_but_itself() {
        let claims =
            json!({ "sub": "a.*:b", "email": "x", "groups": ["red", "", "blue"], "long": "x".repeat(129) });
        assert_eq!(fill("user.{sub}.*", &claims), ["user.a~2e~2a~3ab.*"]);
        assert_eq!(fill("{groups}:{groups}", &claims), ["red:red", "red:blue", "blue:red", "blue:blue"]);
        assert_eq!(fill("all.*", &claims), ["all.*"]);
        for nothing in ["a.{missing}", "a.{long}"] {
            assert!(fill(nothing, &claims).is_empty(), "{nothing}");
        }
    }

    #[test]
    fn claims_of_many_texts_end_at_a_bound() {
        let many: Vec<_> = (0..1_000).map(|n| n.to_string()).collect();
        assert_eq!(fill("{groups}.{groups}.{groups}", &json!({ "groups": many })).len(), SCOPES_MAX + 1);
    }

    #[test]
    fn rule_that_makes_no_sense_is_refused_with_the_reason() {
        let table = [
            (json!({}), "expected rooms with actions, or a cluster_role"),
            (json!({ "rooms": "a" }), "expected rooms with actions"),
            (json!({ "actions": "publish", "cluster_role": "admin" }), "expected rooms with actions"),
            (json!({ "rooms": "a", "actions": "publsh" }), "actions: \"publsh\": expected member, publish"),
            (json!({ "rooms": "a b", "actions": "all" }), "rooms: \"a b\": a pattern of rooms is"),
            (json!({ "rooms": "a.{sub", "actions": "all" }), "expected } after {"),
            (json!({ "cluster_role": "root" }), "cluster_role: \"root\": expected viewer"),
            (
                json!({ "when": { "groups": [] }, "cluster_role": "admin" }),
                "when.groups: expected at least one",
            ),
            (json!({ "when": { "groups": { "a": 1 } } }), "expected a text, a number"),
            (json!({ "room": "a" }), "unknown field `room`"),
        ];
        for (config, expected) in table {
            let error = rule(config.clone()).unwrap_err();
            assert!(error.contains(expected), "{config}: {error}");
        }
        for part in ["{sub}*", "*{sub}", "user-{sub}", "{sub}-x", "{sub}{iss}", "a.{sub}b.*"] {
            let error = rule(json!({ "rooms": part, "actions": "all" })).unwrap_err();
            assert!(error.contains("between dots or colons"), "{part}: {error}");
        }
    }

    proptest! {
        #[test]
        fn patterns_of_two_users_have_no_room_in_common(
            one in "[ab.:*~{}]{1,4}",
            other in "[ab.:*~{}]{1,4}",
            rest in "[ab.:~]{0,3}",
        ) {
            prop_assume!(one != other);
            let pattern = |sub: &str| fill("u.{sub}.*", &json!({ "sub": sub })).remove(0);
            let room = pattern(&one).replace('*', &rest).parse().unwrap();
            prop_assert!(!pattern(&other).parse::<RoomPattern>().unwrap().matches(&room));
        }
    }
}
