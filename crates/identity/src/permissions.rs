//! The action that each command needs.

use roomkeeper_auth::{Action, Identity};
use roomkeeper_protocol::{
    Command, CommandKind, Commit, Create, Error, ErrorCode, NewMessage, Notify, Publish, Restrict, Watch,
};
use roomkeeper_types::{AppName, ItemKind, ReservedName, RoomName, UserId};

use super::forbidden;

/// The actions of which a token needs at least one in the command's room. Empty: it needs none. [`check`] asks more of some commands.
#[must_use]
pub fn required_actions(kind: CommandKind) -> &'static [Action] {
    match kind {
        // A list has only what its client may see.
        CommandKind::Hello | CommandKind::Leave | CommandKind::Unwatch | CommandKind::Rooms => &[],
        // Each of its rooms is checked as a `watch`, and fails alone.
        CommandKind::Summaries => &[],
        // It counts only rooms that its client may see, and for other users only those that it manages.
        CommandKind::Unread => &[],
        CommandKind::Join | CommandKind::Credit | CommandKind::Watch | CommandKind::Heartbeat => {
            &[Action::Subscribe]
        }
        CommandKind::Commit | CommandKind::Notify => &[Action::Subscribe, Action::Manage],
        CommandKind::Publish | CommandKind::Signal | CommandKind::Confirm | CommandKind::Rollback => {
            &[Action::Publish]
        }
        CommandKind::History | CommandKind::Page | CommandKind::Search => &[Action::History],
        CommandKind::Links => &[Action::History, Action::Subscribe],
        CommandKind::Presence => &[Action::Presence],
        CommandKind::Create => &[Action::Create],
        CommandKind::Delete => &[Action::Delete],
        // The room decides by the client's grant, unless the token has `manage`.
        CommandKind::Grant | CommandKind::Describe | CommandKind::Restrict => {
            &[Action::Publish, Action::Manage]
        }
        CommandKind::Revoke => &Action::ALL,
        CommandKind::Grants => &[Action::Subscribe, Action::History, Action::Manage],
        CommandKind::Life => &[Action::Publish, Action::Subscribe, Action::History],
    }
}

/// Whether a client is allowed to send this command, on a socket that is bound to `bound`. Does not tell whether the
/// room exists.
///
/// # Errors
/// `forbidden`.
pub fn check(identity: &Identity, command: &Command, bound: Option<&RoomName>) -> Result<(), Error> {
    let any = |actions: &[Action], room: Option<&RoomName>| match room.or(bound) {
        Some(room) if !actions.iter().any(|action| identity.allows(*action, room)) => Err(forbidden(room)),
        // A command without a room is refused later.
        _ => Ok(()),
    };
    let required = required_actions(command.kind());
    let room = command.room();
    if identity.shares_its_name() && !room.or(bound).is_some_and(|room| identity.allows(Action::Manage, room))
    {
        check_shared_name(identity, command)?;
    }
    match command {
        // A visitor's cursors would take room on the disks, and its session needs none.
        Command::Commit(_) if identity.is_of_session() => {
            Err(Error::new(ErrorCode::Forbidden, "a session has no cursors"))
        }
        Command::Commit(Commit { user: Some(user), .. })
        | Command::Notify(Notify { user: Some(user), .. })
        | Command::Restrict(Restrict { user, .. })
            if ReservedName::includes(user.as_str()) =>
        {
            Err(Error::new(ErrorCode::Forbidden, format!("user: {user} is reserved for the cluster")))
        }
        Command::Commit(commit) if commit.reset || is_of_another(commit, identity.user()) => {
            any(&[Action::Manage], room)
        }
        Command::Notify(Notify { user: Some(user), .. }) if user != identity.user() => {
            any(&[Action::Manage], room)
        }
        Command::Commit(_) | Command::Notify(_) => any(&[Action::Subscribe], room),
        Command::Watch(watch) if is_summary_of_another(watch, identity.user()) => {
            any(required, room)?;
            any(&[Action::Manage], room)
        }
        Command::Unread(unread)
            if unread.names_others(identity.user()) && !identity.manages_shared_rooms() =>
        {
            Err(Error::new(
                ErrorCode::Forbidden,
                "users: naming other users needs a token that allows manage",
            ))
        }
        Command::Heartbeat(heartbeat) => {
            heartbeat.rooms.iter().try_for_each(|(room, _)| any(required, room.as_ref()))
        }
        Command::Create(create) => {
            any(required, room)?;
            if has_members(create) {
                any(required_actions(CommandKind::Grant), room)?;
            }
            if let Some(room) = room.or(bound) {
                check_options(identity, create, room)?;
            }
            let named = room.or(bound).and_then(RoomName::app);
            let other = create.app.as_ref().filter(|app| Some(*app) != named.as_ref());
            other.map_or(Ok(()), |app| may_run_anywhere(identity, app))
        }
        Command::Revoke(revoke) if revoke.user.as_ref().is_some_and(|user| user != identity.user()) => {
            any(required_actions(CommandKind::Grant), room)
        }
        _ if required.is_empty() => Ok(()),
        _ => any(required, room),
    }
}

