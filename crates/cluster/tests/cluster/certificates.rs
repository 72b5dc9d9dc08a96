//! Nodes that know each other by certificate. The claims: **only those with a valid certificate of the nodes' authority are taken for nodes**,
//! **a removed node's certificate opens nothing, open connections included**, **an invitation gets one machine a certificate**, and **nodes
//! renew theirs by themselves**.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use roomkeeper_cluster::{
    Description, EnrolError, Invitation, JoinLine, Operation, StartError, accept_invitation,
};
use roomkeeper_consensus::{PeerError, ask_address};
use roomkeeper_net::Credentials;
use roomkeeper_tls::{Authority, Issued, NodeCertificate, NodeFiles, Protocol, Stream};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::common::*;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// "Which cluster, which node?", and "you were removed", as nodes write it: a version and the number of a message.
const WHO_ARE_YOU: &[u8] = &[1, 0];
const REMOVED: &[u8] = &[1, 10];

/// An authority of nodes, and a folder for what it issues.
struct Issuer {
    folder: TempDir,
    authority: Authority,
}

impl Issuer {
    fn open() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (authority, own) = Authority::found("nodes", SystemTime::now() + 30 * DAY).unwrap();
        std::fs::write(folder.path().join("ca.crt"), own.certificate).unwrap();
        std::fs::write(folder.path().join("ca.key"), own.key).unwrap();
        Self { folder, authority }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn store(&self, name: &str, Issued { certificate, key }: Issued) -> NodeCertificate {
        std::fs::write(self.file(&format!("{name}.crt")), certificate).unwrap();
        std::fs::write(self.file(&format!("{name}.key")), key).unwrap();
        self.read(name, Some(&self.file("ca.key")))
    }

    fn read(&self, name: &str, authority_key: Option<&Path>) -> NodeCertificate {
        let [certificate, key] = ["crt", "key"].map(|kind| self.file(&format!("{name}.{kind}")));
        let authorities = &self.file("ca.crt");
        let files = NodeFiles { certificate: &certificate, key: &key, authorities, authority_key };
        NodeCertificate::read(files).unwrap()
    }

    /// Lets its nodes know those of another authority too.
    fn trust(&self, other: &Self) {
        let both = [self, other].map(|issuer| std::fs::read_to_string(issuer.file("ca.crt")).unwrap());
        std::fs::write(self.file("ca.crt"), both.concat()).unwrap();
    }

    /// A new certificate for nodes on loopback.
    fn issue(&self, name: &str, until: SystemTime) -> NodeCertificate {
        self.store(name, self.authority.issue(&["127.0.0.1".to_owned()], until).unwrap())
    }

    async fn site(&self, name: &str) -> Site {
        Site::certified(self.issue(name, SystemTime::now() + 20 * DAY)).await
    }
}

async fn ask(site: &Site, credentials: Credentials) -> Result<Vec<u8>, PeerError> {
    let address = site.address.to_string();
    let answer = ask_address(&address, &credentials, WHO_ARE_YOU.into(), PATIENCE).await?;
    Ok(answer.to_vec())
}

