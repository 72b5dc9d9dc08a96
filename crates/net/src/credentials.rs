//! How nodes prove to each other that they belong to one cluster: by certificates, or by a secret that they all know.
//!
//! With certificates nothing secret is sent. A running cluster moves from one to the other: a node that has both shows its
//! certificate where the other end has one, and tells the secret where not. Where it has seen a certificate, it does not tell the secret
//! any more, as the node's address may have got into other hands. Once all nodes have certificates, the secret is removed.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use roomkeeper_tls::{KeyId, NodeCertificate, Protocol, Stream, is_plain};
use subtle::ConstantTimeEq;
use tokio::net::TcpStream;

/// The first byte of a connection with TLS. Neither HTTP/2 nor a ping begins with it.
const TLS: u8 = 22;
/// Longest wait for a caller's handshake.
const HANDSHAKE: Duration = Duration::from_secs(5);

/// What a node shows to other nodes, and asks of them.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    /// Told to nodes without a certificate, and asked of them. `None` with a certificate: all nodes must show one.
    pub secret: Option<String>,
    /// Shown to nodes that have one too. Without it and a secret everybody passes for a node, so peers must be on loopback.
    pub certificate: Option<NodeCertificate>,
}

impl Credentials {
    /// A secret only.
    pub fn of_secret(secret: impl Into<String>) -> Self {
        Self { secret: Some(secret.into()), certificate: None }
    }

    /// Whether they keep nobody out.
    #[must_use]
    pub fn are_none(&self) -> bool {
        self.secret.is_none() && self.certificate.is_none()
    }

    /// Whether every node must show a certificate.
    #[must_use]
    pub fn need_certificate(&self) -> bool {
        self.secret.is_none() && self.certificate.is_some()
    }

    /// Checks that a caller is a node of the cluster: it has shown a certificate with this key, or knows the secret. Takes equally
    /// long for all wrong secrets of the right length.
    ///
    /// # Errors
    /// What it lacks.
    pub fn admit(&self, key: Option<KeyId>, told: Option<&str>) -> Result<(), &'static str> {
        match (&self.secret, told) {
            _ if key.is_some() || self.are_none() => Ok(()),
            (None, _) => Err("nodes of this cluster show a certificate: set cluster.ca"),
            // Blanks around a secret do not count. They are still sent, because nodes of release 0.2 compare them.
            (Some(secret), Some(told)) if secret.trim().as_bytes().ct_eq(told.trim().as_bytes()).into() => {
                Ok(())
            }
            _ => Err("wrong or no cluster secret"),
        }
    }

    /// The node that had the certificate with this key, if it was removed from the cluster.
    #[must_use]
    pub fn removed(&self, key: Option<KeyId>) -> Option<String> {
        self.certificate.as_ref()?.refused(key?)
    }

    /// Whether a connection that begins with this byte is to be [accepted](NodeCertificate::accept) with the certificate that is returned.
    #[must_use]
    pub fn certificate_for(&self, first: u8) -> Option<&NodeCertificate> {
        self.certificate.as_ref().filter(|_| first == TLS)
    }

    /// Connects to the node at a peer address, `host:port`. The secret is returned if that node is to be told it.
    ///
    /// # Errors
    /// Nobody is there; with certificates also: it is not who it should be.
    pub async fn connect(
        &self,
        address: &str,
        protocol: Protocol,
    ) -> io::Result<(Stream<TcpStream>, Option<&str>)> {
        let tcp = connect(address).await?;
        let Some(certificate) = &self.certificate else {
            return Ok((Stream::Plain(tcp), self.secret.as_deref()));
        };
        match certificate.connect(address, tcp, protocol).await {
            Ok(stream) => Ok((stream, None)),
            Err(error) if self.has_no_certificate(address, &error) => {
                Ok((Stream::Plain(connect(address).await?), self.secret.as_deref()))
            }
            Err(error) => Err(error),
        }
    }

    /// Whether the node at this peer address is taken for one without a certificate, after TLS has failed there with this error. Not where
    /// one was shown before.
    #[must_use]
    pub fn has_no_certificate(&self, address: &str, error: &io::Error) -> bool {
        let was_shown = self.certificate.as_ref().is_some_and(|own| own.was_shown_at(address));
        self.secret.is_some() && is_plain(error) && !was_shown
    }

    /// The node at this peer address has told the secret, so it may be told it: the cluster goes back from certificates.
    pub fn forget_certificate(&self, address: &str) {
        if let Some(own) = &self.certificate {
            own.forget(address);
        }
    }

    /// Makes a caller's connection ready to be read.
    ///
    /// # Errors
    /// It is gone, or has a certificate of another cluster.
    pub async fn welcome(&self, tcp: TcpStream) -> io::Result<Stream<TcpStream>> {
        let welcoming = async {
            let mut first = [0];
            tcp.peek(&mut first).await?;
            match self.certificate_for(first[0]) {
                Some(certificate) => certificate.accept(tcp).await,
                None => Ok(Stream::Plain(tcp)),
            }
        };
        tokio::time::timeout(HANDSHAKE, welcoming).await?
    }
}

