//! The user's TLS settings for a simulated server. It offers all cipher suites, and resumes no session.

#![allow(clippy::disallowed_methods, reason = "certificates are the user's real files")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use pkcs8::EncryptedPrivateKeyInfo;
use pkcs8::der::Document;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
};
use squall_net::real::RealHost;
use squall_net::{CertifiedNames, ClientCertificates, Host, Identity, TlsSettings};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::fixed_randomness::provider;

/// Fails as the real server would with these settings. It cannot be called within a world.
pub(crate) fn check_settings(settings: TlsSettings) -> io::Result<()> {
    RealHost::run(".", async |host| host.configure_tls(settings).await)?
}

pub(super) fn server_config(settings: &TlsSettings) -> Result<ServerConfig, Box<dyn std::error::Error>> {
    let provider = provider();
    let key = provider.key_provider.load_private_key(private_key(&settings.identity)?)?;
    let identity = CertifiedKey::new(certificates_in(&settings.identity.certificate_file), key);
    let in_folder = std::fs::read_dir(&settings.authorities_directory).into_iter().flatten().flatten();
    let files = in_folder.map(|entry| entry.path()).chain([PathBuf::from(&settings.authorities_file)]);
    let verifier = Verifier {
        asked: settings.client_certificates,
        authorities: files.flat_map(certificates_in).collect(),
        algorithms: provider.signature_verification_algorithms,
    };
    let versions: &[_] = match ["1.2", "1.3"].map(|version| settings.protocols.contains(version)) {
        [true, false] => &[&TLS12],
        [false, true] => &[&TLS13],
        _ => &[&TLS13, &TLS12],
    };
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(versions)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
    Ok(config)
}

fn certificates_in(file: impl AsRef<Path>) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_file_iter(file).into_iter().flatten().map_while(Result::ok).collect()
}

fn private_key(identity: &Identity) -> Result<PrivateKeyDer<'static>, Box<dyn std::error::Error>> {
    let text = std::fs::read_to_string(&identity.key_file)?;
    let Some(start) = text.find("-----BEGIN ENCRYPTED") else {
        return Ok(PrivateKeyDer::from_pem_slice(text.as_bytes())?);
    };
    let (_, document) = Document::from_pem(text[start..].trim_end())?;
    let key = EncryptedPrivateKeyInfo::try_from(document.as_bytes())?.decrypt(&identity.key_password)?;
    Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    X509Certificate::from_der(certificate)
        .map(|(_, parsed)| parsed)
        .map_err(|_| CertificateError::BadEncoding)
}

pub(super) fn certified_names(certificate: &CertificateDer<'_>) -> Option<CertifiedNames> {
    let parsed = parse(certificate).ok()?;
    let common_name =
        parsed.subject().iter_common_name().find_map(|name| name.as_str().ok()).map(str::to_owned);
    let names =
        parsed.subject_alternative_name().ok()?.into_iter().flat_map(|names| &names.value.general_names);
    let uris = names
        .filter_map(|name| if let GeneralName::URI(uri) = name { Some((*uri).to_owned()) } else { None });
    Some(CertifiedNames { common_name, uris: uris.collect() })
}

/// Checks the dates, the purpose and the signatures of a client's chain. The verifier of rustls would refuse the
/// self-signed and version 1 certificates that `openssl` makes, which the real server accepts.
#[derive(Debug)]
struct Verifier {
    asked: ClientCertificates,
    authorities: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.asked != ClientCertificates::Ignored
    }

    fn client_auth_mandatory(&self) -> bool {
        self.asked == ClientCertificates::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let (mut current, now) = (parse(own)?, now.as_secs().cast_signed());
        if current
            .extended_key_usage()
            .ok()
            .flatten()
            .is_some_and(|usage| !usage.value.any && !usage.value.client_auth)
        {
            return Err(CertificateError::InvalidPurpose.into());
        }
        for _ in 0..=chain.len() {
            if now < current.validity().not_before.timestamp() {
                return Err(CertificateError::NotValidYet.into());
            }
            if now > current.validity().not_after.timestamp() {
                return Err(CertificateError::Expired.into());
            }
            let has_signed =
                |issuer: &X509Certificate<'_>| current.verify_signature(Some(issuer.public_key())).is_ok();
            if self.authorities.iter().flat_map(parse).any(|authority| has_signed(&authority)) {
                return Ok(ClientCertVerified::assertion());
            }
            let Some(issuer) =
                chain.iter().flat_map(parse).find(|issuer| issuer.is_ca() && has_signed(issuer))
            else {
                break;
            };
            current = issuer;
        }
        Err(CertificateError::UnknownIssuer.into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = parse(certificate)?;
        let key = &parsed.public_key().subject_public_key.data;
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_right = of_scheme
            .flat_map(|(_, all)| *all)
            .any(|one| one.verify_signature(key, message, signed.signature()).is_ok());
        is_right.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls12_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
