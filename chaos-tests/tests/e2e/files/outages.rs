//! The claims: **whichever outside dependency fails, `doctor` names that one and no other; and a follower's disk
//! stops uploads, after a warning.** The machine's own load may add other findings.

use std::fs;
use std::time::Duration;

use chaos_tests::admission::of_trusting_node;
use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::disk::DiskKind;
use chaos_tests::probe::Http;
use chaos_tests::scratch::Scratch;
use roomkeeper_types::MessageId;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::File;
use super::seaweed::Seaweed;
use crate::erasure::run;

const LIMIT: Duration = Duration::from_secs(120);

/// How `doctor` names each dependency.
const S3: &str = "the storage of files";
const CHECK: &str = "The check safety has been failing";
const WEBHOOK: &str = "The webhook search has been failing";
const PROVIDER: &str = "The identity provider http://127.0.0.1";
const BACKUPS: &str = "The last attempt of n1 failed";
const DISK: &str = "its disk is full";

/// A check's service, a webhook's receiver or an identity provider. One answer suits them all.
struct Backend {
    url: String,
    status: watch::Sender<u16>,
}

impl Backend {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let key = json!({ "kid": "1", "kty": "OKP", "crv": "Ed25519", "x": "X6fp0mdF1sHDK3ESg-AwHpF4zzEZVHsItM5tuFk61Rc" });
        let body = json!({ "results": [{ "ok": true }], "issuer": url, "jwks_uri": url, "keys": [key] });
        let (status, current) = watch::channel(200);
        tokio::spawn(async move {
            loop {
                let (socket, _) = listener.accept().await.unwrap();
                tokio::spawn(respond(socket, *current.borrow(), body.to_string()));
            }
        });
        Self { url, status }
    }
}

async fn respond(socket: TcpStream, status: u16, body: String) -> std::io::Result<()> {
    let mut socket = BufReader::new(socket);
    let mut length = 0;
    let mut line = String::new();
    while socket.read_line(&mut line).await? > "\r\n".len() {
        if let Some(number) = line.strip_prefix("content-length: ") {
            length = number.trim().parse().unwrap();
        }
        line.clear();
    }
    socket.read_exact(&mut vec![0; length]).await?;
    let response =
        format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    socket.write_all(response.as_bytes()).await
}

async fn publish(cluster: &Cluster, room: &str) -> bool {
    let body = json!({ "messages": [{ "id": MessageId::generate(), "data": 1 }] });
    let path = format!("/v1/rooms/{room}/messages?user=ann&route=proxy");
    Http::new(cluster.url(0)).unwrap().post(&path, &body).await.unwrap().status == 200
}

/// Repeats `traffic` until the output of `doctor` passes.
async fn until_doctor<T>(cluster: &Cluster, traffic: impl AsyncFn() -> T, passes: impl Fn(&str) -> bool) {
    let begun = Instant::now();
    loop {
        traffic().await;
        let (_, said) = cluster.roomkeeper(&["doctor"]).await.unwrap();
        if passes(&said) {
            return println!("{said}\n");
        }
        assert!(begun.elapsed() < LIMIT, "{said}");
        sleep(Duration::from_millis(500)).await;
    }
}

