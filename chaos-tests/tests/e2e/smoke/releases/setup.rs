//! The claim: **the folder that a release's `init` wrote still runs its node**, with its configuration, keys and profile.

use std::fs;
use std::path::Path;

use chaos_tests::ports::Reserved;
use chaos_tests::probe::Http;
use chaos_tests::process::{Launch, Process};
use chaos_tests::scratch::Scratch;
use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::timeout;

use super::{LIMIT, OPENED_AFTER_S, archives, await_ready, compile_clock, contains, environment, unpack};

pub(super) const ARCHIVE: &str = "setup.tar.gz";

/// `stored.json`: the time of the recording, and the folder and addresses that its files name.
#[derive(Deserialize)]
struct Stored {
    time_s: i64,
    folder: String,
    /// For clients, peers and operators.
    addresses: [String; 3],
    /// The output of `token keys --json` after a rotation, from format 5 on.
    token_keys: Option<Value>,
}

async fn check_setup(archive: &Path, clock: &Path) {
    let name = archive.display().to_string();
    let (folder, stored) = unpack::<Stored>(archive);
    let setup = folder.path().join("setup");
    let node = Reserved::new().unwrap().addresses;
    for file in ["roomkeeper.toml", "profile.toml"].map(|file| setup.join(file)) {
        let mut text = fs::read_to_string(&file).unwrap().replace(&stored.folder, setup.to_str().unwrap());
        for (recorded, today) in stored.addresses.iter().zip([node.client, node.peer, node.admin]) {
            text = text.replace(recorded, &today.to_string());
        }
        fs::write(file, text).unwrap();
    }

    let env = environment(&folder, clock, stored.time_s + OPENED_AFTER_S);
    let config = format!("--config={}/roomkeeper.toml", setup.display());
    let args = vec!["serve".to_owned(), "--until-stdin-closes".to_owned(), config];
    let launch = Launch { args, env: env.clone(), ..Launch::default() };
    let mut process = Process::start(&launch, &folder.path().join("node.log")).unwrap();
    await_ready(&name, &Http::new(format!("http://{}", node.client)).unwrap(), &mut process).await;

    let run = async |words: &str| {
        let mut command = Command::new(chaos_tests::binary::roomkeeper().unwrap());
        command.env_clear().envs(env.clone()).env("HOME", folder.path()).env("ROOMKEEPER_SETUP_DIR", &setup);
        command.args(words.split(' ')).current_dir(folder.path()).kill_on_drop(true);
        let output = timeout(LIMIT, command.output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{name}: {words}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run("room tail lobby --from beginning --count 1").await.contains("stored by the release"));
    if let Some(recorded) = &stored.token_keys {
        let listed: Value = serde_json::from_str(&run("token keys --json").await).unwrap();
        assert!(contains(&listed, recorded), "{name}: {listed} lacks {recorded}");
    }
    // These use the token key and the authority's key.
    fs::write(folder.path().join("ann.toml"), run("profile create --sub ann").await).unwrap();
    run("profile import ann.toml").await;
    run("room publish lobby today").await;
    assert!(run("invite").await.contains("roomkeeper join"));
}

#[tokio::test]
async fn folder_of_init_runs_its_node() {
    let folder = Scratch::new().unwrap();
    let clock = compile_clock(&folder);
    for archive in archives(ARCHIVE) {
        check_setup(&archive, &clock).await;
    }
}
