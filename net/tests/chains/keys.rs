//! The keys that all chains share, and their signatures. Keys on P-256 sign within this process, and OpenSSL makes the rare
//! other signatures.

use std::io::Write;
use std::process::{Command, Stdio};

use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use tempfile::{NamedTempFile, TempDir};
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use crate::certificate::{element, oid, sequence};

/// The keys below this number are on P-256.
pub const USUAL_KEYS: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Family {
    Ecdsa,
    Ed25519,
    Ed448,
    Rsa,
    RsaPss,
}

/// Each further key: its family, its arguments of `openssl genpkey -algorithm`, and whether Squall supports it.
const RARE_KEYS: [(Family, &str, bool); 10] = [
    (Family::Rsa, "RSA -pkeyopt rsa_keygen_bits:2048", true),
    (Family::Rsa, "RSA -pkeyopt rsa_keygen_bits:1024", false),
    (Family::RsaPss, "RSA-PSS -pkeyopt rsa_keygen_bits:2048", true),
    (Family::Ed25519, "ED25519", true),
    (Family::Ed448, "ED448", false),
    (Family::Ecdsa, "EC -pkeyopt ec_paramgen_curve:P-384", true),
    (Family::Ecdsa, "EC -pkeyopt ec_paramgen_curve:P-521", true),
    (Family::Ecdsa, "EC -pkeyopt ec_paramgen_curve:P-192", false),
    (Family::Ecdsa, "EC -pkeyopt ec_paramgen_curve:secp256k1", false),
    (Family::Ecdsa, "EC -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:explicit", false),
];

pub const ALL_KEYS: usize = USUAL_KEYS + RARE_KEYS.len();

/// How a certificate is signed, as far as the issuer's key leaves a choice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Scheme {
    /// 1 for SHA-1, otherwise the bits of SHA-2.
    pub hash: usize,
    /// The bytes of salt, if an RSA key uses PSS.
    pub salt: Option<u8>,
    /// Whether the parameters of PSS name another hash function for the mask than the signature has used.
    pub has_wrong_mask: bool,
}

impl Scheme {
    pub const USUAL: Scheme = Scheme { hash: 256, salt: None, has_wrong_mask: false };

    /// The last number in the identifiers of ECDSA and of RSA with this hash function, and its own identifier.
    fn identifiers(self) -> (&'static str, &'static str, &'static str) {
        match self.hash {
            1 => ("1", "5", "1.3.14.3.2.26"),
            224 => ("3.1", "14", "2.16.840.1.101.3.4.2.4"),
            256 => ("3.2", "11", "2.16.840.1.101.3.4.2.1"),
            384 => ("3.3", "12", "2.16.840.1.101.3.4.2.2"),
            _ => ("3.4", "13", "2.16.840.1.101.3.4.2.3"),
        }
    }
}

pub struct Key {
    family: Family,
    pub is_supported: bool,
    /// The encoded `SubjectPublicKeyInfo`.
    pub public: Vec<u8>,
    file: String,
    in_process: Option<EcdsaKeyPair>,
}

pub struct Keys {
    pub all: Vec<Key>,
    _folder: TempDir,
}

impl Keys {
    pub fn generate() -> Keys {
        let folder = tempfile::tempdir().expect("a folder");
        let usual = [(Family::Ecdsa, "EC -pkeyopt ec_paramgen_curve:P-256", true); USUAL_KEYS];
        let mut all = Vec::new();
        for (family, options, is_supported) in usual.into_iter().chain(RARE_KEYS) {
            let file = folder.path().join(all.len().to_string()).display().to_string();
            openssl(&format!("genpkey -algorithm {options} -out"), &[&file]);
            let public = openssl("pkey -pubout -outform DER -in", &[&file]);
            let in_process = (all.len() < USUAL_KEYS).then(|| {
                let secret = PrivatePkcs8KeyDer::from_pem_file(&file).expect("a key");
                let algorithm = &ECDSA_P256_SHA256_ASN1_SIGNING;
                EcdsaKeyPair::from_pkcs8(algorithm, secret.secret_pkcs8_der(), &SystemRandom::new())
                    .expect("P-256")
            });
            all.push(Key { family, is_supported, public, file, in_process });
        }
        Keys { all, _folder: folder }
    }
}

impl Key {
    /// The encoded `AlgorithmIdentifier` of a signature.
    pub fn algorithm(&self, scheme: Scheme) -> Vec<u8> {
        let (of_ecdsa, of_rsa, of_hash) = scheme.identifiers();
        let null = element(0x05, &[]);
        match (self.family, self.salt(scheme)) {
            (Family::Ecdsa, _) => sequence(&[oid(&format!("1.2.840.10045.4.{of_ecdsa}"))]),
            (Family::Ed25519, _) => sequence(&[oid("1.3.101.112")]),
            (Family::Ed448, _) => sequence(&[oid("1.3.101.113")]),
            (_, None) => sequence(&[oid(&format!("1.2.840.113549.1.1.{of_rsa}")), null]),
            (_, Some(salt)) => {
                let of_mask = if scheme.has_wrong_mask { "2.16.840.1.101.3.4.2.6" } else { of_hash };
                let mask = sequence(&[oid("1.2.840.113549.1.1.8"), sequence(&[oid(of_mask), null.clone()])]);
                let parameters = sequence(&[
                    element(0xa0, &sequence(&[oid(of_hash), null])),
                    element(0xa1, &mask),
                    element(0xa2, &element(0x02, &[salt])),
                ]);
                sequence(&[oid("1.2.840.113549.1.1.10"), parameters])
            }
        }
    }

    pub fn sign(&self, scheme: Scheme, message: &[u8]) -> Vec<u8> {
        if let Some(pair) = self.in_process.as_ref().filter(|_| scheme.hash == 256) {
            return pair.sign(&SystemRandom::new(), message).expect("a signature").as_ref().to_vec();
        }
        let mut options = "pkeyutl -sign -rawin".to_owned();
        if !matches!(self.family, Family::Ed25519 | Family::Ed448) {
            options += &format!(" -digest sha{}", scheme.hash);
        }
        if let Some(salt) = self.salt(scheme) {
            options += &format!(" -pkeyopt rsa_padding_mode:pss -pkeyopt rsa_pss_saltlen:{salt}");
        }
        let mut input = NamedTempFile::new().expect("a file");
        input.write_all(message).expect("written");
        openssl(&options, &["-inkey", &self.file, "-in", &input.path().display().to_string()])
    }

    fn salt(&self, scheme: Scheme) -> Option<u8> {
        match self.family {
            Family::Rsa => scheme.salt,
            Family::RsaPss => scheme.salt.or(Some(32)),
            _ => None,
        }
    }
}

fn openssl(words: &str, more: &[&str]) -> Vec<u8> {
    let mut command = Command::new("openssl");
    let output =
        command.args(words.split(' ')).args(more).stdin(Stdio::null()).output().expect("openssl runs");
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
