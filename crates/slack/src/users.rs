//! Gives Slack's users their names in the cluster.
//!
//! A user whom the map lacks gets a name that begins with `slack:`. So no user of the cluster gets a namesake's private messages.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use roomkeeper_types::UserId;
use serde::Deserialize;

/// Most bytes of Slack's part of a name.
const NAME_BYTES_MAX: usize = 60;

/// An element of `users.json`.
#[derive(Deserialize)]
pub(crate) struct Listed {
    id: String,
    name: Option<String>,
    deleted: Option<bool>,
    profile: Option<Profile>,
}

#[derive(Default, Deserialize)]
struct Profile {
    real_name: Option<String>,
    email: Option<String>,
}

#[derive(Debug)]
pub(crate) struct User {
    /// The name in the cluster.
    pub(crate) name: UserId,
    /// What follows the `@` of a mention.
    pub(crate) shown: String,
    pub(crate) is_active: bool,
}

pub(crate) struct Users {
    /// By Slack's id, name or email address, in lower case.
    map: BTreeMap<String, UserId>,
    prefix: String,
    by_id: HashMap<String, Arc<User>>,
    /// The keys of the map that fit no user so far.
    pub(crate) unused: BTreeSet<String>,
    /// Slack's names of the active users whom the map lacks.
    pub(crate) unmapped: Vec<String>,
}

impl Users {
    pub(crate) fn new(map: BTreeMap<String, UserId>, prefix: &str) -> Self {
        let map: BTreeMap<_, _> =
            map.into_iter().map(|(key, user)| (key.trim().to_lowercase(), user)).collect();
        Self {
            unused: map.keys().cloned().collect(),
            map,
            prefix: prefix.to_owned(),
            by_id: HashMap::new(),
            unmapped: Vec::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn add(&mut self, Listed { id, name, deleted, profile }: Listed) {
        if self.by_id.contains_key(&id) {
            return;
        }
        let Profile { real_name, email } = profile.unwrap_or_default();
        let keys =
            [Some(&id), email.as_ref(), name.as_ref()].into_iter().flatten().map(|key| key.to_lowercase());
        let keys: Vec<_> = keys.collect();
        let mapped = keys.iter().find_map(|key| self.map.get(key)).cloned();
        for key in &keys {
            self.unused.remove(key);
        }
        let handle = shortened(name.as_deref().filter(|name| !name.is_empty()).unwrap_or(&id));
        let is_active = deleted != Some(true);
        self.unmapped.extend((mapped.is_none() && is_active).then(|| handle.clone()));
        let name = mapped.unwrap_or_else(|| self.stand_in("slack", &handle));
        let shown = real_name.filter(|name| !name.is_empty()).map_or(handle, |name| shortened(&name));
        self.by_id.insert(id, Arc::new(User { name, shown, is_active }));
    }

    /// As [`Users::get`], and remembers a user whom the export does not list.
    pub(crate) fn member(&mut self, id: &str) -> Arc<User> {
        self.add(Listed { id: id.to_owned(), name: None, deleted: None, profile: None });
        self.get(id)
    }

    /// The export does not list the users of other organisations.
    pub(crate) fn get(&self, id: &str) -> Arc<User> {
        self.by_id.get(id).cloned().unwrap_or_else(|| {
            let name =
                self.map.get(&id.to_lowercase()).cloned().unwrap_or_else(|| self.stand_in("slack", id));
            Arc::new(User { name, shown: shortened(id), is_active: true })
        })
    }

    /// A bot chooses its name for each message, so that name must not be a user's.
    pub(crate) fn bot(&self, name: &str) -> UserId {
        self.stand_in("slack-bot", name)
    }

    pub(crate) fn stand_in(&self, kind: &str, name: &str) -> UserId {
        let name = format!("{}{kind}:{}", shortened(&self.prefix), shortened(name));
        name[..name.floor_char_boundary(128)]
            .parse()
            .expect("it has 1 to 128 bytes, and no control characters")
    }
}

fn shortened(name: &str) -> String {
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].replace(char::is_control, " ")
}
