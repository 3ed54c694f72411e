//! A certificate authority for tests and benchmarks, with the files that servers and redis-cli read.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;

use openssl::asn1::Asn1Time;
use openssl::bn::BigNum;
use openssl::ec::{EcGroup, EcKey};
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Private};
use openssl::ssl::{Ssl, SslContext, SslMethod, SslStream, SslVerifyMode};
use openssl::x509::extension::{BasicConstraints, SubjectAlternativeName};
use openssl::x509::{X509, X509Name};
use tempfile::TempDir;

const VALID_DAYS: u32 = 365;

/// The client's side of a TLS connection. The handshake is part of the first read or write.
pub type TlsClient = SslStream<TcpStream>;

/// A CA with a folder of its own, where `ca.crt` is its certificate. The folder is removed when it is dropped.
pub struct Authority {
    directory: TempDir,
    root: Certified,
    client: SslContext,
}

struct Certified {
    certificate: X509,
    key: PKey<Private>,
}

impl Authority {
    pub fn create() -> Authority {
        let directory = tempfile::tempdir().expect("a directory");
        let root = certify("Squall test authority", None).expect("a certificate");
        fs::write(directory.path().join("ca.crt"), root.certificate.to_pem().expect("PEM")).expect("written");
        let mut client = SslContext::builder(SslMethod::tls_client()).expect("a context");
        client.set_verify(SslVerifyMode::PEER);
        client.cert_store_mut().add_cert(root.certificate.clone()).expect("a new certificate");
        Authority { directory, root, client: client.build() }
    }

    /// Writes `name.crt` and `name.key`, and replaces existing ones. The certificate is also for `localhost`.
    pub fn certify(&self, name: &str) {
        let Certified { certificate, key } = certify(name, Some(&self.root)).expect("a certificate");
        for (extension, pem) in [("crt", certificate.to_pem()), ("key", key.private_key_to_pem_pkcs8())] {
            fs::write(self.path(&format!("{name}.{extension}")), pem.expect("PEM")).expect("written");
        }
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.directory.path().join(file)
    }

    /// The path of a file as a parameter of a server.
    pub fn file(&self, file: &str) -> String {
        self.path(file).display().to_string()
    }

    pub fn certificate(&self, file: &str) -> X509 {
        X509::from_pem(&fs::read(self.path(file)).expect("a file")).expect("a certificate")
    }

    /// A client without a certificate that trusts this authority.
    pub fn connect(&self, socket: TcpStream) -> TlsClient {
        let mut session = Ssl::new(&self.client).expect("a session");
        session.set_connect_state();
        SslStream::new(session, socket).expect("a stream")
    }
}

/// Makes a key and its certificate. Without an issuer, that is a root.
fn certify(common_name: &str, issuer: Option<&Certified>) -> Result<Certified, ErrorStack> {
    let curve = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1)?;
    let key = PKey::from_ec_key(EcKey::generate(&curve)?)?;
    let mut subject = X509Name::builder()?;
    subject.append_entry_by_nid(Nid::COMMONNAME, common_name)?;
    let subject = subject.build();

    let mut certificate = X509::builder()?;
    // X.509 counts its versions from 0.
    certificate.set_version(2)?;
    certificate.set_serial_number(BigNum::from_u32(1)?.to_asn1_integer()?.as_ref())?;
    certificate.set_subject_name(&subject)?;
    certificate.set_issuer_name(issuer.map_or(&subject, |issuer| issuer.certificate.subject_name()))?;
    certificate.set_not_before(Asn1Time::from_unix(0)?.as_ref())?;
    certificate.set_not_after(Asn1Time::days_from_now(VALID_DAYS)?.as_ref())?;
    certificate.set_pubkey(&key)?;
    let extension = match issuer {
        None => BasicConstraints::new().critical().ca().build()?,
        Some(_) => {
            SubjectAlternativeName::new().dns("localhost").build(&certificate.x509v3_context(None, None))?
        }
    };
    certificate.append_extension(extension)?;
    certificate.sign(issuer.map_or(&key, |issuer| &issuer.key), MessageDigest::sha256())?;
    Ok(Certified { certificate: certificate.build(), key })
}
