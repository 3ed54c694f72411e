//! Chains of certificates: the second check of a peer's chain, and the issuers of this host's own certificate.
//!
//! The second check accepts what OpenSSL accepts and rustls does not: a CA's own certificate, certificates of version 1
//! or with the extensions of a CA, and [more algorithms](super::signatures). `openssl req -x509`, and `openssl x509 -req`
//! without extensions, create such certificates. As for rustls, every configured CA certificate ends a chain.
//!
//! It also refuses what rustls overlooks: an issuer that is no CA, whose key may not sign certificates, or that is
//! configured and allows no chain of that length.

use std::fmt;
use std::sync::Arc;

use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::{CertificateError, OtherError};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::{
    OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA, OID_X509_EXT_NAME_CONSTRAINTS, OID_X509_EXT_SUBJECT_ALT_NAME,
};
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

use super::signatures::{self, Algorithm, KEYS, KeyType};

/// The most certificates of a chain, without the configured one at its end.
const LENGTH_MAX: usize = 8;
/// A peer may send many certificates with one name, and each possible chain would cost signatures.
const SIGNATURES_MAX: usize = 16;

/// The role in which a certificate is used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Client,
    Server,
}

/// Checks that a chain leads from a peer's certificate to one of `authorities`. `are_names_checked` tells that rustls has
/// accepted the certificate, and so has compared its names with their constraints.
pub(super) fn check(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    authorities: &[CertificateDer<'_>],
    now: UnixTime,
    purpose: Purpose,
    are_names_checked: bool,
) -> Result<(), CertificateError> {
    let parsed = parse(certificate).ok_or(CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).map_err(|_| CertificateError::Expired)?;
    check_use(&parsed, now, purpose)?;
    if is_self_issued(&parsed) && authorities.contains(certificate) {
        return Ok(());
    }
    let authorities: Vec<_> = authorities.iter().filter_map(parse).collect();
    let intermediates: Vec<_> = intermediates.iter().filter_map(parse).collect();
    let mut search = Search {
        authorities: &authorities,
        intermediates: &intermediates,
        now,
        purpose,
        are_names_checked,
        chain: vec![&parsed],
        signatures_left: SIGNATURES_MAX,
    };
    search.find_authority()
}

/// A depth-first search for a chain.
struct Search<'a> {
    authorities: &'a [X509Certificate<'a>],
    /// What the peer has sent beside its certificate, in any order.
    intermediates: &'a [X509Certificate<'a>],
    now: i64,
    purpose: Purpose,
    are_names_checked: bool,
    /// The peer's certificate, and the issuers that have been found for it.
    chain: Vec<&'a X509Certificate<'a>>,
    signatures_left: usize,
}

impl<'a> Search<'a> {
    /// The error is that of the last issuer that was tried.
    fn find_authority(&mut self) -> Result<(), CertificateError> {
        let last = self.chain[self.chain.len() - 1];
        let has_its_name = |issuer: &&X509Certificate<'_>| issuer.subject() == last.issuer();
        let mut outcome = Err(CertificateError::UnknownIssuer);
        for authority in self.authorities.iter().filter(has_its_name) {
            outcome = self.check_authority(authority, last);
            if outcome.is_ok() {
                return outcome;
            }
        }
        if self.chain.len() == LENGTH_MAX {
            return outcome;
        }
        for intermediate in self.intermediates.iter().filter(has_its_name) {
            if self.chain.iter().any(|known| std::ptr::eq(*known, intermediate)) {
                continue;
            }
            outcome = self.follow(intermediate, last);
            if outcome.is_ok() {
                return outcome;
            }
        }
        outcome
    }

