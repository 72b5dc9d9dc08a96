//! Delay, jitter and loss between nodes, without netem, which not every kernel has.
//!
//! Each node routes its packets for other nodes into a TUN device. This process reads them there, and later writes them to the
//! receiver's device. So the nodes' TCP sees real round trips, retransmissions and refused connections. Clients still use the
//! bridge. Devices and routes disappear with this process's descriptors, so the journal does not list them.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::libc;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::command::run;

/// The devices' MTU, which is Ethernet's.
const PACKET_MAX: usize = 1_500;

/// What the network does to packets between any two nodes. It keeps their order.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Distance {
    /// Each direction takes half of it.
    pub round_trip: Duration,
    /// Each packet is delayed by up to this much more.
    pub jitter: Duration,
    /// The share of packets that are lost, from 0 to 1.
    pub loss: f64,
}

#[derive(Debug, Default)]
struct State {
    distance: Distance,
    /// The round trips that differ from it, by sender and receiver.
    round_trips: HashMap<(Ipv4Addr, Ipv4Addr), Duration>,
    delayed: u64,
    lost: u64,
}

/// Carries all packets between nodes until it is dropped.
#[derive(Debug)]
pub(super) struct Carrier {
    state: Arc<Mutex<State>>,
    tasks: JoinSet<io::Result<()>>,
    _thread: Thread,
}

/// A runtime with one thread. On the load's runtime, packets would also wait for the load's tasks.
#[derive(Debug)]
struct Thread(Option<Runtime>);

impl Drop for Thread {
    fn drop(&mut self) {
        // A plain drop blocks, which tokio forbids in a task.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

type Devices = HashMap<Ipv4Addr, AsyncFd<File>>;

impl Carrier {
    /// `nodes` are the names of the nodes' namespaces, and their addresses.
    pub(super) fn new(nodes: &[(String, Ipv4Addr)], seed: u64) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let (handle, thread) = (runtime.handle().clone(), Thread(Some(runtime)));
        let _entered = handle.enter();
        let mut devices = Devices::new();
        for (namespace, address) in nodes {
            let name = format!("{namespace}t");
            devices.insert(*address, register(create_device(&name)?)?);
            run("ip", ["link", "set", &name, "netns", namespace])?;
            run("ip", ["-n", namespace, "link", "set", &name, "txqueuelen", "10000", "up"])?;
        }
        let (devices, state) = (Arc::new(devices), Arc::<Mutex<State>>::default());
        let (mut tasks, mut rng) = (JoinSet::new(), StdRng::seed_from_u64(seed));
        for (namespace, address) in nodes {
            tasks.spawn(carry(*address, devices.clone(), state.clone(), StdRng::seed_from_u64(rng.random())));
            let (name, source) = (format!("{namespace}t"), address.to_string());
            for (_, other) in nodes.iter().filter(|(_, other)| other != address) {
                run(
                    "ip",
                    ["-n", namespace, "route", "add", &other.to_string(), "dev", &name, "src", &source],
                )?;
            }
        }
        Ok(Self { state, tasks, _thread: thread })
    }

    pub(super) fn set(&self, distance: Distance) {
        self.state.lock().distance = distance;
    }

    pub(super) fn set_round_trip(&self, a: Ipv4Addr, b: Ipv4Addr, round_trip: Duration) {
        self.state.lock().round_trips.extend([((a, b), round_trip), ((b, a), round_trip)]);
    }

    /// Returns how many packets were delayed, and how many were lost.
    pub(super) fn end(mut self) -> Result<(u64, u64)> {
        if let Some(ended) = self.tasks.try_join_next() {
            bail!("packets were not carried to the end: {ended:?}");
        }
        let state = self.state.lock();
        Ok((state.delayed, state.lost))
    }
}

/// Carries the packets that the node at `from` sends.
async fn carry(
    from: Ipv4Addr,
    devices: Arc<Devices>,
    state: Arc<Mutex<State>>,
    mut rng: StdRng,
) -> io::Result<()> {
    // By their due time, and then their number.
    let mut under_way: BTreeMap<(Instant, u64), (Ipv4Addr, Vec<u8>)> = BTreeMap::new();
    let mut last_due: HashMap<Ipv4Addr, Instant> = HashMap::new();
    let mut buffer = [0; PACKET_MAX];
    loop {
        let next = under_way.keys().next().map(|(due, _)| *due);
        tokio::select! {
            read = devices[&from].async_io(Interest::READABLE, |mut device| device.read(&mut buffer)) => {
                let packet = buffer[..read?].to_vec();
                let Some(to) = destination(&packet).filter(|to| devices.contains_key(to)) else { continue };
                let mut state = state.lock();
                let Distance { round_trip, jitter, loss } = state.distance;
                let round_trip = state.round_trips.get(&(from, to)).copied().unwrap_or(round_trip);
                if rng.random_bool(loss) {
                    state.lost += 1;
                } else {
                    state.delayed += 1;
                    let due = Instant::now() + round_trip / 2 + jitter.mul_f64(rng.random());
                    let due = *last_due.entry(to).and_modify(|last| *last = due.max(*last)).or_insert(due);
                    under_way.insert((due, state.delayed), (to, packet));
                }
            }
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
        }
        while let Some(next) = under_way.first_entry().filter(|next| next.key().0 <= Instant::now()) {
            let (to, packet) = next.remove();
            devices[&to].get_ref().write_all(&packet)?;
        }
    }
}

/// `None` unless it is an IPv4 packet: the kernel also sends IPv6 router solicitations.
fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    let address: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
    (packet[0] >> 4 == 4).then(|| address.into())
}

/// `struct ifreq` of netdevice(7), with its flags.
#[repr(C, align(8))]
struct InterfaceRequest {
    name: [u8; libc::IFNAMSIZ],
    flags: i16,
    rest: [u8; 22],
}

/// A new TUN device that exchanges bare IP packets without blocking.
fn create_device(name: &str) -> Result<File> {
    let device = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun");
    let device = device.context("cannot open /dev/net/tun")?;
    let flags = i16::try_from(libc::IFF_TUN | libc::IFF_NO_PI)?;
    let mut request = InterfaceRequest { name: [0; libc::IFNAMSIZ], flags, rest: [0; 22] };
    (&mut request.name[..libc::IFNAMSIZ - 1]).write_all(name.as_bytes()).context("the name is too long")?;
    // SAFETY: the descriptor is open, and `request` has the size and layout of the `struct ifreq` that the kernel reads and writes.
    #[allow(unsafe_code, reason = "an ioctl that nix does not wrap")]
    let result = unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, &raw mut request) };
    nix::errno::Errno::result(result).with_context(|| format!("cannot create the TUN device {name}"))?;
    Ok(device)
}

#[allow(unsafe_code, reason = "tokio has no safe way to wait for a device")]
fn register(device: File) -> io::Result<AsyncFd<File>> {
    // SAFETY: the file owns its descriptor, and is never replaced.
    Ok(unsafe { AsyncFd::register(device) }?)
}

/// Fails if this machine cannot create TUN devices.
pub(crate) fn probe() -> Result<()> {
    create_device("rk%d").map(drop)
}
