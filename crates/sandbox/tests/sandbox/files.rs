//! What a handler sees of a message's files.

use roomkeeper_sandbox::{Outcome, Program};
use roomkeeper_types::Via;
use serde_json::{Value, json};

use crate::world::World;

const ALBUM: &str = "
    import { app } from 'roomkeeper:app';
    export default app({ on: { add: (_, { files }) => files ?? 'none' } });";

#[tokio::test]
async fn handler_gets_the_descriptions_if_there_are_any() {
    let mut world = World::new(Program::Thread);
    world.load("album", 1, ALBUM).await.unwrap();
    let id = "00000000-0000-7000-8000-0000000000a1";
    let files = json!([{ "id": id, "name": "a.png", "type": "image/png", "size": 5, "width": 4 }]);
    let mut publish =
        world.publishes("ann", Via::Client, &[json!({ "type": "add" }), json!({ "type": "add" })]);
    publish.events[0].files = serde_json::from_str(&files.to_string()).unwrap();
    let run = world.run_of("album:a", vec![publish]);
    let rows = world.room("album:a");
    let outcomes = world.runner.run(run, rows).await.unwrap();
    let [Outcome::Accepted(accepted)] = &outcomes[..] else { panic!("{outcomes:?}") };
    let answers =
        accepted.events.iter().map(|event| serde_json::from_slice(event.answer.as_ref().unwrap()).unwrap());
    assert_eq!(answers.collect::<Vec<Value>>(), [files, json!("none")]);
}
