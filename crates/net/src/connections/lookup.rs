//! Looking up the names of hosts.
//!
//! The system's resolver blocks a thread for each name, for as long as a name server does not answer, and databases
//! work on the same threads. So only a few names are looked up at once.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::net::lookup_host;
use tokio::sync::Semaphore;

/// Names that are looked up at once, out of 512 threads that may block.
const LOOKUPS_MAX: usize = 16;
static LOOKUPS: Semaphore = Semaphore::const_new(LOOKUPS_MAX);

/// The addresses of a host.
///
/// # Errors
/// No such name, or no answer.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![(address, port).into()]);
    }
    let host = host.to_owned();
    in_turn(async move { lookup_host((host, port)).await.map(Vec::from_iter) }).await?
}

/// Does it when it is its turn. It goes on when nobody waits for it any more: so does the thread.
async fn in_turn<T: Send + 'static>(lookup: impl Future<Output = T> + Send + 'static) -> io::Result<T> {
    let turn = LOOKUPS.acquire().await.map_err(io::Error::other)?;
    let looking = tokio::spawn(async move {
        let found = lookup.await;
        drop(turn);
        found
    });
    looking.await.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn lookups_that_hang_take_a_few_threads_and_no_more() {
        let (answer, answered) = watch::channel(false);
        let begun = Arc::new(AtomicUsize::new(0));
        let callers: Vec<_> = (0..100)
            .map(|_| {
                let (begun, mut answered) = (begun.clone(), answered.clone());
                tokio::spawn(in_turn(async move {
                    begun.fetch_add(1, Ordering::SeqCst);
                    drop(answered.wait_for(|answered| *answered).await);
                }))
            })
            .collect();
        while begun.load(Ordering::SeqCst) < LOOKUPS_MAX {
            tokio::task::yield_now().await;
        }
        assert_eq!(
            look_up("::1", 7).await.unwrap(),
            ["[::1]:7".parse().unwrap()],
            "there is nothing to look up"
        );
        // The caller gives up; the threads would go on.
        callers.iter().for_each(tokio::task::JoinHandle::abort);
        let next = tokio::spawn(async { look_up("localhost", 7).await });
        for _ in 0..1_000 {
            tokio::task::yield_now().await;
        }
        assert_eq!(begun.load(Ordering::SeqCst), LOOKUPS_MAX);
        assert!(!next.is_finished());
        answer.send_replace(true);
        assert!(next.await.unwrap().unwrap().iter().all(|address| address.ip().is_loopback()));
    }
}
