//! Those who run a cluster, and what they can stop. The claims: **a revoked token is of no use at any node**, also after
//! restarts and at a node that was away meanwhile; **what operators did stands in a room** that they read and nobody but nodes writes;
//! and **each act asks for its role**, which a client certificate gives too.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::ports::Reserved;
use chaos_tests::probe::{Http, Socket, socket_url};
use chaos_tests::process::{Launch, Process};
use reqwest::Method;
use roomkeeper_auth::{Claims, Role, SigningKey};
use roomkeeper_tls::{Authority, Certificate, Issued, Roots};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const KEY: &str = "not a secret: a key of a test of administration";
const KEYS: [(&str, &str); 2] =
    [("ROOMKEEPER_AUTH_KEYS", "k HS256 env:ADMINISTRATION_KEY"), ("ADMINISTRATION_KEY", KEY)];
const LIMIT: Duration = Duration::from_secs(60);
const AUDIT: &str = "/v1/rooms/~cluster:audit/messages?route=proxy";

fn token(user: &str, role: Option<&str>) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let scopes = json!([{ "rooms": "*", "actions": ["publish", "subscribe", "history", "create"] }]);
    let claims = json!({ "sub": user, "exp": now + 600, "iat": now, "scopes": scopes, "cluster_role": role });
    let claims: Claims = serde_json::from_value(claims).unwrap();
    SigningKey::read(KEY).unwrap().sign(&"k".parse().unwrap(), &claims).unwrap()
}

fn http(cluster: &Cluster, k: usize, token: &str) -> Http {
    Http::new(cluster.url(k)).unwrap().with_text("authorization", &format!("Bearer {token}"))
}

/// The admin port of a node, for the admin `op`.
fn admin(cluster: &Cluster, k: usize) -> Http {
    let port = Http::new(format!("http://{}", cluster.addresses(k).admin)).unwrap();
    let port = port.with_text("authorization", &format!("Bearer {}", token("op", Some("admin"))));
    port.with("roomkeeper-admin", "1").with("content-type", "application/json")
}

/// Runs `roomkeeper` and expects that it succeeds.
async fn run(args: &[&str], token: &str) -> String {
    let mut command = tokio::process::Command::new(chaos_tests::binary::roomkeeper().unwrap());
    if !token.is_empty() {
        command.env("ROOMKEEPER_TOKEN", token);
    }
    let output = command.args(args).kill_on_drop(true).output().await.unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{args:?}: {said}");
    said
}

/// Sockets of both kinds at every node, joined to one room: at its owner and at those that relay.
async fn sockets(cluster: &Cluster, token: &str) -> Vec<Socket> {
    let mut sockets = Vec::new();
    for k in 0..cluster.size() {
        for path in ["/v1/ws", "/v1/rooms/chat/ws?route=proxy"] {
            let bearer = format!("Bearer {token}");
            let url = socket_url(&cluster.url(k), path);
            let mut socket = Socket::open(&url, &[("authorization", &bearer)]).await.unwrap();
            socket.ok("join", json!({ "room": "chat" })).await.unwrap();
            sockets.push(socket);
        }
    }
    sockets
}

async fn close_code(mut socket: Socket) -> Option<u16> {
    loop {
        if let Err(code) = socket.any().await {
            return code;
        }
    }
}

