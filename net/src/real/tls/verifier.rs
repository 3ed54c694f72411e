//! Answers the questions of rustls about a peer: [`chain`] judges its certificates, whatever name or address it is reached
//! by, and [`signatures`] its proof that it has the key. The verifiers of rustls itself are not used.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};

use super::authorities::Authorities;
use super::chain::{self, PeerRole};
use super::signatures::{self, Algorithm, KeyType};
use super::x509::{Certificate, GeneralName};
use crate::CertifiedNames;

/// The most bytes that the names of the CAs may take in a request for a certificate. The message states its length in 16
/// bits, and needs some room for the signature algorithms. The names are optional, so a longer list is left out.
const HINTS_BYTES_MAX: usize = 64_000;

fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Without this signature, anybody who has seen a certificate could show it.
fn verify_handshake(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithm_of: fn(SignatureScheme, KeyType) -> Option<Algorithm>,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    let key_type = chain::key_type(&certificate)?;
    let algorithm = algorithm_of(signature.scheme, key_type).ok_or(CertificateError::BadSignature)?;
    if !signatures::verify(&certificate.key(), algorithm, message, signature.signature()) {
        return Err(CertificateError::BadSignature.into());
    }
    Ok(HandshakeSignatureValid::assertion())
}

/// The names in a certificate.
pub fn certified_names(certificate: &CertificateDer<'_>) -> Option<CertifiedNames> {
    let certificate = Certificate::parse(certificate)?;
    let common_name = certificate.subject.common_names().next().flatten().map(str::to_owned);
    let uris = certificate.extensions.alternative_names.iter().filter_map(|name| match name {
        GeneralName::Uri(uri) => String::from_utf8(uri.clone()).ok(),
        _ => None,
    });
    Some(CertifiedNames { common_name, uris: uris.collect() })
}

/// Verifies servers that this host connects to.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub authorities: Arc<Authorities>,
    /// This host's certificate if no CA is configured, so that `status` and the health checks recognise their own server.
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
        chain::check(
            end_entity,
            intermediates,
            &self.authorities.certificates,
            PeerRole::Server,
            seconds(now),
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, Algorithm::of_tls12)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, Algorithm::of_tls13)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signatures::schemes()
    }
}

/// Verifies the clients and the servers that connect to this host.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    authorities: Arc<Authorities>,
    /// The subjects of the CAs, by which a client with several certificates chooses one.
    hints: Vec<DistinguishedName>,
    is_certificate_required: bool,
}

impl ClientVerifier {
    pub fn new(authorities: Arc<Authorities>, is_certificate_required: bool) -> ClientVerifier {
        let subjects = authorities.certificates.iter().map(|authority| authority.subject.encoded.clone());
        // Each name follows its length, which has two bytes.
        let hints_bytes: usize = subjects.clone().map(|subject| 2 + subject.len()).sum();
        let hints = if hints_bytes <= HINTS_BYTES_MAX {
            subjects.map(DistinguishedName::from).collect()
        } else {
            Vec::new()
        };
        ClientVerifier { authorities, hints, is_certificate_required }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_certificate_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        chain::check(
            end_entity,
            intermediates,
            &self.authorities.certificates,
            PeerRole::Client,
            seconds(now),
        )?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, Algorithm::of_tls12)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, Algorithm::of_tls13)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signatures::schemes()
    }
}
