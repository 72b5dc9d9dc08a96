//! Files as people save them work, and what cannot work is refused with its cause. OpenSSL made those in `files/`.

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use roomkeeper_tls::{Certificate, Roots, explain};

const HOST: &str = "node1.example";

/// A self-signed certificate and its key.
fn self_signed(change: impl FnOnce(&mut CertificateParams)) -> (String, String) {
    let (mut params, key) =
        (CertificateParams::new([HOST.to_owned()]).unwrap(), KeyPair::generate().unwrap());
    change(&mut params);
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

/// Serves with these files, and connects as a client that trusts `ca`.
async fn connect(certificate: &[u8], key: &[u8], ca: &[u8]) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, bytes: &[u8]| {
        std::fs::write(folder.path().join(name), bytes).unwrap();
        folder.path().join(name)
    };
    let shown = Certificate::read(&file("a.crt", certificate), &file("a.key", key));
    let shown = shown.map_err(|error| error.to_string())?;
    let roots = Roots::read(&file("ca.crt", ca)).map_err(|error| error.to_string())?;
    let (client, server) = tokio::io::duplex(64 << 10);
    let (client, _) = tokio::join!(roots.connect(HOST, client), shown.accept(server));
    client.map(drop).map_err(|error| explain(&error, "ours").unwrap())
}

#[tokio::test]
async fn pem_is_read_in_every_form() {
    let ((certificate, key), (other, _)) = (self_signed(|_| ()), self_signed(|_| ()));
    let forms: [fn(&str) -> Vec<u8>; 4] = [
        |text| format!("\u{feff}{text}").into(),
        |text| {
            format!("\u{feff}{text}")
                .replace('\n', "\r\n")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect()
        },
        |text| format!("  {}\n", text.replace('\n', "\n  ")).into(),
        |text| [b"friendlyName: caf\xe9\n", text.as_bytes()].concat(),
    ];
    for form in forms {
        let joined = [form(&other), form(&certificate)].concat();
        connect(&form(&certificate), &form(&key), &joined).await.unwrap();
    }
}

#[tokio::test]
async fn file_that_cannot_be_used_is_refused_with_its_cause() {
    let ((certificate, key), (other, _)) = (self_signed(|_| ()), self_signed(|_| ()));
    let der = String::from("\x30\x7f\x02\x01");
    for (certificate, key, cause) in [
        (
            include_str!("files/v1.crt"),
            include_str!("files/v1.key"),
            "a.crt: the certificate is of X.509 version 1",
        ),
        (&certificate, include_str!("files/p521.key"), "a.key: this kind of key is not supported"),
        (&certificate, &key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "with a password"),
        (&format!("{other}{certificate}"), &key, "wrong order: certificate 2"),
        (&certificate.replace("CERTIFICATE", "CERTIFICATE REQUEST"), &key, "a certificate request"),
        (&certificate[..100], &key, "is cut off"),
        (&certificate.replace('\n', " "), &key, "lost its line breaks"),
        (&key, &certificate, "holds a private key"),
        (&der, &key, "is binary"),
        ("", &key, "is empty"),
    ] {
        let error = connect(certificate.as_bytes(), key.as_bytes(), other.as_bytes()).await.unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[tokio::test]
async fn certificate_that_a_client_refuses_is_explained_in_words() {
    let named = |name: &str| CertificateParams::new([name.to_owned()]).unwrap().subject_alt_names;
    for ((certificate, key), cause) in [
        (
            self_signed(|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)),
            "an authority's own (CA:TRUE",
        ),
        (self_signed(|it| it.subject_alt_names.clear()), "needs a subjectAltName"),
        (self_signed(|it| it.subject_alt_names = named("b.example")), "than node1.example: b.example"),
        (
            self_signed(|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]),
            "needs serverAuth",
        ),
    ] {
        let error =
            connect(certificate.as_bytes(), key.as_bytes(), certificate.as_bytes()).await.unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}
