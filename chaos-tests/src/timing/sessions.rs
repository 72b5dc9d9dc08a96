//! An owner with thousands of subscribers is killed: all come back, and each is sent every message once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use futures::future::join_all;
use roomkeeper_bench::follow::{Follower, Reader};
use roomkeeper_bench::times::Times;
use roomkeeper_client::LogItem;
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::{Client, ClientConfig, message};
use roomkeeper_types::{Offset, RoomName};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Limits, Row};
use crate::cluster::{Cluster, Setup};

const SESSIONS: usize = 2_000;
/// Joined at a time, so that the start is no storm of its own.
const AT_ONCE: usize = 50;
/// Between two messages of the room.
const PUBLISH: Duration = Duration::from_millis(200);
/// The room is written to for so long after the kill.
const AFTER: Duration = Duration::from_secs(8);
/// A session that is sent nothing for so long has missed the rest.
const END_LIMIT: Duration = Duration::from_secs(30);

/// What one session went through.
#[derive(Debug)]
struct Session {
    /// The offset that comes next.
    next: Offset,
    resumed: Option<Instant>,
    missed: u64,
    repeated: u64,
}

impl Reader for Session {
    fn take(&mut self, items: &[LogItem]) {
        for item in items {
            self.repeated += u64::from(item.offset < self.next);
            self.missed += item.offset.0.saturating_sub(self.next.0);
            self.next = self.next.max(item.offset.next());
        }
    }

    fn resumed(&mut self) {
        self.resumed.get_or_insert_with(Instant::now);
    }
}

pub(super) async fn run(setup: Setup, trials: usize) -> Result<Vec<Row>> {
    let (mut times, mut missed, mut repeated, mut resumed) = (Times::default(), 0, 0, 0);
    for trial in 1..=trials {
        let mut cluster = Cluster::start_with(setup).await?;
        let (killed, sessions) = one(&mut cluster).await?;
        for session in &sessions {
            missed += session.missed;
            repeated += session.repeated;
            if let Some(at) = session.resumed {
                resumed += 1;
                times.record(at.saturating_duration_since(killed));
            }
        }
        println!("  trial {trial}: {} sessions", sessions.len());
    }
    let all = (SESSIONS * trials) as u64;
    let count = |what: &str, count, wanted| Row::Count {
        what: format!("sessions of a killed owner, {what}"),
        count,
        of: Some(all),
        wanted: Some(wanted),
    };
    Ok(vec![
        Row::Times {
            what: "sessions of a killed owner, from the kill to the resumption".to_owned(),
            times,
            limits: Limits { max: Some(Duration::from_secs(5)), ..Limits::default() },
        },
        count("resumed", resumed, all),
        count("messages missed", missed, 0),
        count("messages repeated", repeated, 0),
    ])
}

async fn one(cluster: &mut Cluster) -> Result<(Instant, Vec<Session>)> {
    let room: RoomName = "crowd".parse()?;
    // Publishing goes through a client of its own, whose socket is not one of the sessions'.
    let client = Client::new(crate::admission::config(cluster.urls()))?;
    let writer = Arc::new(client.room(room.clone()));
    writer.publish(vec![message(Data::Json("0".into()))]).await?;
    // What the server skips counts as missed.
    let crowd = Client::new(ClientConfig { fill_holes: false, ..crate::admission::config(cluster.urls()) })?;
    let mut sessions = Vec::new();
    let joins = futures::stream::iter((0..SESSIONS).map(|_| crowd.room(room.clone())));
    let mut joins =
        joins.map(|room| async move { room.subscribe(From::Latest).await }).buffer_unordered(AT_ONCE);
    while let Some(subscription) = joins.next().await {
        let subscription = subscription.context("a session cannot join")?;
        let next = subscription.joined().from;
        sessions.push(Follower::start(subscription, Session { next, resumed: None, missed: 0, repeated: 0 }));
    }
    drop(joins);
    println!("  {SESSIONS} sessions are there");
    let (stop, stopped) = watch::channel(false);
    let publishing = tokio::spawn(publish(Arc::clone(&writer), stopped));
    sleep(PUBLISH * 5).await;
    let victim = cluster.owner_of(&room).await?;
    let killed = Instant::now();
    cluster.kill9(victim).await?;
    sleep(AFTER).await;
    stop.send_replace(true);
    let failed = publishing.await?;
    ensure!(failed == 0, "{failed} publishes failed over all retries");
    let next = client.room_info(&room).await?.next;
    let ended = join_all(sessions.into_iter().map(|session| session.finish(next, END_LIMIT))).await;
    let sessions = ended.into_iter().map(|session| {
        let mut session = session.context("a session ended by itself")?;
        session.missed += next.0.saturating_sub(session.next.0);
        Ok(session)
    });
    Ok((killed, sessions.collect::<Result<_>>()?))
}

async fn publish(room: Arc<roomkeeper_client::Room>, stopped: watch::Receiver<bool>) -> u64 {
    let mut failed = 0;
    while !*stopped.borrow() {
        let answer = room.publish(vec![message(Data::Json("1".into()))]).await;
        failed += u64::from(answer.is_err());
        sleep(PUBLISH).await;
    }
    failed
}
