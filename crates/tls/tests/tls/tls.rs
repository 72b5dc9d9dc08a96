//! A client and a server with certificates of authorities of their own.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use roomkeeper_tls::{
    Authority, Certificate, Issued, NodeCertificate, NodeFiles, Roots, Stream, check_replaceable, explain,
    names_in,
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

const DAY: Duration = Duration::from_secs(24 * 3600);
const HOST: &str = "node1.example";

/// An authority, and a folder for its certificate and for what it issues.
struct Office {
    folder: TempDir,
    authority: Authority,
}

impl Office {
    fn open() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (authority, own) = Authority::found("tests", SystemTime::now() + 30 * DAY).unwrap();
        std::fs::write(folder.path().join("ca.crt"), own.certificate).unwrap();
        Self { folder, authority }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn roots(&self) -> Roots {
        Roots::read(&self.file("ca.crt")).unwrap()
    }

    /// Writes a new certificate to `node.crt` and `node.key`.
    fn issue(&self, until: SystemTime) {
        let issued = self.authority.issue(&[HOST.to_owned(), "10.0.0.1".to_owned()], until).unwrap();
        std::fs::write(self.file("node.crt"), issued.certificate).unwrap();
        std::fs::write(self.file("node.key"), issued.key).unwrap();
    }

    fn certificate(&self) -> Certificate {
        Certificate::read(&self.file("node.crt"), &self.file("node.key")).unwrap()
    }
}

type Ends = (Stream<DuplexStream>, Stream<DuplexStream>);

/// Both ends of an encrypted connection, or why the client refuses the server.
async fn meet(host: &str, roots: &Roots, certificate: &Certificate) -> Result<Ends, String> {
    let (client, server) = duplex(64 << 10);
    match tokio::join!(roots.connect(host, client), certificate.accept(server)) {
        (Ok(client), server) => Ok((client, server.unwrap())),
        (Err(error), _) => Err(explain(&error, "ours").unwrap()),
    }
}

async fn see_that_it_works((client, server): &mut Ends) {
    client.write_all(b"hello").await.unwrap();
    client.flush().await.unwrap();
    let mut heard = [0; 5];
    server.read_exact(&mut heard).await.unwrap();
    assert_eq!(&heard, b"hello");
}

#[tokio::test]
async fn server_is_believed_by_name_authority_and_time() {
    let (office, other) = (Office::open(), Office::open());
    office.issue(SystemTime::now() + 20 * DAY);
    let (valid, roots) = (office.certificate(), office.roots());
    see_that_it_works(&mut meet(HOST, &roots, &valid).await.unwrap()).await;
    see_that_it_works(&mut meet("10.0.0.1", &roots, &valid).await.unwrap()).await;
    let refusal = async |host: &str, roots: &Roots, certificate: &Certificate| {
        meet(host, roots, certificate).await.map(drop).unwrap_err()
    };
    assert!(refusal("node2.example", &roots, &valid).await.contains("other names"));
    assert!(refusal(HOST, &other.roots(), &valid).await.contains("not among ours"));
    assert!(refusal(HOST, &Roots::default(), &valid).await.contains("not among ours"));
    office.issue(SystemTime::now() - DAY);
    assert!(refusal(HOST, &roots, &office.certificate()).await.contains("expired"));
}

#[tokio::test]
async fn public_certificate_is_shown_for_its_names_and_the_nodes_own_for_all_others() {
    const SERVICE: &str = "chat.example";
    let (cluster, public) = (Office::open(), Office::open());
    let until = SystemTime::now() + 20 * DAY;
    cluster.issue(until);
    let issued = public.authority.issue(&[SERVICE.to_owned()], until).unwrap();
    std::fs::write(public.file("node.crt"), issued.certificate).unwrap();
    std::fs::write(public.file("node.key"), issued.key).unwrap();
    let [certificate, key, authorities] = &["node.crt", "node.key", "ca.crt"].map(|name| cluster.file(name));
    let own =
        NodeCertificate::read(NodeFiles { certificate, key, authorities, authority_key: None }).unwrap();
    let both = public.certificate().with_fallback(&own).unwrap();
    for (host, office) in [(SERVICE, &public), (HOST, &cluster), ("10.0.0.1", &cluster)] {
        let (_, server) = meet(host, &office.roots(), &both).await.unwrap();
        assert_eq!(both.is_public_name_of(&server), host == SERVICE, "{host}");
        assert!(!public.certificate().is_public_name_of(&server), "{host}");
    }
}

