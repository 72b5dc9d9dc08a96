//! Batches over a group whose answers the test gives by hand. Time is paused.

use std::collections::VecDeque;

use parking_lot::Mutex;
use roomkeeper_room::{Delete, HoldRef};
use roomkeeper_telemetry::Tracer;
use roomkeeper_types::{MessageId, RoomName, Timestamp};
use tokio::sync::oneshot;

use super::*;
use crate::disk::space::Watermarks;
use crate::shard::completion::Sequence;
use crate::shard::contention::REST_MAX;

type Answer = Result<Reply, ProposeError>;

/// A group that shows each proposal to the test and answers what the test says.
#[derive(Default)]
struct FakeGroup {
    proposed: Mutex<VecDeque<(Batch, oneshot::Sender<Answer>)>>,
}

impl ShardGroup for FakeGroup {
    fn propose(&self, epoch: Epoch, payload: Bytes) -> BoxFuture<'_, Answer> {
        assert_eq!(epoch, Epoch(7));
        let (answer, answered) = oneshot::channel();
        self.proposed.lock().push_back((Batch::decode(payload).unwrap(), answer));
        Box::pin(async move { answered.await.unwrap_or(Err(ProposeError::NotLeader)) })
    }

    fn read_index(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(async { Ok(()) })
    }
}

/// What completions said, by room.
type Said = Arc<Mutex<Vec<(String, Result<Outcome, SubmitError>)>>>;

/// A batcher at work and everything that its completions said.
struct Bench {
    group: Arc<FakeGroup>,
    queue: Queue,
    ended: CancellationToken,
    path: Arc<WritePath>,
    said: Said,
}

impl Bench {
    fn new(change: impl FnOnce(&mut Tuning)) -> Self {
        Self::with_turn(Turn::default(), change)
    }

    fn with_turn(turn: Turn, change: impl FnOnce(&mut Tuning)) -> Self {
        let mut tuning = Tuning::default();
        change(&mut tuning);
        let (group, ended) = (Arc::new(FakeGroup::default()), CancellationToken::new());
        let (stamps, path) = (Arc::<Stamps>::default(), WritePath::new(Arc::default(), tuning.quotas));
        let (queue, batcher) = Batcher::new(
            Epoch(7),
            group.clone(),
            (stamps, turn),
            &tuning,
            path.clone(),
            (tokio::sync::watch::channel(Arc::default()).1, Arc::default()),
            ended.clone(),
        );
        tokio::spawn(batcher.run());
        Self { group, queue, ended, path, said: Arc::default() }
    }

    fn submission(&self, room: &str) -> impl Future<Output = ()> + Send + 'static {
        self.submission_of(confirm(room))
    }

    fn submission_of(&self, command: Command) -> impl Future<Output = ()> + Send + 'static {
        let (name, said) = (command.room().unwrap().to_string(), self.said.clone());
        let queue = self.queue.clone();
        async move { queue.submit(command, Completion::new(move |result| said.lock().push((name, result)))).await }
    }

    async fn submit(&self, rooms: &str) {
        for room in rooms.split_whitespace() {
            self.submission(room).await;
        }
        settle().await;
    }

    async fn submit_lazily(&self, rooms: &str) {
        for room in rooms.split_whitespace() {
            let (name, said) = (room.to_owned(), self.said.clone());
            let done = Completion::new(move |result| said.lock().push((name, result)));
            self.queue.submit(confirm(room), done.lazy()).await;
        }
        settle().await;
    }

    /// The batch in flight, which must be the only one.
    fn take(&self) -> (Vec<String>, Timestamp, oneshot::Sender<Answer>) {
        let mut proposed = self.group.proposed.lock();
        assert_eq!(proposed.len(), 1, "one batch is in flight");
        let (batch, answer) = proposed.pop_front().unwrap();
        (
            batch.commands.iter().map(|command| command.room().unwrap().to_string()).collect(),
            batch.time,
            answer,
        )
    }

    async fn commit(&self) -> Vec<String> {
        let (rooms, _, answer) = self.take();
        let outcomes: Vec<_> = rooms.iter().map(|_| Outcome::Refused(Refusal::NotFound)).collect();
        answer.send(Ok(Reply::value(outcomes))).unwrap();
        settle().await;
        rooms
    }

    async fn fail(&self, error: ProposeError) {
        let (_, _, answer) = self.take();
        answer.send(Err(error)).unwrap();
        settle().await;
    }

    /// What completions said since, as `room:word`.
    fn said(&self) -> String {
        let word = |result| match result {
            Ok(_) => "ok",
            Err(SubmitError::NotProposed) => "not",
            Err(SubmitError::DiskFull) => "full",
            Err(SubmitError::ReadOnly) => "read-only",
            Err(SubmitError::Unknown(_)) => "unknown",
        };
        let said = std::mem::take(&mut *self.said.lock());
        let words: Vec<String> =
            said.into_iter().map(|(room, said)| format!("{room}:{}", word(said))).collect();
        words.join(" ")
    }

    fn proposals(&self) -> usize {
        self.group.proposed.lock().len()
    }
}

