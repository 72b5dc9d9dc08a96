//! The claim: **one address in front of the cluster is enough**, also under a path. A real nginx runs with the configuration of
//! `deploy/nginx`. The nodes know each other by a secret, and advertise a URL at which nobody listens.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use chaos_tests::binary;
use chaos_tests::cluster::{Cluster, READY_LIMIT, SHARDS, Setup};
use chaos_tests::ports::Reserved;
use chaos_tests::probe::{Http, Socket, socket_url};
use chaos_tests::scratch::Scratch;
use roomkeeper_auth::{Claims, SigningKey};
use roomkeeper_types::MessageId;
use serde_json::{Value, json};

use crate::balancers::{self, Process};

const KEY: &str = "not a secret: a key of a test behind a balancer";

fn token() -> String {
    let exp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 3_600;
    let scopes = json!([{ "rooms": "*", "actions": ["publish", "create", "subscribe", "history"] }]);
    let claims =
        json!({ "sub": "auth0|ann@example.com", "exp": exp, "scopes": scopes, "cluster_role": "admin" });
    let claims: Claims = serde_json::from_value(claims).unwrap();
    SigningKey::read(KEY).unwrap().sign(&"k".parse().unwrap(), &claims).unwrap()
}

/// Starts nginx with the documented configuration, at these addresses and without TLS.
fn start_nginx(cluster: &Cluster, listen: &str, folder: &Scratch) -> Process {
    let shipped = fs::read_to_string("../deploy/nginx/roomkeeper.conf").unwrap();
    let lines: Vec<_> = shipped.lines().filter(|line| !line.contains("ssl_")).collect();
    let mut config = lines.join("\n").replace("443 ssl http2", listen).replace("https://", "http://");
    for k in 0..cluster.size() {
        config = config.replace(&format!("10.0.0.{}:7700", k + 1), &cluster.addresses(k).client.to_string());
        config = config.replace(&format!("10.0.0.{}:7702", k + 1), &cluster.addresses(k).admin.to_string());
    }
    balancers::start_nginx(&config, folder.path())
}

async fn until(what: &str, mut is_done: impl AsyncFnMut() -> Result<(), String>) {
    let begun = Instant::now();
    while let Err(why) = is_done().await {
        assert!(begun.elapsed() < READY_LIMIT, "{what}: {why}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_address_under_a_path_is_enough() {
    let (reserved, folder) = (Reserved::new().unwrap(), Scratch::new().unwrap());
    let (listen, nowhere) = (reserved.addresses.client.to_string(), "http://127.0.0.1:1");
    let settings = [
        ("ROOMKEEPER_AUTH_KEYS", "k HS256 env:ACCESS_KEY"),
        ("ACCESS_KEY", KEY),
        ("ROOMKEEPER_ADVERTISE_CLIENT", nowhere),
        ("ROOMKEEPER_ADVERTISE_ADMIN", &nowhere["http://".len()..]),
        ("ROOMKEEPER_ADVERTISE_CHECK_CLIENT", "false"),
    ];
    let mut cluster = Cluster::not_started(Setup::plain(3)).unwrap();
    cluster.change_settings(&settings, true);
    (0..3).for_each(|k| cluster.start_unready(k).unwrap());
    drop(reserved);
    let _nginx = start_nginx(&cluster, &listen, &folder);
    let (url, token) = (format!("http://{listen}/rk"), token());
    let run = |args: &[&str]| {
        let mut command = Command::new(binary::roomkeeper().unwrap());
        let output =
            command.args(args).args(["--url", &url]).env("ROOMKEEPER_TOKEN", &token).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(said) } else { Err(said) }
    };
    until("status calls the cluster healthy", async || run(&["status"]).map(drop)).await;

    // Rooms on all nodes, whichever node the balancer picks. The last one is private.
    let bearer = format!("Bearer {token}");
    let http = Http::new(&url).unwrap().with_text("authorization", &bearer);
    let mut socket = Socket::open(&socket_url(&url, "/v1/ws"), &[("authorization", &bearer)]).await.unwrap();
    for room in (0..SHARDS).map(|n| format!("room{n}")).chain(["~auth0|ann@example.com:notes".to_owned()]) {
        let message = json!({ "messages": [{ "id": MessageId::generate().to_string(), "data": "by HTTP" }] });
        until("a publish is acked", async || {
            let answer = http.post(&format!("/v1/rooms/{room}/messages"), &message).await.unwrap();
            if answer.status == 200 { Ok(()) } else { Err(format!("{room}: {answer:?}")) }
        })
        .await;
        socket.ok("join", json!({ "room": room, "from": "beginning" })).await.unwrap();
        run(&["room", "publish", &room, "by the command line"]).unwrap();
        let data: Vec<Value> =
            socket.messages(&room, 2).await.unwrap().iter().map(|it| it["data"].clone()).collect();
        assert_eq!(data, ["by HTTP", "by the command line"], "{room}");
    }
    assert!(run(&["room", "list"]).unwrap().contains("~auth0|ann@example.com:notes"));
    until("each node shows its copy", async || {
        let shown: Value = serde_json::from_str(&run(&["room", "show", "room0", "--json"])?).unwrap();
        if shown["copies"].as_array().unwrap().len() == 3 { Ok(()) } else { Err(shown.to_string()) }
    })
    .await;
    assert!(run(&["upgrade", "status"]).unwrap().contains("n3"), "the admin ports are reached");

    http.get("/v1/rooms/room0/files/unknown?ticket=secret").await.unwrap();
    until("a link is logged without its ticket", async || {
        let log = fs::read_to_string(folder.path().join("roomkeeper.log")).unwrap();
        if log.contains("/rk/v1/rooms/room0/files/unknown") && !log.contains("secret") {
            Ok(())
        } else {
            Err(log)
        }
    })
    .await;

    cluster.stop(2).await.unwrap();
    until("status tells the stopped node from the others", async || match run(&["status"]) {
        Err(said) if said.contains("degraded: 2 of 3 nodes ready") && !said.contains("recover") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}
