//! Whose an outbox's messages and copies of rooms are. Each is stored with its user, and other users neither see nor send it.
//!
//! Only the server knows a user's name. Before its first `hello`, the token tells users apart. While there is no token either, the
//! folder's last user is assumed.

use std::sync::{Arc, Weak};
use std::time::Duration;

use roomkeeper_protocol::{ErrorCode, HelloOk};
use roomkeeper_types::{LifeId, RoomName, Timestamp, UserId};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use super::queue::{Ended, Group};
use super::{Shared, State, by_server_clock};
use crate::driver::Lives;
use crate::token::{names, subject};
use crate::{Client, ClientConfig, Connection, Error, Room};

/// How long opening an outbox waits for a token.
const TOKEN_WAIT: Duration = Duration::from_secs(5);
/// Most names whose erasure a folder remembers.
const ERASURES_MAX: usize = 1_000;

/// What is known of a user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<UserId>,
    /// The [`subject`] of the user's tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) subject: Option<String>,
    /// Marks the author of a group that was written before the token source had named anybody.
    #[serde(skip)]
    pub(crate) is_unknown: bool,
}

impl Identity {
    pub(super) fn new(user: Option<UserId>, subject: Option<String>) -> Self {
        Self { user, subject, is_unknown: false }
    }

    /// Whether something stored for `author` is this user's. A token alone is no claim to what was stored under a name.
    pub(crate) fn owns(&self, author: &Self) -> bool {
        match (&self.user, &author.user) {
            _ if self.subject.is_some() && self.subject == author.subject => true,
            (Some(user), Some(other)) => user == other,
            _ => author.subject.is_none() && (author.user.is_none() || self.subject.is_none()),
        }
    }
}

/// Who has used a folder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Users {
    /// Owns the copies of rooms that name no user, as those of earlier releases.
    pub(super) first: Identity,
    last: Identity,
    /// The erasures whose messages were deleted, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    erasures: Vec<(UserId, Timestamp)>,
}

impl Users {
    /// Remembers an erasure of a name. Returns whether it is new to this folder.
    fn note_erasure(&mut self, user: &UserId, erased: Timestamp) -> bool {
        let is_new = !self.erasures.iter().any(|(name, time)| name == user && *time >= erased);
        if is_new {
            self.erasures.retain(|(name, _)| name != user);
            self.erasures.drain(..self.erasures.len().saturating_sub(ERASURES_MAX - 1));
            self.erasures.push((user.clone(), erased));
        }
        is_new
    }

    /// Who opens the folder, and whether that is only assumed. `named`: the users whose groups have no subject.
    async fn identify(&self, config: &ClientConfig, named: &[UserId]) -> (Identity, bool) {
        let user = config.user.clone();
        let Some(source) = &config.token else { return (Identity::new(user, None), false) };
        // Connections ask again, and report why there is none.
        let token = timeout(TOKEN_WAIT, source.get()).await.ok().and_then(Result::ok);
        let (mut identity, is_assumed) = match token.as_deref().and_then(subject) {
            None if user.is_none() || user == self.last.user => (self.last.clone(), user.is_none()),
            subject if subject.is_some() && subject == self.last.subject => (self.last.clone(), false),
            subject => (Identity::new(user, subject), false),
        };
        if let (None, Some(token)) = (&identity.user, &token) {
            identity.user = named.iter().find(|user| names(token, user.as_str())).cloned();
        }
        (identity, is_assumed)
    }
}

impl State {
    /// Decides who opens the folder, and whose the groups of earlier processes are.
    pub(super) async fn identify(&mut self, config: &ClientConfig) {
        let unknown: Vec<_> = self
            .queue
            .all()
            .filter(|group| group.author.is_unknown && group.ended.is_none())
            .cloned()
            .collect();
        let text = "it was written before the client knew who was signed in; retry it if it is yours";
        self.queue
            .end(&unknown, &Ended::Refused(roomkeeper_protocol::Error::new(ErrorCode::Forbidden, text)));

        let authors = self.queue.all().map(|group| &group.author).filter(|author| author.subject.is_none());
        let mut named: Vec<_> = authors.filter_map(|author| author.user.clone()).collect();
        named.sort();
        named.dedup();
        // What an earlier release stored without a user belongs to the only user whom it has named.
        let has_users = config.token.is_some() || config.user.is_some();
        if let ([only], true) = (&named[..], has_users && self.users == Users::default()) {
            self.users.first = Identity::new(Some(only.clone()), None);
            self.queue.sign_unsigned(&self.users.first);
        }
        let (identity, is_assumed) = self.users.identify(config, &named).await;
        self.is_assumed = is_assumed;
        self.belong_to(identity);
    }

    /// The author of a new group.
    pub(super) fn author(&self, config: &ClientConfig) -> Identity {
        let is_unknown = config.token.is_some() && self.identity == Identity::default();
        Identity { is_unknown, ..self.identity.clone() }
    }

    /// Shows and sends only the messages of this user from now on.
    fn belong_to(&mut self, identity: Identity) {
        if identity != Identity::default() {
            if identity.owns(&self.users.first) {
                self.users.first = identity.clone();
            }
            self.users.last = identity.clone();
        }
        self.queue.show_only(&identity);
        self.identity = identity;
    }

