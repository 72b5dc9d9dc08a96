//! Finds and replaces the names of users in an item, for an erasure. Nothing here looks into what a user or an app has written.

use roomkeeper_types::{Attributes, ReservedName, UserId, Via};

use crate::entry::command::{Payload, PayloadKind};
use crate::item::Item;

impl Item {
    /// The users whom it names: its sender, the user of a grant, revocation or erasure, those whom it mentions, and the user in an event
    /// that the cluster has told an app.
    #[must_use]
    pub fn users(&self) -> Vec<UserId> {
        let Attributes { user, mentions, .. } = self.attributes();
        let sender = (self.via == Via::Client).then(|| self.from.clone());
        let mentioned = mentions.into_iter().flat_map(|mentions| mentions.users);
        sender.into_iter().chain(user).chain(mentioned).chain(self.user_of_event()).collect()
    }

    /// Replaces one of its [users](Self::users), and returns whether it had that one.
    pub fn rename(&mut self, user: &UserId, alias: &UserId) -> bool {
        if !self.users().contains(user) {
            return false;
        }
        let (attributes, mut content) = self.payload.split();
        let mut attributes = attributes.map(|boxed| *boxed).unwrap_or_default();
        if self.user_of_event().as_ref() == Some(user) {
            let field = |name: &UserId| format!(r#""user":{}"#, serde_json::json!(name));
            content.bytes =
                String::from_utf8_lossy(&content.bytes).replace(&field(user), &field(alias)).into();
        }
        let sender = (self.via == Via::Client).then_some(&mut self.from);
        let mentioned = attributes.mentions.iter_mut().flat_map(|mentions| &mut mentions.users);
        for name in sender.into_iter().chain(&mut attributes.user).chain(mentioned) {
            if name == user {
                name.clone_from(alias);
            }
        }
        self.payload = Payload::with(&attributes, content);
        true
    }

    /// The user of `joined`, `left` or `erased`.
    fn user_of_event(&self) -> Option<UserId> {
        let senders = [ReservedName::Presence, ReservedName::Erasure].map(ReservedName::as_str);
        if self.via != Via::Room || !senders.contains(&self.from.as_str()) {
            return None;
        }
        let content = Some(self.payload.split().1).filter(|content| content.kind == PayloadKind::Json)?;
        let event: serde_json::Value = serde_json::from_slice(&content.bytes).ok()?;
        event.get("user")?.as_str()?.parse().ok()
    }
}
