//! The one check of a peer's chain of certificates. **It accepts no chain that OpenSSL refuses**, and refuses whatever it does
//! not understand. Numbers of sections refer to RFC 5280, and "the manual" is openssl-verification-options(1).
//! `net/tests/chains` compares it with OpenSSL on generated chains, and `docs/differences.md` lists where it is stricter.
//!
//! No library does this job, since each of these would need a second check beside it:
//!
//! - webpki 0.103, which rustls uses, refuses certificates of version 1 and a CA's own certificate. Those are what
//!   `openssl x509 -req` and `openssl req -x509` make by default. It also refuses critical policy constraints and
//!   constraints on URIs or mail addresses. Yet it accepts what OpenSSL refuses: it knows neither the expiry nor the
//!   purposes of a trust anchor, ignores `nsCertType`, and compares no common name with constraints.
//! - certval 0.2.0-rc.1 implements section 6, but it too ignores `nsCertType` and common names, and it takes
//!   `anyExtendedKeyUsage` for every purpose. It pins release candidates of `rsa` and two more crates.
//! - OpenSSL itself would add minutes to each first build.

mod name_constraints;
mod path;
mod refusal;

use std::time::Duration;

use tokio_rustls::rustls::CertificateError;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::time::ASN1Time;

use super::signatures::{self, Algorithm, KEYS, KeyType};
use super::x509::Certificate;
pub(super) use path::own_issuers;
pub(super) use refusal::Refusal;

// The bits of `keyUsage` (4.2.1.3).
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_ENCIPHERMENT: u8 = 0x20;
const KEY_AGREEMENT: u8 = 0x08;
const KEY_CERT_SIGN: u8 = 0x04;

// The bits of `nsCertType`.
const NETSCAPE_CLIENT: u8 = 0x80;
const NETSCAPE_SERVER: u8 = 0x40;
const NETSCAPE_AUTHORITY: u8 = 0x04;

// The purposes of `extendedKeyUsage` (4.2.1.12).
const SERVER_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01];
const CLIENT_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x02];
/// The purposes of Netscape and Microsoft for "server gated cryptography", which the manual counts as `serverAuth`.
const NETSCAPE_GATED: &[u8] = &[0x60, 0x86, 0x48, 0x01, 0x86, 0xf8, 0x42, 0x04, 0x01];
const MICROSOFT_GATED: &[u8] = &[0x2b, 0x06, 0x01, 0x04, 0x01, 0x82, 0x37, 0x0a, 0x03, 0x03];

/// The role in which a peer shows its certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum PeerRole {
    /// The peer has opened the connection, as clients and replicas do.
    Client,
    /// The peer has accepted the connection.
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

/// Checks that a valid path leads from a peer's certificate to a root among `configured`. `intermediates` is what the peer
/// has sent beside its certificate, in any order. `now` is in seconds since 1970.
pub(super) fn check(
    peer: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    configured: &[Certificate],
    role: PeerRole,
    now: i64,
) -> Result<(), Refusal> {
    // OpenSSL ends a handshake at any certificate that it cannot read, even if the path does not need it.
    let sent = std::iter::once(peer).chain(intermediates).enumerate();
    let sent =
        sent.map(|(index, encoded)| Certificate::parse(encoded).ok_or_else(|| Refusal::unreadable(index)));
    let sent = sent.collect::<Result<Vec<_>, _>>()?;
    let path = path::build(&sent[0], &sent[1..], configured, now)?;
    // The check goes down from the root, so that a forged chain costs only one signature that is wrong.
    for (depth, certificate) in path.iter().enumerate().rev() {
        if let Some(issuer) = path.get(depth + 1) {
            verify_signature(issuer, certificate)?;
        }
        if let Some(objection) = &certificate.extensions.objection {
            return Err(Refusal::of(certificate, objection));
        }
        check_validity(certificate, now, depth == 0)?;
        check_purpose(certificate, role)?;
        if depth == 0 {
            check_peer(certificate, role)?;
        } else {
            check_authority(certificate, depth + 1 == path.len())?;
            check_path_length(certificate, &path[1..depth])?;
        }
        // 6.1.3 b: a CA that certifies its own next key keeps its name, which need not lie within its constraints.
        if depth == 0 || !certificate.is_self_issued() {
            for authority in &path[depth + 1..] {
                name_constraints::check(certificate, authority, depth == 0)?;
            }
        }
    }
    Ok(())
}

/// 4.1 and 4.2: what cannot be read might be a restriction.
fn check_form(certificate: &Certificate) -> Result<(), Refusal> {
    match &certificate.defect {
        Some(defect) => Err(Refusal::of(certificate, format!("is malformed: {defect}"))),
        None => Ok(()),
    }
}

/// 6.1.3 a 1: without the issuer's signature, anybody could have written the certificate.
fn verify_signature(issuer: &Certificate, issued: &Certificate) -> Result<(), Refusal> {
    let algorithm = signature_algorithm(issued)?;
    key_type(issuer)?;
    if signatures::verify(&issuer.key(), algorithm, &issued.signed, &issued.signature) {
        return Ok(());
    }
    let refusal = Refusal::of(issued, format!("is not signed with the key of '{}'", issuer.subject));
    Err(refusal.known_as(CertificateError::BadSignature))
}

/// 4.1.1.2. Signatures with SHA-1 or MD5 can be forged, and OpenSSL's security level 2 refuses them too.
fn signature_algorithm(certificate: &Certificate) -> Result<Algorithm, Refusal> {
    let identifier = certificate.algorithm();
    Algorithm::of_certificate(&identifier).ok_or_else(|| {
        let supported = "RSA, RSA-PSS and ECDSA with one of SHA-256, SHA-384 and SHA-512, and Ed25519";
        let why = format!("is signed with the algorithm {}; supported are {supported}", identifier.algorithm);
        Refusal::of(certificate, why)
    })
}