/// Whether a client may upload to this room. Uploads and their limits belong to a user's name, so it must be the client's alone,
/// and take an account to get.
///
/// # Errors
/// `forbidden`.
pub fn check_uploader(identity: &Identity, room: &RoomName) -> Result<(), Error> {
    if !identity.allows(Action::Publish, room) {
        Err(forbidden(room))
    } else if identity.is_of_session() {
        Err(Error::new(ErrorCode::Forbidden, "a session cannot upload files: that needs a user's token"))
    } else if identity.shares_its_name() && !identity.allows(Action::Manage, room) {
        let text = "all visitors share the name anonymous, so it cannot upload files: sign in first";
        Err(Error::new(ErrorCode::Forbidden, text))
    } else {
        Ok(())
    }
}

/// Rooms recognise the owner of a message, hold, cursor or grant by name, and all visitors have the same one.
fn check_shared_name(identity: &Identity, command: &Command) -> Result<(), Error> {
    let changes_earlier = |new: &NewMessage| {
        new.kind() != ItemKind::Message || new.attributes.as_ref().is_some_and(|it| it.is_part())
    };
    let needs_own_name = match command.kind() {
        CommandKind::Publish => {
            // A visitor could never confirm its hold.
            let holds = |publish: &Publish| publish.hold_ms.is_some() && identity.is_visitor();
            matches!(command, Command::Publish(it) if holds(it) || it.messages.iter().any(changes_earlier))
        }
        // A user whose token names it `anonymous` keeps these.
        CommandKind::Commit
        | CommandKind::Confirm
        | CommandKind::Rollback
        | CommandKind::Describe
        | CommandKind::Notify
        | CommandKind::Restrict
        | CommandKind::Grant
        | CommandKind::Revoke => identity.is_visitor(),
        CommandKind::Create => {
            identity.is_visitor() && matches!(command, Command::Create(it) if has_members(it))
        }
        CommandKind::Hello
        | CommandKind::Heartbeat
        | CommandKind::Join
        | CommandKind::Leave
        | CommandKind::Credit
        | CommandKind::Watch
        | CommandKind::Unwatch
        | CommandKind::Summaries
        | CommandKind::Signal
        | CommandKind::History
        | CommandKind::Page
        | CommandKind::Presence
        | CommandKind::Rooms
        | CommandKind::Delete
        | CommandKind::Grants
        | CommandKind::Unread
        | CommandKind::Search
        | CommandKind::Links
        | CommandKind::Life => false,
    };
    if needs_own_name {
        let text =
            "all visitors share the name anonymous, so this needs a token with a user's own name (sub)";
        return Err(Error::new(ErrorCode::Forbidden, text));
    }
    Ok(())
}

fn has_members(create: &Create) -> bool {
    create.conversation.members.as_ref().is_some_and(|members| !members.is_empty())
}

/// The first reader of a channel must not decide who else reads it, or for how long.
fn check_options(identity: &Identity, create: &Create, room: &RoomName) -> Result<(), Error> {
    let defaults = Create { room: create.room.clone(), if_missing: create.if_missing, ..Create::default() };
    if *create == defaults || identity.may_configure(room) {
        return Ok(());
    }
    let text =
        format!("this token opens {room} only with the default options: let your backend create the room");
    Err(Error::new(ErrorCode::Forbidden, text))
}

/// An app may tell any room, so scopes protect its rooms. A room of another name must be no way around them.
fn may_run_anywhere(identity: &Identity, app: &AppName) -> Result<(), Error> {
    // A scope for some of the app's rooms does not match this name; one for all of them does.
    if format!("{app}:").parse().is_ok_and(|any| identity.may_configure(&any)) {
        return Ok(());
    }
    Err(Error::new(
        ErrorCode::Forbidden,
        format!("app: this needs a token that may create the rooms {app}:*"),
    ))
}

fn is_summary_of_another(watch: &Watch, user: &UserId) -> bool {
    watch.summary_args().and_then(|args| args.user).is_some_and(|named| named != *user)
}

