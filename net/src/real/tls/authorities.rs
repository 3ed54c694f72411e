//! The configured CA certificates: those of `tls-ca-cert-file`, and those that OpenSSL finds in `tls-ca-cert-dir`.
//!
//! In a directory, OpenSSL looks for an issuer under the names `HASH.0`, `HASH.1` and so on, where `HASH` is the hash of
//! its subject; see SSL_CTX_load_verify_locations(3). It says nothing about other files, so this module names them.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use openssl::ssl::SslFiletype;
use openssl::stack::Stack;
use openssl::x509::store::{X509Lookup, X509StoreBuilder};
use openssl::x509::verify::X509VerifyParam;
use openssl::x509::{X509, X509PurposeId, X509StoreContext};

use super::files::{self, file_error};
use super::{certificate, context};
use crate::TlsSettings;

/// The CA certificates that peers are checked against.
pub struct Authorities {
    pub(super) of_file: Vec<X509>,
    pub(super) directories: Vec<String>,
    /// OpenSSL's security level, which sets the weakest key and signature that a chain may have.
    pub(super) security_level: u32,
    ignored: Vec<String>,
}

/// The side of a connection on which a certificate is shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerRole {
    /// The side that connects.
    Client,
    /// The side that accepts.
    Server,
}

impl PeerRole {
    pub(super) fn name(self) -> &'static str {
        match self {
            PeerRole::Client => "client",
            PeerRole::Server => "server",
        }
    }
}

/// What OpenSSL makes of a chain.
pub(super) struct Verdict {
    pub refusal: Option<String>,
    /// The path from the certificate's issuer to the root, as far as it was found.
    pub issuers: Vec<X509>,
}

impl Authorities {
    /// Reads the CA file and lists the CA directory of `settings`; relative paths start at `directory`. Blocks on the disk.
    pub fn load(directory: &Path, settings: &TlsSettings) -> io::Result<Authorities> {
        let of_file = match settings.authorities_file.as_str() {
            "" => Vec::new(),
            name => files::read_certificates(&directory.join(name))?,
        };
        let mut directories = Vec::new();
        let mut ignored = Vec::new();
        let mut has_certificates = !of_file.is_empty();
        // OpenSSL reads the setting as a list, so it never looks into a directory with a colon in its name.
        for name in settings.authorities_directory.split(':').filter(|name| !name.is_empty()) {
            let path = directory.join(name);
            let (hashed, others) = files_in(&path).map_err(|error| file_error(&path, error))?;
            has_certificates |= !hashed.is_empty();
            ignored.extend(ignored_files(&hashed, &others));
            directories.push(path.to_string_lossy().into_owned());
        }
        if !directories.is_empty() && !has_certificates {
            let why =
                "there is no authority's certificate in it under the name that 'openssl rehash' gives it";
            ignored.insert(0, why.to_owned());
            return Err(file_error(&directory.join(&settings.authorities_directory), ignored.join(". ")));
        }
        Ok(Authorities { of_file, directories, security_level: context::security_level(settings)?, ignored })
    }

    /// Whether no CA is configured.
    pub fn is_empty(&self) -> bool {
        self.of_file.is_empty() && self.directories.is_empty()
    }

    /// One sentence for each file of the CA directory that OpenSSL ignores because of its name.
    pub fn ignored(&self) -> impl Iterator<Item = &str> {
        self.ignored.iter().map(String::as_str)
    }

    /// Judges the chain in a PEM file as a handshake would at `now`, in seconds since 1970. The inner error says why the
    /// chain is refused.
    pub fn check_file(&self, file: &Path, role: PeerRole, now: i64) -> io::Result<Result<(), String>> {
        let sent = files::read_certificates(&std::path::absolute(file)?)?;
        Ok(self.verify(&sent[0], &sent[1..], role, now)?.refusal.map_or(Ok(()), Err))
    }

    /// Asks OpenSSL about a certificate and the intermediates that are sent with it, outside of a handshake.
    pub(super) fn verify(
        &self,
        certificate: &X509,
        intermediates: &[X509],
        role: PeerRole,
        now: i64,
    ) -> io::Result<Verdict> {
        let mut parameters = X509VerifyParam::new()?;
        parameters.set_time(now);
        parameters.set_auth_level(self.security_level.cast_signed());
        parameters.set_purpose(match role {
            PeerRole::Client => X509PurposeId::SSL_CLIENT,
            PeerRole::Server => X509PurposeId::SSL_SERVER,
        })?;
        let mut store = self.store()?;
        store.set_param(&parameters)?;
        let mut sent = Stack::new()?;
        intermediates.iter().try_for_each(|intermediate| sent.push(intermediate.clone()))?;
        Ok(X509StoreContext::new()?.init(&store.build(), certificate, &sent, |verification| {
            let refusal = (!verification.verify_cert()?).then(|| certificate::refusal(verification));
            let issuers = verification.chain().into_iter().flatten().skip(1).map(ToOwned::to_owned).collect();
            Ok(Verdict { refusal, issuers })
        })?)
    }

    /// These certificates and no others: the CAs of the operating system do not count.
    pub(super) fn store(&self) -> io::Result<X509StoreBuilder> {
        let mut store = X509StoreBuilder::new()?;
        for certificate in &self.of_file {
            store.add_cert(certificate.clone())?;
        }
        for directory in &self.directories {
            store.add_lookup(X509Lookup::hash_dir())?.add_dir(directory, SslFiletype::PEM)?;
        }
        Ok(store)
    }
}

/// The files of a directory that have a name such as `9d66eef0.0`, and the others.
fn files_in(directory: &Path) -> io::Result<(BTreeSet<PathBuf>, BTreeSet<PathBuf>)> {
    let paths = fs::read_dir(directory)?.map(|entry| std::path::absolute(entry?.path()));
    let files = paths.collect::<io::Result<Vec<_>>>()?.into_iter().filter(|path| !path.is_dir());
    Ok(files.partition(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let (hash, number) = name.split_once('.').unwrap_or_default();
        let is_hash = hash.len() == 8 && hash.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        is_hash && number.parse::<u32>().is_ok() && file.is_file()
    }))
}

/// Names the files to which no hashed name leads.
fn ignored_files(hashed: &BTreeSet<PathBuf>, others: &BTreeSet<PathBuf>) -> Vec<String> {
    let targets: BTreeSet<PathBuf> = hashed.iter().flat_map(fs::canonicalize).collect();
    let is_linked = |file: &PathBuf| fs::canonicalize(file).is_ok_and(|target| targets.contains(&target));
    let why = "only certificates under the names that 'openssl rehash' makes count";
    let sentence =
        |file: &PathBuf| format!("The file '{}' of tls-ca-cert-dir is ignored: {why}", file.display());
    others.iter().filter(|file| !is_linked(file)).map(sentence).collect()
}