/// 4.1.2.7. Shorter keys can be broken, and OpenSSL's security level 2 refuses them too.
pub(super) fn key_type(certificate: &Certificate) -> Result<KeyType, Refusal> {
    let unsupported =
        || Refusal::of(certificate, format!("has a key that is not supported; supported are {KEYS}"));
    KeyType::of(&certificate.key()).ok_or_else(unsupported)
}

/// 6.1.3 a 2: a key that was given up must not work for ever. The manual applies this to the root as well.
fn check_validity(certificate: &Certificate, now: i64, is_peer: bool) -> Result<(), Refusal> {
    if certificate.is_valid_at(now) {
        return Ok(());
    }
    let date =
        |time| ASN1Time::from_timestamp(time).map_or_else(|_| time.to_string(), |date| date.to_string());
    let unix = |time: i64| UnixTime::since_unix_epoch(Duration::from_secs(time.try_into().unwrap_or(0)));
    let Certificate { not_before, not_after, .. } = *certificate;
    let (why, error) = match now < not_before {
        true => (
            format!("is not valid before {}", date(not_before)),
            CertificateError::NotValidYetContext { time: unix(now), not_before: unix(not_before) },
        ),
        false => (
            format!("expired on {}", date(not_after)),
            CertificateError::ExpiredContext { time: unix(now), not_after: unix(not_after) },
        ),
    };
    let refusal = Refusal::of(certificate, why);
    // The errors of rustls name no certificate, so they would blame the peer's for the expiry of a CA.
    Err(if is_peer { refusal.known_as(error) } else { refusal })
}

/// 4.2.1.12: the owner of a web server's certificate must not log in with it. The manual applies this to every CA of the
/// path, too. OpenSSL does not take `anyExtendedKeyUsage` for either role, which that section allows.
fn check_purpose(certificate: &Certificate, role: PeerRole) -> Result<(), Refusal> {
    let sufficient: &[&[u8]] = match role {
        PeerRole::Client => &[CLIENT_AUTH],
        PeerRole::Server => &[SERVER_AUTH, NETSCAPE_GATED, MICROSOFT_GATED],
    };
    let purposes = certificate.extensions.purposes.as_ref();
    if purposes.is_none_or(|purposes| purposes.iter().any(|purpose| sufficient.contains(&purpose.as_slice())))
    {
        return Ok(());
    }
    Err(Refusal::of(certificate, format!("has an extendedKeyUsage without {}Auth", role.name())))
}

/// 4.2.1.3: a key that was certified for another use must not authenticate a connection. The manual adds `nsCertType`,
/// the forerunner of `extendedKeyUsage`.
fn check_peer(peer: &Certificate, role: PeerRole) -> Result<(), Refusal> {
    let is_rsa = matches!(key_type(peer)?, KeyType::Rsa | KeyType::RsaPss);
    let (usages, netscape_type) = match role {
        PeerRole::Client => (DIGITAL_SIGNATURE | KEY_AGREEMENT, NETSCAPE_CLIENT),
        PeerRole::Server if is_rsa => (DIGITAL_SIGNATURE | KEY_ENCIPHERMENT | KEY_AGREEMENT, NETSCAPE_SERVER),
        // In TLS 1.2, OpenSSL demands that a server's elliptic key may sign (RFC 8422, 5.3).
        PeerRole::Server => (DIGITAL_SIGNATURE, NETSCAPE_SERVER),
    };
    if !allows(peer.extensions.key_usage, usages) {
        let why = format!("has a keyUsage without digitalSignature, which a {} needs", role.name());
        return Err(Refusal::of(peer, why));
    }
    if !allows(peer.extensions.netscape_type, netscape_type) {
        return Err(Refusal::of(peer, format!("has an nsCertType without '{}'", role.name())));
    }
    Ok(())
}

/// 6.1.4 k and n: otherwise any client could issue a certificate in the name of another user.
fn check_authority(issuer: &Certificate, is_root: bool) -> Result<(), Refusal> {
    let extensions = &issuer.extensions;
    let is_authority = match extensions.basic_constraints {
        Some(constraints) => constraints.is_authority,
        // Roots from before `basicConstraints` have no extensions, or only name their uses.
        None if is_root => {
            let is_netscape_authority =
                extensions.netscape_type.is_some_and(|bits| bits & NETSCAPE_AUTHORITY != 0);
            issuer.version == 1 || extensions.key_usage.is_some() || is_netscape_authority
        }
        None => false,
    };
    if !is_authority {
        return Err(Refusal::of(issuer, "may not sign certificates: it lacks basicConstraints with CA:TRUE"));
    }
    if !allows(extensions.key_usage, KEY_CERT_SIGN) {
        return Err(Refusal::of(issuer, "may not sign certificates: its keyUsage lacks keyCertSign"));
    }
    Ok(())
}

/// 6.1.4 l and m: a CA that may only certify peers must not make further CAs.
fn check_path_length(issuer: &Certificate, intermediates_below: &[&Certificate]) -> Result<(), Refusal> {
    let count = intermediates_below.iter().filter(|below| !below.is_self_issued()).count();
    match issuer.extensions.basic_constraints.and_then(|constraints| constraints.intermediates_max) {
        Some(most) if count > most => {
            Err(Refusal::of(issuer, format!("allows {most} intermediate certificates below it, not {count}")))
        }
        _ => Ok(()),
    }
}

/// Whether an extension that lists uses is absent, or has one of the `wanted` bits.
fn allows(bits: Option<u8>, wanted: u8) -> bool {
    bits.is_none_or(|bits| bits & wanted != 0)
}
