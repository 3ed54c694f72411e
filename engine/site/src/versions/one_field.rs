//! A [`Store`] that is a hash with at most one field.
//!
//! The history of a field is replayed here by the same code as that of a key. The other fields of the real
//! hash are neither copied nor touched.

use std::sync::Arc;

use crate::codec::{Put, Reader};
use crate::edit::{Edit, Number, Operation, Segment};
use crate::effect::{Kind, Merging, Step};
use crate::store::{Content, Key, Saved, Store};

/// The store for the replay of one field. It ignores the names of keys and elements.
#[derive(Default)]
pub(super) struct OneField {
    pub content: Option<Content>,
    /// Whether this site may have evicted the hash when the checkpoint was taken. See [`Store::may_lack`].
    pub is_incomplete: bool,
}

impl Store for OneField {
    fn head(&self, _: Key<'_>) -> Option<(Kind, Option<u64>)> {
        self.content.as_ref().map(|_| (Kind::Hash, None))
    }

    fn get(&self, _: Key<'_>, _: &[u8]) -> Option<Content> {
        self.content.clone()
    }

    fn has(&self, _: Key<'_>, _: &[u8]) -> bool {
        self.content.is_some()
    }

    fn put(&mut self, _: Key<'_>, _: Kind, _: &[u8], content: &Content) {
        self.content = Some(content.clone());
    }

    fn step(&mut self, _: Key<'_>, _: Kind, _: &[u8], step: Step) {
        self.content.iter_mut().for_each(|content| content.take_step(step));
    }

    fn edit(&mut self, _: Key<'_>, _: &[u8], edit: &Edit<'_>, _: &mut Vec<u8>) -> bool {
        // The only edit of a field gives it a time.
        let Operation::Set(time) = edit.operation else { return false };
        let Some(content) = &mut self.content else { return false };
        let Some(expires) = Reader(time).time() else { return false };
        content.expires = expires;
        true
    }

    fn remove(&mut self, key: Key<'_>, _: &[u8]) {
        self.delete(key);
    }

    fn delete(&mut self, _: Key<'_>) {
        self.content = None;
    }

    fn save(&self, _: Key<'_>) -> Saved {
        let mut out = Vec::new();
        out.flag(self.is_incomplete);
        out.list(&self.content, |out, content| content.write(out));
        Arc::new(out)
    }

    fn restore(&mut self, _: Key<'_>, checkpoint: Option<&Saved>) {
        let bytes = checkpoint.map(|it| it.to_bytes()).unwrap_or_default();
        let from = &mut Reader(&bytes);
        self.is_incomplete = from.flag() == Some(true);
        self.content = from.option(Content::read).flatten();
    }

    // The rest concerns whole keys, or other types.

    fn edit_string(&mut self, _: Key<'_>, _: impl FnOnce(&mut Vec<u8>)) {}

    fn number(&self, _: Key<'_>, _: &[u8], _: &[Segment<'_>]) -> Option<Number> {
        None
    }

    fn set_number(&mut self, _: Key<'_>, _: &[u8], _: &[Segment<'_>], _: Number) {}

    fn set_string(&mut self, _: Key<'_>, _: &[u8], _: Option<u64>) {}

    fn set_expiry(&mut self, _: Key<'_>, _: Option<u64>) {}

    fn flush(&mut self, _: usize) {}

    fn unite(&self, _: Merging, _: &[&[u8]]) -> Option<Vec<u8>> {
        None
    }
}
