//! Verifies the signatures of certificates and handshakes. The cryptography is that of ring where it has it. RustCrypto adds
//! ECDSA with SHA-512 or on P-521, and RSA-PSS with any length of salt.

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use rsa::{BoxedUint, Pss};
use sha2::{Digest, Sha256, Sha384, Sha512};
use tokio_rustls::rustls::SignatureScheme;
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_NIST_EC_P521, OID_NIST_HASH_SHA256,
    OID_NIST_HASH_SHA384, OID_NIST_HASH_SHA512, OID_PKCS1_RSAENCRYPTION, OID_PKCS1_RSASSAPSS,
    OID_PKCS1_SHA256WITHRSA, OID_PKCS1_SHA384WITHRSA, OID_PKCS1_SHA512WITHRSA, OID_SIG_ECDSA_WITH_SHA256,
    OID_SIG_ECDSA_WITH_SHA384, OID_SIG_ECDSA_WITH_SHA512, OID_SIG_ED25519,
};
use x509_parser::prelude::FromDer;
use x509_parser::public_key::RSAPublicKey;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use super::x509::der::{self, Reader};

/// The keys that [`verify`] knows, for messages.
pub(super) const KEYS: &str =
    "RSA of 2048 to 8192 bits, ECDSA on P-256, P-384 or P-521 without compression, and Ed25519";

const RSA_BITS: std::ops::RangeInclusive<u32> = 2048..=8192;

/// The mask generation function of RSA-PSS (RFC 4055, 2.2).
const MGF1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x08];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

/// How a signature was made.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Algorithm {
    Ecdsa(Hash),
    Ed25519,
    RsaPkcs1(Hash),
    RsaPss { hash: Hash, salt_bytes: usize },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum KeyType {
    P256,
    P384,
    P521,
    Ed25519,
    Rsa,
    /// An RSA key that may sign only with PSS.
    RsaPss,
}

impl Hash {
    pub const ALL: [Hash; 3] = [Hash::Sha256, Hash::Sha384, Hash::Sha512];

    /// Reads the algorithm identifier of a hash function.
    fn read(reader: &mut Reader<'_>) -> Option<Hash> {
        let oid = reader.sequence(|fields| {
            let oid = fields.oid()?;
            fields.optional(der::NULL, |content| content.is_empty().then_some(()))?;
            Some(oid)
        })?;
        let known = [OID_NIST_HASH_SHA256, OID_NIST_HASH_SHA384, OID_NIST_HASH_SHA512];
        Some(Hash::ALL[known.iter().position(|known| known.as_bytes() == oid)?])
    }

    /// The scheme of PSS for an ordinary RSA key (`rsa_pss_rsae_*` in RFC 8446).
    pub fn scheme_of_rsa_key(self) -> SignatureScheme {
        match self {
            Hash::Sha256 => SignatureScheme::RSA_PSS_SHA256,
            Hash::Sha384 => SignatureScheme::RSA_PSS_SHA384,
            Hash::Sha512 => SignatureScheme::RSA_PSS_SHA512,
        }
    }

    /// The scheme for a key that is for PSS only (`rsa_pss_pss_*`), which has no name in rustls.
    pub fn scheme_of_pss_key(self) -> SignatureScheme {
        SignatureScheme::from(match self {
            Hash::Sha256 => 0x0809,
            Hash::Sha384 => 0x080a,
            Hash::Sha512 => 0x080b,
        })
    }

    fn digest(self, message: &[u8]) -> Vec<u8> {
        match self {
            Hash::Sha256 => Sha256::digest(message).to_vec(),
            Hash::Sha384 => Sha384::digest(message).to_vec(),
            Hash::Sha512 => Sha512::digest(message).to_vec(),
        }
    }

    fn output_bytes(self) -> usize {
        match self {
            Hash::Sha256 => 32,
            Hash::Sha384 => 48,
            Hash::Sha512 => 64,
        }
    }
}

