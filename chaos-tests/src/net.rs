//! Where nodes listen: on loopback, or in a network namespace each, so that links between them can be cut or delayed.

pub(crate) mod distance;

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use self::distance::Carrier;
pub use self::distance::Distance;
use crate::command::{self, output, run};
use crate::guard::{self, Guard, Made};
use crate::ports::{Addresses, Reserved};
use crate::scratch::Scratch;

/// The network of a cluster.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a cluster has one")]
pub enum Net {
    /// All nodes on 127.0.0.1. Needs no root; nothing can be cut.
    Loopback,
    /// A network namespace per node, on one bridge. Needs root.
    Bridged(Bridged),
}

/// Where one node listens.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) addresses: Addresses,
    /// Held until the node opens the ports itself. In a namespace nobody else can take them.
    pub(crate) reserved: Option<Reserved>,
    /// The namespace to start the node in.
    pub(crate) namespace: Option<String>,
}

impl Net {
    /// A place for node `k`, which must be the next one.
    pub(crate) fn add_node(&mut self, k: usize) -> Result<Place> {
        match self {
            Self::Loopback => {
                let reserved = Reserved::new()?;
                Ok(Place { addresses: reserved.addresses, reserved: Some(reserved), namespace: None })
            }
            Self::Bridged(bridged) => bridged.add_node(k),
        }
    }

    /// The address at which nodes reach the harness.
    pub(crate) fn host(&self) -> IpAddr {
        match self {
            Self::Loopback => Ipv4Addr::LOCALHOST.into(),
            Self::Bridged(bridged) => address(bridged.subnet, 1).into(),
        }
    }

    /// Cuts links between nodes until the cut is dropped.
    ///
    /// # Errors
    /// The nodes are on loopback, or nft refuses.
    pub fn cut(&self, links: &Links) -> Result<Cut> {
        match self {
            Self::Loopback => bail!("nodes on loopback cannot be cut off"),
            Self::Bridged(bridged) => bridged.cut(links),
        }
    }

    /// Limits the bytes per second that reach node `k`, behind a router's queue of 200 ms. `None` ends the limit.
    pub(crate) fn limit_rate(&self, k: usize, bytes_per_second: Option<u32>) -> Result<()> {
        let Self::Bridged(bridged) = self else { bail!("a link on loopback cannot be slowed down") };
        // The queue disappears with the cable, so the journal does not list it.
        let cable = format!("{}p{k}", bridged.tag);
        let arguments = match bytes_per_second {
            Some(rate) => {
                format!("qdisc replace dev {cable} root tbf rate {rate}bps burst 16k latency 200ms")
            }
            None => format!("qdisc delete dev {cable} root"),
        };
        run("tc", arguments.split(' '))
    }

    /// Puts a distance between the present nodes, or changes it. Their packets bypass the bridge then, so cuts do not affect them.
    ///
    /// # Errors
    /// The nodes are on loopback, or the machine has no TUN devices.
    pub fn set_distance(&mut self, distance: Distance, seed: u64) -> Result<()> {
        let Self::Bridged(bridged) = self else { bail!("packets on loopback cannot be delayed") };
        let carrier = match bridged.carrier.take() {
            Some(carrier) => carrier,
            None => {
                let node = |k| (bridged.namespace(k), bridged.address(k));
                Carrier::new(&(0..bridged.namespaces.len()).map(node).collect::<Vec<_>>(), seed)?
            }
        };
        bridged.carrier.insert(carrier).set(distance);
        Ok(())
    }

    /// Gives two nodes another round trip than the distance has.
    ///
    /// # Errors
    /// There is no distance.
    pub fn set_round_trip(&self, a: usize, b: usize, round_trip: Duration) -> Result<()> {
        let Self::Bridged(bridged) = self else { bail!("packets on loopback are not delayed") };
        let carrier = bridged.carrier.as_ref().context("no packets are delayed")?;
        carrier.set_round_trip(bridged.address(a), bridged.address(b), round_trip);
        Ok(())
    }

    /// Ends the distance. Returns how many packets were delayed, and how many were lost.
    ///
    /// # Errors
    /// There is none, or packets were not carried all the time.
    pub fn end_distance(&mut self) -> Result<(u64, u64)> {
        let Self::Bridged(bridged) = self else { bail!("packets on loopback are not delayed") };
        bridged.carrier.take().context("no packets are delayed")?.end()
    }
}

/// One direction between two nodes: what `from` sends does not reach `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The sender.
    pub from: usize,
    /// Who does not hear it.
    pub to: usize,
}

/// A set of links.
pub type Links = BTreeSet<Link>;

/// Cut links. They heal when it is dropped.
#[derive(Debug)]
pub struct Cut {
    table: String,
    guard: Guard,
}

impl Cut {
    pub(super) fn new(tag: &str, links: &Links, address: impl Fn(usize) -> Ipv4Addr) -> Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let table = format!("{tag}c{}", NEXT.fetch_add(1, Ordering::Relaxed));
        // The chain must not be called `fwd`, which is a word of nft's own.
        let mut rules = format!(
            "table bridge {table} {{\n chain cut {{\n  type filter hook forward priority 0; policy accept;\n"
        );
        for Link { from, to } in links {
            rules += &format!("  ip saddr {} ip daddr {} counter drop\n", address(*from), address(*to));
        }
        rules += " }\n}\n";
        // nft takes several lines only from a file.
        let scratch = Scratch::new()?;
        let file = scratch.path().join("cut.nft");
        fs::write(&file, rules)?;
        let guard = Guard::over(Made::Table(table.clone()), || {
            command::run("nft", ["--file".as_ref(), file.as_os_str()])
        })?;
        Ok(Self { table, guard })
    }

    /// Packets dropped so far.
    ///
    /// # Errors
    /// nft does not say.
    pub fn dropped(&self) -> Result<u64> {
        let listing = command::output("nft", ["list", "table", "bridge", &self.table])?;
        counted(&listing).with_context(|| format!("cannot read nft's counters in {listing}"))
    }

    /// Heals the links and says how many packets were dropped.
    ///
    /// # Errors
    /// nft refuses.
    pub fn heal(self) -> Result<u64> {
        let dropped = self.dropped()?;
        self.guard.undo()?;
        Ok(dropped)
    }
}

