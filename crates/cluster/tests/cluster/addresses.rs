//! Where nodes are changes while the cluster exists: they find each other again, and say so where they do not.

use crate::common::*;
use roomkeeper_cluster::Node;

const SHARDS: u32 = 4;

/// The peer addresses of all nodes, as this one knows them.
fn peers(node: &Node) -> Vec<String> {
    node.map().nodes.into_iter().filter_map(|entry| entry.peer).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_all_come_back_at_other_addresses_find_each_other_by_one_seed() {
    let mut sites = three(SHARDS).await;
    let room = &rooms(1)[0];
    publish_for_sure(&[sites[0].node(), sites[1].node(), sites[2].node()], room, "before").await;
    for _ in 0..2 {
        for site in &mut sites {
            site.stop().await;
            site.move_to_another_port();
        }
        // The founder is started as ever, and so has no seed.
        let seed = sites[0].join();
        let [a, b, c] = &mut sites;
        let started =
            tokio::join!(a.try_start(bootstrap(SHARDS, 3)), b.try_start(seed.clone()), c.try_start(seed));
        assert!(matches!(started, (Ok(()), Ok(()), Ok(()))), "{started:?}");
        let nodes = [a.node(), b.node(), c.node()];
        until_ready(&nodes).await;
        until_owned(&nodes).await;
        publish_for_sure(&nodes, room, "after").await;
        let mut now: Vec<(u32, String)> =
            sites.iter().map(|site| (site.node().identity().node.0, site.address.to_string())).collect();
        now.sort_unstable();
        let now: Vec<String> = now.into_iter().map(|(_, address)| address).collect();
        for site in &sites {
            let known = || peers(site.node());
            until(|| if known() == now { Ok(()) } else { Err(format!("{:?}, not {now:?}", known())) }).await;
        }
    }
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_nobody_reaches_any_more_says_so_and_is_not_ready() {
    let mut sites = three(SHARDS).await;
    let seed = sites[1].join();
    for victim in [0, 2] {
        let (_unused, wrong) = nowhere();
        let site = &mut sites[victim];
        site.stop().await;
        site.move_to_another_port();
        site.advertised = Some(wrong.clone());
        site.start(seed.clone()).await;
        let says = |why: &str| why.contains(&wrong) && why.contains("right advertise.peer");
        until(|| match site.node().ready() {
            Err(why) if says(&why) => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
        let is_told = || site.node().events(0).iter().any(|it| says(&it.event.reason));
        until(|| if is_told() { Ok(()) } else { Err("no event".to_owned()) }).await;

        site.stop().await;
        site.advertised = None;
        site.start(seed.clone()).await;
        until_ready(&[sites[0].node(), sites[1].node(), sites[2].node()]).await;
    }
    stop_all(sites).await;
}
