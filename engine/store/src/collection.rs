//! What all collections have in common, so that commands can find, create and delete them in the same way.

use std::ops::Deref;

use squall_clock::UnixMs;

use crate::entry::{Entry, Value};
use crate::expiry_times::ExpiryTimes;
use crate::limits::EncodingLimits;
use crate::rdb::RDB_VERSION;
use crate::time_series::Labels;

/// A data type with elements. `Default` is an empty one.
pub trait Collection: Default {
    fn downcast_mut(value: &mut Value) -> Option<&mut Self>;

    fn into_value(self) -> Value;

    /// Whether its key has to be deleted. Always false for a type that may be empty (a stream).
    fn is_empty(&self) -> bool;

    /// Memory on the heap, without the value itself.
    fn heap_bytes(&self) -> usize;

    /// When its first element expires, if any does.
    fn next_expiry(&self) -> Option<UnixMs> {
        None
    }

    /// The labels by which a time series is found.
    fn series_labels(&self) -> Option<&Labels> {
        None
    }

    /// The oldest RDB version that can hold it, as in [`Entry::rdb_version`].
    fn rdb_version(&self) -> u16 {
        RDB_VERSION
    }
}

/// A collection that [`Entry::collection`] finds. [`Entry::hash`] reads hashes.
pub trait ReadableCollection: Collection {
    /// A reference; for a type that may be packed into its entry, a `Cow`.
    type Ref<'a>: Deref<Target = Self>
    where
        Self: 'a;

    fn downcast_ref(value: &Value) -> Option<&Self>;

    fn of_entry(entry: &Entry) -> Option<Self::Ref<'_>>;
}

/// Implements [`ReadableCollection`] for the type of the variant of `Value` with the same name, which may be packed.
macro_rules! readable_when_packed {
    ($type:ident) => {
        impl crate::collection::ReadableCollection for $type {
            type Ref<'a> = std::borrow::Cow<'a, $type>;

            fn downcast_ref(value: &Value) -> Option<&$type> {
                match value {
                    Value::$type(collection) => Some(collection),
                    _ => None,
                }
            }

            #[inline]
            fn of_entry(entry: &crate::entry::Entry) -> Option<Self::Ref<'_>> {
                match entry.value()? {
                    std::borrow::Cow::Borrowed(Value::$type(it)) => Some(std::borrow::Cow::Borrowed(it)),
                    std::borrow::Cow::Owned(Value::$type(it)) => Some(std::borrow::Cow::Owned(it)),
                    _ => None,
                }
            }
        }
    };
}
pub(crate) use readable_when_packed;

/// A collection whose elements may have expiry times: a hash or a set.
pub trait ExpiringCollection: Collection {
    fn contains(&self, element: &[u8]) -> bool;

    /// Returns false if the element does not exist.
    fn remove(&mut self, element: &[u8]) -> bool;

    fn expiry(&self, element: &[u8]) -> Option<UnixMs>;

    /// Sets or removes the expiry time of an existing element.
    fn set_expiry(&mut self, element: &[u8], at: Option<UnixMs>, limits: &EncodingLimits);

    /// The elements that expire, with their times.
    fn expiry_times(&self) -> Option<ExpiryTimes<'_>>;

    /// Removes up to `count` expired elements, and returns their names.
    fn take_expired(&mut self, now: UnixMs, count: usize) -> Vec<Vec<u8>> {
        let Some(times) = self.expiry_times() else { return Vec::new() };
        let elements = times.expired(now, count);
        for element in &elements {
            self.remove(element);
        }
        elements
    }
}

impl Entry {
    /// The value, if it is of this type.
    #[inline]
    pub fn collection<T: ReadableCollection>(&self) -> Option<T::Ref<'_>> {
        T::of_entry(self)
    }
}