    fn check_authority(
        &mut self,
        authority: &X509Certificate<'_>,
        issued: &X509Certificate<'_>,
    ) -> Result<(), CertificateError> {
        if !is_authority(authority) {
            return Err(refusal(authority, "is not that of a CA"));
        }
        self.check_constraints(authority)?;
        // Earlier releases have accepted SHA-1 here, and only here.
        let is_sha1 =
            [OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA].contains(&issued.signature_algorithm.algorithm);
        if is_sha1 && self.chain.len() == 1 {
            let verified = issued.verify_signature(Some(authority.public_key()));
            return verified.map_err(|_| CertificateError::BadSignature);
        }
        self.check_signature(authority, issued)
    }

    fn follow(
        &mut self,
        intermediate: &'a X509Certificate<'a>,
        issued: &X509Certificate<'_>,
    ) -> Result<(), CertificateError> {
        if !intermediate.is_ca() || !may_sign_certificates(intermediate) {
            return Err(refusal(intermediate, "may not sign certificates"));
        }
        check_use(intermediate, self.now, self.purpose)?;
        self.check_constraints(intermediate)?;
        self.check_signature(intermediate, issued)?;
        self.chain.push(intermediate);
        let outcome = self.find_authority();
        self.chain.pop();
        outcome
    }

    /// What an issuer demands of the chain below it.
    fn check_constraints(&self, issuer: &X509Certificate<'_>) -> Result<(), CertificateError> {
        let basic = issuer.basic_constraints().map_err(|_| CertificateError::BadEncoding)?;
        let intermediates_max = basic.and_then(|basic| basic.value.path_len_constraint);
        if intermediates_max.is_some_and(|most| self.chain.len() - 1 > most as usize) {
            return Err(refusal(issuer, "allows fewer intermediate certificates"));
        }
        if self.are_names_checked || !has_extension(issuer, &OID_X509_EXT_NAME_CONSTRAINTS) {
            return Ok(());
        }
        // Only rustls compares names with constraints. So a chain passes here only if it has no name that they concern.
        let has_names = self.chain.iter().any(|below| has_extension(below, &OID_X509_EXT_SUBJECT_ALT_NAME));
        if has_names || constrains_subjects(issuer) {
            return Err(refusal(
                issuer,
                "has name constraints, which the chain violates or which cannot be checked for it",
            ));
        }
        Ok(())
    }

    fn check_signature(
        &mut self,
        issuer: &X509Certificate<'_>,
        issued: &X509Certificate<'_>,
    ) -> Result<(), CertificateError> {
        if self.signatures_left == 0 {
            return Err(refusal(issued, "has too many possible issuers"));
        }
        self.signatures_left -= 1;
        if Algorithm::of_certificate(&issued.signature_algorithm).is_none() {
            let algorithm = &issued.signature_algorithm.algorithm;
            let why = format!(
                "is signed with the algorithm {algorithm}; supported are SHA-256, SHA-384, SHA-512 and Ed25519"
            );
            return Err(refusal(issued, &why));
        }
        key_type(issuer)?;
        if has_signed(issuer, issued) { Ok(()) } else { Err(CertificateError::BadSignature) }
    }
}

/// Whether a configured certificate may issue others. One that is configured only to let its owner in may not.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    let is_marked = match certificate.basic_constraints() {
        Ok(Some(basic)) => basic.value.ca,
        // Old roots have no extensions, or only name the uses of their key.
        Ok(None) => {
            certificate.version() == X509Version::V1 || matches!(certificate.key_usage(), Ok(Some(_)))
        }
        Err(_) => false,
    };
    is_marked && may_sign_certificates(certificate)
}

fn may_sign_certificates(certificate: &X509Certificate<'_>) -> bool {
    certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
}

/// The type of a certificate's key, if signatures can be verified with it.
pub(super) fn key_type(certificate: &X509Certificate<'_>) -> Result<KeyType, CertificateError> {
    let unsupported =
        || refusal(certificate, &format!("has a key that is not supported; supported are {KEYS}"));
    KeyType::of(certificate.public_key()).ok_or_else(unsupported)
}

