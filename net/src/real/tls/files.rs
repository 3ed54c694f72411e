//! PEM files with certificates and private keys. Every error names its file.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use openssl::nid::Nid;
use openssl::pkey::{Id, PKey, Private};
use openssl::sha::Sha256;
use openssl::x509::{X509, X509VerifyResult};
use squall_base::text;

use super::authorities::{Authorities, PeerRole};
use super::certificate::unix_seconds;
use super::{invalid_setting, reason};
use crate::{Identity, TlsSettings};

/// For comparison: a bundle of all public CAs takes a quarter of a megabyte.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Begins a certificate with trust settings, which may forbid uses of it.
const WITH_TRUST_SETTINGS: &[u8] = b"BEGIN TRUSTED CERTIFICATE";

/// OpenSSL loads keys on other curves too, but then fails every handshake.
const CURVES: [Nid; 3] = [Nid::X9_62_PRIME256V1, Nid::SECP384R1, Nid::SECP521R1];

/// A certificate that this host shows, with its key. Times are seconds since 1970.
pub(super) struct OwnCertificate {
    pub file: PathBuf,
    pub certificate: X509,
    /// The certificates that are sent with it.
    pub intermediates: Vec<X509>,
    pub key: PKey<Private>,
    pub expiry: i64,
    /// When the first of its issuers expires, as far as the files have them.
    pub expiry_of_issuers: Option<i64>,
}

impl OwnCertificate {
    pub fn load(
        directory: &Path,
        identity: &Identity,
        authorities: &Authorities,
        now: i64,
    ) -> io::Result<OwnCertificate> {
        if identity.certificate_file.is_empty() || identity.key_file.is_empty() {
            return Err(invalid_setting(
                "a certificate and its private key are needed, as files in PEM format",
            ));
        }
        let file = directory.join(&identity.certificate_file);
        let mut intermediates = read_certificates(&file)?;
        let certificate = intermediates.remove(0);
        let damaged = || file_error(&file, "its first certificate is damaged");
        let expiry = unix_seconds(certificate.not_after()).ok_or_else(damaged)?;

        let key_file = directory.join(&identity.key_file);
        let key = read_private_key(&key_file, &identity.key_password)?;
        if !certificate.public_key().map_err(|_| damaged())?.public_eq(&key) {
            let why = format!("it is not the key of the certificate '{}'", file.display());
            return Err(file_error(&key_file, why));
        }
        if !can_sign_handshakes(&key) {
            let why = "the key is not supported; use RSA, Ed25519, Ed448, or ECDSA on P-256, P-384 or P-521";
            return Err(file_error(&key_file, why));
        }

        let issuers = authorities.verify(&certificate, &intermediates, PeerRole::Server, now)?.issuers;
        let expiry_of_issuers = issuers.iter().filter_map(|issuer| unix_seconds(issuer.not_after())).min();
        // As in Redis, a file with more than one certificate is the whole chain. Peers have the root themselves.
        if intermediates.is_empty() {
            intermediates.extend(issuers.into_iter().filter(|it| it.issued(it) != X509VerifyResult::OK));
        }
        Ok(OwnCertificate { file, certificate, intermediates, key, expiry, expiry_of_issuers })
    }

    /// Refuses a certificate that has expired, unless it is in use already: then it must not keep other settings from
    /// changing.
    pub fn check_replacement_of(&self, in_use: &[OwnCertificate], now: i64) -> io::Result<()> {
        if now <= self.expiry || in_use.iter().any(|known| known.certificate == self.certificate) {
            return Ok(());
        }
        Err(file_error(&self.file, format!("the certificate expired on {}", self.certificate.not_after())))
    }

    /// A warning, if a server with the same CA certificates as this one would refuse the certificate in that role.
    pub fn warning(&self, authorities: &Authorities, role: PeerRole, now: i64) -> io::Result<Option<String>> {
        let verdict = authorities.verify(&self.certificate, &self.intermediates, role, now)?;
        let file = self.file.display();
        Ok(verdict.refusal.map(|refusal| {
            format!("Servers with the same CA certificates refuse '{file}' from a {}: {refusal}", role.name())
        }))
    }
}

