//! The appends of one pipe that wait for their answers. They need no task, and a slow group delays no other.

use std::collections::HashMap;

use futures::future::{BoxFuture, maybe_done};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt, poll};
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;

use crate::wire::Body;

type Answer = Result<Body, String>;

/// Each group's appends reach Raft in the order of their arrival. They are answered in that order too, on which a leader of format 7 relies.
#[derive(Default)]
pub(super) struct Appends {
    /// Each ends with its group, its call and its answer.
    waiting: FuturesUnordered<BoxFuture<'static, (u32, u64, Answer)>>,
    /// The call of each group's newest append, and a channel that closes with its answer.
    newest: HashMap<u32, (u64, oneshot::Receiver<()>)>,
}

impl Appends {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// The first poll of `append` must queue it for its group. This makes that poll regardless of the task's budget, and never waits.
    pub(super) async fn begin(
        &mut self,
        group: u32,
        call: u64,
        append: impl Future<Output = Answer> + Send + 'static,
    ) {
        let mut append = Box::pin(maybe_done(append));
        _ = poll!(unconstrained(&mut append));
        let (unanswered, answered) = oneshot::channel();
        let previous = self.newest.insert(group, (call, answered));
        let in_turn = async move {
            let _unanswered = unanswered;
            if let Some((_, previous)) = previous {
                _ = previous.await;
            }
            append.as_mut().await;
            (group, call, append.as_mut().take_output().expect("the append has just ended"))
        };
        self.waiting.push(in_turn.boxed());
    }

    /// The next answer with its call, or `None` if no append waits. Cancel-safe.
    pub(super) async fn next_answer(&mut self) -> Option<(u64, Answer)> {
        let (group, call, answer) = self.waiting.next().await?;
        if self.newest.get(&group).is_some_and(|(newest, _)| *newest == call) {
            self.newest.remove(&group);
        }
        Some((call, answer))
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn answer_waits_for_earlier_appends_of_its_own_group_only() {
        let mut appends = Appends::default();
        let (stop, stopped) = oneshot::channel::<()>();
        appends.begin(1, 1, stopped.map(|_| Err("the replica has stopped".to_owned()))).await;
        appends.begin(1, 2, ready(Ok(Body::Matched(true)))).await;
        appends.begin(2, 3, ready(Ok(Body::Matched(true)))).await;

        let mut answered = || -> Vec<u64> {
            std::iter::from_fn(|| appends.next_answer().now_or_never()?).map(|(call, _)| call).collect()
        };
        assert_eq!(answered(), [3]);
        drop(stop);
        assert_eq!(answered(), [1, 2]);
        assert!(appends.newest.is_empty());
    }
}
