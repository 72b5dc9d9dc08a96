//! The claim: **a process that exits waits for the thread that closes its last database.**

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use roomkeeper_storage::DataStore;

/// Set in the child, which is this test run again: the folder of its database.
const FOLDER: &str = "ROOMKEEPER_STORAGE_EXIT_CHILD";

#[test]
fn exit_waits_for_a_database_that_another_thread_holds() {
    if let Some(folder) = std::env::var_os(FOLDER) {
        let folder = Path::new(&folder).to_owned();
        let store = DataStore::open(&folder.join("data")).unwrap();
        std::thread::spawn(move || {
            // Work that outlasts the test.
            std::thread::sleep(Duration::from_millis(200));
            std::fs::write(folder.join("closing"), "").unwrap();
            drop(store);
        });
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "exit::exit_waits_for_a_database_that_another_thread_holds"])
        .env(FOLDER, folder.path())
        .output()
        .unwrap();
    assert!(child.status.success() && folder.path().join("closing").exists(), "{child:?}");
}
