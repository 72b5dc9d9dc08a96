//! What is deployed is at every node at once, and again after a restart or a join.

use std::collections::BTreeMap;

use crate::common::*;
use futures::join;
use roomkeeper_cluster::{Node, OperateError, Operation, ProofKey, SubmitError};
use roomkeeper_room::{AppFence, Command, Outcome};
use roomkeeper_types::{AppCode, AppLine, AppName, AppVersion, Epoch, LogPosition, ShardId};

fn code(source: &str) -> AppCode {
    AppCode { entry: "clock.ts".into(), files: [("clock.ts".to_owned(), source.to_owned())].into() }
}

async fn until_runs(node: &Node, version: u64, source: &str) {
    let clock = clock();
    until(|| match node.apps().borrow().get(&clock) {
        Some(release) if (release.version, &*release.code) == (AppVersion(version), &code(source)) => Ok(()),
        other => Err(format!("{} has {other:?}", node.identity().node)),
    })
    .await;
}

fn clock() -> AppName {
    "clock".parse().unwrap()
}

/// If it returned earlier, the first event after a deploy could reach an owner that runs the former version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deploy_returns_when_every_node_has_the_app() {
    let sites = three(2).await;
    for (version, site) in (1..=12).zip(sites.iter().cycle()) {
        site.node().deploy(clock(), code(&version.to_string()), "ann".into()).await.unwrap();
        let known = |site: &Site| site.node().apps().borrow().get(&clock()).map(|release| release.version);
        assert_eq!(sites.each_ref().map(known), [Some(AppVersion(version)); 3]);
    }
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn app_deployed_at_one_node_is_at_all_of_them_and_at_those_that_come_later() {
    let [mut a, b, c] = three(2).await;
    let (mut changes, ann) = (c.node().apps(), || "ann".to_owned());
    assert!(changes.borrow_and_update().is_empty());
    assert_eq!(b.node().deploy(clock(), code("one"), ann()).await, Ok(AppVersion(1)));
    assert!(b.node().apps().borrow().contains_key(&clock()), "who deployed it sees it");
    tokio::time::timeout(PATIENCE, changes.changed()).await.unwrap().unwrap();
    assert_eq!(changes.borrow()[&clock()].version, AppVersion(1));
    assert_eq!(a.node().deploy(clock(), code("one"), ann()).await, Ok(AppVersion(1)), "nothing changed");

    assert_eq!(join!(a.node().enable_proofs(), c.node().enable_proofs()), (Ok(()), Ok(())));
    assert_eq!(c.node().proof_keys().borrow().len(), 1, "proofs were enabled twice");

    // A node that is down is no obstacle once there is an app or a key, and learns of the next one when it is back.
    a.stop().await;
    assert_eq!(b.node().operate(REPLACE).await, Ok(()));
    assert_eq!(b.node().deploy(clock(), code("two"), "bob".into()).await, Ok(AppVersion(2)));
    until_runs(c.node(), 2, "two").await;
    a.start(b.join()).await;
    until_runs(a.node(), 2, "two").await;

    assert_eq!(c.node().roll_back(clock(), None, ann()).await, Ok(AppVersion(3)));
    until_runs(a.node(), 3, "one").await;
    let refused = c.node().roll_back(clock(), Some(AppVersion(7)), ann()).await;
    assert!(matches!(&refused, Err(OperateError::Refused(why)) if why.contains("v1, v2, v3")), "{refused:?}");

    assert!(a.node().session_secrets().borrow().is_empty());
    assert_eq!(b.node().operate(ROTATE).await, Ok(()));

    let mut later = Site::new().await;
    later.start(b.join()).await;
    until_runs(later.node(), 3, "one").await;
    // Sessions that the founder's key has sealed go on. The others are compared with `b`, so it is awaited first.
    for site in [&b, &a, &c, &later] {
        let secrets = site.node().session_secrets();
        until(|| match secrets.borrow().len() {
            2 => Ok(()),
            count => Err(format!("{count} secrets")),
        })
        .await;
        let (secrets, founders) = (secrets.borrow().clone(), site.node().relay_key().await.unwrap());
        assert_eq!((&secrets[0].key[..], secrets[0].from.millis()), (founders.as_ref(), 0));
        assert_eq!(secrets[1], b.node().session_secrets().borrow()[1]);
    }
    until(|| match &later.node().proof_keys().borrow()[..] {
        [_, ProofKey(REPLACING)] => Ok(()),
        keys => Err(format!("{} proof keys", keys.len())),
    })
    .await;
    let by: Vec<String> =
        later.node().deployments()[&clock()].iter().map(|version| version.by.clone()).collect();
    assert_eq!(by, ["ann", "bob", "ann"]);

    let line = AppLine { app: clock(), room: None, level: "info".into(), text: "it runs".into() };
    later.node().app_log().push(line.clone());
    until_async(async || {
        let told = c.node().app_lines_of_all(Some(&clock()), &BTreeMap::new()).await;
        let lines: Vec<&AppLine> =
            told.iter().flat_map(|told| &told.events).map(|recorded| &recorded.event).collect();
        if told.len() == 4 && lines == [&line] {
            Ok(())
        } else {
            Err(format!("{} nodes tell {lines:?}", told.len()))
        }
    })
    .await;
    later.stop().await;
    stop_all([a, b, c]).await;
}

