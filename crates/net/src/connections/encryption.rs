//! How a node encrypts its connections.

use std::io;
use std::net::IpAddr;
use std::time::SystemTime;

use roomkeeper_tls::{Certificate, NodeCertificate, Reception, Roots, Signer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{Connection, Port};

/// The first byte of a connection with TLS. No request of HTTP begins with it.
const TLS: u8 = 22;
/// Bytes of a refused request that are read: closing a connection with unread bytes resets it, and the client would not see
/// why it was refused.
const REFUSED_BYTES: usize = 64 << 10;
/// The answer to plain HTTP where there is only TLS, in the form of every other error.
const PLAIN_REFUSED: &str = "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: 114\r\n\
    connection: close\r\n\r\n\
    {\"error\":{\"code\":\"bad_request\",\"message\":\"this port speaks TLS: use https:// or wss:// in its URL\",\"retry\":false}}";

/// How a node encrypts its connections. The default: not at all, and others are checked by the authorities of the system.
#[derive(Debug, Clone, Default)]
pub struct Encryption {
    /// Shown at all ports but that of other nodes; `None`: they speak plain HTTP.
    pub certificate: Option<Certificate>,
    /// Asks operators for their certificates at the admin port; `None`: nobody is asked.
    pub operators: Option<Reception>,
    /// Where other machines may speak plain HTTP although there is a certificate. This machine always may.
    pub plain: Vec<Port>,
    /// Checks the client ports of other nodes.
    pub roots: Roots,
    /// Shown to other nodes; `None`: they know each other by the cluster's secret, and nothing is encrypted between them.
    pub nodes: Option<NodeCertificate>,
}

impl Encryption {
    /// Reads certificates again whenever their files change.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn follow(&self) {
        if let Some(certificate) = &self.certificate {
            certificate.follow();
        }
        if let Some(operators) = &self.operators {
            operators.follow();
        }
        self.roots.follow();
        if let Some(nodes) = &self.nodes {
            nodes.follow();
        }
    }

    /// The intermediates and authorities of this node's certificates.
    fn signers(&self) -> Vec<Signer> {
        let mut signers = self.certificate.as_ref().map(|own| self.roots.signers_of(own)).unwrap_or_default();
        let mut of_nodes = self.nodes.as_ref().map(NodeCertificate::signers).unwrap_or_default();
        of_nodes.retain(|signer| !signers.contains(signer));
        signers.extend(of_nodes);
        signers
    }

    /// When the first of this node's certificates, their intermediates or their authorities expires.
    #[must_use]
    pub fn expires(&self) -> Option<SystemTime> {
        let nodes = self.nodes.as_ref().map(NodeCertificate::expires);
        let signers = self.signers().into_iter().map(|signer| signer.expires);
        self.certificate.as_ref().map(Certificate::expires).into_iter().chain(nodes).chain(signers).min()
    }

    /// Whether one of them should have been renewed by now.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.certificate.as_ref().is_some_and(Certificate::is_overdue)
            || self.nodes.as_ref().is_some_and(NodeCertificate::is_overdue)
            || self.signers().iter().any(Signer::is_overdue)
    }

    /// Whether files of a certificate have changed and cannot be used, so that the former one is still shown.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.certificate.as_ref().is_some_and(Certificate::is_outdated)
            || self.nodes.as_ref().is_some_and(NodeCertificate::is_outdated)
    }

    /// What is wrong with certificates, for operators.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let own = self.certificate.as_ref().and_then(Certificate::complaint);
        let operators = self.operators.as_ref().and_then(Reception::complaint);
        let nodes = self.nodes.as_ref().and_then(NodeCertificate::complaint);
        // They may have the same files.
        let nodes = nodes.filter(|nodes| Some(nodes) != own.as_ref());
        let signers = self.signers().into_iter().filter_map(|signer| signer.complaint());
        own.into_iter().chain(operators).chain(self.roots.complaint()).chain(nodes).chain(signers)
    }

    /// What connections to that port begin with, unless they are plain.
    pub(super) fn certificate_at(&self, port: Port) -> Option<&Certificate> {
        self.certificate.as_ref().filter(|_| port != Port::Peer)
    }

    /// Encrypts a new connection if the client begins so, and refuses it if the client ought to.
    pub(super) async fn welcome(
        &self,
        certificate: &Certificate,
        mut connection: Connection,
        port: Port,
        from: IpAddr,
    ) -> io::Result<Connection> {
        let mut first = [0];
        if connection.tcp().peek(&mut first).await? == 0 {
            // It was closed, as health checks of load balancers do.
            return Ok(connection);
        }
        if first == [TLS] {
            return match &self.operators {
                Some(operators) if port == Port::Admin => connection.ask(operators).await,
                _ => connection.show(certificate).await,
            };
        }
        if from.to_canonical().is_loopback() || self.plain.contains(&port) {
            return Ok(connection);
        }
        connection.write_all(PLAIN_REFUSED.as_bytes()).await?;
        connection.shutdown().await?;
        let (mut left, mut scratch) = (REFUSED_BYTES, [0; 1024]);
        while left > 0 {
            match connection.read(&mut scratch).await? {
                0 => break,
                read => left = left.saturating_sub(read),
            }
        }
        Err(io::Error::other("the client speaks plain HTTP"))
    }
}

#[cfg(test)]
mod tests {
    use super::PLAIN_REFUSED;

    #[test]
    fn refusal_is_as_long_as_it_says() {
        let (head, body) = PLAIN_REFUSED.split_once("\r\n\r\n").unwrap();
        assert!(head.contains(&format!("content-length: {}\r\n", body.len())), "{}", body.len());
    }
}
