//! The configured CA certificates: those of `tls-ca-cert-file`, and those that OpenSSL would find in `tls-ca-cert-dir`.
//!
//! OpenSSL looks for an issuer under the names `HASH.0`, `HASH.1` and so on, where `HASH` is the hash of its subject; see
//! SSL_CTX_load_verify_locations(3). Operators rely on that: they retire a CA by renaming its file, and keep other
//! certificates in the same directory.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::chain::{self, PeerRole};
use super::files::{self, file_error};
use super::x509::Certificate;
use crate::TlsSettings;

/// The CA certificates that peers are checked against.
#[derive(Debug, Default)]
pub struct Authorities {
    /// The order matters: of several that could have issued a certificate, the first is taken.
    pub(super) certificates: Vec<Certificate>,
    ignored: Vec<String>,
}

impl Authorities {
    /// Reads the CA file and the CA directory of `settings`; relative paths start at `directory`. Blocks on the disk.
    pub fn load(directory: &Path, settings: &TlsSettings) -> io::Result<Authorities> {
        let mut authorities = Authorities::default();
        if !settings.authorities_file.is_empty() {
            let file = directory.join(&settings.authorities_file);
            authorities.certificates = files::read_authorities(&file)?;
            if authorities.is_empty() {
                return Err(file_error(&file, "there is no authority's certificate in it that can be used"));
            }
        }
        if !settings.authorities_directory.is_empty() {
            let named = directory.join(&settings.authorities_directory);
            // OpenSSL reads the setting as a list, so it would never look into a directory with a colon in its name.
            for name in settings.authorities_directory.split(':').filter(|name| !name.is_empty()) {
                authorities.add_directory(&directory.join(name))?;
            }
            if authorities.is_empty() {
                let why =
                    "there is no authority's certificate in it under the name that 'openssl rehash' gives it";
                let lines: Vec<&str> = [why].into_iter().chain(authorities.ignored()).collect();
                return Err(file_error(&named, lines.join(". ")));
            }
        }
        Ok(authorities)
    }

    /// Whether no CA is configured.
    pub fn is_empty(&self) -> bool {
        self.certificates.is_empty()
    }

    /// One sentence for each file of the CA directory that is ignored, wholly or in part.
    pub fn ignored(&self) -> impl Iterator<Item = &str> {
        self.ignored.iter().map(String::as_str)
    }

    /// Judges the chain in a PEM file as a handshake would at `now`, in seconds since 1970. The inner error says why the
    /// chain is refused.
    pub fn check_file(&self, file: &Path, role: PeerRole, now: i64) -> io::Result<Result<(), String>> {
        let sent = files::read_chain(&std::path::absolute(file)?)?;
        let verdict = chain::check(&sent[0], &sent[1..], &self.certificates, role, now);
        Ok(verdict.map_err(|refusal| refusal.to_string()))
    }

    fn add_directory(&mut self, directory: &Path) -> io::Result<()> {
        let mut unread = files_in(directory).map_err(|error| file_error(directory, error))?;
        let hashes = unread.keys().filter_map(|name| name.strip_suffix(".0")).filter(|stem| is_hash(stem));
        let hashes: Vec<String> = hashes.map(str::to_owned).collect();
        let in_file = self.certificates.len();
        let mut link_targets = BTreeSet::new();
        for hash in hashes {
            for number in 0_u32.. {
                let Some(file) = unread.remove(&format!("{hash}.{number}")) else { break };
                let found = if file.is_file() { files::read_authorities(&file)? } else { Vec::new() };
                if found.is_empty() {
                    self.ignore(&file, "is ignored: it leads to no certificate");
                    break;
                }
                link_targets.extend(fs::canonicalize(&file));
                for certificate in found {
                    self.add_from_directory(certificate, &file, &hash, in_file);
                }
            }
        }
        for (name, file) in unread {
            if fs::canonicalize(&file).is_ok_and(|target| link_targets.contains(&target)) {
                continue;
            }
            let is_numbered = name
                .split_once('.')
                .is_some_and(|(stem, number)| is_hash(stem) && number.parse::<u32>().is_ok());
            let why = match is_numbered {
                true => "is ignored: a file with the same hash and a lower number is missing",
                false => "is ignored: only the names that 'openssl rehash' makes count, and none leads to it",
            };
            self.ignore(&file, why);
        }
        Ok(())
    }

    /// The first `in_file` certificates are those of the CA file.
    fn add_from_directory(&mut self, certificate: Certificate, file: &Path, hash: &str, in_file: usize) {
        let subject = &certificate.subject;
        let of_file = &self.certificates[..in_file];
        let why = if subject.hash() != hash {
            format!("the name of its file has to begin with {}", subject.hash())
        } else if of_file.iter().any(|known| known.encoded == certificate.encoded) {
            return;
        } else if of_file.iter().any(|known| known.subject == *subject) {
            // OpenSSL does not look into the directory for a subject that it knows already.
            "tls-ca-cert-file or an earlier directory has another one with that subject".to_owned()
        } else {
            return self.certificates.push(certificate);
        };
        self.ignore(file, &format!("has a certificate of '{subject}' that is ignored: {why}"));
    }

    fn ignore(&mut self, file: &Path, why: &str) {
        let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
        self.ignored.push(format!("The file '{}' of tls-ca-cert-dir {why}", file.display()));
    }
}

fn is_hash(text: &str) -> bool {
    text.len() == 8 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

/// The entries of a directory by their names, without its subdirectories.
fn files_in(directory: &Path) -> io::Result<BTreeMap<String, PathBuf>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.path().is_dir() {
            files.insert(entry.file_name().to_string_lossy().into_owned(), entry.path());
        }
    }
    Ok(files)
}