/// Those that exist go on.
const ROTATE: Operation = Operation::RotateSessionKey { ends_sessions: false };

const REPLACING: [u8; 32] = [7; 32];
const REPLACE: Operation = Operation::NewProofKey { key: ProofKey(REPLACING), replaces: true };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_use_of_a_feature_needs_only_a_majority() {
    let [a, b, mut c] = three(2).await;
    let refused = a.node().operate(REPLACE).await;
    let reason = "`roomkeeper audit enable-proofs`";
    assert!(matches!(&refused, Err(OperateError::Refused(why)) if why.contains(reason)), "{refused:?}");
    c.stop().await;
    a.node().deploy(clock(), code("one"), "ann".into()).await.unwrap();
    until_runs(b.node(), 1, "one").await;
    a.node().operate(ROTATE).await.unwrap();
    a.node().enable_proofs().await.unwrap();
    stop_all([a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deploy_fences_every_shard() {
    let sites = three(4).await;
    let nodes = sites.each_ref().map(Site::node);
    nodes[1].deploy(clock(), code("one"), "ann".into()).await.unwrap();
    for shard in (0..4).map(ShardId) {
        let mut fences = Vec::new();
        until(|| owner(&nodes, shard).map(|owned| fences = AppFence::list(owned.store()).unwrap())).await;
        assert_eq!(Vec::from_iter(fences.into_iter().map(|fence| fence.app)), [clock()]);
    }
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_behind_a_fence_stores_nothing_in_the_rooms_of_its_app_until_it_has_the_app() {
    let mut site = Site::new().await;
    site.start(bootstrap(1, 1)).await;
    let run = async |site: &Site, command| {
        until_owned(&[site.node()]).await;
        submit(&owner(&[site.node()], ShardId(0)).unwrap(), command).await
    };
    let event = |room: &str| publish(&room.parse().unwrap(), message("tick"));
    let reached = LogPosition::default();
    let ahead = LogPosition { epoch: Epoch(u64::MAX), ..reached };
    for (app, at) in [("clock", ahead), ("removed", reached)] {
        run(&site, Command::FenceApp(AppFence { app: app.parse().unwrap(), at })).await.unwrap();
    }
    for is_restarted in [false, true] {
        if is_restarted {
            site.stop().await;
            site.start(bootstrap(1, 1)).await;
        }
        let refused = run(&site, event("clock:a")).await;
        assert!(
            matches!(&refused, Err(SubmitError::Unknown(why)) if why.contains("app clock")),
            "{refused:?}"
        );
        for room in ["chat:a", "removed:a"] {
            assert!(matches!(run(&site, event(room)).await, Ok(Outcome::Published { .. })), "{room}");
        }
    }
    site.node().deploy(clock(), code("one"), "ann".into()).await.unwrap();
    assert!(matches!(run(&site, event("clock:a")).await, Ok(Outcome::Published { .. })));
    site.stop().await;
}