impl Algorithm {
    /// The algorithm that a certificate names for its signature.
    pub fn of_certificate(identifier: &AlgorithmIdentifier<'_>) -> Option<Algorithm> {
        if identifier.algorithm == OID_PKCS1_RSASSAPSS {
            let (hash, salt_bytes) = pss_parameters(identifier.parameters.as_ref()?)?;
            return Some(Algorithm::RsaPss { hash, salt_bytes });
        }
        if !has_no_parameters(identifier) {
            return None;
        }
        let known = [
            (OID_SIG_ECDSA_WITH_SHA256, Algorithm::Ecdsa(Hash::Sha256)),
            (OID_SIG_ECDSA_WITH_SHA384, Algorithm::Ecdsa(Hash::Sha384)),
            (OID_SIG_ECDSA_WITH_SHA512, Algorithm::Ecdsa(Hash::Sha512)),
            (OID_SIG_ED25519, Algorithm::Ed25519),
            (OID_PKCS1_SHA256WITHRSA, Algorithm::RsaPkcs1(Hash::Sha256)),
            (OID_PKCS1_SHA384WITHRSA, Algorithm::RsaPkcs1(Hash::Sha384)),
            (OID_PKCS1_SHA512WITHRSA, Algorithm::RsaPkcs1(Hash::Sha512)),
        ];
        known.into_iter().find(|(oid, _)| *oid == identifier.algorithm).map(|(_, algorithm)| algorithm)
    }

    /// The algorithm of a handshake's signature, if TLS 1.3 allows the scheme for this type of key.
    pub fn of_tls13(scheme: SignatureScheme, key: KeyType) -> Option<Algorithm> {
        let pss = |scheme_of: fn(Hash) -> SignatureScheme| {
            let hash = Hash::ALL.into_iter().find(|hash| scheme_of(*hash) == scheme)?;
            Some(Algorithm::RsaPss { hash, salt_bytes: hash.output_bytes() })
        };
        match (key, scheme) {
            (KeyType::P256, SignatureScheme::ECDSA_NISTP256_SHA256) => Some(Algorithm::Ecdsa(Hash::Sha256)),
            (KeyType::P384, SignatureScheme::ECDSA_NISTP384_SHA384) => Some(Algorithm::Ecdsa(Hash::Sha384)),
            (KeyType::P521, SignatureScheme::ECDSA_NISTP521_SHA512) => Some(Algorithm::Ecdsa(Hash::Sha512)),
            (KeyType::Ed25519, SignatureScheme::ED25519) => Some(Algorithm::Ed25519),
            (KeyType::Rsa, _) => pss(Hash::scheme_of_rsa_key),
            (KeyType::RsaPss, _) => pss(Hash::scheme_of_pss_key),
            _ => None,
        }
    }

    /// The same for TLS 1.2, which also has PKCS #1, and in which a scheme of ECDSA names only the hash function.
    pub fn of_tls12(scheme: SignatureScheme, key: KeyType) -> Option<Algorithm> {
        match scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => Some(Algorithm::Ecdsa(Hash::Sha256)),
            SignatureScheme::ECDSA_NISTP384_SHA384 => Some(Algorithm::Ecdsa(Hash::Sha384)),
            SignatureScheme::ECDSA_NISTP521_SHA512 => Some(Algorithm::Ecdsa(Hash::Sha512)),
            SignatureScheme::RSA_PKCS1_SHA256 => Some(Algorithm::RsaPkcs1(Hash::Sha256)),
            SignatureScheme::RSA_PKCS1_SHA384 => Some(Algorithm::RsaPkcs1(Hash::Sha384)),
            SignatureScheme::RSA_PKCS1_SHA512 => Some(Algorithm::RsaPkcs1(Hash::Sha512)),
            _ => Algorithm::of_tls13(scheme, key),
        }
    }
}

impl KeyType {
    /// `None` for a key that is not among [`KEYS`].
    pub fn of(key: &SubjectPublicKeyInfo<'_>) -> Option<KeyType> {
        let oid = &key.algorithm.algorithm;
        if *oid == OID_KEY_TYPE_EC_PUBLIC_KEY {
            // ring reads only uncompressed points, which begin with 4.
            key.subject_public_key.data.first().filter(|form| **form == 4)?;
            let curve = key.algorithm.parameters.as_ref()?.as_oid().ok()?;
            let known = [
                (OID_EC_P256, KeyType::P256),
                (OID_NIST_EC_P384, KeyType::P384),
                (OID_NIST_EC_P521, KeyType::P521),
            ];
            return known.into_iter().find(|(oid, _)| *oid == curve).map(|(_, key_type)| key_type);
        }
        let is_understood = match &key.algorithm.parameters {
            Some(parameters) if *oid == OID_PKCS1_RSASSAPSS => pss_parameters(parameters).is_some(),
            _ => has_no_parameters(&key.algorithm),
        };
        if !is_understood {
            return None;
        }
        if *oid == OID_SIG_ED25519 {
            return Some(KeyType::Ed25519);
        }
        let known = [(OID_PKCS1_RSAENCRYPTION, KeyType::Rsa), (OID_PKCS1_RSASSAPSS, KeyType::RsaPss)];
        let (_, key_type) = known.into_iter().find(|(known, _)| known == oid)?;
        let (modulus, _) = rsa_numbers(&key.subject_public_key.data)?;
        RSA_BITS.contains(&modulus.bit_width()).then_some(key_type)
    }
}