/// What `roomkeeper audit` says, once it has these words.
async fn audit_with(cluster: &Cluster, words: &str, token: &str) -> String {
    let begun = Instant::now();
    loop {
        let said = run(&["audit", "--url", &cluster.url(0)], token).await;
        if said.contains(words) {
            return said;
        }
        assert!(begun.elapsed() < LIMIT, "{said}");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoked_token_is_of_no_use_at_any_node_and_the_act_is_recorded() {
    let mut cluster = Cluster::start_with_settings(Setup::plain(3), &KEYS).await.unwrap();
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|user| token(user, None));
    let (viewer, operator) = (token("vic", Some("viewer")), token("olga", Some("operator")));
    let (stolen, mut others) = (sockets(&cluster, &ann).await, sockets(&cluster, &bob).await);

    let revoked = admin(&cluster, 1).post("/v1/revocations", &json!({ "subject": { "user": "ann" } })).await;
    let revoked = revoked.unwrap();
    assert_eq!((revoked.status, &revoked.body), (200, &json!({ "unconfirmed": [] })));
    for socket in stolen {
        let code = timeout(LIMIT, close_code(socket)).await.expect("the socket is closed");
        assert_eq!(code, Some(4500));
    }
    for socket in &mut others {
        socket.ok("rooms", json!({})).await.unwrap();
    }

    // Nodes write their records in the background, so those of two nodes have no order.
    audit_with(&cluster, "user ann", &viewer).await;

    // While a node is away.
    cluster.kill9(2).await.unwrap();
    let admins = cluster.addresses(0).admin.to_string();
    let said = run(&["token", "revoke", "--user", "bob", "--admin", &admins], &operator).await;
    assert!(said.contains("user bob: all tokens are refused") && said.contains("not confirmed by"), "{said}");
    let refused = admin(&cluster, 0).send(Method::DELETE, "/v1/nodes/9", "").await.unwrap();
    assert_eq!(refused.status, 409, "{}", refused.body);

    let said = audit_with(&cluster, "DELETE /v1/nodes/9", &viewer).await;
    let lines: Vec<&str> = said.lines().filter(|line| !line.ends_with("read: ~cluster:audit")).collect();
    assert_eq!(lines.len(), 3, "{said}");
    for (line, words) in lines.iter().zip([
        "op (admin) from 127.0.0.1: done: POST /v1/revocations: user ann",
        ": done: POST /v1/revocations: user bob",
        "op (admin) from 127.0.0.1: refused: DELETE /v1/nodes/9: n9 is",
    ]) {
        assert!(line.contains(words), "{said}");
    }
    let forged =
        json!({ "messages": [{ "id": roomkeeper_types::MessageId::generate().to_string(), "data": 1 }] });
    for writer in [&eve, &viewer, &token("root", Some("admin"))] {
        assert_eq!(http(&cluster, 0, writer).post(AUDIT, &forged).await.unwrap().code(), "forbidden");
    }
    assert_eq!(http(&cluster, 0, &eve).get(AUDIT).await.unwrap().code(), "forbidden");

    // A node that was away hears of it before it serves anybody.
    cluster.start_node(2).await.unwrap();
    assert_eq!(http(&cluster, 2, &bob).get("/v1/cluster").await.unwrap().status, 401);
    cluster.kill9_at_once(&[0, 1, 2]).await.unwrap();
    cluster.start_all().await.unwrap();
    for k in 0..3 {
        for (token, status) in [(&ann, 401), (&bob, 401), (&eve, 200)] {
            assert_eq!(http(&cluster, k, token).get("/v1/cluster").await.unwrap().status, status);
        }
    }
    let records = http(&cluster, 2, &viewer).get(AUDIT).await.unwrap();
    let acts =
        records.body["items"].as_array().unwrap().iter().filter(|item| item["data"]["act"].is_object());
    assert_eq!(acts.count(), 3, "{}", records.body);
    run(&["token", "unrevoke", "--user", "ann", "--admin", &admins], &operator).await;
    assert_eq!(http(&cluster, 0, &ann).get("/v1/cluster").await.unwrap().status, 200);
}

fn write(folder: &Path, name: &str, issued: &Issued) -> Certificate {
    let [certificate, key] = ["crt", "key"].map(|end| folder.join(format!("{name}.{end}")));
    std::fs::write(&certificate, &issued.certificate).unwrap();
    std::fs::write(&key, &issued.key).unwrap();
    Certificate::read(&certificate, &key).unwrap()
}

/// What each path of the admin port asks for.
fn acts() -> Vec<(Method, &'static str, Value, Role)> {
    let reads = [
        "/v1/cluster",
        "/v1/events",
        "/v1/cluster/events",
        "/v1/cluster/logs",
        "/v1/cluster/place?room=lobby",
        "/v1/apps",
        "/v1/files",
        "/v1/recovery",
        "/v1/revocations",
    ];
    let nobody = json!({ "user": "nobody" });
    let restricted = [
        (Method::GET, "/v1/cluster/largest-rooms", Value::Null, Role::Operator),
        (Method::POST, "/v1/nodes/9/drain", Value::Null, Role::Operator),
        (Method::POST, "/v1/nodes/9/undrain", Value::Null, Role::Operator),
        (Method::POST, "/v1/session-key", Value::Null, Role::Operator),
        (Method::PUT, "/v1/apps/none", json!({ "entry": "none.ts", "files": {} }), Role::Operator),
        (Method::POST, "/v1/apps/none/rollback", Value::Null, Role::Operator),
        (Method::POST, "/v1/apps/none/reserve", Value::Null, Role::Operator),
        (Method::DELETE, "/v1/apps/none", Value::Null, Role::Operator),
        (Method::POST, "/v1/revocations", json!({ "subject": nobody }), Role::Operator),
        (Method::DELETE, "/v1/revocations", nobody, Role::Operator),
        (Method::DELETE, "/v1/nodes/9", Value::Null, Role::Admin),
        (Method::POST, "/v1/recovery", json!([]), Role::Admin),
        (Method::POST, "/v1/session-key?end_sessions=true", Value::Null, Role::Admin),
        (Method::POST, "/v1/upgrade", Value::Null, Role::Admin),
        (Method::DELETE, "/v1/services/none", Value::Null, Role::Admin),
        (Method::DELETE, "/v1/checks/none", Value::Null, Role::Admin),
        (Method::PUT, "/v1/files/adopted/none", Value::Null, Role::Admin),
        (Method::DELETE, "/v1/files/adopted/none", Value::Null, Role::Admin),
        (Method::PUT, "/v1/token-keys/main-2", Value::Null, Role::Admin),
        (Method::DELETE, "/v1/token-keys/none", Value::Null, Role::Admin),
        (Method::DELETE, "/v1/webhooks/none", Value::Null, Role::Admin),
        (Method::PUT, "/v1/proof-key", Value::Null, Role::Admin),
        (Method::POST, "/v1/proof-key", Value::Null, Role::Admin),
    ];
    reads.map(|path| (Method::GET, path, Value::Null, Role::Viewer)).into_iter().chain(restricted).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_lets_an_operator_do_what_its_role_allows_until_it_is_revoked() {
    let folder = tempfile::tempdir().unwrap();
    let in_a_day = SystemTime::now() + Duration::from_secs(24 * 3600);
    let (authority, own) = Authority::found("operators", in_a_day).unwrap();
    let [ca, log] = ["ca.crt", "log"].map(|name| folder.path().join(name));
    std::fs::write(&ca, own.certificate).unwrap();
    write(folder.path(), "node", &authority.issue(&["127.0.0.1".to_owned()], in_a_day).unwrap());
    let roots = Roots::read(&ca).unwrap();

    let addresses = Reserved::new().unwrap().addresses;
    let (client, port) = (addresses.client, addresses.admin.port());
    let path = |name: &str| folder.path().join(name).display().to_string();
    let args = [
        "serve".to_owned(),
        "--until-stdin-closes".to_owned(),
        "--bootstrap".to_owned(),
        format!("--data-dir={}", path("data")),
        format!("--listen={client}"),
        format!("--listen-peer={}", addresses.peer),
        format!("--listen-admin=0.0.0.0:{port}"),
    ];
    let files = [
        ("ROOMKEEPER_TLS_CA", path("ca.crt")),
        ("ROOMKEEPER_TLS_OPERATORS", path("ca.crt")),
        ("ROOMKEEPER_TLS_CERTIFICATE", path("node.crt")),
        ("ROOMKEEPER_TLS_KEY", path("node.key")),
    ];
    let env = KEYS.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter();
    let env = env.chain(files.map(|(name, value)| (name.to_owned(), value))).collect();
    let mut node = Process::start(&Launch { env, ..Launch::of(&args) }, &log).unwrap();
    let (ready, begun) = (Http::new(format!("http://{client}")).unwrap(), Instant::now());
    while !ready.get("/readyz").await.is_ok_and(|answer| answer.status == 200) {
        assert!(
            begun.elapsed() < LIMIT && node.ended().unwrap().is_none(),
            "{}",
            std::fs::read_to_string(&log).unwrap()
        );
        sleep(Duration::from_millis(50)).await;
    }

    let url = format!("https://127.0.0.1:{port}");
    let showing = |own: Option<&Certificate>| {
        let http = Http::showing(&url, &roots, own).unwrap();
        http.with("roomkeeper-admin", "1").with("content-type", "application/json")
    };
    let ask = async |http: &Http, (method, path, body, _): &(Method, &str, Value, Role)| {
        http.send(method.clone(), path, body.to_string()).await.unwrap().status
    };
    for role in Role::ALL {
        let issued = authority.issue_to(&format!("{role}-ann"), role.name(), in_a_day).unwrap();
        let http = showing(Some(&write(folder.path(), role.name(), &issued)));
        for act in acts() {
            let status = ask(&http, &act).await;
            assert_eq!(status == 403, role < act.3, "{role}: {act:?}: {status}");
            assert_ne!(status, 401, "{role}: {act:?}");
        }
    }
    for act in acts() {
        assert_eq!(ask(&showing(None), &act).await, 401, "{act:?}");
    }

    let [own, ca] = ["operator.crt", "ca.crt"].map(path);
    let list = ["token", "revocations", "--admin", &url, "--cert", &own, "--ca", &ca];
    run(&list, "").await;
    let admin =
        Certificate::read(&folder.path().join("admin.crt"), &folder.path().join("admin.key")).unwrap();
    let revocation = json!({ "subject": { "user": "operator-ann" } });
    assert_eq!(showing(Some(&admin)).post("/v1/revocations", &revocation).await.unwrap().status, 200);
    let revoked = Certificate::read(Path::new(&own), &folder.path().join("operator.key")).unwrap();
    let refused = showing(Some(&revoked)).get("/v1/events").await.unwrap();
    assert!(refused.status == 401 && refused.body.to_string().contains("was revoked"), "{refused:?}");
}
