//! Redis. A room is a pub/sub channel, which stores nothing.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;

use super::Cluster;
use crate::load::Load;
use crate::servers::{Servers, free_addresses};
use crate::wire::redis::{PING, Resp};
use crate::wire::{Connection, Endpoint};

#[derive(Debug)]
pub(crate) struct Redis {
    address: SocketAddr,
}

impl Cluster for Redis {
    async fn start(program: &Path, servers: &mut Servers) -> Result<Self> {
        let redis = Self { address: free_addresses(1)?[0] };
        let config = format!("bind {}\nport {}\nsave \"\"\n", redis.address.ip(), redis.address.port());
        servers.spawn(program, &["config"], &config)?;
        servers.wait_until(async || Connection::open(redis.endpoint(String::new(), false)).await).await?;
        Ok(redis)
    }

    fn address(&self) -> SocketAddr {
        self.address
    }

    async fn create(&self, group: &str, load: Load) -> Result<Vec<Endpoint>> {
        Ok(load
            .roles()
            .map(|role| self.endpoint(format!("{group}.{}", role.room), role.subscribes))
            .collect())
    }

    async fn count_stored(&self, _: &str) -> Result<Option<u64>> {
        Ok(None)
    }

    async fn delete(&self, _: &str, _: Load) -> Result<()> {
        Ok(())
    }
}

impl Redis {
    fn endpoint(&self, channel: String, subscribes: bool) -> Endpoint {
        let dialect = Resp::new(channel);
        let greeting = vec![if subscribes { dialect.subscribe() } else { PING.to_vec() }];
        Endpoint { address: self.address, roots: None, upgrade: None, dialect: Box::new(dialect), greeting }
    }
}
