//! Three regions: every packet between nodes is delayed, and some are lost.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use super::Step;
use crate::machine::Machine;
use crate::nemesis::{Deploy, Target};
use crate::net::Distance;

const REGIONS: Distance =
    Distance { round_trip: Duration::from_millis(150), jitter: Duration::from_millis(15), loss: 0.01 };
/// Load between the regions before a node is killed.
const UNDISTURBED: Duration = Duration::from_secs(10);

pub(super) fn steps(rng: &mut StdRng, _: &Machine) -> Vec<Step> {
    let seed = rng.random();
    let separate = Step::act("distance", move |field| {
        Box::pin(async move {
            field.cluster.net_mut().set_distance(REGIONS, seed)?;
            Ok(format!("{REGIONS:?}"))
        })
    });
    vec![
        Step { hold: UNDISTURBED, ..separate },
        // The node stays down until every room has acks from the other two regions.
        Step::act("kill", |field| {
            Box::pin(async move {
                let owner = Target::Owner.pick(field).await?;
                field.cluster.kill9_at_once(&owner).await?;
                field.recorder.count("kills", 1);
                Ok(format!("of owner {owner:?}"))
            })
        }),
        // Needs meta.
        Step::new(Deploy(2), Duration::ZERO),
        Step::act("restart", |field| {
            Box::pin(async move {
                field.restart().await?;
                field.cluster.wait_whole().await?;
                Ok(String::new())
            })
        }),
        Step::act("end_of_distance", |field| {
            Box::pin(async move {
                let (delayed, lost) = field.cluster.net_mut().end_distance()?;
                field.recorder.count("packets_delayed", delayed);
                field.recorder.count("packets_dropped", lost);
                Ok(format!("{delayed} packets delayed, {lost} lost"))
            })
        }),
    ]
}
