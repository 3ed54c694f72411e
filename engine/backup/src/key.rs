//! Hashes, and the encryption with the user's key. All of it is `ring`'s.
//!
//! ```text
//! sealed object := "SQE1" | key id, 8 bytes | salt, 32 bytes | AES-256-GCM of the content, with its tag
//! ```
//! HKDF-SHA256 derives the key of each object from the user's key and the random salt. No key is used twice, so the nonce is
//! constant, and the number of objects has no limit.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{Context, SHA256};
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::hmac;

const MAGIC: &[u8] = b"SQE1";
const KEY_BYTES: usize = 32;
const KEY_ID_BYTES: usize = 8;
pub const SALT_BYTES: usize = 32;
const HEADER_BYTES: usize = MAGIC.len() + KEY_ID_BYTES + SALT_BYTES;
/// Hashing or compressing this takes some tenths of a millisecond. A kernel may let a process compute for 4 ms while the
/// server waits for the processor, whatever its priority, so the thread yields after each step.
pub const STEP_BYTES: usize = 128 << 10;

/// The user's key.
#[derive(Clone)]
pub struct Key {
    secret: Prk,
    /// Makes the ids of pieces.
    naming: hmac::Key,
    /// Tells a wrong key from a damaged object.
    id: Vec<u8>,
}

/// Why a sealed object cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unreadable {
    OtherKey,
    Damaged,
}

impl Key {
    /// Reads the content of a key file: 64 hexadecimal digits. A password would be too easy to guess.
    pub fn parse(text: &str) -> Option<Key> {
        let mut bytes = [0; KEY_BYTES];
        hex::decode_to_slice(text.trim(), &mut bytes).ok()?;
        let secret = Salt::new(HKDF_SHA256, b"squall backup").extract(&bytes);
        let naming = hmac::Key::from(secret.expand(&[b"piece ids"], hmac::HMAC_SHA256).ok()?);
        let identifying = hmac::Key::from(secret.expand(&[b"key id"], hmac::HMAC_SHA256).ok()?);
        let id = hmac::sign(&identifying, b"").as_ref()[..KEY_ID_BYTES].to_vec();
        Some(Key { secret, naming, id })
    }

    /// Encrypts the content of an object. It can be opened only for the same `purpose`, so no object can stand for another.
    pub(crate) fn seal(&self, content: &[u8], purpose: &str, salt: [u8; SALT_BYTES]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(HEADER_BYTES + content.len() + AES_256_GCM.tag_len());
        for part in [MAGIC, &self.id, &salt, content] {
            sealed.extend_from_slice(part);
        }
        let tag = self
            .key_of_object(&salt)
            .seal_in_place_separate_tag(nonce(), Aad::from(purpose), &mut sealed[HEADER_BYTES..])
            .expect("an object is far shorter than the cipher's limit");
        sealed.extend_from_slice(tag.as_ref());
        sealed
    }

    pub(crate) fn open(&self, sealed: &[u8], purpose: &str) -> Result<Vec<u8>, Unreadable> {
        let (header, encrypted) = sealed.split_at_checked(HEADER_BYTES).ok_or(Unreadable::Damaged)?;
        let (id, salt) = header.strip_prefix(MAGIC).ok_or(Unreadable::Damaged)?.split_at(KEY_ID_BYTES);
        if id != self.id {
            return Err(Unreadable::OtherKey);
        }
        let mut content = encrypted.to_vec();
        let opened = self.key_of_object(salt).open_in_place(nonce(), Aad::from(purpose), &mut content);
        let len = opened.map_err(|_| Unreadable::Damaged)?.len();
        content.truncate(len);
        Ok(content)
    }

    fn key_of_object(&self, salt: &[u8]) -> LessSafeKey {
        let info = [b"object", salt];
        let material = self.secret.expand(&info, &AES_256_GCM).expect("HKDF yields a key of this length");
        LessSafeKey::new(UnboundKey::from(material))
    }
}

pub fn is_sealed(stored: &[u8]) -> bool {
    stored.starts_with(MAGIC)
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

/// The id of the piece with this content, in a backup with this key.
pub fn piece_id(content: &[u8], key: Option<&Key>) -> String {
    let digest = hash(content);
    match key {
        Some(key) => hex::encode(hmac::sign(&key.naming, digest.as_bytes())),
        None => digest,
    }
}

/// SHA-256, in hexadecimal digits. On processors without instructions for it, `ring` is twice as fast as `sha2`.
pub fn hash(bytes: &[u8]) -> String {
    let mut context = Context::new(&SHA256);
    for (number, step) in bytes.chunks(STEP_BYTES).enumerate() {
        if number > 0 {
            std::thread::yield_now();
        }
        context.update(step);
    }
    hex::encode(context.finish())
}