#[tokio::test]
async fn server_without_tls_is_told_from_one_with_a_wrong_certificate() {
    let (client, mut server) = duplex(64 << 10);
    server.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    let error = Roots::default().connect(HOST, client).await.unwrap_err();
    // As HTTP clients wrap it.
    let error = std::io::Error::other(std::io::Error::other(error));
    assert!(explain(&error, "ours").unwrap().contains("does not use TLS"));
    assert_eq!(explain(&std::io::Error::other("reset"), "ours"), None);
}

/// Time passes by itself here whenever nobody does anything.
#[tokio::test(start_paused = true)]
async fn renewed_certificate_is_shown_while_open_connections_go_on() {
    let (office, next) = (Office::open(), Office::open());
    office.issue(SystemTime::now() + 20 * DAY);
    let (certificate, roots) = (office.certificate(), office.roots());
    certificate.follow();
    let mut open = meet(HOST, &roots, &certificate).await.unwrap();
    assert_eq!((certificate.complaint(), certificate.is_outdated()), (None, false));

    std::fs::write(office.file("node.key"), "half a k").unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    let complaint = certificate.complaint().unwrap();
    assert!(complaint.contains("node.key") && certificate.is_outdated(), "{complaint}");
    meet(HOST, &office.roots(), &certificate).await.unwrap();

    let issued = next.authority.issue(&[HOST.to_owned()], SystemTime::now() + DAY / 24 / 6).unwrap();
    std::fs::write(office.file("node.crt"), issued.certificate).unwrap();
    std::fs::write(office.file("node.key"), issued.key).unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    meet(HOST, &next.roots(), &certificate).await.unwrap();
    assert!(meet(HOST, &office.roots(), &certificate).await.is_err(), "the former one is not shown any more");
    let complaint = certificate.complaint().unwrap();
    assert!(complaint.contains("expires in ") && complaint.contains(" min: renew"), "{complaint}");
    see_that_it_works(&mut open).await;
}

#[tokio::test(start_paused = true)]
async fn authorities_that_were_added_are_trusted() {
    let (office, next) = (Office::open(), Office::open());
    next.issue(SystemTime::now() + 20 * DAY);
    let (roots, certificate) = (office.roots(), next.certificate());
    roots.follow();
    assert!(meet(HOST, &roots, &certificate).await.is_err());
    let both =
        [office.file("ca.crt"), next.file("ca.crt")].map(|file| std::fs::read_to_string(file).unwrap());
    std::fs::write(office.file("ca.crt"), both.concat()).unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    see_that_it_works(&mut meet(HOST, &roots, &certificate).await.unwrap()).await;
    std::fs::write(office.file("ca.crt"), "").unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(roots.complaint().unwrap().contains("expected certificates"), "{:?}", roots.complaint());
    meet(HOST, &roots, &certificate).await.unwrap();
}

#[test]
fn expiry_of_the_own_authority_and_of_intermediates_is_announced() {
    let office = Office::open();
    let write = |name: &str, text: &str| std::fs::write(office.file(name), text).unwrap();
    let complaints = || {
        let signers = office.roots().signers_of(&office.certificate());
        signers.iter().filter_map(|signer| signer.complaint()).collect::<Vec<_>>()
    };
    // It has the same name as the office's authority, and begins to be valid an hour before now.
    let (ending, own) = Authority::found("tests", SystemTime::now() + DAY / 24 / 6).unwrap();
    let lasting = std::fs::read_to_string(office.file("ca.crt")).unwrap();
    write("ca.crt", &format!("{}{lasting}", own.certificate));
    office.issue(SystemTime::now() + 20 * DAY);
    assert_eq!(complaints(), [""; 0], "the certificate does not depend on the ending authority");

    let issued = ending.issue(&[HOST.to_owned()], SystemTime::now() + 20 * DAY).unwrap();
    write("node.crt", &issued.certificate);
    write("node.key", &issued.key);
    let complaint = complaints().concat();
    assert!(complaint.contains("authority (CN=tests) expires in "), "{complaint}");
    assert!(complaint.contains(" min: create another"), "{complaint}");
    let [certificate, key, authorities] = &["node.crt", "node.key", "ca.crt"].map(|name| office.file(name));
    let node =
        NodeCertificate::read(NodeFiles { certificate, key, authorities, authority_key: None }).unwrap();
    assert_eq!(node.signers(), office.roots().signers_of(&office.certificate()));

    write("ca.crt", &lasting);
    write("node.crt", &format!("{}{}", issued.certificate, own.certificate));
    assert!(complaints().concat().contains("the intermediate (CN=tests)"), "{:?}", complaints());
}