/// RSA has NULL in place of parameters, and some CAs write it for ECDSA too. RFC 8410 forbids it for Ed25519.
fn has_no_parameters(identifier: &AlgorithmIdentifier<'_>) -> bool {
    let may_be_null = identifier.algorithm != OID_SIG_ED25519;
    identifier.parameters.as_ref().is_none_or(|parameters| may_be_null && parameters.tag() == Tag::Null)
}

/// The hash function and the length of the salt in the parameters of RSA-PSS (RFC 4055, 3.1). Both libraries make the mask
/// with that same hash function, so parameters that name another are not supported.
pub(super) fn pss_parameters(parameters: &Any<'_>) -> Option<(Hash, usize)> {
    const DEFAULT_SALT_BYTES: usize = 20;
    let number = |content| der::unsigned(der::read(content, |field| field.content(der::INTEGER))?);
    der::read(parameters.data, |fields| {
        let hash = der::read(fields.content(der::constructed(0))?, Hash::read)?;
        let mask = der::read(fields.content(der::constructed(1))?, |field| {
            field.sequence(|mask| Some((mask.oid()?, Hash::read(mask)?)))
        })?;
        let salt_bytes = fields.optional(der::constructed(2), number)?.unwrap_or(DEFAULT_SALT_BYTES);
        let trailer = fields.optional(der::constructed(3), number)?.unwrap_or(1);
        let is_supported = parameters.tag() == Tag::Sequence && mask == (MGF1, hash) && trailer == 1;
        is_supported.then_some((hash, salt_bytes))
    })
}

/// Whether a signature of this algorithm can come from a key of this type. It also knows the weak algorithms with which
/// old roots have signed themselves.
pub(super) fn suits_key(signature: &AlgorithmIdentifier<'_>, key: &SubjectPublicKeyInfo<'_>) -> bool {
    let key = &key.algorithm.algorithm;
    match signature.algorithm.as_bytes() {
        // PKCS #1 with MD5, SHA-1 or SHA-2.
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4 | 5 | 11..=14] => *key == OID_PKCS1_RSAENCRYPTION,
        // RSA-PSS.
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10] => {
            *key == OID_PKCS1_RSAENCRYPTION || *key == OID_PKCS1_RSASSAPSS
        }
        // ECDSA with SHA-1 or SHA-2.
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 1..=4] => {
            *key == OID_KEY_TYPE_EC_PUBLIC_KEY
        }
        _ => signature.algorithm == OID_SIG_ED25519 && *key == OID_SIG_ED25519,
    }
}

/// The schemes with which a peer may sign its handshake, the preferred one first.
pub(super) fn schemes() -> Vec<SignatureScheme> {
    let mut schemes = vec![
        SignatureScheme::ECDSA_NISTP384_SHA384,
        SignatureScheme::ECDSA_NISTP256_SHA256,
        SignatureScheme::ED25519,
        SignatureScheme::RSA_PSS_SHA512,
        SignatureScheme::RSA_PSS_SHA384,
        SignatureScheme::RSA_PSS_SHA256,
        SignatureScheme::RSA_PKCS1_SHA512,
        SignatureScheme::RSA_PKCS1_SHA384,
        SignatureScheme::RSA_PKCS1_SHA256,
        SignatureScheme::ECDSA_NISTP521_SHA512,
    ];
    schemes.extend(Hash::ALL.map(Hash::scheme_of_pss_key));
    schemes
}

/// Whether the owner of the key has signed the message.
pub(super) fn verify(
    key: &SubjectPublicKeyInfo<'_>,
    algorithm: Algorithm,
    message: &[u8],
    signed: &[u8],
) -> bool {
    let Some(key_type) = KeyType::of(key) else { return false };
    // A key for RSA-PSS may state its hash function and its shortest salt (RFC 4055, 3.3).
    if let Some((only_hash, salt_min)) = key.algorithm.parameters.as_ref().and_then(pss_parameters)
        && !matches!(algorithm, Algorithm::RsaPss { hash, salt_bytes } if hash == only_hash && salt_bytes >= salt_min)
    {
        return false;
    }
    let bits = &*key.subject_public_key.data;
    if let Some(of_ring) = algorithm_of_ring(key_type, algorithm) {
        return UnparsedPublicKey::new(of_ring, bits).verify(message, signed).is_ok();
    }
    let verified = match (key_type, algorithm) {
        (_, Algorithm::Ecdsa(hash)) => verify_ecdsa(key_type, bits, &hash.digest(message), signed).ok(),
        (KeyType::Rsa | KeyType::RsaPss, Algorithm::RsaPss { hash, salt_bytes }) => {
            verify_pss(bits, hash, salt_bytes, message, signed)
        }
        _ => None,
    };
    verified.is_some()
}

