//! Types that Redis keeps in modules. All that the store asks of a value of such a type is [`ModuleValue`];
//! `registry.rs` lists the types.

pub mod document;
pub mod probabilistic;
mod registry;
pub mod suggestions;
pub mod time_series;
pub(crate) mod vector_set;

use std::any::Any;
use std::fmt::Debug;

use bytes::BytesMut;

use crate::collection::{Collection, ReadableCollection};
use crate::digest::Mixer;
use crate::entry::{Entry, Value};
use crate::time_series::Labels;
pub use registry::ModuleType;
pub(crate) use registry::{begin, put_piece};

/// A value of a module's type. Its `clone` has to be cheap for any size: clones share what neither of them changes.
pub trait ModuleValue: CloneEq + Debug + Send + Sync {
    fn module_type(&self) -> ModuleType;

    /// The name that OBJECT ENCODING gives it.
    fn encoding(&self) -> &'static str {
        "raw"
    }

    /// Memory on the heap, which includes the value itself. Takes constant time.
    fn heap_bytes(&self) -> usize;

    /// The part of that memory which is reserved and not taken yet. DUMP writes it out.
    fn unwritten_bytes(&self) -> usize {
        0
    }

    /// Whether its key has to be deleted. Always false for a type that may be empty.
    fn is_empty(&self) -> bool;

    /// The labels by which a time series is found.
    fn series_labels(&self) -> Option<&Labels> {
        None
    }

    /// Frees a part of a large value that was removed; returns false when the rest can be dropped.
    fn free_part(&mut self) -> bool;

    /// Moves its small allocations, as `defrag.rs` describes.
    fn defragment(&mut self, _defrag: &mut crate::Defrag) {}

    /// Writes one piece of the typed data in an RDB file, which ends with its end mark: all of a small value, or
    /// a few dozen KiB of a large one. Returns false after the last piece.
    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool;

    /// Adds everything that makes the value what it is to the digest of its key.
    fn mix_into(&self, digest: &mut Mixer);
}

/// `Clone` and `PartialEq` of a value behind a pointer. A type that has the two has this, too.
pub trait CloneEq: Any {
    fn clone_boxed(&self) -> Box<dyn ModuleValue>;

    fn is_equal(&self, other: &dyn ModuleValue) -> bool;

    /// The same value in a new allocation.
    fn reboxed(self: Box<Self>) -> Box<dyn ModuleValue>;
}

impl<T: ModuleValue + Clone + PartialEq> CloneEq for T {
    fn clone_boxed(&self) -> Box<dyn ModuleValue> {
        Box::new(self.clone())
    }

    fn is_equal(&self, other: &dyn ModuleValue) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }

    fn reboxed(self: Box<Self>) -> Box<dyn ModuleValue> {
        Box::new(*self)
    }
}

impl Clone for Box<dyn ModuleValue> {
    fn clone(&self) -> Box<dyn ModuleValue> {
        (**self).clone_boxed()
    }
}

impl PartialEq for dyn ModuleValue {
    fn eq(&self, other: &dyn ModuleValue) -> bool {
        self.is_equal(other)
    }
}

impl<T: ModuleValue + Default> Collection for T {
    fn downcast_mut(value: &mut Value) -> Option<&mut T> {
        match value {
            Value::Module(value) => (&mut **value as &mut dyn Any).downcast_mut(),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::Module(Box::new(self))
    }

    fn is_empty(&self) -> bool {
        ModuleValue::is_empty(self)
    }

    fn heap_bytes(&self) -> usize {
        ModuleValue::heap_bytes(self)
    }

    fn series_labels(&self) -> Option<&Labels> {
        ModuleValue::series_labels(self)
    }
}

impl<T: ModuleValue + Default> ReadableCollection for T {
    type Ref<'a> = &'a T;

    #[inline]
    fn of_entry(entry: &Entry) -> Option<&T> {
        <T as ReadableCollection>::downcast_ref(entry.object()?)
    }

    fn downcast_ref(value: &Value) -> Option<&T> {
        match value {
            Value::Module(value) => (&**value as &dyn Any).downcast_ref(),
            _ => None,
        }
    }
}
