//! A client's verified identity and permissions.

use std::sync::Arc;

use roomkeeper_types::{ReservedName, RoomName, Timestamp, UserId, Via};
use serde::{Deserialize, Serialize};

use crate::{Action, Actions, Role, Scope, TokenRef};

/// Who a client is, and what it may do. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    user: UserId,
    reach: Reach,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expires: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<Role>,
    /// What proves it. Only the node that the client is connected to looks at that.
    #[serde(skip)]
    token: Option<Arc<TokenRef>>,
}

/// Which rooms, by what.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reach {
    /// Its user's own, and others as these say.
    Scopes(Arc<[Scope]>),
    /// All but other users' own.
    Shared,
    /// All.
    Everything,
    /// All: the app of a room tells others something.
    App(Via),
    /// This one, of an app's session. Not its user's own either: the token of a session says little about its user.
    Session(RoomName),
}

/// What a session's client may do in its room.
const IN_SESSION: [Action; 4] = [Action::Publish, Action::Subscribe, Action::History, Action::Presence];

/// What operators may do in the room of the cluster's own. Nobody deletes it, or writes there but nodes.
const IN_AUDIT: [Action; 3] = [Action::Subscribe, Action::History, Action::Presence];

impl Identity {
    /// A user who may do what these scopes say, until `expires` at most.
    #[must_use]
    pub fn new(user: UserId, scopes: Vec<Scope>, expires: Option<Timestamp>) -> Self {
        Self { expires, ..Self::who(user, Reach::Scopes(scopes.into())) }
    }

    /// A user who is taken at its word, where nobody is asked for a token: it may use all rooms but other users'
    /// own.
    #[must_use]
    pub fn at_its_word(user: UserId) -> Self {
        Self::who(user, Reach::Shared)
    }

    /// A node of the cluster, for several of its clients at once: it has looked at what each of them may.
    #[must_use]
    pub fn of_node(name: UserId) -> Self {
        Self::who(name, Reach::Everything)
    }

    /// A room whose app tells another room something, or itself.
    #[must_use]
    pub fn of_app(room: &RoomName, via: Via) -> Self {
        Self::who(UserId::from(room), Reach::App(via))
    }

    /// The client of an app's session, which has this room.
    #[must_use]
    pub fn of_session(user: UserId, room: RoomName, expires: Timestamp) -> Self {
        Self { expires: Some(expires), ..Self::who(user, Reach::Session(room)) }
    }

    fn who(user: UserId, reach: Reach) -> Self {
        Self { user, reach, expires: None, role: None, token: None }
    }

    /// Whether it is the client of a session, whom nobody needs to know.
    #[must_use]
    pub fn is_of_session(&self) -> bool {
        matches!(self.reach, Reach::Session(_))
    }

    /// Whether it is a node that acts for several clients at once.
    #[must_use]
    pub fn is_of_node(&self) -> bool {
        self.reach == Reach::Everything
    }

    /// How what it publishes comes to a room.
    #[must_use]
    pub fn via(&self) -> Via {
        match self.reach {
            Reach::App(via) => via,
            Reach::Scopes(_) | Reach::Shared | Reach::Everything | Reach::Session(_) => Via::Client,
        }
    }

    /// The same with a role in the cluster.
    #[must_use]
    pub fn with_role(self, role: Option<Role>) -> Self {
        Self { role, ..self }
    }

    /// The same, known by this token.
    #[must_use]
    pub fn with_token(self, token: TokenRef) -> Self {
        Self { token: Some(Arc::new(token)), ..self }
    }

    /// The same, expiring at this time at the latest.
    #[must_use]
    pub fn until(self, end: Timestamp) -> Self {
        Self { expires: Some(self.expires.map_or(end, |own| own.min(end))), ..self }
    }

    /// The same with more scopes, if scopes govern it.
    #[must_use]
    pub fn with_scopes(mut self, more: impl IntoIterator<Item = Scope>) -> Self {
        if let Reach::Scopes(scopes) = &mut self.reach {
            *scopes = scopes.iter().cloned().chain(more).collect();
        }
        self
    }

    /// The same without the scopes of other rooms.
    pub(crate) fn narrowed_to(mut self, room: &RoomName) -> Self {
        let scope = Scope::of_room(room, self.actions(room));
        if let Reach::Scopes(scopes) = &mut self.reach {
            *scopes = scope.into_iter().collect();
        }
        self
    }

    /// The same without an end: somebody else watches its token.
    #[must_use]
    pub fn without_end(self) -> Self {
        Self { expires: None, token: None, ..self }
    }

