//! Cryptography without entropy, so that a handshake has the same bytes in every run. It keeps no session secret, and is
//! for the simulator only. The user's key stays safe: ring derives an ECDSA nonce also from the key and the message.

#![allow(deprecated, reason = "ring accepts no other source of randomness than its own and this one")]

use std::sync::Arc;

use pkcs8::der::Encode;
use pkcs8::der::asn1::OctetStringRef;
use pkcs8::{PrivateKeyInfoRef, SubjectPublicKeyInfoRef};
use ring::agreement::{self, EphemeralPrivateKey, PublicKey, UnparsedPublicKey};
use ring::signature::{self, EcdsaKeyPair, RsaEncoding, RsaKeyPair};
use ring::test::rand::FixedByteRandom;
use rustls::crypto::ring::{default_provider, sign::any_supported_type};
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, KeyProvider, SecureRandom, SharedSecret,
    SupportedKxGroup,
};
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, NamedGroup, SignatureAlgorithm, SignatureScheme};

const RANDOM: FixedByteRandom = FixedByteRandom { byte: 0x5a };
static GROUPS: [Group; 3] = [
    Group(NamedGroup::X25519, &agreement::X25519),
    Group(NamedGroup::secp256r1, &agreement::ECDH_P256),
    Group(NamedGroup::secp384r1, &agreement::ECDH_P384),
];

pub(super) fn provider() -> CryptoProvider {
    let kx_groups = GROUPS.iter().map(|group| group as &dyn SupportedKxGroup).collect();
    CryptoProvider { kx_groups, secure_random: &Fixed, key_provider: &Fixed, ..default_provider() }
}

fn failed(error: impl ToString) -> Error {
    Error::General(error.to_string())
}

#[derive(Debug)]
struct Fixed;

impl SecureRandom for Fixed {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        buffer.fill(RANDOM.byte);
        Ok(())
    }
}

#[derive(Debug)]
struct Group(NamedGroup, &'static agreement::Algorithm);

struct Exchange(NamedGroup, EphemeralPrivateKey, PublicKey);

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let private = EphemeralPrivateKey::generate(self.1, &RANDOM).map_err(failed)?;
        let public = private.compute_public_key().map_err(failed)?;
        Ok(Box::new(Exchange(self.0, private, public)))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer = UnparsedPublicKey::new(self.1.algorithm(), peer);
        agreement::agree_ephemeral(self.1, &peer, |secret| SharedSecret::from(secret)).map_err(failed)
    }

    fn pub_key(&self) -> &[u8] {
        self.2.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.0
    }
}

#[derive(Debug)]
enum KeyPair {
    Rsa(RsaKeyPair),
    Ecdsa(EcdsaKeyPair),
}

/// A key or a signer of rustls, and the pair that signs in its place where it would need entropy.
#[derive(Debug)]
struct Replacing<T>(T, Arc<KeyPair>);

impl KeyProvider for Fixed {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let (key, bytes) = (any_supported_type(&der)?, der.secret_der());
        let pair = match key.algorithm() {
            SignatureAlgorithm::RSA => KeyPair::Rsa(
                RsaKeyPair::from_pkcs8(bytes).or_else(|_| RsaKeyPair::from_der(bytes)).map_err(failed)?,
            ),
            SignatureAlgorithm::ECDSA => {
                KeyPair::Ecdsa(ecdsa_pair(&*key, &der).ok_or_else(|| failed("the ECDSA key cannot be read"))?)
            }
            _ => return Ok(key),
        };
        Ok(Arc::new(Replacing(key, Arc::new(pair))))
    }
}

fn ecdsa_pair(key: &dyn SigningKey, der: &PrivateKeyDer<'_>) -> Option<EcdsaKeyPair> {
    let mut document = der.secret_der().to_vec();
    if matches!(der, PrivateKeyDer::Sec1(_)) {
        let public = key.public_key()?;
        let algorithm = SubjectPublicKeyInfoRef::try_from(public.as_ref()).ok()?.algorithm;
        let private = OctetStringRef::new(der.secret_der()).ok()?;
        document = PrivateKeyInfoRef::new(algorithm, private).to_der().ok()?;
    }
    let curves = [&signature::ECDSA_P256_SHA256_ASN1_SIGNING, &signature::ECDSA_P384_SHA384_ASN1_SIGNING];
    curves.into_iter().find_map(|curve| EcdsaKeyPair::from_pkcs8(curve, &document, &RANDOM).ok())
}

impl SigningKey for Replacing<Arc<dyn SigningKey>> {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(Replacing(self.0.choose_scheme(offered)?, Arc::clone(&self.1))))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        self.0.public_key()
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl Signer for Replacing<Box<dyn Signer>> {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (pair, padding): (_, &'static dyn RsaEncoding) = match (&*self.1, self.scheme()) {
            (KeyPair::Ecdsa(pair), _) => {
                return Ok(pair.sign(&RANDOM, message).map_err(failed)?.as_ref().to_vec());
            }
            (KeyPair::Rsa(pair), SignatureScheme::RSA_PSS_SHA256) => (pair, &signature::RSA_PSS_SHA256),
            (KeyPair::Rsa(pair), SignatureScheme::RSA_PSS_SHA384) => (pair, &signature::RSA_PSS_SHA384),
            (KeyPair::Rsa(pair), SignatureScheme::RSA_PSS_SHA512) => (pair, &signature::RSA_PSS_SHA512),
            (KeyPair::Rsa(_), _) => return self.0.sign(message),
        };
        let mut signed = vec![0; pair.public().modulus_len()];
        pair.sign(padding, &RANDOM, message, &mut signed).map_err(failed)?;
        Ok(signed)
    }

    fn scheme(&self) -> SignatureScheme {
        self.0.scheme()
    }
}
