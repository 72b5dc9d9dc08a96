//! The calling end of pings: one connection to every other node, dialled again whenever it is lost.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::shared_tick;
use roomkeeper_tls::{Protocol, Stream};
use roomkeeper_types::NodeId;
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::frame::{Frame, Hello, Kind};
use crate::pings::Inner;
use crate::pings::thread::ThreadContext;

/// A connection that is not there in this time is tried again. With certificates it takes three round trips. The kernel repeats a lost
/// SYN after one second, so an attempt is made every second.
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// So often a connection that was lost is dialled again without waiting for the next interval. The kernel closes what
/// a process had open one after the other: the first attempts may still find its listener, and end with a reset; the
/// one behind it is refused, and says for sure that the process is gone.
const QUICK_REDIALS: u32 = 20;
/// Between these.
const QUICK_PAUSE: Duration = Duration::from_millis(2);

/// Pings without a pong. Beyond that, the next ping waits.
const UNANSWERED_MAX: usize = 256;

/// Pings a node until this one stops.
pub(crate) async fn dial(inner: Arc<Inner>, around: Arc<ThreadContext>, node: NodeId) {
    let mut quick = 0;
    loop {
        let pause = match quick {
            0 => inner.timing.interval,
            QUICK_REDIALS => Duration::ZERO,
            _ => QUICK_PAUSE,
        };
        sleep(pause).await;
        quick = quick.saturating_sub(1);
        let Some(address) = (around.address)(node) else { continue };
        match timeout(CONNECT_MAX, connect(&inner, node, &address)).await {
            Ok(Ok((stream, hello))) => {
                let begun = Instant::now();
                if let Err(error) = converse(&inner, stream, hello).await {
                    tracing::debug!(%node, %error, "ping connection lost");
                }
                if begun.elapsed() >= inner.timing.interval {
                    quick = QUICK_REDIALS;
                }
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                quick = 0;
                inner.update(|detector, now| detector.refused(node, now));
            }
            Ok(Err(error)) => tracing::debug!(%node, %error, "ping connection refused"),
            Err(_) => tracing::trace!(%node, "no ping connection"),
        }
    }
}

async fn connect(inner: &Inner, node: NodeId, address: &str) -> io::Result<(Stream<TcpStream>, Hello)> {
    let (mut stream, secret) = inner.credentials.connect(address, Protocol::Ping).await?;
    inner.hello(node, secret.map(str::to_owned)).write(&mut stream).await?;
    let sent = Instant::now();
    let hello = Hello::read(&mut stream).await?;
    if hello.cluster != inner.cluster || hello.from != node {
        let error = format!("{} of cluster {} answers there", hello.from, hello.cluster);
        return Err(io::Error::other(error));
    }
    inner.measured(node, sent);
    Ok((stream, hello))
}

/// Pings until the connection breaks or is silent for too long: after a partition a new connection is there long
/// before the kernel tries the old one again.
async fn converse(inner: &Inner, stream: Stream<TcpStream>, hello: Hello) -> io::Result<()> {
    let (input, mut output) = tokio::io::split(stream);
    let mut input = BufReader::new(input);
    // Pongs come in the order of their pings.
    let (unanswered, mut answered) = tokio::sync::mpsc::channel(UNANSWERED_MAX);
    let ping = async {
        loop {
            unanswered.send(Instant::now()).await.map_err(io::Error::other)?;
            inner.frame(Kind::Ping).write(&mut output).await?;
            shared_tick(inner.timing.interval).await;
        }
    };
    let listen = async {
        loop {
            let frame = timeout(inner.timing.silence_max, Frame::read(&mut input)).await;
            inner.heard(&hello, frame.map_err(|_| io::Error::other("silent for too long"))??)?;
            if let Ok(sent) = answered.try_recv() {
                inner.measured(hello.from, sent);
            }
        }
    };
    let ended: io::Result<!> = tokio::select! {
        ended = ping => ended,
        ended = listen => ended,
    };
    ended?
}

#[cfg(test)]
mod tests {
    use roomkeeper_consensus::Incarnations;
    use roomkeeper_types::ClusterId;
    use tokio::net::TcpListener;
    use tokio::sync::watch;

    use super::*;
    use crate::pings::Pings;
    use crate::suspicion::{Cause, PingTiming};

    /// A node's process that dies: its connections are reset while its listener is still there, which goes last.
    #[tokio::test]
    async fn process_that_dies_is_known_to_be_gone_long_before_the_next_interval() {
        crate::stepped_clock::start();
        let hour = Duration::from_secs(3_600);
        let timing = PingTiming { interval: hour, silence_max: 3 * hour };
        let (cluster, me, other) = (ClusterId([1; 16]), NodeId(1), NodeId(2));
        let pings = Pings::new(cluster, Incarnations::draw(me), Default::default(), timing);
        let peer = Pings::new(cluster, Incarnations::draw(other), Default::default(), timing);
        pings.inner.update(|detector, now| {
            detector.set_peers(&[other], now);
            false
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let around = ThreadContext {
            address: Box::new(move |_| Some(address.clone())),
            others: watch::channel(vec![other]).1,
            disk_stalled_for: Box::new(|| Duration::ZERO),
            stall_max: Duration::MAX,
        };
        tokio::spawn(dial(pings.inner.clone(), Arc::new(around), other));

        // The first attempt comes after one interval.
        tokio::task::yield_now().await;
        tokio::time::advance(timing.interval).await;
        let (mut stream, _) = listener.accept().await.unwrap();
        Hello::read(&mut stream).await.unwrap();
        peer.inner.hello(me, None).write(&mut stream).await.unwrap();
        let mut changes = pings.changes();
        Frame::read(&mut stream).await.unwrap();
        // Only a connection that has lasted for an interval is dialled again at once.
        tokio::time::advance(timing.interval).await;
        drop(stream);
        let suspected = async {
            for _ in 0..2 {
                drop(listener.accept().await.unwrap());
            }
            drop(listener);
            while pings.suspicion(other).is_none() {
                changes.changed().await.unwrap();
            }
        };
        timeout(Duration::from_secs(10), suspected).await.expect("it waits for the next interval");
        assert_eq!(pings.suspicion(other).unwrap().cause, Cause::Refused);
    }
}
