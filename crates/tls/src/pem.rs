//! Reads certificates and keys from a file, or says what the file holds instead.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};

use crate::FileError;
use crate::files::File;

impl File {
    /// The content as clean PEM.
    pub(crate) fn pem(&self) -> Result<String, FileError> {
        roomkeeper_platform::text::decode_pem(&self.bytes).map_err(|error| self.wrong(error))
    }

    /// The certificates, at least one. `expected` says what they are for.
    pub(crate) fn certificates(&self, expected: &str) -> Result<Vec<CertificateDer<'static>>, FileError> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.pem()?.as_bytes()).collect();
        match all {
            Ok(all) if all.is_empty() => Err(self.unexpected(expected, &pem::Error::NoItemsFound)),
            all => all.map_err(|error| self.unexpected(expected, &error)),
        }
    }

    /// The first private key.
    #[cfg(feature = "server")]
    pub(crate) fn private_key(&self) -> Result<rustls::pki_types::PrivateKeyDer<'static>, FileError> {
        let key = PemObject::from_pem_slice(self.pem()?.as_bytes());
        key.map_err(|error| self.unexpected("a private key", &error))
    }

    /// Never repeats the content, which may be a key.
    fn unexpected(&self, expected: &str, error: &pem::Error) -> FileError {
        let text = self.pem().unwrap_or_default();
        let has = |part: &str| text.contains(part);
        let found = match error {
            _ if has("BEGIN ENCRYPTED PRIVATE KEY") || has("Proc-Type: 4,ENCRYPTED") => {
                "holds a private key with a password: `openssl pkey -in FILE` removes the password"
            }
            _ if text.lines().any(|line| line.contains("-----BEGIN ") && line.contains("-----END ")) => {
                "has lost its line breaks: the BEGIN and END lines must stand alone"
            }
            pem::Error::MissingSectionEnd { .. } => "is cut off: an END line is missing",
            pem::Error::NoItemsFound => match () {
                () if text.trim().is_empty() => "is empty",
                // A sequence in DER, with a long length or at least bytes that no text has.
                () if self.bytes.starts_with(b"\x30") && self.bytes.iter().any(|byte| *byte < b'\t') => {
                    "is binary (DER or PKCS #12): convert it with `openssl x509 -inform der`, `openssl pkey -inform der` or \
                     `openssl pkcs12 -nodes`"
                }
                () if has("CERTIFICATE REQUEST-----") => {
                    "holds a certificate request, which an authority has yet to sign"
                }
                () if has("BEGIN PKCS7") => "holds PKCS #7: convert it with `openssl pkcs7 -print_certs`",
                () if has("BEGIN TRUSTED CERTIFICATE") => {
                    "holds a TRUSTED CERTIFICATE of OpenSSL: convert it with `openssl x509`"
                }
                () if has("BEGIN OPENSSH") => "holds a key of OpenSSH",
                () if has("PRIVATE KEY-----") => "holds a private key",
                () if has("PUBLIC KEY-----") => "holds a public key",
                () if has("BEGIN CERTIFICATE-----") => "holds a certificate",
                () => "has no matching BEGIN line",
            },
            _ => "is damaged: a BEGIN line or the base64 after it is not valid",
        };
        self.wrong(format!("expected {expected} in PEM format, but the file {found}"))
    }
}