fn confirm(room: &str) -> Command {
    let (room, from) = (room.parse().unwrap(), "ann".parse().unwrap());
    Command::Confirm(HoldRef { room, life: None, from, ids: vec![] })
}

fn unknown() -> ProposeError {
    ProposeError::Unknown("test".into())
}

/// Lets all tasks come to rest, without letting time pass.
async fn settle() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn commands_during_a_batch_make_up_the_next() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    bench.submit("b c d").await;
    assert_eq!(bench.commit().await, ["a"]);
    assert_eq!(bench.said(), "a:ok");
    assert_eq!(bench.commit().await, ["b", "c", "d"]);
    assert_eq!(bench.said(), "b:ok c:ok d:ok");
    assert_eq!(bench.proposals(), 0);
}

#[tokio::test(start_paused = true)]
async fn lazy_commands_wait_for_another_command_their_deadline_or_a_full_entry() {
    let bench = Bench::new(|tuning| tuning.queue_commands_max = 4);
    bench.submit_lazily("a b").await;
    assert_eq!(bench.proposals(), 0);
    bench.submit("c").await;
    assert_eq!(bench.commit().await, ["a", "b", "c"]);

    for room in ["d", "e"] {
        bench.submit_lazily(room).await;
        assert_eq!(bench.proposals(), 0);
        tokio::time::sleep(LAZY_WAIT / 2 + Duration::from_millis(1)).await;
    }
    settle().await;
    assert_eq!(bench.commit().await, ["d", "e"]);

    bench.submit_lazily("f g h i").await;
    assert_eq!(bench.commit().await, ["f", "g", "h", "i"]);
}

#[tokio::test(start_paused = true)]
async fn waiting_lazy_commands_are_refused_when_the_ownership_ends() {
    let bench = Bench::new(|_| {});
    bench.submit_lazily("a b").await;
    bench.ended.cancel();
    settle().await;
    assert_eq!((bench.said().as_str(), bench.proposals()), ("a:not b:not", 0));
}

#[tokio::test(start_paused = true)]
async fn full_round_holds_up_the_next_batch_but_no_refusal() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    bench.submit("b c").await;
    let other_shards: Vec<_> = (0..10).map(|_| bench.path.rounds.enter(100)).collect();
    bench.fail(unknown()).await;
    assert_eq!(bench.said(), "a:unknown b:unknown c:unknown");
    bench.submit("d e").await;
    assert_eq!(bench.proposals(), 0);
    drop(other_shards);
    settle().await;
    assert_eq!(bench.commit().await, ["d", "e"]);
}

#[tokio::test(start_paused = true)]
async fn stamps_of_batches_never_fall() {
    let bench = Bench::new(|_| {});
    let mut last = Timestamp(0);
    for _ in 0..3 {
        bench.submit("a").await;
        let (_, time, answer) = bench.take();
        assert!(time >= last && time > Timestamp(0));
        last = time;
        answer.send(Err(unknown())).unwrap();
        settle().await;
    }
}

#[tokio::test(start_paused = true)]
async fn entry_is_cut_at_its_bound_and_keeps_the_order() {
    let command = confirm("a").encoded_len();
    let bench = Bench::new(|tuning| tuning.entry_bytes_max = Batch::HEADER_LEN + 2 * command);
    bench.submit("a").await;
    bench.submit("b c d e").await;
    assert_eq!(bench.commit().await, ["a"]);
    assert_eq!(bench.commit().await, ["b", "c"]);
    assert_eq!(bench.commit().await, ["d", "e"]);
    assert_eq!(bench.said(), "a:ok b:ok c:ok d:ok e:ok");
}

