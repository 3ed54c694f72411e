//! Auxiliary fields that are too many to be made at once. A snapshot asks for them one by one.

use std::sync::Arc;

use bytes::Bytes;

pub type Fields = Box<dyn Iterator<Item = Bytes> + Send + Sync>;

/// The content of the fields as it was when the snapshot began.
pub trait FieldSource: Send + Sync {
    fn fields(&self) -> Fields;
}

#[derive(Clone, Default)]
pub struct LongFields {
    /// What a snapshot writes.
    source: Option<Arc<dyn FieldSource>>,
    /// What a file had, in its order.
    pub loaded: Vec<Bytes>,
}

impl LongFields {
    pub fn of(source: Arc<dyn FieldSource>) -> LongFields {
        LongFields { source: Some(source), loaded: Vec::new() }
    }

    pub fn iter(&self) -> Fields {
        self.source
            .as_ref()
            .map_or_else(|| Box::new(self.loaded.clone().into_iter()) as Fields, |it| it.fields())
    }
}

impl PartialEq for LongFields {
    fn eq(&self, other: &LongFields) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for LongFields {}

impl std::fmt::Debug for LongFields {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
