//! PEM files: certificates, private keys (also encrypted ones, PKCS #8) and CA certificates. Every error names its
//! file.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::der::{Document, SecretDocument};
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;
use x509_parser::time::ASN1Time;

use super::keys::{self, KeyError};
use super::verifier::Authorities;
use super::{chain, invalid_setting};
use crate::{Identity, TlsSettings};

/// For comparison: a bundle of all public CAs takes a quarter of a megabyte.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// [PEM](https://www.rfc-editor.org/rfc/rfc7468#section-11) label of a key that is encrypted with a password.
const ENCRYPTED_KEY_LABEL: &str = "ENCRYPTED PRIVATE KEY";

/// Editors on Windows begin a file with it. Where files were joined, it also stands between them.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The keys that can sign, for messages.
const OWN_KEYS: &str = "RSA of 2048 to 4096 bits, ECDSA on P-256, P-384 or P-521, and Ed25519";

/// A certificate with its chain and its key.
pub(super) struct LoadedIdentity {
    pub certified: CertifiedKey,
    pub certificate: OwnCertificate,
}

/// A certificate that this host shows. Times are seconds since 1970.
#[derive(Clone)]
pub(super) struct OwnCertificate {
    file: PathBuf,
    encoded: CertificateDer<'static>,
    pub expiry: i64,
    /// When the first of its issuers expires, as far as the files have them.
    pub expiry_of_issuers: Option<i64>,
}

impl OwnCertificate {
    /// Refuses a certificate that has expired, unless it is in use already: then it must not keep other settings from
    /// changing.
    pub fn check_replacement_of(&self, in_use: &[OwnCertificate], now: i64) -> io::Result<()> {
        if now <= self.expiry || in_use.iter().any(|known| known.encoded == self.encoded) {
            return Ok(());
        }
        let time = ASN1Time::from_timestamp(self.expiry).map_err(|error| file_error(&self.file, error))?;
        Err(file_error(&self.file, format!("the certificate expired on {time}")))
    }
}

pub(super) fn load_identity(
    directory: &Path,
    identity: &Identity,
    authorities: &Authorities,
    provider: &CryptoProvider,
) -> io::Result<LoadedIdentity> {
    if identity.certificate_file.is_empty() || identity.key_file.is_empty() {
        return Err(invalid_setting("a certificate and its private key are needed, as files in PEM format"));
    }
    let file = directory.join(&identity.certificate_file);
    let mut shown = read_certificates(&file)?;
    let encoded = shown.first().cloned();
    let encoded = encoded.ok_or_else(|| file_error(&file, "there is no certificate in it, in PEM format"))?;
    let parsed =
        chain::parse(&encoded).ok_or_else(|| file_error(&file, "its first certificate is damaged"))?;
    let key_file = directory.join(&identity.key_file);
    let key = read_private_key(&key_file, &identity.key_password)?;
    let key = keys::load(key, parsed.public_key(), provider).map_err(|error| match error {
        KeyError::Unsupported => {
            file_error(&key_file, format!("the key is not supported; supported are {OWN_KEYS}"))
        }
        KeyError::Mismatch => {
            file_error(&key_file, format!("it is not the key of the certificate '{}'", file.display()))
        }
    })?;
    let known: Vec<_> = shown[1..].iter().chain(&authorities.certificates).collect();
    let issuers: Vec<_> = chain::issuers(&encoded, &known).into_iter().cloned().collect();
    let expiry = parsed.validity().not_after.timestamp();
    let expiry_of_issuers = issuers.iter().filter_map(chain::expiry).min();
    // As in OpenSSL, a file with more than one certificate is the whole chain. Peers have the root themselves.
    if shown.len() == 1 {
        let is_root =
            |issuer: &CertificateDer<'_>| chain::parse(issuer).is_some_and(|it| chain::is_self_issued(&it));
        shown.extend(issuers.into_iter().filter(|issuer| !is_root(issuer)));
    }
    let certificate = OwnCertificate { file, encoded: encoded.clone(), expiry, expiry_of_issuers };
    Ok(LoadedIdentity { certified: CertifiedKey::new(shown, key), certificate })
}

