//! Records are set at any node, and reach nodes that restart or join later.

use bytes::Bytes;
use roomkeeper_cluster::RecordTable::{Erasures, Webhooks};

use crate::common::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn record_set_at_any_node_reaches_all_of_them() {
    let [mut a, b, c] = three(2).await;
    let mut value = None;
    for (site, next) in [(&a, "1"), (&b, "2"), (&c, "3")] {
        let next = Some(Bytes::from(next));
        assert_eq!(site.node().set_record(Webhooks, "crm".into(), value, next.clone()).await, Ok(true));
        value = next;
    }
    assert_eq!(b.node().set_record(Webhooks, "crm".into(), None, Some("4".into())).await, Ok(false));

    let mut erasures = b.node().watch_records(&[Erasures]);
    assert!(erasures.take_change().unwrap().is_empty());
    a.stop().await;
    let former = value.replace("5".into());
    assert_eq!(b.node().set_record(Webhooks, "crm".into(), former, value.clone()).await, Ok(true));
    assert_eq!(erasures.take_change(), None);
    a.start(b.join()).await;
    a.node().wait_for_records().await;
    assert_eq!(a.node().records().borrow().get(&(Webhooks, "crm".into())), value.as_ref());
    let mut later = Site::new().await;
    later.start(b.join()).await;
    for site in [&a, &b, &c, &later] {
        until(|| match site.node().records().borrow().get(&(Webhooks, "crm".into())) {
            found if found == value.as_ref() => Ok(()),
            found => Err(format!("{found:?}")),
        })
        .await;
    }

    c.node().serve_progress(Erasures, || Bytes::from("done"));
    // The new node has the leader's records before its own copy of meta lists any node.
    until_async(async || {
        let answers = later.node().progress_of_all(Erasures).await;
        let served: Vec<_> =
            answers.iter().filter_map(|(node, answer)| Some((*node, answer.clone().ok()?))).collect();
        if served == [(c.node().identity().node, Bytes::from("done"))] {
            Ok(())
        } else {
            Err(format!("{answers:?}"))
        }
    })
    .await;
    later.stop().await;
    stop_all([a, b, c]).await;
}