/// The sum of all `counter packets N` of a listing.
fn counted(listing: &str) -> Result<u64> {
    let mut sum = 0;
    for part in listing.split("counter packets ").skip(1) {
        let number = part.split_whitespace().next().unwrap_or_default();
        sum += number.parse::<u64>().with_context(|| format!("`{number}` is no count"))?;
    }
    Ok(sum)
}

/// Last byte of node 0's address.
const FIRST_HOST: u8 = 10;
/// Nodes that a bridge may have.
const NODES_MAX: usize = 200;
/// Subnets tried before giving up.
const TRIES: usize = 50;

/// The namespaces of one cluster. All of it goes away when dropped.
#[derive(Debug)]
pub struct Bridged {
    carrier: Option<Carrier>,
    // Dropped in this order: a namespace takes its end of the cable with it.
    namespaces: Vec<Guard>,
    cables: Vec<Guard>,
    _bridge: Guard,
    tag: String,
    /// The first three bytes of all addresses.
    subnet: [u8; 3],
}

impl Bridged {
    /// A bridge without nodes.
    ///
    /// # Errors
    /// Not root, or the kernel has no bridges or namespaces.
    pub fn new() -> Result<Self> {
        // Interface names have at most 15 characters: 2 + 7 for a process id + 1 letter + a number.
        let tag = format!("rk{}", guard::marker()?.split('-').next().unwrap_or_default());
        let name = format!("{tag}b");
        let subnet = free_subnet()?;
        let bridge = Guard::over(Made::Link(name.clone()), || {
            run("ip", ["link", "add", &name, "type", "bridge"])?;
            run("ip", ["address", "add", &format!("{}/24", address(subnet, 1)), "dev", &name])?;
            run("ip", ["link", "set", &name, "up"])
        })?;
        Ok(Self { carrier: None, namespaces: Vec::new(), cables: Vec::new(), _bridge: bridge, tag, subnet })
    }

    /// A namespace for node `k`, which must be the next one.
    pub(super) fn add_node(&mut self, k: usize) -> Result<Place> {
        ensure!(k == self.namespaces.len() && k < NODES_MAX, "node {k} is not the next one");
        let (namespace, cable, bridge) =
            (self.namespace(k), format!("{}p{k}", self.tag), format!("{}b", self.tag));
        let ip = self.address(k);
        self.namespaces.push(Guard::over(Made::Namespace(namespace.clone()), || {
            run("ip", ["netns", "add", &namespace])?;
            run("ip", ["-n", &namespace, "link", "set", "lo", "up"])
        })?);
        self.cables.push(Guard::over(Made::Link(cable.clone()), || {
            run("ip", ["link", "add", &cable, "type", "veth", "peer", "name", "eth0", "netns", &namespace])?;
            run("ip", ["link", "set", &cable, "master", &bridge, "up"])?;
            run("ip", ["-n", &namespace, "address", "add", &format!("{ip}/24"), "dev", "eth0"])?;
            run("ip", ["-n", &namespace, "link", "set", "eth0", "up"])
        })?);
        let at = |port| SocketAddr::new(IpAddr::V4(ip), port);
        let addresses = Addresses { client: at(7700), peer: at(7701), admin: at(7702) };
        Ok(Place { addresses, reserved: None, namespace: Some(namespace) })
    }

    /// Cuts links between nodes until the cut is dropped.
    pub(super) fn cut(&self, links: &Links) -> Result<Cut> {
        Cut::new(&self.tag, links, |k| self.address(k))
    }

    fn namespace(&self, k: usize) -> String {
        format!("{}n{k}", self.tag)
    }

    fn address(&self, k: usize) -> Ipv4Addr {
        // At most 200 nodes: fits.
        address(self.subnet, FIRST_HOST.saturating_add(u8::try_from(k).unwrap_or(u8::MAX)))
    }
}

fn address([a, b, c]: [u8; 3], host: u8) -> Ipv4Addr {
    Ipv4Addr::new(a, b, c, host)
}

/// A subnet of 10.0.0.0/8 to which this machine has no route of its own.
fn free_subnet() -> Result<[u8; 3]> {
    let routes = output("ip", ["-4", "route", "show", "table", "all"]).context("cannot list routes")?;
    for _ in 0..TRIES {
        let subnet = [10, rand::random_range(128..=254), rand::random_range(0..=254)];
        let prefix = format!("{}.{}.{}.", subnet[0], subnet[1], subnet[2]);
        if !routes.contains(&prefix) {
            return Ok(subnet);
        }
    }
    anyhow::bail!("no free subnet in 10.128.0.0/9")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_of_all_rules_are_summed() {
        let listing = "ip saddr 10.1.1.1 ip daddr 10.1.1.2 counter packets 7 bytes 700 drop\n\
                       ip saddr 10.1.1.2 ip daddr 10.1.1.1 counter packets 3 bytes 300 drop";
        assert_eq!(counted(listing).unwrap(), 10);
        assert_eq!(counted("table bridge x {}").unwrap(), 0);
        assert!(counted("counter packets many").is_err());
    }
}
