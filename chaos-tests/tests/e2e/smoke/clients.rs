//! The claim: **a program written against the previous release's Rust client compiles and runs today.**
//! `chaos-tests/tests/record-release/add.py` ran it against that release.

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;

#[rustfmt::skip]
#[allow(warnings, reason = "a release's program never changes")]
#[path = "../../releases/d685c47/client.rs"]
mod program;

#[tokio::test]
async fn program_of_the_previous_release_runs() {
    let (cluster, folder) = (Cluster::start(1).await.unwrap(), Scratch::new().unwrap());
    program::run(&cluster.url(0), folder.path()).await.unwrap();
}
