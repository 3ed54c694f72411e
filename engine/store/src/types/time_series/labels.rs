//! The labels of a series: names with values, by which series are found.

use std::sync::Arc;

use crate::allocation::Buffer;
use crate::defrag::Defrag;

/// Labels in the order in which they were given. Clones share them.
#[derive(Clone, Eq, Default, Debug)]
pub struct Labels(Arc<[Label]>);

/// A name and its value.
type Label = (Box<[u8]>, Box<[u8]>);

impl Labels {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of the first label with this name.
    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.iter().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], &[u8])> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    pub(super) fn heap_bytes(&self) -> usize {
        let texts = self.0.iter().map(|(name, value)| name.buffer_bytes() + value.buffer_bytes());
        if self.is_empty() { 0 } else { self.0.buffer_bytes() + texts.sum::<usize>() }
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.arc_slice(&mut self.0);
        for (name, value) in Arc::get_mut(&mut self.0).into_iter().flatten() {
            defrag.boxed_slice(name);
            defrag.boxed_slice(value);
        }
    }
}

/// Every change of a series compares its labels with themselves.
impl PartialEq for Labels {
    fn eq(&self, other: &Labels) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl<'a> FromIterator<(&'a [u8], &'a [u8])> for Labels {
    fn from_iter<I: IntoIterator<Item = (&'a [u8], &'a [u8])>>(labels: I) -> Labels {
        Labels(labels.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}
