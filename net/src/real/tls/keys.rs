//! This host's private key as something that signs. The provider of rustls loads most keys; this file adds P-521, keys
//! that are for RSA-PSS only, and keys on other curves whose file lacks the public key. None of that needs entropy
//! beyond the provider's, so a simulated handshake stays deterministic.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use pkcs8::{DecodePrivateKey, EncodePrivateKey, PrivateKeyInfoRef};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::sign::{Signer, SigningKey};
use tokio_rustls::rustls::{Error, SignatureAlgorithm, SignatureScheme};
use x509_parser::prelude::FromDer;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::signatures::{self, Hash, KeyType};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum KeyError {
    Unsupported,
    /// The key belongs to another certificate.
    Mismatch,
}

/// Loads the private key that belongs to a certificate's public key.
pub(super) fn load(
    key: PrivateKeyDer<'static>,
    certified: &SubjectPublicKeyInfo<'_>,
    provider: &CryptoProvider,
) -> Result<Arc<dyn SigningKey>, KeyError> {
    let certified_bits = &*certified.subject_public_key.data;
    if let Some(secret) = p521_key(&key) {
        if p521::PublicKey::from_sec1_bytes(certified_bits).ok() != Some(secret.public_key()) {
            return Err(KeyError::Mismatch);
        }
        return Ok(Arc::new(P521Key(secret.into())));
    }
    let load = |key| provider.key_provider.load_private_key(key).ok();
    let loaded =
        load(key.clone_key()).or_else(|| load(with_public_key(&key)?)).or_else(|| load(as_plain_rsa(&key)?));
    let loaded = loaded.ok_or(KeyError::Unsupported)?;
    if let Some(public) = loaded.public_key() {
        let (_, public) = SubjectPublicKeyInfo::from_der(&public).map_err(|_| KeyError::Unsupported)?;
        if *public.subject_public_key.data != *certified_bits {
            return Err(KeyError::Mismatch);
        }
    }
    if KeyType::of(certified) != Some(KeyType::RsaPss) {
        return Ok(loaded);
    }
    let hashes = match &certified.algorithm.parameters {
        Some(parameters) => {
            let (hash, _) = signatures::pss_parameters(parameters).ok_or(KeyError::Unsupported)?;
            vec![hash]
        }
        None => Hash::ALL.to_vec(),
    };
    Ok(Arc::new(PssKey { rsa: loaded, hashes }))
}

fn p521_key(key: &PrivateKeyDer<'_>) -> Option<p521::SecretKey> {
    match key {
        PrivateKeyDer::Pkcs8(key) => p521::SecretKey::from_pkcs8_der(key.secret_pkcs8_der()).ok(),
        PrivateKeyDer::Sec1(key) => p521::SecretKey::from_sec1_der(key.secret_sec1_der()).ok(),
        _ => None,
    }
}

/// ring needs the public key beside the private one, which Java's tools leave out.
fn with_public_key(key: &PrivateKeyDer<'_>) -> Option<PrivateKeyDer<'static>> {
    let bytes = key.secret_der();
    let on_p256 =
        p256::SecretKey::from_pkcs8_der(bytes).ok().or_else(|| p256::SecretKey::from_sec1_der(bytes).ok());
    let on_p384 =
        p384::SecretKey::from_pkcs8_der(bytes).ok().or_else(|| p384::SecretKey::from_sec1_der(bytes).ok());
    let complete = match on_p256 {
        Some(secret) => secret.to_pkcs8_der().ok()?,
        None => on_p384?.to_pkcs8_der().ok()?,
    };
    Some(PrivatePkcs8KeyDer::from(complete.as_bytes().to_vec()).into())
}

/// A key for RSA-PSS is an ordinary RSA key with another label, which ring refuses.
fn as_plain_rsa(key: &PrivateKeyDer<'_>) -> Option<PrivateKeyDer<'static>> {
    let labelled = PrivateKeyInfoRef::try_from(key.secret_der()).ok()?;
    Some(PrivatePkcs1KeyDer::from(labelled.private_key.as_bytes().to_vec()).into())
}

/// Its nonces follow from the key and the message (RFC 6979).
#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if offered.contains(&self.scheme()) { Some(Box::new(self.clone())) } else { None }
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature =
            self.0.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

/// A key for RSA-PSS only. It makes the same signatures as an ordinary key, but a handshake names them differently.
#[derive(Debug)]
struct PssKey {
    rsa: Arc<dyn SigningKey>,
    /// The certificate may allow only one.
    hashes: Vec<Hash>,
}

#[derive(Debug)]
struct PssSigner {
    rsa: Box<dyn Signer>,
    scheme: SignatureScheme,
}

impl SigningKey for PssKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let hash = self.hashes.iter().find(|hash| offered.contains(&hash.scheme_of_pss_key()))?;
        let rsa = self.rsa.choose_scheme(&[hash.scheme_of_rsa_key()])?;
        Some(Box::new(PssSigner { rsa, scheme: hash.scheme_of_pss_key() }))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

impl Signer for PssSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.rsa.sign(message)
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
