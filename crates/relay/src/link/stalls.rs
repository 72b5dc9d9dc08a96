//! Keeps clients that do not read from using up the window of their link.

use std::io;
use std::pin::pin;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::{LINK_WINDOW, Lane};

/// Each stalled channel holds its whole window, so together they hold an eighth of a link's.
const STALLS_MAX: usize = (LINK_WINDOW / Lane::Clients.window() / 8) as usize;
/// A channel that waits this long for its client is stalled.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// Counts a node's stalled channels.
pub(super) struct Stalls(Semaphore);

impl Default for Stalls {
    fn default() -> Self {
        Self(Semaphore::new(STALLS_MAX))
    }
}

impl Stalls {
    /// Waits until a client has taken a frame.
    ///
    /// # Errors
    /// Too many channels are stalled. This one must end, and its client joins again when it reads on.
    pub(super) async fn wait(&self, taken: impl Future<Output = ()>) -> io::Result<()> {
        let mut taken = pin!(taken);
        tokio::select! {
            biased;
            () = &mut taken => return Ok(()),
            () = async { sleep(STALLED_AFTER).await } => {}
        }
        let _stalled = self.0.try_acquire().map_err(|_| io::Error::other("too many clients do not read"))?;
        taken.await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_stalled_channel_beyond_the_limit_ends() {
        let stalls = Stalls(Semaphore::new(1));
        let survives = async |begin: u32, wait: Duration| {
            sleep(STALLED_AFTER * begin).await;
            stalls.wait(sleep(wait)).await.is_ok()
        };
        let long = STALLED_AFTER * 10;
        let outcomes = tokio::join!(
            survives(0, long),
            survives(2, long),
            survives(2, STALLED_AFTER / 2),
            survives(11, long)
        );
        assert_eq!(outcomes, (true, false, true, true));
    }
}