/// Whether a commit is about the cursor of another user than this one.
pub fn is_of_another(commit: &Commit, user: &UserId) -> bool {
    commit.user.as_ref().is_some_and(|named| named != user)
}

#[cfg(test)]
mod tests {
    use roomkeeper_auth::Scope;
    use roomkeeper_protocol::{
        Create, Credit, Describe, ErrorCode, From, Heartbeat, Hello, History, HoldRef, Isolation, Join,
        Links, Presence, Publish, RoomRef, Rooms, SUMMARY_VIEW, Search, Seen, Signal, Unread, Watch,
    };
    use roomkeeper_types::{Actions, Member, Offset, Timestamp};

    use super::*;

    fn commands(room: Option<&str>) -> Vec<(Command, Option<Action>)> {
        let name: Option<RoomName> = room.map(|room| room.parse().unwrap());
        let room = RoomRef { room: name.clone(), life: None };
        let hold = HoldRef { room: room.clone(), ids: Vec::new() };
        let watch = Watch { room: room.clone(), view: "v".to_owned(), args: None };
        let seen = Seen { here: true, seen: Vec::new(), upto: None };
        let data = roomkeeper_protocol::Data::Json("1".into());
        let commit = |reset, user: Option<&str>| {
            let (room, consumer) = (room.clone(), "c".parse().unwrap());
            let user = user.map(|user| user.parse().unwrap());
            Command::Commit(Commit { room, consumer, offset: Offset(1), reset, user, lazy: false })
        };
        let notify = |user: Option<&str>| {
            let user = user.map(|user| user.parse().unwrap());
            Command::Notify(Notify { room: room.clone(), user, ..Notify::default() })
        };
        let search = Box::new(Search { room: room.clone(), ..Search::default() });
        vec![
            (notify(None), Some(Action::Subscribe)),
            (notify(Some("ann")), Some(Action::Subscribe)),
            (notify(Some("bob")), Some(Action::Manage)),
            (Command::Search(search), Some(Action::History)),
            (Command::Unread(Unread::default()), None),
            (Command::Hello(Hello::default()), None),
            (Command::Rooms(Rooms::default()), None),
            (Command::Leave(room.clone()), None),
            (Command::Watch(watch.clone()), Some(Action::Subscribe)),
            (Command::Unwatch(watch), None),
            (Command::Join(Join { room: room.clone(), ..Join::default() }), Some(Action::Subscribe)),
            (commit(false, None), Some(Action::Subscribe)),
            (commit(false, Some("ann")), Some(Action::Subscribe)),
            (commit(false, Some("bob")), Some(Action::Manage)),
            (commit(true, None), Some(Action::Manage)),
            (Command::Credit(Credit { room: room.clone(), more: 1 }), Some(Action::Subscribe)),
            (Command::Heartbeat(Heartbeat { rooms: vec![(name.clone(), seen)] }), Some(Action::Subscribe)),
            (
                Command::Publish(Publish {
                    room: room.clone(),
                    messages: Vec::new(),
                    expect: None,
                    hold_ms: None,
                    timeout_ms: None,
                }),
                Some(Action::Publish),
            ),
            (Command::Signal(Signal { room: room.clone(), data }), Some(Action::Publish)),
            (Command::Confirm(hold.clone()), Some(Action::Publish)),
            (Command::Rollback(hold), Some(Action::Publish)),
            (
                Command::History(History {
                    room: room.clone(),
                    from: From::Beginning,
                    limit: None,
                    isolation: Isolation::Committed,
                }),
                Some(Action::History),
            ),
            (Command::Presence(Presence { room: room.clone(), after: None }), Some(Action::Presence)),
            (Command::Create(Create { room: name, ..Create::default() }), Some(Action::Create)),
            (Command::Delete(room), Some(Action::Delete)),
        ]
    }

    /// Whether Ann may send the command in a room where her token has these actions.
    fn is_allowed(actions: &[Action], command: &Command) -> bool {
        let scope = Scope { rooms: "chat".parse().unwrap(), actions: actions.iter().copied().collect() };
        let ann = Identity::new("ann".parse().unwrap(), vec![scope], None);
        check(&ann, command, Some(&"chat".parse().unwrap())).is_ok()
    }

