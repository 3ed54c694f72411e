//! Decides which certificates are accepted: those that a configured CA has signed, whatever name or address the
//! server is reached by.
//!
//! Some certificates that rustls's verifier rejects and OpenSSL accepts get a second check
//! ([`CertificateVerifier::check`]): the CA's own certificate, and certificates of version 1 or with CA extensions
//! that a CA has signed. `openssl req -x509` and `openssl x509 -req` without extensions create such certificates.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

use crate::CertifiedNames;

/// The configured CA certificates.
#[derive(Debug)]
pub(super) struct Authorities {
    pub roots: Arc<RootCertStore>,
    pub certificates: Vec<CertificateDer<'static>>,
}

/// The role in which a certificate is used.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Client,
    Server,
}

#[derive(Clone, Debug)]
pub(super) struct CertificateVerifier {
    authorities: Arc<Authorities>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl CertificateVerifier {
    pub fn new(authorities: Arc<Authorities>, provider: &CryptoProvider) -> CertificateVerifier {
        CertificateVerifier { authorities, algorithms: provider.signature_verification_algorithms }
    }

    /// The result of both checks. `error` is that of rustls's verifier.
    fn reconsider(
        &self,
        error: Error,
        certificate: &CertificateDer<'_>,
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), Error> {
        match (self.check(certificate, now, purpose), error) {
            (Ok(()), _) => Ok(()),
            // rustls has no words for what only the second check can judge.
            (Err(reason), Error::InvalidCertificate(CertificateError::Other(_))) => Err(reason.into()),
            (Err(_), error) => Err(error),
        }
    }

    /// The second check: the certificate is a CA's own or signed by a CA, and its extensions allow this purpose.
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), CertificateError> {
        let (_, parsed) =
            X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
        let now = i64::try_from(now.as_secs()).map_err(|_| CertificateError::Expired)?;
        if now < parsed.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet);
        }
        if now > parsed.validity().not_after.timestamp() {
            return Err(CertificateError::Expired);
        }
        if !allows(&parsed, purpose) {
            return Err(CertificateError::InvalidPurpose);
        }
        let is_known = self.authorities.certificates.iter().any(|authority| {
            let is_itself = authority.as_ref() == certificate.as_ref() && parsed.subject() == parsed.issuer();
            is_itself || has_signed(authority, &parsed)
        });
        if is_known { Ok(()) } else { Err(CertificateError::UnknownIssuer) }
    }

    /// rustls does not parse certificates of version 1, so the signature is verified with the bare public key.
    fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(key) = public_key_of_v1(certificate) else {
            return verify_tls12_signature(message, certificate, signature, &self.algorithms);
        };
        let of_scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
        let algorithms = of_scheme.map(|(_, algorithms)| *algorithms).unwrap_or_default();
        let is_right = algorithms
            .iter()
            .any(|algorithm| algorithm.verify_signature(&key.bits, message, signature.signature()).is_ok());
        match is_right {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match public_key_of_v1(certificate) {
            None => verify_tls13_signature(message, certificate, signature, &self.algorithms),
            Some(key) => {
                let key = SubjectPublicKeyInfoDer::from(key.info);
                verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
            }
        }
    }
}

/// Whether the certificate's extensions allow the purpose and all critical ones are known.
fn allows(certificate: &X509Certificate<'_>, purpose: Purpose) -> bool {
    use x509_parser::extensions::ParsedExtension::{
        BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAlternativeName,
    };
    certificate.extensions().iter().all(|extension| match extension.parsed_extension() {
        ExtendedKeyUsage(usage) => match purpose {
            Purpose::Client => usage.any || usage.client_auth,
            Purpose::Server => usage.any || usage.server_auth,
        },
        BasicConstraints(_) | KeyUsage(_) | SubjectAlternativeName(_) => true,
        _ => !extension.critical,
    })
}

/// Whether the CA has signed the certificate.
fn has_signed(authority: &CertificateDer<'_>, certificate: &X509Certificate<'_>) -> bool {
    let Ok((_, authority)) = X509Certificate::from_der(authority) else { return false };
    let is_authority = authority.version() == X509Version::V1 || authority.is_ca();
    is_authority
        && authority.subject() == certificate.issuer()
        && certificate.verify_signature(Some(authority.public_key())).is_ok()
}

/// The names in a certificate.
pub fn certified_names(certificate: &CertificateDer<'_>) -> Option<CertifiedNames> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let common_name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    let alternatives = parsed.subject_alternative_name().ok().flatten();
    let uris =
        alternatives.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
            GeneralName::URI(uri) => Some((*uri).to_owned()),
            _ => None,
        });
    Some(CertifiedNames { common_name: common_name.map(str::to_owned), uris: uris.collect() })
}

/// A public key: the encoded structure from the certificate, and its key bits.
struct V1PublicKey {
    info: Vec<u8>,
    bits: Vec<u8>,
}

fn public_key_of_v1(certificate: &CertificateDer<'_>) -> Option<V1PublicKey> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let key = parsed.public_key();
    (parsed.version() == X509Version::V1)
        .then(|| V1PublicKey { info: key.raw.to_vec(), bits: key.subject_public_key.data.to_vec() })
}

/// Verifies servers that this host connects to.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub verifier: CertificateVerifier,
    /// This host's certificate, which is accepted as it is.
    pub own: Option<CertificateDer<'static>>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.own.as_ref().is_some_and(|own| own == end_entity) {
            return Ok(ServerCertVerified::assertion());
        }
        let CertificateVerifier { authorities, algorithms } = &self.verifier;
        let verified = ParsedCertificate::try_from(end_entity).and_then(|certificate| {
            let roots = &authorities.roots;
            verify_server_cert_signed_by_trust_anchor(&certificate, roots, intermediates, now, algorithms.all)
        });
        verified
            .or_else(|error| self.verifier.reconsider(error, end_entity, now, Purpose::Server))
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.algorithms.supported_schemes()
    }
}

/// Verifies clients: first with rustls's verifier, then with the second check.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub webpki: Arc<dyn ClientCertVerifier>,
    pub fallback: CertificateVerifier,
}

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        self.webpki.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.webpki.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.webpki.verify_client_cert(end_entity, intermediates, now).or_else(|error| {
            self.fallback.reconsider(error, end_entity, now, Purpose::Client)?;
            Ok(ClientCertVerified::assertion())
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.fallback.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.fallback.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}
