//! The claim: **with the configurations in `deploy/`, every publish is acked while one machine is dead and another is frozen.**
//!
//! One node is real, and set up by `init`. The other two are sockets that never accept. The kernel completes connections to the
//! frozen one, and drops the packets for the dead one, whose backlog is full.

use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use chaos_tests::binary;
use chaos_tests::cluster::{READY_LIMIT, Timers};
use chaos_tests::probe::Http;
use chaos_tests::scratch::Scratch;
use roomkeeper_tls::Roots;
use roomkeeper_types::MessageId;
use serde_json::json;
use tokio::net::TcpSocket;
use tokio::time::{sleep, timeout};

/// Half of the minute for which a balancer without these settings waits.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// Ends a process when it is dropped.
pub(crate) struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn program(name: &str) -> Command {
    Command::new(output(Command::new("../tools/balancer.sh").arg(name)))
}

/// Starts nginx with this content of its `http` block.
pub(crate) fn start_nginx(http: &str, folder: &Path) -> Process {
    let http = http.replace("/var/log/nginx/", "");
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|it| format!("{it}_temp_path {it};"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; {}\n{http}\n}}",
        temporary.concat()
    );
    fs::write(folder.join("nginx.conf"), config).unwrap();
    Process(
        program("nginx").arg("-p").arg(folder).args(["-e", "stderr", "-c", "nginx.conf"]).spawn().unwrap(),
    )
}

fn start_haproxy(config: &str, folder: &Path) -> Process {
    let path = folder.join("haproxy.cfg");
    fs::write(&path, config).unwrap();
    Process(program("haproxy").args(["-db", "-f"]).arg(path).spawn().unwrap())
}

async fn until_answered(http: &Http, path: &str) {
    let begun = Instant::now();
    while !http.get(path).await.is_ok_and(|answer| answer.status == 200) {
        assert!(begun.elapsed() < READY_LIMIT, "{path} does not answer");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn publishes_pass(file: &str, start: fn(&str, &Path) -> Process) {
    let scratch = Scratch::new().unwrap();
    let folder = scratch.path();
    let [a, b] = rand::random::<[u8; 2]>();
    let host = format!("127.{}.{b}.1", a.max(1));
    let roomkeeper = |args: &str| {
        let mut command = Command::new(binary::roomkeeper().unwrap().canonicalize().unwrap());
        command.args(args.split(' ')).current_dir(folder).env_clear().env("HOME", folder);
        command.envs(Timers::Relaxed.settings()).env("ROOMKEEPER_DISK_BALLAST", "0");
        command
    };
    output(&mut roomkeeper(&format!("init {host} --dir etc --nodes 1 --alias chat.example.com --no-start")));
    let _node = Process(roomkeeper("serve --config etc/roomkeeper.toml").spawn().unwrap());
    let claims = "--sub a/b --rooms * --actions all --role viewer";
    let token = output(&mut roomkeeper(&format!("token create --key etc/token.key --kid main {claims}")));
    let roots = Roots::read(&folder.join("etc/ca.crt")).unwrap();
    let client = |url: String| {
        Http::trusting(url, &roots).unwrap().with_text("authorization", &format!("Bearer {token}"))
    };
    until_answered(&client(format!("https://{host}:7700")), "/readyz").await;

    let frozen = TcpListener::bind((host.as_str(), 0)).unwrap();
    let dead = TcpSocket::new_v4().unwrap();
    dead.bind(SocketAddr::new(host.parse().unwrap(), 0)).unwrap();
    let dead = dead.listen(0).unwrap();
    let _backlog = TcpStream::connect(dead.local_addr().unwrap()).unwrap();
    let pem = ["crt", "key"]
        .map(|kind| fs::read_to_string(folder.join(format!("etc/certificates/node.{kind}"))).unwrap());
    fs::write(folder.join("etc/certificates/node.pem"), pem.concat()).unwrap();
    let mut config = fs::read_to_string(Path::new("../deploy").join(file))
        .unwrap()
        .replace("listen 443", &format!("listen {host}:7443"))
        .replace("bind :443", &format!("bind {host}:7443"))
        .replace("/etc/roomkeeper", &format!("{}/etc", folder.display()))
        .replace("/etc/ssl/chat.example.com", &format!("{}/etc/certificates/node", folder.display()));
    for port in [7700, 7702] {
        config = config
            .replace(&format!("10.0.0.1:{port}"), &dead.local_addr().unwrap().to_string())
            .replace(&format!("10.0.0.2:{port}"), &frozen.local_addr().unwrap().to_string())
            .replace(&format!("10.0.0.3:{port}"), &format!("{host}:{port}"));
    }
    assert!(!config.contains(" 10.0.0."), "{config}");
    let _balancer = start(&config, folder);
    // A bare connection reaches no node, so the first publish is the first request to meet the two machines.
    let begun = Instant::now();
    while TcpStream::connect((host.as_str(), 7443)).is_err() {
        assert!(begun.elapsed() < READY_LIMIT, "the balancer does not listen");
        sleep(Duration::from_millis(50)).await;
    }

    let http = client(format!("https://{host}:7443/rk"));
    // A balancer that decodes paths turns this user's own room into an unknown route.
    let path = "/v1/rooms/~a%2Fb:notes/messages";
    for number in 0..6 {
        let body = json!({ "messages": [{ "id": MessageId::generate().to_string(), "data": number }] });
        let answer = timeout(ANSWER_LIMIT, http.post(path, &body)).await.unwrap().unwrap();
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    until_answered(&http, "/admin/v1/token-keys").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nginx_avoids_a_dead_and_a_frozen_machine() {
    publishes_pass("nginx/roomkeeper.conf", start_nginx).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn haproxy_avoids_a_dead_and_a_frozen_machine() {
    publishes_pass("haproxy/haproxy.cfg", start_haproxy).await;
}