fn algorithm_of_ring(key: KeyType, algorithm: Algorithm) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match (key, algorithm) {
        (KeyType::P256, Algorithm::Ecdsa(Hash::Sha256)) => &signature::ECDSA_P256_SHA256_ASN1,
        (KeyType::P256, Algorithm::Ecdsa(Hash::Sha384)) => &signature::ECDSA_P256_SHA384_ASN1,
        (KeyType::P384, Algorithm::Ecdsa(Hash::Sha256)) => &signature::ECDSA_P384_SHA256_ASN1,
        (KeyType::P384, Algorithm::Ecdsa(Hash::Sha384)) => &signature::ECDSA_P384_SHA384_ASN1,
        (KeyType::Ed25519, Algorithm::Ed25519) => &signature::ED25519,
        (KeyType::Rsa, Algorithm::RsaPkcs1(Hash::Sha256)) => &signature::RSA_PKCS1_2048_8192_SHA256,
        (KeyType::Rsa, Algorithm::RsaPkcs1(Hash::Sha384)) => &signature::RSA_PKCS1_2048_8192_SHA384,
        (KeyType::Rsa, Algorithm::RsaPkcs1(Hash::Sha512)) => &signature::RSA_PKCS1_2048_8192_SHA512,
        (KeyType::Rsa | KeyType::RsaPss, Algorithm::RsaPss { hash, salt_bytes })
            if salt_bytes == hash.output_bytes() =>
        {
            match hash {
                Hash::Sha256 => &signature::RSA_PSS_2048_8192_SHA256,
                Hash::Sha384 => &signature::RSA_PSS_2048_8192_SHA384,
                Hash::Sha512 => &signature::RSA_PSS_2048_8192_SHA512,
            }
        }
        _ => return None,
    })
}

fn verify_ecdsa(curve: KeyType, key: &[u8], digest: &[u8], signed: &[u8]) -> Result<(), p521::ecdsa::Error> {
    match curve {
        KeyType::P256 => {
            let signature = p256::ecdsa::Signature::from_der(signed)?;
            p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(digest, &signature)
        }
        KeyType::P384 => {
            let signature = p384::ecdsa::Signature::from_der(signed)?;
            p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(digest, &signature)
        }
        KeyType::P521 => {
            let signature = p521::ecdsa::Signature::from_der(signed)?;
            p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(digest, &signature)
        }
        KeyType::Ed25519 | KeyType::Rsa | KeyType::RsaPss => Err(p521::ecdsa::Error::new()),
    }
}

/// ring knows only salts as long as the hash, whereas OpenSSL 3.0 signs certificates with the longest that fits.
fn verify_pss(key: &[u8], hash: Hash, salt_bytes: usize, message: &[u8], signed: &[u8]) -> Option<()> {
    // The certificate states the length, and no salt is longer than its signature.
    if salt_bytes > signed.len() {
        return None;
    }
    let (modulus, exponent) = rsa_numbers(key)?;
    let key = rsa::PublicKey::new(modulus, exponent).ok()?;
    let digest = hash.digest(message);
    let verified = match hash {
        Hash::Sha256 => key.verify(Pss::<Sha256>::new_with_salt(salt_bytes), &digest, signed),
        Hash::Sha384 => key.verify(Pss::<Sha384>::new_with_salt(salt_bytes), &digest, signed),
        Hash::Sha512 => key.verify(Pss::<Sha512>::new_with_salt(salt_bytes), &digest, signed),
    };
    verified.ok()
}

/// The modulus and the exponent of a public key in the form of PKCS #1.
fn rsa_numbers(key: &[u8]) -> Option<(BoxedUint, BoxedUint)> {
    let (_, key) = RSAPublicKey::from_der(key).ok()?;
    let number = |bytes: &[u8]| {
        // DER puts a zero in front of a number whose first bit is set.
        let first = bytes.iter().position(|byte| *byte != 0)?;
        Some(BoxedUint::from_be_slice_vartime(&bytes[first..]))
    };
    Some((number(key.modulus)?, number(key.exponent)?))
}