    #[test]
    fn summary_of_another_user_also_needs_manage() {
        let summary = |user: &str| {
            let args = Some(format!(r#"{{"user":"{user}"}}"#).into());
            Command::Watch(Watch { room: RoomRef::default(), view: SUMMARY_VIEW.to_owned(), args })
        };
        assert!(is_allowed(&[Action::Subscribe], &summary("ann")));
        assert!(!is_allowed(&[Action::Subscribe], &summary("bob")));
        assert!(!is_allowed(&[Action::Manage], &summary("bob")));
        assert!(is_allowed(&[Action::Subscribe, Action::Manage], &summary("bob")));
    }

    #[test]
    fn first_members_need_what_a_grant_needs() {
        let mut create = Create::default();
        create.conversation.members =
            Some(vec![Member { user: "bob".parse().unwrap(), actions: Actions::MEMBER }]);
        let command = Command::Create(create);
        for action in Action::ALL {
            let expected = matches!(action, Action::Publish | Action::Manage);
            assert_eq!(is_allowed(&[Action::Create, action], &command), expected, "{action}");
        }
    }

    #[test]
    fn badges_of_other_users_need_manage() {
        let unread =
            |user: &str| Command::Unread(Unread { users: Some(vec![user.parse().unwrap()]), prefix: None });
        assert!(is_allowed(&[], &unread("ann")));
        for action in Action::ALL {
            assert_eq!(is_allowed(&[action], &unread("bob")), action == Action::Manage, "{action}");
        }
    }

    #[test]
    fn describe_and_restrict_need_publish_or_manage_and_spare_the_cluster() {
        let restrict = |user: UserId| {
            Command::Restrict(Restrict { room: RoomRef::default(), user, until: Timestamp(5) })
        };
        for command in [Command::Describe(Describe::default()), restrict("bob".parse().unwrap())] {
            for action in Action::ALL {
                let expected = matches!(action, Action::Publish | Action::Manage);
                assert_eq!(is_allowed(&[action], &command), expected, "{} with {action}", command.name());
            }
        }
        assert!(!is_allowed(&Action::ALL, &restrict(ReservedName::Calls.user())));
    }

    #[test]
    fn links_need_history_or_subscribe() {
        for action in Action::ALL {
            let expected = matches!(action, Action::History | Action::Subscribe);
            assert_eq!(is_allowed(&[action], &Command::Links(Links::default())), expected, "{action}");
        }
    }

    #[test]
    fn no_client_moves_the_cursor_of_a_webhook() {
        let commit = Command::Commit(Commit {
            room: RoomRef::default(),
            consumer: "c".parse().unwrap(),
            offset: Offset(1),
            reset: false,
            user: Some(ReservedName::Webhooks.user()),
            lazy: false,
        });
        let manager = Identity::at_its_word("ann".parse().unwrap());
        let refusal = check(&manager, &commit, Some(&"lobby".parse().unwrap())).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::Forbidden);
    }

    #[test]
    fn command_needs_its_action_in_the_room_it_names_or_the_socket_is_bound_to() {
        let bound: RoomName = "chat".parse().unwrap();
        for granted in Action::ALL {
            let scope = Scope { rooms: "chat".parse().unwrap(), actions: [granted].into_iter().collect() };
            let ann = Identity::new("ann".parse().unwrap(), vec![scope], None);
            for (room, bound) in [(Some("chat"), None), (None, Some(&bound))] {
                for (command, needed) in commands(room) {
                    let checked = check(&ann, &command, bound);
                    let expected = needed.is_none_or(|needed| needed == granted);
                    assert_eq!(checked.is_ok(), expected, "{} with {granted}", command.name());
                    assert!(checked.is_ok() || checked.unwrap_err().code == ErrorCode::Forbidden);
                }
            }
            for (command, needed) in commands(Some("~bob:notes")) {
                assert_eq!(
                    check(&ann, &command, Some(&bound)).is_ok(),
                    needed.is_none(),
                    "{}",
                    command.name()
                );
            }
        }
    }

    #[test]
    fn sessions_and_tokens_that_share_their_name_cannot_upload() {
        let room: RoomName = "team".parse().unwrap();
        let holder = |user: &str, actions: &[Action]| {
            let scope = Scope { rooms: "team".parse().unwrap(), actions: actions.iter().copied().collect() };
            Identity::new(user.parse().unwrap(), vec![scope], None)
        };
        for (identity, may_upload) in [
            (holder("ann", &[Action::Publish]), true),
            (holder("ann", &[Action::Manage]), false),
            (holder("anonymous", &[Action::Publish]), false),
            (holder("anonymous", &[Action::Publish, Action::Manage]), true),
            (Identity::at_its_word(UserId::anonymous()), true),
            (Identity::of_session("ann".parse().unwrap(), room.clone(), Timestamp(1)), false),
        ] {
            assert_eq!(check_uploader(&identity, &room).is_ok(), may_upload, "{identity:?}");
        }
    }
}