#[tokio::test(start_paused = true)]
async fn command_above_the_bound_goes_alone() {
    let large = "x".repeat(100);
    let bench = Bench::new(|tuning| tuning.entry_bytes_max = 64);
    bench.submit("a").await;
    bench.submit(&format!("b {large} c")).await;
    assert_eq!(bench.commit().await, ["a"]);
    assert_eq!(bench.commit().await, ["b"]);
    assert_eq!(bench.commit().await, [large]);
    assert_eq!(bench.commit().await, ["c"]);
}

#[tokio::test(start_paused = true)]
async fn full_queue_makes_submitters_wait() {
    let bench = Bench::new(|tuning| tuning.queue_commands_max = 2);
    bench.submit("a").await;
    bench.submit("b c").await;
    let waiting = tokio::spawn(bench.submission("d"));
    settle().await;
    assert!(!waiting.is_finished());
    bench.commit().await;
    assert!(waiting.is_finished());
    assert_eq!(bench.commit().await, ["b", "c"]);
    assert_eq!(bench.commit().await, ["d"]);
}

#[tokio::test(start_paused = true)]
async fn queue_full_of_bytes_makes_submitters_wait() {
    let command = confirm("a").encoded_len() as u32;
    let bench = Bench::new(|tuning| tuning.queue_bytes_max = 2 * command);
    bench.submit("a").await;
    bench.submit("b c").await;
    let waiting = tokio::spawn(bench.submission("d"));
    settle().await;
    assert!(!waiting.is_finished());
    bench.commit().await;
    assert!(waiting.is_finished());
}

#[tokio::test(start_paused = true)]
async fn submission_dropped_while_it_waits_was_never_here() {
    let bench = Bench::new(|tuning| tuning.queue_commands_max = 1);
    bench.submit("a").await;
    bench.submit("b").await;
    let waiting = tokio::spawn(bench.submission("c"));
    settle().await;
    waiting.abort();
    settle().await;
    bench.commit().await;
    assert_eq!(bench.commit().await, ["b"]);
    assert_eq!((bench.said(), bench.proposals()), ("a:ok b:ok".to_owned(), 0));
}

#[tokio::test(start_paused = true)]
async fn unknown_batch_ends_all_behind_it_unknown_unproposed() {
    let bench = Bench::new(|tuning| tuning.queue_commands_max = 2);
    bench.submit("a").await;
    bench.submit("b c").await;
    let waiting = tokio::spawn(bench.submission("d"));
    settle().await;
    bench.fail(unknown()).await;
    assert!(waiting.is_finished());
    assert_eq!(bench.said(), "a:unknown b:unknown c:unknown d:unknown");
    assert_eq!(bench.proposals(), 0);
    // What comes after that was known goes its way.
    bench.submit("e").await;
    assert_eq!(bench.commit().await, ["e"]);
    assert_eq!(bench.said(), "e:ok");
}

#[tokio::test(start_paused = true)]
async fn refused_batch_ends_all_behind_it_unproposed() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    bench.submit("b c").await;
    bench.fail(ProposeError::NotLeader).await;
    assert_eq!(bench.said(), "a:not b:not c:not");
    bench.submit("d").await;
    assert_eq!(bench.commit().await, ["d"]);
}

#[tokio::test(start_paused = true)]
async fn reply_that_does_not_fit_is_unknown() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    let (_, _, answer) = bench.take();
    answer.send(Ok(Reply::value(Vec::<Outcome>::new()))).unwrap();
    settle().await;
    assert_eq!(bench.said(), "a:unknown");
}

#[tokio::test(start_paused = true)]
async fn batch_without_an_answer_ends_unknown() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    bench.submit("b").await;
    tokio::time::sleep(Duration::from_millis(4_990)).await;
    assert_eq!(bench.said(), "");
    tokio::time::sleep(Duration::from_millis(20)).await;
    assert_eq!(bench.said(), "a:unknown b:unknown");
}

#[tokio::test(start_paused = true)]
async fn end_of_ownership_with_nothing_in_flight_refuses_at_once() {
    let bench = Bench::new(|_| {});
    bench.ended.cancel();
    settle().await;
    bench.submit("a").await;
    assert_eq!(bench.said(), "a:not");
    assert_eq!(bench.proposals(), 0);
}

