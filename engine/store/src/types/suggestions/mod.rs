//! Texts that complete what a user types, each with a score: the type `trietype0` of RediSearch.
//!
//! They lie in order without regard to capitals, in chunks that clones share until one of them writes.

pub(crate) mod rdb;

use std::sync::Arc;

use bytes::BytesMut;

use crate::allocation::{Buffer, arc_bytes, box_bytes, reserve_to_class, shrink_if_sparse};
use crate::defrag::Defrag;
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};

/// A chunk is copied as a whole.
const CHUNK_LEN_MAX: usize = 256;

#[derive(Clone, PartialEq, Debug)]
pub struct Suggestion {
    pub text: Box<[u8]>,
    /// The same in small letters.
    pub folded: Box<[u8]>,
    pub score: f64,
    pub payload: Box<[u8]>,
}

#[derive(Clone, Default, Debug)]
pub struct Suggestions {
    /// In the order of their folded texts, then of their texts. None is empty.
    chunks: Vec<Arc<Vec<Suggestion>>>,
    len: usize,
    text_bytes: usize,
    /// Memory of the lists in all chunks.
    list_bytes: usize,
}

impl PartialEq for Suggestions {
    fn eq(&self, other: &Suggestions) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

/// A text without regard to capitals.
pub fn folded(text: &[u8]) -> Box<[u8]> {
    match std::str::from_utf8(text) {
        Ok(text) => text.to_lowercase().into_bytes().into(),
        Err(_) => text.to_ascii_lowercase().into(),
    }
}

impl Suggestion {
    fn key(&self) -> (&[u8], &[u8]) {
        (&self.folded, &self.text)
    }

    fn text_bytes(&self) -> usize {
        self.text.buffer_bytes() + self.folded.buffer_bytes() + self.payload.buffer_bytes()
    }
}

impl Suggestions {
    pub fn len(&self) -> usize {
        self.len
    }

    /// All texts in order.
    pub fn iter(&self) -> impl Iterator<Item = &Suggestion> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// The same in chunks, of which none is empty.
    pub fn chunks(&self) -> &[Arc<Vec<Suggestion>>] {
        &self.chunks
    }

    /// The texts that begin with a folded prefix.
    pub fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Suggestion> {
        let first = self.chunk_of((prefix, b""));
        let rest = self.chunks[first..].iter().flat_map(|chunk| chunk.iter());
        let rest = rest.skip_while(move |suggestion| *suggestion.folded < *prefix);
        rest.take_while(move |suggestion| suggestion.folded.starts_with(prefix))
    }

    /// The chunk that has a key or would take it.
    fn chunk_of(&self, key: (&[u8], &[u8])) -> usize {
        self.chunks.partition_point(|chunk| chunk.last().is_some_and(|last| last.key() < key))
    }

    /// Adds a text, or changes its score. `adds_up`: the scores are added. An empty payload keeps the one that there is.
    pub fn set(&mut self, text: &[u8], score: f64, payload: &[u8], adds_up: bool) {
        let mut added =
            Suggestion { text: text.into(), folded: folded(text), score, payload: payload.into() };
        if self.chunks.is_empty() {
            self.chunks.push(Arc::default());
        }
        let number = self.chunk_of(added.key()).min(self.chunks.len() - 1);
        self.list_bytes -= self.chunks[number].buffer_bytes();
        let chunk = Arc::make_mut(&mut self.chunks[number]);
        self.text_bytes += added.text_bytes();
        match chunk.binary_search_by(|known| known.key().cmp(&added.key())) {
            Ok(place) => {
                let known = &mut chunk[place];
                self.text_bytes -= known.text_bytes();
                if adds_up {
                    added.score += known.score;
                }
                if added.payload.is_empty() {
                    added.payload = known.payload.clone();
                    self.text_bytes += known.payload.buffer_bytes();
                }
                *known = added;
            }
            Err(place) => {
                reserve_to_class(chunk, 1);
                chunk.insert(place, added);
                self.len += 1;
            }
        }
        let rest = (chunk.len() > CHUNK_LEN_MAX).then(|| chunk.split_off(CHUNK_LEN_MAX / 2));
        shrink_if_sparse(chunk);
        self.list_bytes += chunk.buffer_bytes();
        if let Some(rest) = rest {
            self.list_bytes += rest.buffer_bytes();
            self.chunks.insert(number + 1, Arc::new(rest));
        }
    }

    /// Returns false if there is no such text.
    pub fn remove(&mut self, text: &[u8]) -> bool {
        let folded = folded(text);
        let key = (&*folded, text);
        let number = self.chunk_of(key);
        let Some(chunk) = self.chunks.get_mut(number) else { return false };
        let Ok(place) = chunk.binary_search_by(|known| known.key().cmp(&key)) else { return false };
        self.list_bytes -= chunk.buffer_bytes();
        let chunk = Arc::make_mut(chunk);
        let removed = chunk.remove(place);
        shrink_if_sparse(chunk);
        if chunk.is_empty() {
            self.chunks.remove(number);
        } else {
            self.list_bytes += chunk.buffer_bytes();
        }
        self.text_bytes -= removed.text_bytes();
        self.len -= 1;
        true
    }
}

impl ModuleValue for Suggestions {
    fn module_type(&self) -> ModuleType {
        ModuleType::Suggestions
    }

    fn heap_bytes(&self) -> usize {
        let chunks = self.chunks.buffer_bytes() + self.chunks.len() * arc_bytes(size_of::<Vec<()>>());
        box_bytes::<Suggestions>() + chunks + self.list_bytes + self.text_bytes
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.chunks);
        defrag.each(&mut self.chunks, |chunk, defrag| {
            let Some(chunk) = defrag.arc(chunk) else { return };
            defrag.vec(chunk);
            defrag.each(chunk, |Suggestion { text, folded, payload, .. }, defrag| {
                [text, folded, payload].into_iter().for_each(|bytes| defrag.boxed_slice(bytes));
            });
        });
    }

    /// As in RediSearch, the key stays when its last text goes.
    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        self.chunks.pop().is_some()
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out, compress_strings)
    }

    fn mix_into(&self, digest: &mut Mixer) {
        for suggestion in self.iter() {
            digest.mix(&suggestion.text);
            digest.mix(&suggestion.score.to_le_bytes());
            digest.mix(&suggestion.payload);
        }
    }
}