pub(super) fn load_authorities(directory: &Path, settings: &TlsSettings) -> io::Result<Authorities> {
    let mut roots = RootCertStore::empty();
    let mut all = Vec::new();
    if !settings.authorities_file.is_empty() {
        let file = directory.join(&settings.authorities_file);
        if add_authorities(&mut roots, &mut all, &file)? == 0 {
            return Err(file_error(&file, "there is no authority's certificate in it that can be used"));
        }
    }
    if !settings.authorities_directory.is_empty() {
        let named = directory.join(&settings.authorities_directory);
        let mut found = 0;
        for file in files_in(&named).map_err(|error| file_error(&named, error))? {
            found += add_authorities(&mut roots, &mut all, &file)?;
        }
        if found == 0 {
            return Err(file_error(&named, "there is no authority's certificate in it that can be used"));
        }
    }
    Ok(Authorities { roots: Arc::new(roots), certificates: all })
}

/// Adds the certificates of a file that can belong to a CA; returns their number.
fn add_authorities(
    roots: &mut RootCertStore,
    all: &mut Vec<CertificateDer<'static>>,
    file: &Path,
) -> io::Result<usize> {
    let certificates = read_certificates(file)?;
    all.extend(certificates.iter().cloned());
    let (added, _ignored) = roots.add_parsable_certificates(certificates);
    Ok(added)
}

fn read_certificates(file: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let text = read_file(file)?;
    CertificateDer::pem_slice_iter(text.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|error| file_error(file, error))
}

fn read_private_key(file: &Path, password: &str) -> io::Result<PrivateKeyDer<'static>> {
    let pem = read_file(file)?;
    let begin = format!("-----BEGIN {ENCRYPTED_KEY_LABEL}-----");
    let Some(start) = pem.find(&begin) else {
        if pem.contains("Proc-Type: 4,ENCRYPTED") {
            return Err(file_error(
                file,
                "this old form of encryption is not read; 'openssl pkcs8 -topk8' makes a newer one",
            ));
        }
        return PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| match error {
            pem::Error::NoItemsFound => file_error(file, "there is no private key in it, in PEM format"),
            error => file_error(file, error),
        });
    };
    if password.is_empty() {
        return Err(file_error(file, "the key is encrypted, and no password is given"));
    }
    // A certificate may follow in the same file.
    let end = format!("-----END {ENCRYPTED_KEY_LABEL}-----");
    let section = pem[start..].split_inclusive(&end).next().unwrap_or_default();
    let (_, encrypted) = Document::from_pem(section).map_err(|error| file_error(file, error))?;
    let unreadable =
        "the key's encryption is not supported; 'openssl pkcs8 -topk8 -v2 aes-256-cbc' makes another one";
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(encrypted.as_bytes())
        .map_err(|_| file_error(file, unreadable))?;
    let key: SecretDocument = encrypted.decrypt(password).map_err(|error| match error {
        pkcs8::Error::EncryptedPrivateKey(pkcs8::pkcs5::Error::DecryptFailed) => {
            file_error(file, "the password does not open the key")
        }
        _ => file_error(file, unreadable),
    })?;
    Ok(PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec())))
}

/// The files in the directory that may hold a certificate, sorted by name.
fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_file() {
            files.push(path);
        }
    }
    files.sort_unstable();
    Ok(files)
}

fn read_file(file: &Path) -> io::Result<String> {
    let mut text = Vec::new();
    let opened = File::open(file).map_err(|error| file_error(file, error))?;
    opened.take(FILE_BYTES_MAX + 1).read_to_end(&mut text).map_err(|error| file_error(file, error))?;
    if text.len() as u64 > FILE_BYTES_MAX {
        return Err(file_error(file, "it is too large for certificates or a key"));
    }
    Ok(String::from_utf8_lossy(&text).replace(BYTE_ORDER_MARK, ""))
}

/// Names the file by its full path: a relative one starts at the host's directory, where few look for it.
fn file_error(file: &Path, what: impl std::fmt::Display) -> io::Error {
    let looked_for = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let hint = if file.is_relative() && !file.exists() { ". Relative paths start at 'dir'" } else { "" };
    invalid_setting(format!("'{}': {what}{hint}", looked_for.display()))
}
