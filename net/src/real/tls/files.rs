//! PEM files: certificates, private keys (also encrypted ones, PKCS #8) and CA certificates. Every error names its
//! file.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::der::{Document, SecretDocument};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;
use x509_parser::time::ASN1Time;

use super::authorities::Authorities;
use super::chain::{self, PeerRole};
use super::invalid_setting;
use super::keys::{self, KeyError};
use super::x509::Certificate;
use crate::Identity;

/// For comparison: a bundle of all public CAs takes a quarter of a megabyte.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// [PEM](https://www.rfc-editor.org/rfc/rfc7468#section-11) label of a key that is encrypted with a password.
const ENCRYPTED_KEY_LABEL: &str = "ENCRYPTED PRIVATE KEY";

/// Editors on Windows begin a file with it. Where files were joined, it also stands between them.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// OpenSSL reads certificates under these labels too, and the first may forbid uses of its certificate. Passing over them
/// would lift that ban.
const FOREIGN_CERTIFICATE_LABELS: [&str; 2] = ["TRUSTED CERTIFICATE", "X509 CERTIFICATE"];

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
    /// The certificate, and the intermediates that are sent with it.
    chain: Vec<CertificateDer<'static>>,
    pub expiry: i64,
    /// When the first of its issuers expires, as far as the files have them.
    pub expiry_of_issuers: Option<i64>,
}

impl OwnCertificate {
    /// Refuses a certificate that has expired, unless it is in use already: then it must not keep other settings from
    /// changing.
    pub fn check_replacement_of(&self, in_use: &[OwnCertificate], now: i64) -> io::Result<()> {
        if now <= self.expiry || in_use.iter().any(|known| known.chain[0] == self.chain[0]) {
            return Ok(());
        }
        let time = ASN1Time::from_timestamp(self.expiry).map_err(|error| file_error(&self.file, error))?;
        Err(file_error(&self.file, format!("the certificate expired on {time}")))
    }

    /// A warning, if a server with the same CA certificates as this one would refuse the certificate in that role.
    pub fn warning(&self, authorities: &Authorities, role: PeerRole, now: i64) -> Option<String> {
        let refusal =
            chain::check(&self.chain[0], &self.chain[1..], &authorities.certificates, role, now).err()?;
        let file = self.file.display();
        Some(format!(
            "Servers with the same CA certificates refuse '{file}' from a {}: {refusal}",
            role.name()
        ))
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
    let mut shown = read_chain(&file)?;
    let parsed =
        Certificate::parse(&shown[0]).ok_or_else(|| file_error(&file, "its first certificate is damaged"))?;
    let key_file = directory.join(&identity.key_file);
    let key = read_private_key(&key_file, &identity.key_password)?;
    let key = keys::load(key, &parsed.key(), provider).map_err(|error| match error {
        KeyError::Unsupported => {
            file_error(&key_file, format!("the key is not supported; supported are {OWN_KEYS}"))
        }
        KeyError::Mismatch => {
            file_error(&key_file, format!("it is not the key of the certificate '{}'", file.display()))
        }
    })?;
    let intermediates: Vec<_> = shown[1..].iter().filter_map(|encoded| Certificate::parse(encoded)).collect();
    let known: Vec<_> = intermediates.iter().chain(&authorities.certificates).collect();
    let issuers = chain::own_issuers(&parsed, &known);
    let expiry_of_issuers = issuers.iter().map(|issuer| issuer.not_after).min();
    // As in OpenSSL, a file with more than one certificate is the whole chain. Peers have the root themselves.
    if shown.len() == 1 {
        shown.extend(issuers.iter().filter(|it| !it.is_self_issued()).map(|issuer| issuer.encoded.clone()));
    }
    let certificate =
        OwnCertificate { file, chain: shown.clone(), expiry: parsed.not_after, expiry_of_issuers };
    Ok(LoadedIdentity { certified: CertifiedKey::new(shown, key), certificate })
}

/// The certificates of a file, of which there is at least one.
pub(super) fn read_chain(file: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let chain = decode_certificates(file, &read_file(file)?)?;
    if chain.is_empty() {
        return Err(file_error(file, "there is no certificate in it, in PEM format"));
    }
    Ok(chain)
}

/// The certificates of a CA file. One that cannot be read is an error, since OpenSSL might prefer it to those that can.
pub(super) fn read_authorities(file: &Path) -> io::Result<Vec<Certificate>> {
    let text = read_text(file)?;
    // OpenSSL does not see a certificate behind these, so it must not be trusted.
    let mut before_marks = text.match_indices(BYTE_ORDER_MARK).map(|(at, _)| &text[..at]);
    let is_between_files =
        |before: &str| before.is_empty() || before.ends_with("-----\n") || before.ends_with("-----\r\n");
    if !before_marks.all(is_between_files) || text.contains("\r-----") {
        return Err(file_error(
            file,
            "it has a stray byte-order mark, or lines that end without a line feed",
        ));
    }
    // OpenSSL takes a zero byte for the end of the file.
    if text.contains('\0') {
        return Err(file_error(file, "it has a zero byte, so it is damaged or not in PEM format"));
    }
    // The second certificate would be overlooked, and its clients refused without a hint.
    if text.contains("----------BEGIN ") {
        return Err(file_error(
            file,
            "a line break is missing before a 'BEGIN', where two files were joined",
        ));
    }
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(file_error(file, "it has a key in an old form of encryption; a CA file needs no key"));
    }
    let text = text.replace(BYTE_ORDER_MARK, "");
    let is_there =
        |label: &&str| text.lines().any(|line| line.starts_with(&format!("-----BEGIN {label}-----")));
    if let Some(label) = FOREIGN_CERTIFICATE_LABELS.into_iter().find(is_there) {
        return Err(file_error(
            file,
            format!("'BEGIN {label}' is not read; 'openssl x509 -in FILE' converts it"),
        ));
    }
    let parse = |(index, encoded): (usize, &CertificateDer<'_>)| {
        let malformed = || file_error(file, format!("its certificate {} is malformed", index + 1));
        Certificate::parse(encoded).ok_or_else(malformed)
    };
    decode_certificates(file, &text)?.iter().enumerate().map(parse).collect()
}

fn decode_certificates(file: &Path, text: &str) -> io::Result<Vec<CertificateDer<'static>>> {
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

fn read_file(file: &Path) -> io::Result<String> {
    Ok(read_text(file)?.replace(BYTE_ORDER_MARK, ""))
}

fn read_text(file: &Path) -> io::Result<String> {
    let mut text = Vec::new();
    let opened = File::open(file).map_err(|error| file_error(file, error))?;
    opened.take(FILE_BYTES_MAX + 1).read_to_end(&mut text).map_err(|error| file_error(file, error))?;
    if text.len() as u64 > FILE_BYTES_MAX {
        return Err(file_error(file, "it is too large for certificates or a key"));
    }
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Names the file by its full path: a relative one starts at the host's directory, where few look for it.
pub(super) fn file_error(file: &Path, what: impl std::fmt::Display) -> io::Error {
    let looked_for = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let hint = if file.is_relative() && !file.exists() { ". Relative paths start at 'dir'" } else { "" };
    invalid_setting(format!("'{}': {what}{hint}", looked_for.display()))
}
