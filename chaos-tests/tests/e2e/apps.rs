//! Apps are deployed by an operator's commands. The claims: every node has what was deployed, also after it was killed and when
//! it joins later; an app that does not load changes nothing, and its author is told file and line; going back is a new version.

use std::path::Path;
use std::time::Duration;

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use tokio::time::{Instant, sleep};

const LIMIT: Duration = Duration::from_secs(10);

/// Runs `roomkeeper app` and expects this exit code. Returns what it says.
async fn app(cluster: &Cluster, args: &[&str], expected: i32) -> String {
    let (code, said) = cluster.roomkeeper(&[&["app"], args].concat()).await.unwrap();
    assert_eq!(code, expected, "{args:?}: {said}");
    said
}

/// Waits until a node lists these apps as running: one that was down, or is new, has to catch up.
async fn wait_running(cluster: &Cluster, k: usize, expected: &[&str]) {
    let admin = cluster.addresses(k).admin.to_string();
    let end = Instant::now() + LIMIT;
    loop {
        let listed = app(cluster, &["list", "--admin", &admin], 0).await;
        let words = |line: &str| line.split_whitespace().take(3).collect::<Vec<_>>().join(" ");
        let running: Vec<String> = listed.lines().map(words).filter(|line| line.contains(" runs")).collect();
        if running == expected {
            return;
        }
        assert!(Instant::now() < end, "node {k} lists {running:?} after {LIMIT:?}, not {expected:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apps_deployed_are_at_every_node_whatever_happens_to_it() {
    let mut cluster = Cluster::start(3).await.unwrap();
    assert!(app(&cluster, &["list"], 0).await.contains("No apps"));
    let said = app(&cluster, &["deploy", "../examples/apps"], 0).await;
    assert_eq!(
        said,
        "clock v1 is deployed\norders v1 is deployed\npoll v1 is deployed\nshop v1 is deployed\nuser v1 is deployed"
    );
    let said = app(&cluster, &["deploy", "../examples/apps/clock.ts"], 0).await;
    assert_eq!(said, "clock v1 runs this code already");

    let folder = Scratch::new().unwrap();
    let write = |file: &str, source: &str| std::fs::write(folder.path().join(file), source).unwrap();
    let path = folder.path().to_str().unwrap();
    let clock = std::fs::read_to_string(Path::new("../examples/apps/clock.ts")).unwrap();
    write("clock.ts", &format!("{clock}\n// newer"));
    write(
        "shop.ts",
        "import { app } from \"roomkeeper:app\";\nexport default app({ on: { a() { let b: = 1 } } });",
    );
    let said = app(&cluster, &["deploy", path], 1).await;
    assert!(said.contains("shop.ts:2:") && said.contains("nothing was deployed"), "{said}");
    std::fs::remove_file(folder.path().join("shop.ts")).unwrap();
    wait_running(
        &cluster,
        0,
        &["clock v1 runs", "orders v1 runs", "poll v1 runs", "shop v1 runs", "user v1 runs"],
    )
    .await;

    cluster.kill9(2).await.unwrap();
    assert_eq!(app(&cluster, &["deploy", path], 0).await, "clock v2 is deployed");
    cluster.start_node(2).await.unwrap();
    let all = ["clock v2 runs", "orders v1 runs", "poll v1 runs", "shop v1 runs", "user v1 runs"];
    for k in 0..3 {
        wait_running(&cluster, k, &all).await;
    }
    cluster.kill9_at_once(&[0, 1, 2]).await.unwrap();
    cluster.start_all().await.unwrap();
    wait_running(&cluster, 1, &all).await;

    assert_eq!(app(&cluster, &["rollback", "clock"], 0).await, "clock v3 runs");
    assert!(app(&cluster, &["rollback", "clock"], 1).await.contains("nothing older"));
    assert!(app(&cluster, &["rollback", "clock", "v9"], 1).await.contains("only v1, v2, v3"));
    let joined = cluster.add_node().await.unwrap();
    let all = ["clock v3 runs,", "orders v1 runs", "poll v1 runs", "shop v1 runs", "user v1 runs"];
    wait_running(&cluster, joined, &all).await;
    assert_eq!(app(&cluster, &["logs", "clock"], 0).await, "");
}
