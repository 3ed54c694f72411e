//! Finds the path from a certificate to a root. RFC 5280 leaves the search open, so it follows "Certification Path
//! Building" in the manual openssl-verification-options(1).
//!
//! Each certificate gets one issuer, and the search never goes back. If it tried others, a peer could get around a
//! configured CA certificate that has expired or is restricted, by sending another one with the same name.

use tokio_rustls::rustls::CertificateError;

use super::{Refusal, check_form, signature_algorithm, verify_signature};
use crate::real::tls::signatures;
use crate::real::tls::x509::{Certificate, GeneralName};

/// The most certificates of a path. CAs that have certified each other would make it endless.
const LENGTH_MAX: usize = 32;

/// The peer's certificate, and then each issuer up to a configured root.
pub(super) fn build<'a>(
    peer: &'a Certificate,
    sent: &'a [Certificate],
    configured: &'a [Certificate],
    now: i64,
) -> Result<Vec<&'a Certificate>, Refusal> {
    let mut path = vec![peer];
    let mut has_reached_configured = false;
    loop {
        let last = path[path.len() - 1];
        check_form(last)?;
        let configured_issuer = choose_issuer(last, configured.iter(), now);
        // 6.1.1 d: anybody can make a root with the name of a configured one, so it has to be that very certificate.
        if is_root(last) {
            let is_same = configured_issuer.is_some_and(|root| root.encoded == last.encoded);
            if has_reached_configured || is_same {
                return Ok(path);
            }
            if configured_issuer.is_some() {
                let why = "names itself as its issuer, but is not the configured root of that name";
                return Err(Refusal::of(last, why));
            }
            let refusal =
                Refusal::of(last, "is self-signed, and is not among the configured CA certificates");
            return Err(refusal.known_as(CertificateError::UnknownIssuer));
        }
        // No issuer matches an unknown algorithm, and the message should name the real cause.
        signature_algorithm(last)?;
        if path.len() == LENGTH_MAX {
            return Err(Refusal::of(peer, format!("has a chain of more than {LENGTH_MAX} certificates")));
        }
        if let Some(issuer) = configured_issuer {
            has_reached_configured = true;
            path.push(issuer);
            continue;
        }
        let why =
            format!("is issued by '{}', which is not among the configured CA certificates", last.issuer);
        // Only a root is a trust anchor, so that its expiry and its constraints apply to all that is below it.
        if has_reached_configured {
            return Err(Refusal::of(last, format!("{why}; they have to include the root")));
        }
        let unused = sent.iter().filter(|other| path.iter().all(|used| used.encoded != other.encoded));
        let unknown = || Refusal::of(last, why).known_as(CertificateError::UnknownIssuer);
        let issuer = choose_issuer(last, unused, now).ok_or_else(unknown)?;
        path.push(issuer);
    }
}

/// The first matching certificate that is valid now. Failing that, an expired one, which the check will name.
fn choose_issuer<'a>(
    issued: &Certificate,
    candidates: impl Iterator<Item = &'a Certificate>,
    now: i64,
) -> Option<&'a Certificate> {
    candidates.filter(|issuer| matches(issuer, issued)).min_by_key(|issuer| !issuer.is_valid_at(now))
}

/// Whether a certificate has the name (6.1.3 a 4), the identifiers (4.2.1.1) and the type of key that `issued` asks for.
fn matches(issuer: &Certificate, issued: &Certificate) -> bool {
    if issuer.subject != issued.issuer {
        return false;
    }
    let wanted = &issued.extensions.authority;
    let key_ids = wanted.key_id.as_ref().zip(issuer.extensions.key_id.as_ref());
    let issuer_of_issuer = wanted.issuer.iter().find_map(|name| match name {
        GeneralName::Directory(name) => Some(name),
        _ => None,
    });
    key_ids.is_none_or(|(wanted, actual)| wanted == actual)
        && wanted.serial.as_ref().is_none_or(|serial| *serial == issuer.serial)
        && issuer_of_issuer.is_none_or(|name| *name == issuer.issuer)
        && signatures::suits_key(&issued.algorithm(), &issuer.key())
}

/// A root's signature proves nothing (6.1.1 d), so it is not verified and may use a weak hash function.
fn is_root(certificate: &Certificate) -> bool {
    matches(certificate, certificate)
}

/// The issuers of this host's own certificate that are among `known`, the nearest first. Of an issuer that was renewed, it
/// takes the certificate that is valid longest.
pub fn own_issuers<'a>(certificate: &Certificate, known: &[&'a Certificate]) -> Vec<&'a Certificate> {
    let mut issuers: Vec<&'a Certificate> = Vec::new();
    while issuers.len() < LENGTH_MAX {
        let last = issuers.last().copied().unwrap_or(certificate);
        let candidates = known.iter().filter(|issuer| {
            let is_unused = issuers.iter().all(|used| used.encoded != issuer.encoded);
            !is_root(last) && is_unused && matches(issuer, last) && verify_signature(issuer, last).is_ok()
        });
        let Some(issuer) = candidates.max_by_key(|issuer| issuer.not_after) else { break };
        issuers.push(issuer);
    }
    issuers
}
