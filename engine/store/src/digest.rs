//! The digest of DEBUG DIGEST and DEBUG DIGEST-VALUE: a hash of the data that depends neither on order nor on
//! encoding, so that two servers can be compared.
//!
//! There are two operations on twenty bytes: *adding* data (xor with its hash) is commutative, *mixing* data
//! (adding it, then hashing the whole) is not. The hash is SHA-1, as in Redis, or a faster one for
//! comparisons among Squall servers only.

use sha1::{Digest as _, Sha1};
use xxhash_rust::xxh3::xxh3_128;

use crate::entry::{Entry, Value};
use crate::keyspace::Keyspace;

/// Twenty bytes; all zero for no data.
pub type Digest = [u8; 20];

/// The hash function of a digest.
pub(crate) trait DigestHash {
    fn hash(data: &[u8]) -> Digest;
}

/// SHA-1.
enum Sha1Hash {}

/// XXH3; it leaves four of the bytes zero.
pub(crate) enum Xxh3Hash {}

impl DigestHash for Sha1Hash {
    fn hash(data: &[u8]) -> Digest {
        Sha1::digest(data).into()
    }
}

impl DigestHash for Xxh3Hash {
    fn hash(data: &[u8]) -> Digest {
        let mut digest = Digest::default();
        digest[..16].copy_from_slice(&xxh3_128(data).to_be_bytes());
        digest
    }
}

/// An unfinished digest with its hash function. The types of modules get it: their functions are called through
/// pointers, so they cannot be generic.
pub struct Mixer {
    digest: Digest,
    hash: fn(&[u8]) -> Digest,
}

impl Mixer {
    /// An empty digest by the faster hash, for comparing two values.
    pub(crate) fn quick() -> Mixer {
        Mixer { digest: Digest::default(), hash: Xxh3Hash::hash }
    }

    /// An empty digest by the same hash, for a part whose place does not count.
    pub(crate) fn part(&self) -> Mixer {
        Mixer { digest: Digest::default(), hash: self.hash }
    }

    pub(crate) fn bytes(&self) -> &Digest {
        &self.digest
    }

    pub(crate) fn add(&mut self, data: &[u8]) {
        self.digest.iter_mut().zip((self.hash)(data)).for_each(|(byte, hashed)| *byte ^= hashed);
    }

    pub(crate) fn mix(&mut self, data: &[u8]) {
        self.add(data);
        self.digest = (self.hash)(&self.digest);
    }
}

impl Keyspace {
    /// The digest of all databases.
    pub fn digest(&self) -> Digest {
        self.digest_by::<Sha1Hash>()
    }

    /// The same with the faster hash. It is equal for equal data, but differs from the digest of other servers.
    pub fn quick_digest(&self) -> Digest {
        self.digest_by::<Xxh3Hash>()
    }

    fn digest_by<H: DigestHash>(&self) -> Digest {
        let mut digest = Digest::default();
        for number in 0..self.databases() {
            let db = self.db(number);
            if db.is_empty() {
                continue;
            }
            mix::<H>(&mut digest, &(number as u32).to_be_bytes());
            for entry in db.iter() {
                let mut pair = Digest::default();
                mix::<H>(&mut pair, entry.key());
                mix_value::<H>(&mut pair, entry);
                if entry.is_blessed() {
                    mix::<H>(&mut pair, b"blessed");
                }
                add::<H>(&mut digest, &pair);
            }
        }
        digest
    }
}

impl Entry {
    /// The digest of the value and its expiry.
    pub fn digest(&self) -> Digest {
        let mut digest = Digest::default();
        mix_value::<Sha1Hash>(&mut digest, self);
        digest
    }
}

fn mix_value<H: DigestHash>(digest: &mut Digest, entry: &Entry) {
    mix::<H>(digest, &(entry.data_type().digest_number()).to_be_bytes());
    match (entry.hash(), entry.value().as_deref()) {
        (Some(hash), _) => hash.mix_into::<H>(digest),
        (None, Some(Value::List(list))) => list.mix_into::<H>(digest),
        (None, Some(Value::Set(set))) => set.mix_into::<H>(digest),
        (None, Some(Value::Stream(stream))) => stream.mix_into::<H>(digest),
        (None, Some(Value::Array(array))) => array.mix_into::<H>(digest),
        (None, Some(Value::Module(value))) => {
            let mut mixer = Mixer { digest: *digest, hash: H::hash };
            value.mix_into(&mut mixer);
            *digest = mixer.digest;
        }
        (None, Some(Value::ZSet(zset))) => zset.mix_into::<H>(digest),
        (None, None | Some(Value::String(_) | Value::Hash(_))) => {
            let string = entry.string().expect("every other value is a string");
            mix::<H>(digest, string.as_bytes(&mut itoa::Buffer::new()));
        }
    }
    if entry.expire_at().is_some() {
        add::<H>(digest, b"!!expire!!");
    }
}

pub(crate) fn add<H: DigestHash>(digest: &mut Digest, data: &[u8]) {
    digest.iter_mut().zip(H::hash(data)).for_each(|(byte, hashed)| *byte ^= hashed);
}

pub(crate) fn mix<H: DigestHash>(digest: &mut Digest, data: &[u8]) {
    add::<H>(digest, data);
    *digest = H::hash(digest);
}