/// Waits until the problems name exactly these dependencies, while a client uses the cluster.
async fn until_named(cluster: &Cluster, file: &File, expected: &[&str]) {
    let traffic = async || tokio::join!(file.download(cluster, 0, None), publish(cluster, "watched"));
    let passes = |said: &str| {
        let is_named =
            |words: &&str| said.lines().any(|line| line.starts_with("PROBLEM") && line.contains(words));
        let named: Vec<&str> =
            [S3, CHECK, WEBHOOK, PROVIDER, BACKUPS, DISK].into_iter().filter(is_named).collect();
        said.contains("DISK TEST") && named == expected
    };
    println!("expecting {expected:?}");
    until_doctor(cluster, traffic, passes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_names_each_broken_dependency_and_no_other() {
    let seaweed = Seaweed::start().await;
    let check = Backend::start().await;
    let webhook = Backend::start().await;
    let provider = Backend::start().await;
    let scratch = Scratch::new().unwrap();
    let volume = scratch.path().join("volume");
    let backups = volume.join("backups");
    fs::create_dir_all(&backups).unwrap();
    let providers = format!(
        r#"[{{ name = "corp", url = "{}", client_id = "chat", rules = [{{ rooms = "*", actions = "all" }}] }}]"#,
        provider.url
    );
    let tokens = of_trusting_node();
    let mut settings = seaweed.settings().to_vec();
    settings.extend(tokens.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    // The sweep must not be what reveals an outage of S3.
    settings.retain(|(name, _)| {
        !["ROOMKEEPER_FILES_SWEEP_EVERY", "ROOMKEEPER_FILES_KEEP_REMOVED"].contains(name)
    });
    settings.extend([
        ("ROOMKEEPER_AUTH_PROVIDERS", providers.as_str()),
        ("ROOMKEEPER_BACKUP_PLACE", backups.to_str().unwrap()),
        ("ROOMKEEPER_BACKUP_EVERY", "5s"),
    ]);
    let mut cluster = Cluster::start_with_settings(Setup::plain(1), &settings).await.unwrap();
    run(&cluster, &["service", "add", "moderate", "--to", &check.url]).await;
    run(&cluster, &["check", "add", "safety", "--rooms", "watched", "--service", "moderate"]).await;
    run(&cluster, &["webhook", "add", "search", "--rooms", "watched", "--url", &webhook.url]).await;
    let file = File::send(&cluster, "chat", "notes.txt", vec![7; 1_000]).await;
    until_named(&cluster, &file, &[]).await;

    seaweed.set_reachable(false);
    until_named(&cluster, &file, &[S3]).await;
    assert_eq!(file.download(&cluster, 0, None).await.0, 503);
    let (code, said) = cluster.roomkeeper(&["status"]).await.unwrap();
    assert!(code == 1 && said.contains("`download` requests are failing") && said.contains(S3), "{said}");
    seaweed.set_reachable(true);

    check.status.send_replace(500);
    until_named(&cluster, &file, &[CHECK]).await;
    check.status.send_replace(200);

    webhook.status.send_replace(500);
    until_named(&cluster, &file, &[WEBHOOK]).await;
    webhook.status.send_replace(200);

    let away = scratch.path().join("away");
    fs::rename(&volume, &away).unwrap();
    // A running backup may create the folder again.
    while fs::write(&volume, "no folder").is_err() {
        fs::remove_dir_all(&volume).ok();
    }
    until_named(&cluster, &file, &[BACKUPS]).await;
    cluster.stop(0).await.unwrap();
    fs::remove_file(&volume).unwrap();
    fs::rename(&away, &volume).unwrap();

    // A node fetches the keys when it starts, and then only every five minutes.
    provider.status.send_replace(500);
    cluster.start_node(0).await.unwrap();
    until_named(&cluster, &file, &[PROVIDER]).await;
    provider.status.send_replace(200);

    settings.push(("ROOMKEEPER_DISK_RESERVE", "1000TiB"));
    cluster.change_settings(&settings, true);
    cluster.stop(0).await.unwrap();
    cluster.start_node(0).await.unwrap();
    until_named(&cluster, &file, &[DISK]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn disk_of_a_follower_is_named_and_then_stops_uploads_but_no_text() {
    let setup = Setup { disk: DiskKind::Image { mib: 1_024 }, ..Setup::plain(3) };
    let cluster = Cluster::start_with(setup).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    let follower = cluster.other_than_owner_of(&"chat".parse().unwrap()).await.unwrap();
    let node = cluster.node_id(follower).await.unwrap();
    let image = cluster.disk(follower).image().unwrap();
    let leave_free = |mib: u64| {
        let bytes = (image.free().unwrap() - (mib << 20)).to_string();
        let path = image.mount_point().join(mib.to_string());
        assert!(
            std::process::Command::new("fallocate")
                .args(["-l", &bytes])
                .arg(path)
                .status()
                .unwrap()
                .success()
        );
    };
    let file = File::create(&cluster, 0, "chat", vec![7; 1_000]).await;
    let append = async || {
        let position = file.durable_bytes(&cluster, 0).await;
        file.append(&cluster, 0, position..position + 1).await.status
    };

    leave_free(260);
    let warning = format!("Note: {node}'s disk will soon be too full for uploads");
    until_doctor(&cluster, async || assert_eq!(append().await, 204), |said| said.contains(&warning)).await;
    leave_free(170);
    let refusal = format!("the disk of {node} is nearly full");
    until_doctor(&cluster, append, |said| said.contains(&refusal)).await;
    assert!(publish(&cluster, "chat").await);
}