    /// The token that it is known by, if this node has looked at it.
    #[must_use]
    pub fn token(&self) -> Option<&TokenRef> {
        self.token.as_deref()
    }

    /// The user.
    #[must_use]
    pub fn user(&self) -> &UserId {
        &self.user
    }

    /// What the user may do with the cluster itself; `None`: nothing.
    #[must_use]
    pub fn role(&self) -> Option<Role> {
        self.role
    }

    /// When the token runs out, exclusive; `None`: never.
    #[must_use]
    pub fn expires(&self) -> Option<Timestamp> {
        self.expires
    }

    /// Whether the token has run out.
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires.is_some_and(|expires| now >= expires)
    }

    /// Whether the identity may do that with the room. In their own rooms (`~user:name`) users may do everything, in those of others nothing,
    /// even if scopes name them. Scopes decide about all other rooms. With a role one may read the cluster's own room
    /// ([`RoomName::audit`]).
    #[must_use]
    pub fn allows(&self, action: Action, room: &RoomName) -> bool {
        self.actions(room).has(action)
    }

    /// Whether it may use the room without a grant, and manage it. Without tokens no client is exempt, so that grants work
    /// in development as they do in production.
    #[must_use]
    pub fn is_exempt(&self, room: &RoomName) -> bool {
        (self.reach != Reach::Shared || room.user().is_some()) && self.allows(Action::Manage, room)
    }

    /// Whether the room may be seen in lists, and its place and size asked for.
    #[must_use]
    pub fn sees(&self, room: &RoomName) -> bool {
        let actions = self.actions(room);
        actions.has(Action::Subscribe) || actions.has(Action::History)
    }

    /// All that may be done with the room. A client with a [`ReservedName`] may do nothing.
    #[must_use]
    pub fn actions(&self, room: &RoomName) -> Actions {
        match (&self.reach, room.user()) {
            _ if self.via() == Via::Client && ReservedName::includes(self.user.as_str()) => Actions::NONE,
            (Reach::Scopes(_), _) if room.is_audit() && self.role.is_none() => Actions::NONE,
            (Reach::Scopes(_) | Reach::Shared, _) if room.is_audit() => IN_AUDIT.into_iter().collect(),
            (Reach::App(_), _) if room.is_audit() => Actions::NONE,
            (Reach::Everything | Reach::App(_), _) | (Reach::Shared, None) => Actions::ALL,
            (Reach::Session(own), _) if own == room => IN_SESSION.into_iter().collect(),
            (Reach::Session(_), _) => Actions::NONE,
            (_, Some(_)) if room.belongs_to(&self.user) => Actions::ALL,
            (_, Some(_)) => Actions::NONE,
            (Reach::Scopes(scopes), None) => {
                let granting = scopes.iter().filter(|scope| scope.rooms.matches(room));
                granting.fold(Actions::NONE, |granted, scope| granted.and(scope.actions))
            }
        }
    }

    /// Where the names of all rooms are that it may see, in their order and none of them within another: a list of rooms
    /// need not look at any others. Other users' own rooms are in none of them, and the cluster's own room only for those with a role.
    #[must_use]
    pub fn ranges(&self) -> Vec<RoomRange> {
        let own = RoomRange { prefix: RoomName::private_prefix(&self.user), below: None };
        let mut prefixes = match &self.reach {
            Reach::Everything | Reach::App(_) => {
                return vec![RoomRange { prefix: String::new(), below: None }];
            }
            Reach::Session(room) => {
                return vec![RoomRange { prefix: room.to_string(), below: None }];
            }
            Reach::Shared => vec![String::new()],
            Reach::Scopes(scopes) => {
                let seeing = scopes.iter().filter(|scope| {
                    scope.actions.has(Action::Subscribe) || scope.actions.has(Action::History)
                });
                seeing.map(|scope| scope.rooms.prefix().to_owned()).collect()
            }
        };
        prefixes.retain(|prefix| !prefix.starts_with(USERS));
        prefixes.sort_unstable();
        let mut ranges: Vec<RoomRange> = Vec::with_capacity(prefixes.len() + 1);
        for prefix in prefixes {
            // Whatever begins with the last one kept stands right behind it.
            if ranges.last().is_none_or(|last| !prefix.starts_with(last.prefix.as_str())) {
                ranges.push(RoomRange { prefix, below: Some(USERS) });
            }
        }
        // Behind all others, as no character of a name is above the one that they begin with.
        let audit = RoomName::audit();
        let has_audit = self.role.is_some() && !audit.as_str().starts_with(own.prefix.as_str());
        let audit = has_audit.then(|| RoomRange { prefix: audit.into(), below: None });
        ranges.extend([own].into_iter().chain(audit));
        ranges.sort_by(|one, other| one.prefix.cmp(&other.prefix));
        ranges
    }
}