fn showing(certificate: &NodeCertificate) -> Credentials {
    Credentials { secret: None, certificate: Some(certificate.clone()) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_valid_certificates_of_the_nodes_authority_make_a_node() {
    trace();
    let (issuer, foreign) = (Issuer::open(), Issuer::open());
    let mut a = issuer.site("a").await;
    a.start(bootstrap(1, 1)).await;
    until_ready(&[a.node()]).await;
    assert_eq!(ask(&a, showing(&issuer.issue("x", SystemTime::now() + DAY))).await.unwrap()[..2], [1, 0]);

    // It trusts the node, but not the other way round.
    foreign.trust(&issuer);
    ask(&a, showing(&foreign.issue("x", SystemTime::now() + DAY))).await.unwrap_err();
    until_told(&a, "an authority that is not among those of this cluster's nodes").await;
    ask(&a, showing(&issuer.issue("x", SystemTime::now() - DAY))).await.unwrap_err();
    until_told(&a, "its certificate has expired").await;
    // The same authority may issue certificates to operators.
    let ann = issuer.authority.issue_to("ann", "viewer", SystemTime::now() + DAY).unwrap();
    ask(&a, showing(&issuer.store("ann", ann))).await.unwrap_err();
    let refused = ask(&a, Credentials::of_secret("what the nodes of these tests share")).await.unwrap_err();
    assert!(refused.to_string().contains("set cluster.ca"), "{refused}");
    until_told(&a, "it shows no certificate").await;
    a.stop().await;
}

/// What comes over a connection that the node closes, or `None` while it stays open.
async fn rest(stream: &mut Stream<TcpStream>, time_limit: Duration) -> Option<Vec<u8>> {
    let mut heard = Vec::new();
    // It may be reset.
    timeout(time_limit, stream.read_to_end(&mut heard)).await.ok().map(|_| heard)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_nodes_certificate_opens_nothing() {
    trace();
    let issuer = Issuer::open();
    let [mut a, mut b, mut c] = [issuer.site("a").await, issuer.site("b").await, issuer.site("c").await];
    a.start(bootstrap(2, 3)).await;
    b.start(a.join()).await;
    c.start(a.join()).await;
    until_ready(&[a.node(), b.node(), c.node()]).await;
    publish_for_sure(&[a.node(), b.node(), c.node()], &rooms(1)[0], "encrypted").await;
    for site in [&a, &b, &c] {
        until_told(site, "the cluster knows this node's certificate").await;
    }

    let stolen = c.certificate.clone().unwrap();
    let thief = async |protocol| {
        let tcp = TcpStream::connect(a.address).await.unwrap();
        stolen.connect(&a.address.to_string(), tcp, protocol).await.unwrap()
    };
    assert_eq!(ask(&a, showing(&stolen)).await.unwrap()[..2], [1, 0]);
    let mut open = thief(Protocol::Relay).await;
    assert_eq!(rest(&mut open, Duration::from_millis(300)).await, None);

    let gone = c.node().identity().node;
    a.node().operate(Operation::Remove { node: gone, force: true, fewer_copies: true }).await.unwrap();
    let why = timeout(PATIENCE, c.node().failed()).await.unwrap();
    assert!(why.contains("was removed"), "{why}");
    c.stop().await;
    assert_eq!(rest(&mut open, PATIENCE).await, Some(Vec::new()), "an open connection is closed");
    for protocol in [Protocol::Relay, Protocol::Ping, Protocol::Renew] {
        let mut stream = thief(protocol).await;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        stream.flush().await.unwrap();
        assert_eq!(rest(&mut stream, PATIENCE).await, Some(Vec::new()), "{protocol:?}");
    }
    assert_eq!(ask(&a, showing(&stolen)).await.unwrap(), REMOVED);
    until_told(&a, &format!("its certificate is that of {gone}, which was removed")).await;

    let mut again = Site::certified(stolen).await;
    match again.try_start(a.join()).await {
        Err(StartError::JoinRefused(why)) => assert!(why.contains("give it another one"), "{why}"),
        other => panic!("{other:?}"),
    }
    again.certificate = Some(issuer.issue("again", SystemTime::now() + DAY));
    again.start(a.join()).await;
    stop_all([a, b, again]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invitation_gets_one_machine_a_certificate() {
    trace();
    let (issuer, other) = (Issuer::open(), Issuer::open());
    let mut a = issuer.site("a").await;
    a.start(bootstrap(1, 1)).await;
    until_ready(&[a.node()]).await;
    let invite = |by: &Issuer, until| {
        let names = vec!["127.0.0.1".to_owned()];
        Invitation::new(a.address.to_string(), names, 30, until).seal(&by.authority)
    };
    let soon = SystemTime::now() + DAY;
    let invitation = invite(&issuer, soon);
    let enrolled = accept_invitation(&invitation).await.unwrap();
    assert_eq!(enrolled.authorities, std::fs::read_to_string(issuer.file("ca.crt")).unwrap());

    let refusal = async |invitation: &str| match accept_invitation(invitation).await {
        Err(EnrolError::Refused { why, .. }) => why,
        other => panic!("{other:?}"),
    };
    assert!(refusal(&invitation).await.contains("used before"));
    assert!(refusal(&invite(&issuer, SystemTime::now() - DAY)).await.contains("expired"));
    let mut changed = invite(&issuer, soon);
    let at = changed.len() - 10;
    let other_letter = if changed[at..].starts_with('A') { "B" } else { "A" };
    changed.replace_range(at..=at, other_letter);
    assert!(refusal(&changed).await.contains("was not written with the key"));
    // The node is not of that authority: it is told nothing.
    let strange = accept_invitation(&invite(&other, soon)).await.unwrap_err().to_string();
    assert!(strange.contains("an authority that is not among"), "{strange}");
    assert!(matches!(accept_invitation("abc").await, Err(EnrolError::NoInvitation)));

    let mut b = Site::certified(issuer.store("b", enrolled.issued)).await;
    b.start(a.join()).await;
    b.stop().await;
    a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_line_admits_as_many_machines_as_it_says_until_it_expires() {
    trace();
    let issuer = Issuer::open();
    let mut a = issuer.site("a").await;
    a.start(bootstrap(1, 1)).await;
    until_ready(&[a.node()]).await;
    a.node().describe(Description { settings: "[]".into(), shared: "shared".to_owned() });
    let line = |uses, until| JoinLine::new(a.address.to_string(), uses, until, &issuer.authority);
    let join = async |line: &JoinLine| line.redeem(line.address(), vec!["127.0.0.1".to_owned()]).await;
    let twice = line(2, SystemTime::now() + DAY);
    for _ in 0..2 {
        let (_, welcome) = join(&twice).await.unwrap();
        assert_eq!((welcome.shared.as_str(), welcome.peers), ("shared", vec![a.address.to_string()]));
    }
    let withdrawn = line(3, SystemTime::now() + DAY);
    join(&withdrawn).await.unwrap();
    for _ in 0..2 {
        assert_eq!(withdrawn.withdraw(withdrawn.address()).await.unwrap(), 1);
    }
    for (line, words) in
        [(twice, "used up"), (withdrawn, "withdrawn"), (line(2, SystemTime::now() - DAY), "expired")]
    {
        let refusal = join(&line).await.err().unwrap().to_string();
        assert!(refusal.contains(words), "{refusal}");
    }
    a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_that_expires_soon_is_renewed_by_a_node_with_the_authoritys_key() {
    trace();
    let (issuer, foreign) = (Issuer::open(), Issuer::open());
    issuer.trust(&foreign);
    let mut a = issuer.site("a").await;
    a.start(bootstrap(1, 1)).await;
    until_ready(&[a.node()]).await;

    // It began to be valid an hour ago.
    let soon = SystemTime::now() + DAY / 24 / 6;
    issuer.issue("b", soon);
    let certificate = issuer.read("b", None);
    certificate.follow();
    let mut b = Site::certified(certificate.clone()).await;
    b.start(a.join()).await;
    until_told(&a, "the certificate for 127.0.0.1 was renewed").await;
    until(|| match certificate.expires() > soon + DAY / 48 {
        true => Ok(()),
        false => Err("the former certificate is still shown".to_owned()),
    })
    .await;

    // What it answers: a length of four bytes, a version, and the number of the answer.
    let answer = async |certificate: NodeCertificate| {
        let tcp = TcpStream::connect(a.address).await.unwrap();
        let stream = certificate.connect(&a.address.to_string(), tcp, Protocol::Renew).await;
        rest(&mut stream.unwrap(), PATIENCE).await.unwrap()[4..6].to_vec()
    };
    let (later, refused) = ([1, 1], [1, 2]);
    let names = ["127.0.0.1".to_owned()];
    let of_foreign = foreign.authority.issue(&names, SystemTime::now() + DAY).unwrap();
    assert_eq!(answer(issuer.store("foreign", of_foreign)).await, refused);
    assert_eq!(answer(issuer.issue("stolen", SystemTime::now() + DAY)).await, later, "no node has used it");
    b.stop().await;
    a.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_goes_back_to_the_secret_is_reached_by_those_that_have_both() {
    trace();
    let issuer = Issuer::open();
    let [mut a, mut b] = [issuer.site("a").await, issuer.site("b").await];
    (a.has_both, b.has_both) = (true, true);
    a.start(bootstrap(1, 2)).await;
    b.start(a.join()).await;
    until_ready(&[a.node(), b.node()]).await;
    b.stop().await;
    b.certificate = None;
    b.start(a.join()).await;
    until_ready(&[a.node(), b.node()]).await;
    publish_for_sure(&[a.node(), b.node()], &rooms(1)[0], "without a certificate").await;
    b.stop().await;
    a.stop().await;
}