fn can_sign_handshakes(key: &PKey<Private>) -> bool {
    match key.id() {
        Id::EC => key.ec_key().is_ok_and(|key| CURVES.map(Some).contains(&key.group().curve_name())),
        other => other != Id::DSA,
    }
}

/// The certificates of a file, of which there is at least one.
pub fn read_certificates(file: &Path) -> io::Result<Vec<X509>> {
    let pem = read(file)?;
    // The call below would pass over such a certificate. A plain copy of it would then count without the ban.
    if pem.windows(WITH_TRUST_SETTINGS.len()).any(|window| window == WITH_TRUST_SETTINGS) {
        let why = "'BEGIN TRUSTED CERTIFICATE' is not read; 'openssl x509 -in FILE' converts it";
        return Err(file_error(file, why));
    }
    // OpenSSL would overlook certificates, as in a file to which PowerShell has appended one in UTF-16.
    if pem.contains(&0) {
        return Err(file_error(
            file,
            "it has a zero byte, so it is damaged, in two encodings, or not in PEM format",
        ));
    }
    let damaged = |errors| file_error(file, format!("a certificate in it is damaged: {}", reason(&errors)));
    let certificates = X509::stack_from_pem(&pem).map_err(damaged)?;
    if certificates.is_empty() {
        return Err(file_error(file, "there is no certificate in it, in PEM format"));
    }
    Ok(certificates)
}

/// The first private key of a file. `password` is used if the key is encrypted.
pub fn read_private_key(file: &Path, password: &str) -> io::Result<PKey<Private>> {
    let mut is_encrypted = false;
    // Without this callback, OpenSSL would ask for the password at the terminal.
    let key = PKey::private_key_from_pem_callback(&read(file)?, |space| {
        is_encrypted = true;
        Ok(password.as_bytes().read(space).unwrap_or(0))
    });
    key.map_err(|_| match (is_encrypted, password) {
        (false, _) => file_error(file, "there is no private key in it, in PEM format"),
        (true, "") => file_error(file, "the key is encrypted, and no password is given"),
        (true, _) => file_error(file, "the password does not open the key"),
    })
}

/// A hash of all files that `settings` name, and of those in their CA directories. A file that cannot be read counts by
/// its name alone.
pub(super) fn digest(directory: &Path, settings: &TlsSettings) -> [u8; 32] {
    let identities = [&settings.identity].into_iter().chain(&settings.client_identity);
    let names =
        identities.flat_map(|it| [&it.certificate_file, &it.key_file]).chain([&settings.authorities_file]);
    let mut files: Vec<PathBuf> = names.map(|name| directory.join(name)).collect();
    for name in settings.authorities_directory.split(':').filter(|name| !name.is_empty()) {
        files.extend(
            fs::read_dir(directory.join(name)).into_iter().flatten().flatten().map(|entry| entry.path()),
        );
        files.push(directory.join(name));
    }
    files.sort();
    let mut hash = Sha256::new();
    for file in files.iter().filter(|file| file.exists()) {
        // Opening a named pipe in a CA directory would wait for ever.
        let content = if file.is_file() { read(file).unwrap_or_default() } else { Vec::new() };
        hash.update(file.as_os_str().as_encoded_bytes());
        hash.update(&content.len().to_le_bytes());
        hash.update(&content);
    }
    hash.finish()
}

fn read(file: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let opened = File::open(file).map_err(|error| file_error(file, error))?;
    opened.take(FILE_BYTES_MAX + 1).read_to_end(&mut content).map_err(|error| file_error(file, error))?;
    if content.len() as u64 > FILE_BYTES_MAX {
        return Err(file_error(file, "it is too large for certificates or a key"));
    }
    Ok(text::decode(&content).into_owned())
}

/// Names the file by its full path: a relative one starts at the host's directory, where few look for it.
pub(super) fn file_error(file: &Path, what: impl std::fmt::Display) -> io::Error {
    let looked_for = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let hint = if file.is_relative() && !file.exists() { ". Relative paths start at 'dir'" } else { "" };
    invalid_setting(format!("'{}': {what}{hint}", looked_for.display()))
}