    /// The assumed user was the wrong one, so either user may have written this process's messages. None is sent by itself.
    fn refuse_assumed(&mut self) {
        let text = "it was written while there was no token, and then another user signed in";
        let error = roomkeeper_protocol::Error::new(ErrorCode::Forbidden, text);
        let groups: Vec<_> =
            self.queue.all().filter(|group| self.receipts.contains_key(&group.id())).cloned().collect();
        self.queue.end(&groups, &Ended::Refused(error.clone()));
        for group in &groups {
            self.resolve(group, Err(error.clone().into()));
        }
    }
}

impl Shared {
    /// Counts the changes of user. A connection, and a copy's content, belong to one generation.
    pub(crate) fn generation(&self) -> watch::Receiver<u64> {
        self.generation.subscribe()
    }

    /// The user, and the owner of copies that name none. `None`: the generation is over.
    pub(crate) fn identities(&self, generation: u64) -> Option<(Identity, Identity)> {
        let state = self.state.lock();
        (*self.generation.borrow() == generation).then(|| (state.identity.clone(), state.users.first.clone()))
    }

    /// Opens a room for the user of this generation: it never connects with the token of another one.
    pub(crate) fn open_room(
        self: &Arc<Self>,
        generation: u64,
        room: RoomName,
        life: Option<LifeId>,
        connection: watch::Sender<Connection>,
    ) -> Room {
        self.client_of(generation).open(room, Lives::One(life), connection)
    }

    /// The client whose sockets the rooms of this generation share.
    fn client_of(self: &Arc<Self>, generation: u64) -> Client {
        // Only fresh tokens can name another user, and only a folder has something of the former one to protect.
        let source = self.client.config().token.as_ref().filter(|it| it.is_fresh() && self.folder.is_some());
        let Some(source) = source else { return self.client.clone() };
        let shared = Arc::downgrade(self);
        let check = move |token: &str| match (shared.upgrade(), subject(token)) {
            (Some(shared), subject) => shared.learn(generation, Identity::new(None, subject)),
            (None, _) => Err(Error::Stopped),
        };
        let mut last = self.checked_client.lock();
        last.take_if(|(of, _)| *of != generation);
        let checked = || (generation, self.client.with_token(Some(source.checked(check))));
        last.get_or_insert_with(checked).1.clone()
    }

    /// The server has named the user of a connection.
    ///
    /// # Errors
    /// The connection is not that of the current user.
    pub(crate) fn greeted(self: &Arc<Self>, generation: u64, hello: &HelloOk) -> Result<(), Error> {
        self.learn(generation, Identity::new(Some(hello.user.clone()), None))?;
        if let Some(erased) = hello.erased {
            self.discard_written_before(&hello.user, erased, hello.time);
        }
        Ok(())
    }

    /// Deletes the messages of the name's former holder. Both times are the server's.
    ///
    /// It does so once for each erasure: after the device's clock has jumped forward, the new holder's messages look as old.
    fn discard_written_before(&self, user: &UserId, erased: Timestamp, server_now: Timestamp) {
        let mut state = self.state.lock();
        if !state.users.note_erasure(user, erased) {
            return;
        }
        state.revision += 1;
        self.to_write.notify_one();
        let is_former = |group: &&Arc<Group>| by_server_clock(group.written, server_now) < erased;
        let groups: Vec<_> = state.queue.all().filter(is_former).cloned().collect();
        state.delete(&groups, &Error::Discarded);
        for group in &groups {
            state.must_purge = true;
            self.changed(&mut state, &group.room);
        }
    }

    /// Takes in what a token or a `hello` says about the user.
    fn learn(self: &Arc<Self>, generation: u64, news: Identity) -> Result<(), Error> {
        let changed = || Error::Token { reason: "another user has signed in".to_owned() };
        let mut state = self.state.lock();
        if *self.generation.borrow() != generation {
            return Err(changed());
        }
        if news == Identity::default() {
            return Ok(());
        }
        let (known, was_assumed) = (state.identity.clone(), std::mem::take(&mut state.is_assumed));
        // For a token that is known, the server's name counts, whatever `ClientConfig::user` says.
        let is_token_known = known.subject.is_some() && !was_assumed;
        let is_other = differs(known.subject.as_ref(), news.subject.as_ref())
            || (!is_token_known && differs(known.user.as_ref(), news.user.as_ref()));
        let identity = if is_other {
            news
        } else {
            Identity::new(news.user.or(known.user), news.subject.or(known.subject))
        };
        if identity == state.identity {
            return Ok(());
        }
        if is_other {
            if was_assumed {
                state.refuse_assumed();
            }
            state.trouble.clear();
            self.generation.send_modify(|generation| *generation += 1);
        }
        state.belong_to(identity);
        state.revision += 1;
        self.to_write.notify_one();
        self.changes.send_replace(());
        for copy in state.copies.values().filter_map(Weak::upgrade) {
            copy.changed();
        }
        drop(state);
        self.resume();
        if is_other { Err(changed()) } else { Ok(()) }
    }
}

fn differs<T: PartialEq>(known: Option<T>, news: Option<T>) -> bool {
    known.zip(news).is_some_and(|(known, news)| known != news)
}
