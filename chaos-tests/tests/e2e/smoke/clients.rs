//! The claim: **a program written against a release's Rust client compiles and runs today**, and opens what the release stored on
//! a device. `chaos-tests/tests/record-release/add.py` ran each program against its release, and added its line below.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;

/// Starts a node with the release's example apps. Returns it with a copy of the release's device, in `device` of the folder.
async fn prepare(program: &str) -> (Cluster, Scratch) {
    let release = Path::new("tests/e2e/smoke").join(program).with_file_name("");
    let (cluster, folder) = (Cluster::start(1).await.unwrap(), Scratch::new().unwrap());
    let apps = release.join("apps");
    if apps.exists() {
        for args in [&["app", "deploy", apps.to_str().unwrap()][..], &["audit", "enable-proofs"]] {
            let (code, said) = cluster.roomkeeper(args).await.unwrap();
            assert_eq!(code, 0, "{args:?}: {said}");
        }
    }
    if release.join("device").exists() {
        let copied = Command::new("cp").arg("-r").arg(release.join("device")).arg(folder.path()).status();
        assert!(copied.unwrap().success());
    }
    (cluster, folder)
}

#[test]
fn every_release_has_its_program_here() {
    for release in fs::read_dir("tests/releases").unwrap() {
        let program: PathBuf = release.unwrap().path().join("client.rs");
        let program = program.strip_prefix("tests").unwrap().to_str().unwrap();
        assert!(
            include_str!("clients.rs").contains(program),
            "{program}: run chaos-tests/tests/record-release/add.py"
        );
    }
}

/// rustfmt does not follow a module into a macro, so the programs stay as they are.
macro_rules! program {
    ($name:ident, $path:literal) => {
        #[allow(warnings, reason = "a release's program never changes")]
        #[path = $path]
        mod $name;

        #[tokio::test]
        async fn $name() {
            let (cluster, folder) = prepare($path).await;
            $name::run(&cluster.url(0), &folder.path().join("device")).await.unwrap();
        }
    };
}

program!(release_324a01a, "../../releases/324a01a/client.rs");
program!(release_89fa779, "../../releases/89fa779/client.rs");
program!(release_62b355e, "../../releases/62b355e/client.rs");
program!(release_c704809, "../../releases/c704809/client.rs");
program!(release_ef52f7c, "../../releases/ef52f7c/client.rs");
program!(release_32edbe5, "../../releases/32edbe5/client.rs");
