//! What a node does when one of its tasks or threads panics.

use std::backtrace::Backtrace;

/// From now on every panic is logged, and calls `stop` unless it ends a task of a single client.
///
/// Tokio would only end the task. The node would then look healthy and ack messages, although it had lost its fan-out, for
/// example. A client's task is exempt, so that no input can stop one node after the other.
pub(crate) fn on_panic(stop: impl Fn() + Send + Sync + 'static) {
    std::panic::set_hook(Box::new(move |panic| {
        let backtrace = Backtrace::force_capture();
        if roomkeeper_owner::is_in_client_task() {
            tracing::error!(%backtrace, "a client's task ends, because it {panic}");
        } else {
            tracing::error!(%backtrace, "the node stops, because a task {panic}");
            stop();
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_of_a_task_that_nobody_awaits_stops_the_node() {
        let (stop, mut stopped) = tokio::sync::watch::channel(false);
        let usual = std::panic::take_hook();
        on_panic(move || _ = stop.send_replace(true));
        let task = tokio::spawn(async { panic!("a bug") });
        while !task.is_finished() {
            tokio::task::yield_now().await;
        }
        std::panic::set_hook(usual);
        assert!(*stopped.borrow_and_update());
    }
}
