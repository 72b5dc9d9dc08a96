//! `roomkeeper dev --apps`: deploys a folder again whenever a file is saved, and prints what its apps log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use roomkeeper_types::{AppCode, AppName};

use super::check::Checker;
use super::{folder, harmless, put, reserve, show_lines};
use crate::cli::ConnectArgs;
use crate::cli::admin::AdminArgs;
use crate::events::Source;

/// Poll interval. The files are read in full each time: they are few and small, and this works however an editor saves them.
const LOOK: Duration = Duration::from_millis(300);

/// Goes on until it is dropped. `admin`: the nodes' admin addresses.
pub(crate) async fn watch_apps(path: PathBuf, connect: ConnectArgs, admin: Vec<String>) {
    let admin = AdminArgs::at(admin);
    let mut lines = Source::new(&connect, &admin, "/v1/cluster/logs?");
    let (mut seen, mut deployed, mut trouble) = (BTreeMap::new(), BTreeMap::new(), None);
    loop {
        let looked = async {
            let (apps, installed) = (folder::read(&path)?, last_install(&path));
            let apps: BTreeMap<_, _> = apps.into_iter().map(|(app, code)| (app, (code, installed))).collect();
            // Some editors write a file in two steps.
            if std::mem::replace(&mut seen, apps.clone()) == apps {
                deploy_changes(folder::of(&path), apps, &connect, &admin, &mut deployed).await?;
            }
            let (lines, _) = lines.next().await?;
            show_lines(&lines, false)
        };
        let now = looked.await.err().map(|error| format!("{error:#}"));
        if let Some(why) = now.as_ref().filter(|_| now != trouble) {
            println!("{why}");
        }
        trouble = now;
        tokio::time::sleep(LOOK).await;
    }
}

/// An app's files, and when packages were installed last.
type Sources = (AppCode, Option<SystemTime>);

/// When a package manager last finished in the project around `path`: it may have brought what an app lacked.
fn last_install(path: &Path) -> Option<SystemTime> {
    let marks = [
        "package.json",
        "node_modules/.package-lock.json",
        "node_modules/.modules.yaml",
        "node_modules/.yarn-integrity",
    ];
    let path = path.canonicalize().ok()?;
    let files = path.ancestors().flat_map(|folder| marks.map(|mark| folder.join(mark)));
    files.filter_map(|file| file.metadata().and_then(|file| file.modified()).ok()).max()
}

/// Deploys the apps whose files changed since the last attempt. An app whose file was deleted is not removed, because its rooms
/// would stop working.
async fn deploy_changes(
    folder: &Path,
    apps: BTreeMap<AppName, Sources>,
    connect: &ConnectArgs,
    admin: &AdminArgs,
    deployed: &mut BTreeMap<AppName, Sources>,
) -> Result<()> {
    deployed.retain(|app, _| {
        let has_file = apps.contains_key(app);
        if !has_file {
            println!(
                "{app} no longer has a file but stays deployed: `roomkeeper app remove {app}` removes it"
            );
        }
        has_file
    });
    for (app, sources) in apps {
        if deployed.get(&app) == Some(&sources) {
            continue;
        }
        let not_yet = || format!("{app} is not deployed yet");
        let answer = match Checker::start().prepare(folder, &app, sources.0.clone()).await? {
            Ok(code) => put(connect, admin, &app, &code).await.with_context(not_yet)?,
            Err(fault) => Err(fault),
        };
        match answer {
            Ok(done) => println!("{done}"),
            Err(fault) => match reserve(connect, admin, &app).await.with_context(not_yet)? {
                Some(note) => {
                    crate::cli::print::lines(&format!("{app} is not deployed: {}\n{note}", harmless(&fault)))
                }
                None => crate::cli::print::lines(&format!("{app} stays as it was: {}", harmless(&fault))),
            },
        }
        deployed.insert(app, sources);
    }
    Ok(())
}