#[tokio::test(start_paused = true)]
async fn batch_committed_after_the_end_of_ownership_is_acked_and_the_rest_refused() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    bench.submit("b").await;
    bench.ended.cancel();
    settle().await;
    assert_eq!(bench.said(), "");
    bench.commit().await;
    assert_eq!(bench.said(), "a:ok b:not");
}

#[tokio::test(start_paused = true)]
async fn batch_in_flight_at_the_end_of_ownership_is_not_waited_for_long() {
    let bench = Bench::new(|tuning| tuning.queue_commands_max = 1);
    bench.submit("a").await;
    bench.submit("b").await;
    tokio::spawn(bench.submission("c"));
    settle().await;
    bench.ended.cancel();
    tokio::time::sleep(GRACE + Duration::from_millis(10)).await;
    assert_eq!(bench.said(), "a:unknown b:unknown c:unknown");
}

/// A node may own a shard again in the same epoch while its earlier batch is still being proposed.
#[tokio::test(start_paused = true)]
async fn next_ownership_proposes_after_the_last_batch_of_the_earlier_one() {
    let first = Bench::new(|_| {});
    first.submit("a").await;
    first.ended.cancel();
    let second = Bench::with_turn(first.queue.turn.clone(), |_| {});
    second.submit("b").await;
    assert!(second.group.proposed.lock().is_empty());
    tokio::time::sleep(GRACE + Duration::from_millis(10)).await;
    assert_eq!(first.said(), "a:unknown");
    assert_eq!(second.group.proposed.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn command_dropped_with_its_batcher_ends_unknown() {
    let tuning = Tuning::default();
    let group = Arc::new(FakeGroup::default());
    let (queue, batcher) = Batcher::new(
        Epoch(7),
        group.clone(),
        Default::default(),
        &tuning,
        WritePath::new(Arc::default(), tuning.quotas),
        (tokio::sync::watch::channel(Arc::default()).1, Arc::default()),
        CancellationToken::new(),
    );
    let running = tokio::spawn(batcher.run());
    let (done, said) = oneshot::channel();
    queue.submit(confirm("a"), Completion::new(move |result| drop(done.send(result)))).await;
    settle().await;
    running.abort();
    assert!(matches!(said.await, Ok(Err(SubmitError::Unknown(_)))));
}

#[tokio::test(start_paused = true)]
async fn disk_full_refuses_what_is_not_proposed_until_there_is_room_again() {
    let bench = Bench::new(|_| {});
    bench.submit("a").await;
    bench.submit("b").await;
    assert!(bench.path.space.observe(0, Watermarks::new(100)));
    bench.submit("c").await;
    // What was proposed before goes on; what waits behind it is refused as a whole.
    assert_eq!(bench.commit().await, ["a"]);
    assert_eq!(bench.said(), "a:ok b:full c:full");
    bench.submit("d").await;
    assert_eq!((bench.proposals(), bench.said().as_str()), (0, "d:full"));
    let room: RoomName = "old".parse().unwrap();
    let refused = bench.submission("d");
    bench.submission_of(Command::Delete(Delete { room, life: None })).await;
    refused.await;
    settle().await;
    assert_eq!(bench.commit().await, ["old"], "what makes room is stored");
    assert_eq!(bench.said(), "d:full old:ok");
    assert!(bench.path.space.observe(1000, Watermarks::new(100)));
    bench.submit("e").await;
    assert_eq!(bench.commit().await, ["e"]);
    assert_eq!(bench.said(), "e:ok");
}

/// "c" is submitted in the next generation, but before its sender has heard that "b" failed.
#[tokio::test(start_paused = true)]
async fn command_behind_a_failed_one_of_its_sequence_is_not_proposed() {
    let (bench, sequence) = (Bench::new(|_| {}), Sequence::default());
    let completion = || {
        let (done, result) = oneshot::channel();
        (Completion::new(move |result| drop(done.send(result))).in_sequence(sequence.clone()), result)
    };
    let [(b, first), (c, second)] = [completion(), completion()];
    bench.submit("a").await;
    bench.queue.submit(confirm("b"), b).await;
    let handing_over = bench.queue.quiet();
    // The batcher fails "a", and then waits for its turn before it looks at "b".
    let (turn, ()) = tokio::join!(handing_over, bench.fail(ProposeError::NotLeader));
    bench.queue.submit(confirm("c"), c).await;
    drop(turn);
    settle().await;
    assert!(bench.group.proposed.lock().is_empty());
    for result in [first, second] {
        assert_eq!(result.await.unwrap(), Err(SubmitError::NotProposed));
    }
}

#[tokio::test(start_paused = true)]
async fn wait_for_the_previous_batch_and_the_commit_are_timed_apart() {
    let (bench, tracer, ms) = (Bench::new(|_| ()), Tracer::default(), Duration::from_millis);
    let mut finished = tracer.enable(std::num::NonZeroU32::MIN);
    bench.submit("first").await;
    let trace = tracer.begin(Instant::now(), None);
    bench.queue.submit(confirm("second"), Completion::new(drop).traced(trace.clone())).await;
    for wait in [300, 60] {
        tokio::time::advance(ms(wait)).await;
        bench.commit().await;
    }
    trace.finish(None::<&str>);
    let trace = finished.try_recv().unwrap();
    let [("queue", proposed), ("commit", committed)] = trace.stages[..] else { panic!("{trace:?}") };
    assert!(proposed - trace.start >= ms(300) && (ms(60)..ms(100)).contains(&(committed - proposed)));
    for times in [bench.path.queue.read(), bench.path.commit.read()] {
        assert_eq!((times.count(), times.count_above(ms(250))), (2, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn deferred_commands_are_overtaken_only_by_those_of_other_rooms() {
    let bench = Bench::new(|_| {});
    bench.submit("first").await;
    bench.submit("a a a a b").await;
    bench.commit().await;
    bench.said();
    bench.submit("a c").await;
    let done = || Outcome::Refused(Refusal::NotFound);
    let outcomes = vec![done(), Outcome::Deferred, Outcome::Deferred, Outcome::Deferred, done()];
    bench.take().2.send(Ok(Reply::value(outcomes))).unwrap();
    settle().await;
    assert_eq!(bench.said(), "a:ok b:ok");
    assert_eq!(bench.commit().await, ["a", "c"]);
    assert_eq!(bench.commit().await, ["a", "a"]);
    assert_eq!(bench.commit().await, ["a"]);
    assert_eq!((bench.said(), bench.proposals()), ("a:ok c:ok a:ok a:ok a:ok".to_owned(), 0));
}

#[tokio::test(start_paused = true)]
async fn deferred_commands_end_like_a_later_failure_or_with_the_ownership() {
    for (ends, said) in [(false, "b:unknown c:unknown"), (true, "b:ok c:not")] {
        let bench = Bench::new(|_| {});
        bench.submit("first").await;
        bench.submit("a b c").await;
        bench.commit().await;
        let outcomes = vec![Outcome::Swept, Outcome::Deferred, Outcome::Deferred];
        bench.take().2.send(Ok(Reply::value(outcomes))).unwrap();
        settle().await;
        bench.said();
        if ends {
            bench.ended.cancel();
            bench.commit().await;
        } else {
            bench.fail(unknown()).await;
        }
        assert_eq!((bench.said().as_str(), bench.proposals()), (said, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn erasure_stops_the_commands_that_its_user_sent_earlier_wherever_they_waited() {
    let bench = Bench::new(|_| {});
    let arrived = Instant::now();
    bench.submit("proposed").await;
    bench.submit("queued").await;
    bench.queue.erased.add(["ann".parse().unwrap()]);
    tokio::time::advance(Duration::from_millis(1)).await;

    let (done, outcome) = oneshot::channel();
    let done = Completion::new(move |result| done.send(result).unwrap()).arrived_at(arrived);
    bench.queue.submit(confirm("checked"), done).await;
    bench.submit("new").await;
    assert_eq!(bench.commit().await, ["proposed"]);
    assert_eq!(bench.commit().await, ["new"]);
    assert_eq!(outcome.await.unwrap(), Ok(Outcome::Refused(Refusal::Erased)));
}

fn large_batch() -> Command {
    Command::Confirm(HoldRef {
        room: "noisy".parse().unwrap(),
        life: None,
        from: "eve".parse().unwrap(),
        ids: vec![MessageId([1; 16]); 1_024],
    })
}

#[tokio::test(start_paused = true)]
async fn rest_of_heavy_work_holds_up_neither_a_light_user_nor_a_hand_over() {
    let bench = Bench::new(|_| {});
    bench.submit("quiet").await;
    bench.submission_of(large_batch()).await;
    bench.submission_of(large_batch()).await;
    bench.commit().await;
    bench.path.contention.lock().note_run(REST_MAX, Instant::now());
    assert_eq!(bench.commit().await, ["noisy"]);
    assert!(bench.queue.turn.try_lock().is_ok());
    bench.submit("quiet").await;
    assert_eq!(bench.commit().await, ["quiet"]);
    assert_eq!(bench.proposals(), 0);
    tokio::time::sleep(REST_MAX).await;
    settle().await;
    assert_eq!(bench.commit().await, ["noisy"]);
}

#[tokio::test(start_paused = true)]
async fn light_user_passes_a_queue_that_another_has_filled_and_a_failure_ends_all_steps() {
    let bench = Bench::new(|_| {});
    bench.submit("quiet").await;
    let flood: Vec<_> = (0..8).map(|_| tokio::spawn(bench.submission_of(large_batch()))).collect();
    settle().await;
    assert_eq!(flood.iter().filter(|submission| submission.is_finished()).count(), 4);
    bench.commit().await;
    bench.submit("quiet").await;
    for entry in ["noisy", "quiet", "noisy"] {
        assert_eq!(bench.commit().await, [entry]);
    }
    bench.said();
    bench.fail(unknown()).await;
    assert_eq!((bench.said(), bench.proposals()), (["noisy:unknown"; 6].join(" "), 0));
}

/// Eve floods a shard while Ann chats on another. Returns the number of Eve's commands, of about half a step each, in each entry.
async fn flooded_entries(bench: &Bench, count: usize, commit_time: impl Fn(u32) -> Duration) -> Vec<usize> {
    let mut sizes = Vec::new();
    for _ in 0..count {
        bench.path.contention.lock().note_entry(&[confirm("chat")], Instant::now());
        let commands = bench.group.proposed.lock()[0].0.commands.len();
        tokio::time::advance(commit_time(commands as u32)).await;
        sizes.push(bench.commit().await.len());
    }
    sizes
}

async fn flooded_bench() -> Bench {
    let bench = Bench::new(|_| {});
    bench.submit("chat").await;
    let ids = vec![MessageId([1; 16]); 120];
    let half_step = HoldRef { room: "noisy".parse().unwrap(), life: None, from: "eve".parse().unwrap(), ids };
    for _ in 0..500 {
        tokio::spawn(bench.submission_of(Command::Confirm(half_step.clone())));
    }
    settle().await;
    bench.commit().await;
    bench
}

#[tokio::test(start_paused = true)]
async fn step_grows_with_slow_commits_but_not_with_its_own_size_and_shrinks_again() {
    let bench = flooded_bench().await;
    let slow = |commands| Duration::from_millis(20) + Duration::from_millis(1) * commands;
    let sizes = flooded_entries(&bench, 40, slow).await;
    assert_eq!(sizes, [[2; 16].as_slice(), &[10; 16], &[2], &[10; 7]].concat());
    let sizes = flooded_entries(&bench, 30, |commands| Duration::from_millis(1) * commands).await;
    assert_eq!(sizes, [[10; 9].as_slice(), &[2; 21]].concat());
}

#[tokio::test(start_paused = true)]
async fn step_stays_small_on_a_fast_disk_although_most_commits_are_late() {
    let bench = flooded_bench().await;
    for _ in 0..3 {
        assert_eq!(flooded_entries(&bench, 1, |_| Duration::from_millis(7)).await, [2]);
        assert_eq!(flooded_entries(&bench, 15, |_| Duration::from_millis(100)).await, [2; 15]);
    }
}

#[tokio::test(start_paused = true)]
async fn step_stays_small_while_applying_is_slow_but_not_after_one_late_run() {
    let bench = flooded_bench().await;
    let entries = async |count, apply_ms| {
        bench.path.contention.lock().note_run(Duration::from_millis(apply_ms), Instant::now() - REST_MAX);
        flooded_entries(&bench, count, |_| Duration::from_millis(40)).await
    };
    assert_eq!(entries(40, 6).await, [2; 40]);
    assert_eq!(entries(8, 1).await, [2; 8]);
    assert_eq!(entries(1, 30).await, [2]);
    assert_eq!(entries(3, 1).await, [2, 20, 20]);
}
