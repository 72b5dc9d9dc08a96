//! Makes the messages of all groups to one peer share a write.
//!
//! Tokio runs a task that was just woken before all others. So the connection would write each group's message before the next
//! group has produced its own.

use std::future::poll_fn;

use futures::Stream;
use futures::stream::unfold;
use tokio::sync::mpsc::Receiver;
use tokio::task::yield_now;

/// The queue's messages. After a pause, the first one waits until the runtime's ready tasks have run, but for no timer.
/// tonic puts all messages that are ready into one write.
pub(super) fn coalesce<T>(queue: Receiver<T>) -> impl Stream<Item = T> {
    unfold(queue, |mut queue| async move {
        let mut has_paused = false;
        let next = poll_fn(|context| {
            let polled = queue.poll_recv(context);
            has_paused |= polled.is_pending();
            polled
        });
        let message = next.await?;
        if has_paused {
            yield_now().await;
        }
        Some((message, queue))
    })
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use tokio::sync::mpsc::channel;

    use super::*;

    /// On one worker, as in a small node.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn messages_of_tasks_that_are_ready_together_leave_together() {
        const GROUPS: usize = 32;
        let connection = async {
            let (out, queue) = channel(GROUPS);
            for group in 0..GROUPS {
                let out = out.clone();
                tokio::spawn(async move { out.send(group).await.unwrap() });
            }
            Box::pin(coalesce(queue).ready_chunks(GROUPS)).next().await.unwrap()
        };
        assert_eq!(tokio::spawn(connection).await.unwrap().len(), GROUPS);
    }
}