/// Checks that a certificate is valid now, allows the purpose, and has no unknown critical extension.
fn check_use(certificate: &X509Certificate<'_>, now: i64, purpose: Purpose) -> Result<(), CertificateError> {
    if now < certificate.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > certificate.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::ExtendedKeyUsage(usage) => {
                let is_named = if purpose == Purpose::Client { usage.client_auth } else { usage.server_auth };
                if !is_named && !usage.any {
                    return Err(CertificateError::InvalidPurpose);
                }
            }
            // No policy is demanded, so each one will do.
            ParsedExtension::BasicConstraints(_)
            | ParsedExtension::CertificatePolicies(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::NameConstraints(_)
            | ParsedExtension::SubjectAlternativeName(_) => {}
            _ if extension.critical => {
                return Err(refusal(
                    certificate,
                    &format!("has the unknown critical extension {}", extension.oid),
                ));
            }
            _ => {}
        }
    }
    Ok(())
}

fn has_extension(certificate: &X509Certificate<'_>, oid: &x509_parser::oid_registry::Oid<'_>) -> bool {
    certificate.extensions().iter().any(|extension| extension.oid == *oid)
}

/// Whether the name constraints of a CA concern the subjects of certificates, which may hold a mail address. Constraints
/// that cannot be read may do so.
fn constrains_subjects(issuer: &X509Certificate<'_>) -> bool {
    let Ok(Some(constraints)) = issuer.name_constraints() else { return true };
    let lists = [&constraints.value.permitted_subtrees, &constraints.value.excluded_subtrees];
    let mut subtrees = lists.into_iter().flatten().flatten();
    subtrees.any(|subtree| matches!(subtree.base, GeneralName::DirectoryName(_) | GeneralName::RFC822Name(_)))
}

/// The issuers of a certificate that are among `known`, the nearest first. Of an issuer that was renewed, it takes the
/// certificate that is valid longest.
pub(super) fn issuers<'a>(
    certificate: &CertificateDer<'_>,
    known: &[&'a CertificateDer<'static>],
) -> Vec<&'a CertificateDer<'static>> {
    let known: Vec<_> = known.iter().filter_map(|encoded| Some((*encoded, parse(encoded)?))).collect();
    let Some(first) = parse(certificate) else { return Vec::new() };
    let mut last = &first;
    let mut issuers = Vec::new();
    while !is_self_issued(last) && issuers.len() < LENGTH_MAX {
        let candidates = known.iter().filter(|(encoded, issuer)| {
            issuer.subject() == last.issuer() && !issuers.contains(encoded) && has_signed(issuer, last)
        });
        let Some((encoded, issuer)) = candidates.max_by_key(|(_, issuer)| issuer.validity().not_after) else {
            break;
        };
        issuers.push(*encoded);
        last = issuer;
    }
    issuers
}

/// Whether a certificate names itself as its issuer, as a root does.
pub(super) fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject() == certificate.issuer()
}

/// When a certificate expires, in seconds since 1970.
pub(super) fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    Some(parse(certificate)?.validity().not_after.timestamp())
}

pub(super) fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

fn has_signed(issuer: &X509Certificate<'_>, issued: &X509Certificate<'_>) -> bool {
    let Some(algorithm) = Algorithm::of_certificate(&issued.signature_algorithm) else { return false };
    signatures::verify(
        issuer.public_key(),
        algorithm,
        issued.tbs_certificate.as_ref(),
        &issued.signature_value.data,
    )
}

/// An error that rustls has no name for.
fn refusal(certificate: &X509Certificate<'_>, why: &str) -> CertificateError {
    // The peer chooses the subject, and the text goes to the log.
    let subject = certificate.subject().to_string();
    let text = format!("the certificate of '{}' {why}", subject.escape_debug());
    CertificateError::Other(OtherError(Arc::new(Refusal(text))))
}

/// rustls shows such an error by `Debug`.
struct Refusal(String);

impl fmt::Debug for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}
