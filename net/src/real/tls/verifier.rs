//! Decides which certificates are accepted: those that a configured CA has signed, whatever name or address the
//! server is reached by.
//!
//! rustls checks first. Each chain then gets a second check, [`chain`], which decides as OpenSSL does. A signature of the
//! handshake that rustls rejects gets one by [`signatures`].

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

use super::chain::{self, Purpose};
use super::signatures::{self, Algorithm, KeyType};
use crate::CertifiedNames;

/// The configured CA certificates.
#[derive(Debug)]
pub(super) struct Authorities {
    pub roots: Arc<RootCertStore>,
    pub certificates: Vec<CertificateDer<'static>>,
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

    /// The result of both checks. `first` is that of rustls's verifier.
    fn reconsider(
        &self,
        first: Result<(), Error>,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), Error> {
        let authorities = &self.authorities.certificates;
        let Err(reason) = chain::check(certificate, intermediates, authorities, now, purpose, first.is_ok())
        else {
            return Ok(());
        };
        let Err(error) = first else { return Err(reason.into()) };
        // Of a time or a purpose, rustls tells the details. Otherwise it may only have lacked an algorithm.
        let has_details = matches!(
            error,
            Error::InvalidCertificate(
                CertificateError::ExpiredContext { .. }
                    | CertificateError::NotValidYetContext { .. }
                    | CertificateError::InvalidPurposeContext { .. }
            )
        );
        Err(if has_details { error } else { reason.into() })
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
            .or_else(|_| verify_handshake(message, certificate, signature, Algorithm::of_tls12))
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
            .or_else(|_| verify_handshake(message, certificate, signature, Algorithm::of_tls13))
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes().into_iter().chain(signatures::further_schemes()).collect()
    }
}

/// The second check of a handshake's signature.
fn verify_handshake(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithm_of: fn(SignatureScheme, KeyType) -> Option<Algorithm>,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = chain::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    let key_type = chain::key_type(&certificate)?;
    let algorithm = algorithm_of(signature.scheme, key_type).ok_or(CertificateError::BadSignature)?;
    if !signatures::verify(certificate.public_key(), algorithm, message, signature.signature()) {
        return Err(CertificateError::BadSignature.into());
    }
    Ok(HandshakeSignatureValid::assertion())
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
        self.verifier.reconsider(verified, end_entity, intermediates, now, Purpose::Server)?;
        Ok(ServerCertVerified::assertion())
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
        self.verifier.schemes()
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
        let verified = self.webpki.verify_client_cert(end_entity, intermediates, now).map(drop);
        self.fallback.reconsider(verified, end_entity, intermediates, now, Purpose::Client)?;
        Ok(ClientCertVerified::assertion())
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
        self.fallback.schemes()
    }
}