/// What the names of users' own rooms begin with.
const USERS: &str = "~";

/// Names that begin so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomRange {
    /// What they begin with.
    pub prefix: String,
    /// Only names below this one.
    pub below: Option<&'static str>,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn room(name: &str) -> RoomName {
        name.parse().unwrap()
    }

    fn scope(rooms: &str, actions: &[Action]) -> Scope {
        Scope { rooms: rooms.parse().unwrap(), actions: actions.iter().copied().collect() }
    }

    fn ann(scopes: Vec<Scope>) -> Identity {
        Identity::new("ann".parse().unwrap(), scopes, None)
    }

    #[test]
    fn client_with_a_reserved_name_may_do_nothing() {
        let lobby = room("lobby");
        for name in ReservedName::ALL {
            let clients = [
                Identity::at_its_word(name.user()),
                Identity::new(name.user(), vec![scope("*", &Action::ALL)], None),
                Identity::of_session(name.user(), lobby.clone(), Timestamp(9)),
            ];
            assert_eq!(clients.map(|client| client.actions(&lobby)), [Actions::NONE; 3], "{name:?}");
            assert!(Identity::of_app(&name.room(), Via::Room).allows(Action::Publish, &lobby));
        }
    }

    #[test]
    fn identity_may_do_what_any_of_its_scopes_grants() {
        let ann = ann(vec![
            scope("chat.*", &[Action::Publish, Action::Subscribe]),
            scope("chat.log", &[Action::History]),
        ]);
        assert!(ann.allows(Action::Publish, &room("chat.log")));
        assert!(ann.allows(Action::History, &room("chat.log")));
        assert!(!ann.allows(Action::History, &room("chat.other")));
        assert!(!ann.allows(Action::Create, &room("chat.log")));
        assert!(!ann.allows(Action::Publish, &room("Chat.log")));
        assert!(!ann.allows(Action::Publish, &room("chat")));
    }

    #[test]
    fn identity_without_scopes_may_do_nothing_but_with_its_own_rooms() {
        let ann = ann(Vec::new());
        for action in Action::ALL {
            assert!(!ann.allows(action, &room("chat")));
            assert!(ann.allows(action, &room("~ann:notes")));
        }
    }

    #[test]
    fn room_of_another_user_is_out_of_reach_of_any_scope() {
        let scopes = ["*", "~*", "~bob:*", "~bob:notes"].map(|rooms| scope(rooms, &Action::ALL));
        let by_token = ann(scopes.to_vec());
        let at_its_word = Identity::at_its_word("ann".parse().unwrap());
        for identity in [by_token, at_its_word] {
            for name in ["~bob:notes", "~Ann:notes", "~ann.:notes", "~anna:notes", "~..:ann:x"] {
                assert!(identity.actions(&room(name)).is_empty(), "{name}");
                assert!(!identity.sees(&room(name)), "{name}");
            }
            assert!(identity.allows(Action::Delete, &room("~ann:bob:notes")));
            assert!(identity.allows(Action::Delete, &room("a~bob:notes")));
        }
    }

    #[test]
    fn clusters_own_room_is_written_by_nodes_and_read_by_operators() {
        let audit = RoomName::audit();
        let cluster = || Identity::new("cluster".parse().unwrap(), vec![scope("*", &Action::ALL)], None);
        let app = Identity::of_app(&room("cluster:a"), Via::Room);
        let session = Identity::of_session("cluster".parse().unwrap(), room("shop:1"), Timestamp(9));
        for nobody in [cluster(), app, session] {
            assert!(nobody.actions(&audit).is_empty() && !nobody.sees(&audit), "{nobody:?}");
        }
        for role in Role::ALL {
            let reads: Vec<Action> = cluster().with_role(Some(role)).actions(&audit).iter().collect();
            assert_eq!(reads, [Action::Subscribe, Action::History, Action::Presence], "{role}");
        }
        assert!(Identity::of_node("node 1".parse().unwrap()).allows(Action::Publish, &audit));
        let anybody = Identity::at_its_word("cluster".parse().unwrap());
        assert!(anybody.sees(&audit) && !anybody.allows(Action::Publish, &audit));
        assert!(anybody.allows(Action::Delete, &room("~cluster:notes")));
    }

    #[test]
    fn identity_of_a_node_reaches_every_room() {
        let node = Identity::of_node("node 1".parse().unwrap());
        assert!(node.allows(Action::Subscribe, &room("~bob:notes")) && node.sees(&room("chat")));
    }

    #[test]
    fn identity_expires_at_that_very_moment() {
        let until = |expires| Identity::new("ann".parse().unwrap(), Vec::new(), expires);
        assert!(!until(Some(Timestamp(10))).is_expired(Timestamp(9)));
        assert!(until(Some(Timestamp(10))).is_expired(Timestamp(10)));
        assert!(!until(None).is_expired(Timestamp(u64::MAX)));
    }

    #[test]
    fn ranges_are_sorted_and_none_is_within_another_or_among_other_users_rooms() {
        let read = &[Action::History][..];
        let ann = ann(vec![
            scope("chat.*", read),
            scope("chat.log", read),
            scope("a*z", read),
            scope("*", &[Action::Publish]),
            scope("~bob:*", read),
        ]);
        let prefixes = |identity: &Identity| {
            let ranges = identity.ranges().into_iter();
            ranges.map(|range| (range.prefix, range.below.is_some())).collect::<Vec<_>>()
        };
        let shared = |prefix: &str| (prefix.to_owned(), true);
        let own = ("~ann:".to_owned(), false);
        assert_eq!(prefixes(&ann), [shared("a"), shared("chat."), own.clone()]);
        let audit = ("~cluster:audit".to_owned(), false);
        assert_eq!(prefixes(&ann.with_role(Some(Role::Viewer)))[2..], [own.clone(), audit.clone()]);
        let operator =
            |user: &str| Identity::new(user.parse().unwrap(), vec![], None).with_role(Some(Role::Viewer));
        assert_eq!(prefixes(&operator("zoe")), [audit, ("~zoe:".to_owned(), false)]);
        assert_eq!(prefixes(&operator("cluster")), [("~cluster:".to_owned(), false)]);
        assert_eq!(prefixes(&Identity::at_its_word("ann".parse().unwrap())), [shared(""), own]);
        assert_eq!(prefixes(&Identity::of_node("ann".parse().unwrap())), [(String::new(), false)]);
    }

    #[test]
    fn identity_is_read_back_from_its_json() {
        let by_token = Identity::new(
            "ann".parse().unwrap(),
            vec![scope("chat.*", &[Action::Publish])],
            Some(Timestamp(7)),
        );
        let node = Identity::of_node("node 1".parse().unwrap());
        let visitor = Identity::of_session("ann".parse().unwrap(), room("shop:1"), Timestamp(7));
        for identity in [by_token, Identity::at_its_word("\u{e4}".parse().unwrap()), node, visitor] {
            let json = serde_json::to_string(&identity).unwrap();
            assert_eq!(serde_json::from_str::<Identity>(&json).unwrap(), identity, "{json}");
        }
    }

    proptest! {
        #[test]
        fn room_that_is_seen_is_in_one_of_the_ranges(
            patterns in prop::collection::vec("[ab~:*]{1,4}", 0..4),
            name in "[ab][ab~:]{0,4}|~(ann|bob):[ab]{1,3}",
        ) {
            let ann = ann(patterns.iter().map(|rooms| scope(rooms, &[Action::History])).collect());
            let is_in = |range: &RoomRange| {
                name.starts_with(range.prefix.as_str()) && range.below.is_none_or(|below| name.as_str() < below)
            };
            let within = ann.ranges().iter().any(is_in);
            prop_assert!(within || !ann.sees(&room(&name)));
        }

        #[test]
        fn action_is_allowed_exactly_if_a_matching_scope_names_it(
            scopes in prop::collection::vec(("[ab*]{1,4}", 0_usize..7), 0..4),
            name in "[ab]{1,5}",
            action in 0_usize..7,
        ) {
            let action = Action::ALL[action];
            let granted = scopes.iter().any(|(rooms, granted)| {
                Action::ALL[*granted] == action && rooms.parse::<crate::RoomPattern>().unwrap().matches(&room(&name))
            });
            let scopes = scopes.iter().map(|(rooms, granted)| scope(rooms, &[Action::ALL[*granted]])).collect();
            prop_assert_eq!(ann(scopes).allows(action, &room(&name)), granted);
        }
    }
}
