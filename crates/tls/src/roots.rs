//! Trusted root certificates.

use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsConnector, TlsStream};

use crate::failure::fault;
use crate::files::{File, Watched};
use crate::{FileError, Stream, provider};

/// The authorities by whose certificates servers are believed. Cheap to clone. The default are those of the system:
/// `SSL_CERT_FILE` if it is set, else where the distribution keeps them.
#[derive(Debug, Clone)]
pub struct Roots {
    config: Arc<ClientConfig>,
    /// `None`: those of the system.
    file: Option<Arc<Watched<Trusted>>>,
}

/// The authorities of a file.
pub(crate) struct Trusted {
    verifier: Arc<WebPkiServerVerifier>,
    #[cfg(feature = "server")]
    certificates: Vec<CertificateDer<'static>>,
}

impl Default for Roots {
    fn default() -> Self {
        static SYSTEM: LazyLock<Roots> = LazyLock::new(Roots::of_system);
        SYSTEM.clone()
    }
}

impl Roots {
    /// Trusts the authorities in a PEM file, and no others.
    ///
    /// # Errors
    /// It cannot be read, or has no certificate.
    pub fn read(file: &Path) -> Result<Self, FileError> {
        Self::parse(file, File::read(file)?.bytes)
    }

    /// Trusts the authorities in PEM text that was taken from the file `origin`, and no others.
    ///
    /// # Errors
    /// It has no certificate.
    pub fn parse(origin: &Path, bytes: Vec<u8>) -> Result<Self, FileError> {
        let file = File { path: origin.to_owned(), bytes };
        let file = Watched::of(Ok(vec![file]), vec![origin.to_owned()], parse)?;
        Ok(Self { config: Arc::new(config(Some(file.clone()))), file: Some(file) })
    }

    /// Everybody is believed. Only to see whether a server is there: send it nothing secret, and take nothing for true that does
    /// harm if it is not.
    #[must_use]
    pub fn anybody() -> Self {
        Self { config: Arc::new(config(None)), file: None }
    }

    fn of_system() -> Self {
        let mut found = rustls_native_certs::load_native_certs();
        // The library skips what follows a byte order mark, and reads no UTF-16.
        if let Some(path) = std::env::var_os("SSL_CERT_FILE") {
            match File::read(Path::new(&path))
                .and_then(|file| file.certificates("certificates of authorities"))
            {
                Ok(certificates) => found.certs.extend(certificates),
                Err(error) => tracing::warn!(%error, "SSL_CERT_FILE cannot be used"),
            }
        }
        let mut roots = RootCertStore::empty();
        let (used, _) = roots.add_parsable_certificates(found.certs);
        if used == 0 {
            tracing::debug!(errors = ?found.errors, "this system trusts no authority");
        }
        let config = builder().with_root_certificates(roots).with_no_client_auth();
        Self { config: Arc::new(config), file: None }
    }

    /// Reads the file again whenever it changes.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn follow(&self) {
        if let Some(file) = &self.file {
            file.follow();
        }
    }

    /// Why the file that is there now is not used, if it is not.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        let problem = self.file.as_ref()?.problem()?;
        Some(format!(
            "the authorities of other nodes have changed, but the previous ones are still in use: {problem}"
        ))
    }

    /// The intermediates of a certificate, and its authority if that is in this file.
    #[cfg(feature = "server")]
    #[must_use]
    pub fn signers_of(&self, certificate: &crate::Certificate) -> Vec<crate::Signer> {
        let trusted = self.file.as_ref().map(|file| file.value());
        crate::chain::signers(
            &certificate.key().cert,
            trusted.as_ref().map_or(&[][..], |it| &it.certificates[..]),
        )
    }

    /// The TLS configuration with these authorities, for HTTP clients that are built on rustls.
    #[must_use]
    pub fn client_config(&self) -> ClientConfig {
        self.config.as_ref().clone()
    }

    /// Begins to encrypt a connection to that host: a name or an IP address, which the other end's certificate must name.
    ///
    /// # Errors
    /// The other end is not believed, or does not speak TLS: [`explain`](crate::explain) says why.
    pub async fn connect<S>(&self, host: &str, stream: S) -> io::Result<Stream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let stream = TlsConnector::from(self.config.clone()).connect(name, stream).await?;
        Ok(Stream::Encrypted(Box::new(TlsStream::Client(stream))))
    }
}

fn parse(files: &[File]) -> Result<Trusted, FileError> {
    let [file] = files else { return Err(FileError("expected one file".to_owned())) };
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::new(read_roots(file)?), provider()).build();
    Ok(Trusted {
        verifier: verifier.map_err(|error| file.wrong(error))?,
        #[cfg(feature = "server")]
        certificates: file.certificates("certificates of authorities")?,
    })
}

/// The authorities in a file.
pub(crate) fn read_roots(file: &File) -> Result<RootCertStore, FileError> {
    let mut roots = RootCertStore::empty();
    for (number, certificate) in (1..).zip(file.certificates("certificates of authorities")?) {
        roots
            .add(certificate)
            .map_err(|error| file.wrong(format!("certificate {number} {}", fault(&error))))?;
    }
    Ok(roots)
}

fn builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let versions = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    #[allow(clippy::expect_used, reason = "the provider is built in, and has both versions")]
    versions.expect("TLS 1.2 and 1.3")
}

fn config(file: Option<Arc<Watched<Trusted>>>) -> ClientConfig {
    let verifier = Arc::new(Current(file));
    builder().dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth()
}

/// Checks servers by the authorities that the file has now, or believes all of them without one.
#[derive(Debug)]
pub(crate) struct Current(pub(crate) Option<Arc<Watched<Trusted>>>);

impl ServerCertVerifier for Current {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match &self.0 {
            Some(file) => {
                file.value().verifier.verify_server_cert(certificate, intermediates, name, ocsp, now)
            }
            None => Ok(ServerCertVerified::assertion()),
        }
    }

    signatures!();
}