#[test]
fn files_that_cannot_be_used_are_named_with_the_reason() {
    let (office, other) = (Office::open(), Office::open());
    office.issue(SystemTime::now() + DAY);
    other.issue(SystemTime::now() + DAY);
    let (certificate, key) = (office.file("node.crt"), office.file("node.key"));
    let refusal =
        |certificate: &PathBuf, key: &PathBuf| Certificate::read(certificate, key).unwrap_err().to_string();
    assert!(refusal(&office.file("none"), &key).contains("cannot read"));
    assert!(refusal(&key, &key).contains("node.key: expected a certificate"));
    assert!(refusal(&certificate, &certificate).contains("node.crt: expected a private key"));
    let mixed = refusal(&certificate, &other.file("node.key"));
    assert!(mixed.contains("is not the key of") && mixed.contains("node.crt"), "{mixed}");
    assert!(Roots::read(&key).unwrap_err().to_string().contains("expected certificates"));
}

#[test]
fn renewed_certificate_keeps_names_key_and_life_and_replaces_the_former_one_in_its_file() {
    let (office, other) = (Office::open(), Office::open());
    let (file, until) = (office.file("node.crt"), SystemTime::now() + 10 * DAY);
    let read = || {
        let (key, authorities) = (&office.file("node.key"), &office.file("ca.crt"));
        NodeCertificate::read(NodeFiles { certificate: &file, key, authorities, authority_key: None })
            .unwrap()
    };
    office.issue(until);
    let [own, authority] = [&file, &office.file("ca.crt")].map(|file| std::fs::read_to_string(file).unwrap());
    std::fs::write(&file, format!("{own}{authority}")).unwrap();
    std::fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
    let former = read();
    assert!(!former.is_due() && !former.is_overdue());

    let renewed = office.authority.renew(&former.certificate()).unwrap().unwrap();
    assert_eq!(names_in(&renewed).unwrap(), [HOST, "10.0.0.1"]);
    former.check_replaceable().unwrap();
    former.replace(&renewed).unwrap();
    assert_eq!(std::fs::read_to_string(&file).unwrap(), format!("{renewed}{authority}"));
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
    let present = read();
    assert_eq!(present.key(), former.key());
    assert!(present.expires() >= former.expires() && present.expires() < until + DAY / 24);
    former.replace(&own).unwrap();
    assert_eq!(read().certificate(), present.certificate(), "somebody else was faster");
    assert!(check_replaceable(Path::new("/proc/version")).is_err());

    assert!(other.authority.renew(&present.certificate()).unwrap().is_none(), "another authority's");
    office.issue(SystemTime::now() - DAY);
    assert!(office.authority.renew(&read().certificate()).unwrap().is_none(), "expired");
    // It begins to be valid an hour before it is issued.
    office.issue(SystemTime::now() + DAY / 24 / 6);
    let due = read();
    assert!(due.is_due() && due.is_overdue());
    due.replace(&office.authority.renew(&due.certificate()).unwrap().unwrap()).unwrap();
    assert!(!read().is_due());
}

#[tokio::test]
async fn authority_that_was_stored_renews_what_it_has_issued() {
    let office = Office::open();
    let (_, own) = Authority::found("stored", SystemTime::now() + 30 * DAY).unwrap();
    let again = Authority::read(&own).unwrap();
    std::fs::write(office.file("ca.crt"), &own.certificate).unwrap();
    let names = [HOST.to_owned(), "10.0.0.1".to_owned(), "fd00::1".to_owned()];
    let issued = again.issue(&names, SystemTime::now() + DAY).unwrap();
    assert_eq!(names_in(&issued.certificate).unwrap(), names);
    std::fs::write(office.file("node.crt"), issued.certificate).unwrap();
    std::fs::write(office.file("node.key"), issued.key).unwrap();
    meet("fd00::1", &office.roots(), &office.certificate()).await.unwrap();
    assert!(names_in("none").is_err() && Authority::read(&Issued { key: String::new(), ..own }).is_err());
}

#[test]
fn certificate_with_further_names_keeps_its_names_key_and_end() {
    let office = Office::open();
    office.issue(SystemTime::now() + DAY);
    let [certificate, key, authorities] = &["node.crt", "node.key", "ca.crt"].map(|name| office.file(name));
    let read =
        || NodeCertificate::read(NodeFiles { certificate, key, authorities, authority_key: None }).unwrap();
    let former = read();
    let added = ["fd00::2".to_owned(), "moved.example".to_owned()];
    assert!(former.is_for("Node1.Example") && !former.is_for(&added[0]) && !former.is_for(&added[1]));
    assert!(Office::open().authority.add_names(&former.certificate(), &added).unwrap().is_none());

    former.replace(&office.authority.add_names(&former.certificate(), &added).unwrap().unwrap()).unwrap();
    let present = read();
    assert!([HOST, "10.0.0.1", &added[0], &added[1]].iter().all(|host| present.is_for(host)));
    assert_eq!((present.key(), present.expires()), (former.key(), former.expires()));
}
