//! The program as the worker of a node: with its own allocator, and within the limits that a worker sets itself.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use futures::future::BoxFuture;
use roomkeeper_sandbox::{Event, Options, Outcome, Page, Program, Publish, Range, Rows, Run, Runner};
use roomkeeper_types::{Access, AppCode, AppLimits, AppVersion, MessageId, Offset, Timestamp, Via};

const APP: &str = "
    import { app } from 'roomkeeper:app';
    export default app({
      on: {
        greet: () => 'hello',
        eat() { const all = []; for (;;) all.push('x'.repeat(2 ** 20) + all.length); },
      },
    });";

struct Nothing;

impl Rows for Nothing {
    fn read(&self, _: Range) -> BoxFuture<'_, Option<Page>> {
        Box::pin(async { Some(Page::default()) })
    }
}

#[tokio::test]
async fn program_runs_apps_also_after_one_took_all_memory_that_it_may_have() {
    let program = Program::Process(env!("CARGO_BIN_EXE_roomkeeper").into(), vec!["app-worker".into()]);
    let workers = std::num::NonZeroUsize::MIN;
    let options =
        Options { program, workers, limits: AppLimits::default(), is_fresh: false, log: Arc::new(|_| {}) };
    let runner = Runner::start(options);
    let code = AppCode { entry: "a.ts".into(), files: [("a.ts".into(), APP.into())].into() };
    runner.load("a".parse().unwrap(), AppVersion(1), code).await.unwrap().unwrap();
    for (number, (kind, is_fine)) in
        (1..).zip([("greet", true), ("eat", false), ("eat", false), ("greet", true)])
    {
        let event = Event::new(MessageId([number; 16]), format!(r#"{{"type":"{kind}"}}"#).into());
        let run = Run {
            generation: 0,
            app: "a".parse().unwrap(),
            room: format!("a:{number}").parse().unwrap(),
            access: Access::Token,
            next: Offset::FIRST,
            is_settled: true,
            ran_last: None,
            now: Timestamp(1),
            publishes: vec![Publish {
                from: "ann".parse().unwrap(),
                via: Via::Client,
                can_manage: false,
                events: vec![event],
            }],
        };
        let outcomes = runner.run(run, Arc::new(Nothing)).await.unwrap();
        assert_eq!(matches!(outcomes[0], Outcome::Accepted(_)), is_fine, "{kind}: {outcomes:?}");
        assert_eq!(matches!(outcomes[0], Outcome::Refused(_)), !is_fine, "{kind}: {outcomes:?}");
    }
}
