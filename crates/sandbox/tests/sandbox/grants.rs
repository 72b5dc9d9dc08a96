//! What the worker returns of `grant` and `revoke`. clients/app tests the library's own checks.

use roomkeeper_sandbox::{GrantChange, Outcome, Program, Refusal, Run};
use roomkeeper_types::{Access, Action, Actions, Since, Via};
use serde_json::{Value, json};

use crate::world::{Answer, World};

const CLUB: &str = "
    import { app, grant, refuse, revoke } from 'roomkeeper:app';
    export default app({
      access: 'granted',
      on: {
        add: ({ user, actions, since }) => grant(user, actions, { since }),
        remove: ({ user }) => revoke(user),
        many() { for (let at = 0; at < 600; at++) revoke('bob'); },
        regret() { grant('eve'); refuse('no'); },
      },
    });";

/// Runs publishes, each of a user and its events, in one round.
async fn run(access: Access, publishes: &[(&str, &[Value])]) -> Vec<Outcome> {
    let mut world = World::new(Program::Thread);
    assert_eq!(world.load("club", 1, CLUB).await.unwrap().access, Access::Granted);
    let publishes =
        publishes.iter().map(|(from, events)| world.publishes(from, Via::Client, events)).collect();
    let run = Run { access, ..world.run_of("club:a", publishes) };
    let rows = world.room("club:a");
    world.runner.run(run, rows).await.unwrap()
}

#[tokio::test]
async fn publish_returns_its_own_changes_in_order_and_a_changed_sender_waits_for_them() {
    let events = [
        json!({ "type": "add", "user": "bob" }),
        json!({ "type": "add", "user": "cy", "actions": ["manage", "publish"], "since": "now" }),
        json!({ "type": "remove", "user": "dan" }),
    ];
    let regret = [json!({ "type": "regret" })];
    let outcomes = run(Access::Granted, &[("ann", &regret), ("ann", &events), ("cy", &events)]).await;
    let [Outcome::Refused(_), Outcome::Accepted(accepted), Outcome::Unsettled] = &outcomes[..] else {
        panic!("{outcomes:?}")
    };
    let change = |user: &str, actions, since| GrantChange { user: user.parse().unwrap(), actions, since };
    let expected = [
        change("bob", Actions::MEMBER, None),
        change("cy", [Action::Publish, Action::Manage].into_iter().collect(), Some(Since::Now)),
        change("dan", Actions::NONE, None),
    ];
    assert_eq!(accepted.grants, expected);
}

#[tokio::test]
async fn change_that_the_room_cannot_take_is_a_fault_with_its_line() {
    let (remove, many) = (|user: &str| json!({ "type": "remove", "user": user }), json!({ "type": "many" }));
    for (access, events, why) in [
        (
            Access::Token,
            vec![remove("bob")],
            "club.ts:7: RangeError: revoke works only in a room with grants",
        ),
        (Access::Granted, vec![remove("a\nb")], r#"club.ts:7: RangeError: revoke("a\nb"): "#),
        (Access::Granted, vec![many.clone(), many], "club.ts:8: RangeError: more than 1000 calls"),
    ] {
        let outcomes = run(access, &[("ann", &events)]).await;
        let [Outcome::Refused(Refusal { fault: Some(fault), .. })] = &outcomes[..] else {
            panic!("{outcomes:?}")
        };
        assert!(fault.starts_with(why), "{fault}");
    }
}

#[tokio::test]
async fn app_may_use_the_librarys_new_names_for_its_own_things() {
    let source = "
        import * as library from 'roomkeeper:app';
        const access = library.value<string>('access');
        function grant() { access.set('mine'); return access.get(); }
        const revoke = grant, edit = grant, redact = grant;
        export default library.app({ on: { grant, revoke, edit, redact, access: grant }, views: { edit } });";
    let mut world = World::new(Program::Thread);
    assert_eq!(world.load("old", 1, source).await.unwrap().access, Access::Token);
    let events = ["grant", "revoke", "edit", "redact", "access"].map(|kind| json!({ "type": kind }));
    assert_eq!(world.publish("old:a", "ann", &events).await, Answer::Ok(vec![json!("mine"); 5]));
}
