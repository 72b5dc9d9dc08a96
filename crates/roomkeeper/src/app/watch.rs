//! `roomkeeper dev --apps`: deploys a folder again whenever a file is saved, and prints what its apps log.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use roomkeeper_types::{AppCode, AppName};

use super::{folder, harmless, put, show_lines};
use crate::cli::ConnectArgs;
use crate::events::Source;
use crate::node::AdminArgs;

/// How often the folder is looked at. Its files are read each time: they are few and small, and no editor's way of saving
/// them is missed.
const LOOK: Duration = Duration::from_millis(300);

/// Goes on until it is dropped. `admin`: the nodes' admin addresses.
pub(crate) async fn watch_apps(path: PathBuf, admin: Vec<String>) {
    let (connect, admin) = (ConnectArgs::nowhere(), AdminArgs::at(admin));
    let mut lines = Source::new(&connect, &admin, "/v1/cluster/logs?");
    let (mut seen, mut deployed, mut trouble) = (BTreeMap::new(), BTreeMap::new(), None);
    loop {
        let looked = async {
            let apps = folder::read(&path)?;
            // Some editors write a file in two steps.
            if std::mem::replace(&mut seen, apps.clone()) == apps {
                deploy_changes(apps, &connect, &admin, &mut deployed).await?;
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

/// Deploys the apps whose files are not as they were when they were deployed, or refused, last. Those without a file are not removed,
/// as their rooms would not go on.
async fn deploy_changes(
    apps: BTreeMap<AppName, AppCode>,
    connect: &ConnectArgs,
    admin: &AdminArgs,
    deployed: &mut BTreeMap<AppName, AppCode>,
) -> Result<()> {
    deployed.retain(|app, _| {
        let has_file = apps.contains_key(app);
        if !has_file {
            println!(
                "{app} has no file any more and goes on as it was: `roomkeeper app remove {app}` ends it"
            );
        }
        has_file
    });
    for (app, code) in apps {
        if deployed.get(&app) == Some(&code) {
            continue;
        }
        let answer = put(connect, admin, &app, &code).await;
        match answer.with_context(|| format!("{app} is not deployed yet"))? {
            Ok(done) => println!("{done}"),
            Err(fault) => crate::cli::print::lines(&format!("{app} stays as it was: {}", harmless(&fault))),
        }
        deployed.insert(app, code);
    }
    Ok(())
}
