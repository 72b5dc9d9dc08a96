//! The load of each series, at a given size.

use std::time::Duration;

use anyhow::Result;
use tokio::time::Instant;

use crate::figures::{Figure, Figures};
use crate::load::{Access, Feed, Ids, Load, Pace};
use crate::machine::resident_kib;
use crate::run::{Run, WARM_UP};
use crate::servers::Servers;
use crate::systems::{Cluster, Roomkeeper};

const GROUP: &str = "rooms";
const CHAT: Load = Load {
    rooms: 1_000,
    publishers: 500,
    listeners: 0,
    pace: Pace::Window(1),
    size: None,
    ids: Ids::Random,
    access: Access::Direct,
};
const SESSION: Access = Access::Session(Feed::Republish);

impl Run<'_, Roomkeeper> {
    pub(super) async fn rooms(&self, rooms: usize) -> Result<Figures> {
        // The first publish to a room creates it, so those are not measured.
        self.after(Load { rooms, access: SESSION, ..CHAT }, rooms + rooms / 4).await
    }

    pub(super) async fn subscribers(&self, listeners: usize) -> Result<Figures> {
        self.after(
            Load { rooms: 1, publishers: 1, listeners, pace: Pace::Lead(64), access: SESSION, ..CHAT },
            0,
        )
        .await
    }

    /// With 20,000 open files each, three nodes would not accept 15,000 clients.
    pub(super) async fn connections(&mut self, publishers: usize, servers: &mut Servers) -> Result<Figures> {
        self.cluster.add_node(servers).await?;
        self.pids = servers.pids();
        self.after(Load { publishers, ..CHAT }, publishers).await
    }

    pub(super) async fn messages(&mut self, messages: usize, servers: &mut Servers) -> Result<Figures> {
        let load = Load { rooms: 100, publishers: 100, pace: Pace::Window(64), ..CHAT };
        let mut figures = self.after(load, messages).await?;
        let restarted = Instant::now();
        self.cluster.restart_node(servers).await?;
        figures.insert(Figure::RestartSeconds, restarted.elapsed().as_secs_f64());
        self.cluster.settle(servers).await?;

        let joined = Instant::now();
        let share = self.cluster.add_node(servers).await?;
        let per_second = share * figures[&Figure::Messages] / joined.elapsed().as_secs_f64();
        figures.insert(Figure::FillThousands, per_second / 1e3);
        Ok(figures)
    }

    /// Measures a load once it has had this many acks.
    async fn after(&self, load: Load, acks: usize) -> Result<Figures> {
        let mut running = self.start(load, self.cluster.create(GROUP, load).await?).await?;
        running.watch(WARM_UP).await?;
        while running.counts().acked < acks as u64 {
            running.watch(Duration::from_millis(100)).await?;
        }
        let mut figures = self.sample(&mut running, load, self.settings.duration).await?;
        figures.insert(Figure::NodeMib, resident_kib(&self.pids)? / 1024.0 / self.pids.len() as f64);
        self.finish(running, GROUP, figures).await
    }
}