async fn connect(address: &str) -> io::Result<TcpStream> {
    let found: Vec<_> = tokio::net::lookup_host(address).await?.collect();
    let tcp = connect_to_any(&found).await?;
    tcp.set_nodelay(true)?;
    Ok(tcp)
}

/// Connects to the first address that answers. A dead one takes only its share of a second.
///
/// # Errors
/// Why the last one did not answer.
pub async fn connect_to_any(found: &[SocketAddr]) -> io::Result<TcpStream> {
    let share = Duration::from_secs(1) / u32::try_from(found.len().max(1)).unwrap_or(u32::MAX);
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for address in found {
        match tokio::time::timeout(share, TcpStream::connect(address)).await {
            Ok(Ok(tcp)) => return Ok(tcp),
            Ok(Err(error)) => failure = error,
            Err(_) => failure = io::ErrorKind::TimedOut.into(),
        }
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::SystemTime;

    use roomkeeper_tls::{Authority, Issued, NodeFiles};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// A node's certificate of a new authority.
    fn certificate(folder: &Path) -> NodeCertificate {
        let until = SystemTime::now() + Duration::from_secs(3600);
        let (authority, own) = Authority::found("tests", until).unwrap();
        let Issued { certificate, key } = authority.issue(&["127.0.0.1".to_owned()], until).unwrap();
        let files = ["node.crt", "node.key", "ca.crt"].map(|name| folder.join(name));
        for (file, text) in files.iter().zip([certificate, key, own.certificate]) {
            std::fs::write(file, text).unwrap();
        }
        let [certificate, key, authorities] = &files;
        NodeCertificate::read(NodeFiles { certificate, key, authorities, authority_key: None }).unwrap()
    }

    type UrlCheck = (io::Result<Option<String>>, io::Result<bool>);

    /// What a caller is to tell the node that it calls, and whether that one takes it for a node of its cluster.
    async fn meet(caller: &Credentials, called: &Credentials) -> UrlCheck {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let calling = async {
            let (mut stream, told) = caller.connect(&address, Protocol::Ping).await?;
            let told = told.map(str::to_owned);
            stream.write_all(format!("{}.", told.clone().unwrap_or_default()).as_bytes()).await?;
            stream.flush().await?;
            // The answer ends when the other node has made up its mind.
            stream.read_to_end(&mut Vec::new()).await?;
            Ok(told)
        };
        let answering = async {
            loop {
                let (tcp, _) = listener.accept().await.unwrap();
                let mut stream = called.welcome(tcp).await?;
                let mut said = Vec::new();
                while !said.ends_with(b".")
                    && said.first() != Some(&TLS)
                    && stream.read_buf(&mut said).await? > 0
                {}
                if said.first() == Some(&TLS) {
                    // A node of an earlier version hangs up on what it does not understand.
                    continue;
                }
                let told = String::from_utf8(said).unwrap();
                let is_node = called.admit(stream.key(), Some(told.trim_end_matches('.'))).is_ok();
                stream.shutdown().await?;
                return Ok(is_node);
            }
        };
        tokio::join!(calling, answering)
    }

    #[tokio::test]
    async fn certificate_of_the_same_authority_is_enough_and_no_secret_is_told() {
        let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let ours = Credentials { certificate: Some(certificate(folder.path())), secret: None };
        let both = Credentials { secret: Some("secret".to_owned()), ..ours.clone() };
        for (caller, called) in [(&ours, &ours), (&both, &ours), (&ours, &both), (&both, &both)] {
            let (told, is_node) = meet(caller, called).await;
            assert_eq!((told.unwrap(), is_node.unwrap()), (None, true));
        }
        let theirs = Credentials { certificate: Some(certificate(other.path())), ..both.clone() };
        let (told, is_node) = meet(&theirs, &both).await;
        assert!(told.is_err() && is_node.is_err(), "no secret is told to who shows a wrong certificate");
    }

    #[tokio::test]
    async fn nodes_without_a_certificate_are_told_the_secret_as_long_as_there_is_one() {
        let folder = tempfile::tempdir().unwrap();
        let old = Credentials::of_secret("secret");
        let both = Credentials { certificate: Some(certificate(folder.path())), ..old.clone() };
        let new = Credentials { secret: None, ..both.clone() };
        for (caller, called) in [(&old, &both), (&both, &old)] {
            let (told, is_node) = meet(caller, called).await;
            assert_eq!((told.unwrap().as_deref(), is_node.unwrap()), (Some("secret"), true));
        }
        let (_, is_node) = meet(&old, &new).await;
        assert!(!is_node.unwrap(), "the secret is not asked for any more");
        for told in [Some("another"), None] {
            assert!(both.admit(None, told).is_err(), "{told:?}");
        }
    }

    #[tokio::test]
    async fn secret_is_not_told_where_a_certificate_was_shown_unless_the_node_there_tells_it() {
        let folder = tempfile::tempdir().unwrap();
        let node =
            Credentials { certificate: Some(certificate(folder.path())), secret: Some("secret".to_owned()) };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (met, welcomed) = tokio::join!(node.connect(&address, Protocol::Ping), async {
            node.welcome(listener.accept().await.unwrap().0).await
        });
        assert!(met.unwrap().1.is_none() && welcomed.is_ok());

        // Somebody else has the address now, and hangs up on TLS as a node of an earlier version does.
        tokio::spawn(async move {
            while let Ok((mut tcp, _)) = listener.accept().await {
                let _ = tcp.read(&mut [0; 64]).await;
            }
        });
        assert!(node.connect(&address, Protocol::Ping).await.is_err());
        node.forget_certificate(&address);
        assert_eq!(node.connect(&address, Protocol::Ping).await.unwrap().1, Some("secret"));
    }

    /// A process that has the address of a dead node, and speaks no TLS or shows a certificate of its own.
    #[tokio::test]
    async fn stranger_at_a_nodes_address_hears_a_greeting_and_nothing_else() {
        let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let node = Credentials { certificate: Some(certificate(folder.path())), secret: None };
        let foreign = certificate(other.path());
        for speaks_tls in [false, true] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let listening = async {
                let (mut tcp, _) = listener.accept().await.unwrap();
                if speaks_tls {
                    assert!(foreign.accept(tcp).await.is_err());
                    return;
                }
                tcp.write_all(b"who are you?").await.unwrap();
                let mut heard = Vec::new();
                // A reset ends it too: the caller has unread bytes.
                let _ = tcp.read_to_end(&mut heard).await;
                // The first message of a handshake, whose length is in the record's head, and at most an alert.
                let hello = 5 + usize::from(u16::from_be_bytes([heard[3], heard[4]]));
                assert!(heard[0] == TLS && heard.len() <= hello + 7, "{} of {hello} bytes", heard.len());
            };
            let (connected, ()) = tokio::join!(node.connect(&address, Protocol::Peer), listening);
            assert!(connected.is_err());
        }
    }
}
