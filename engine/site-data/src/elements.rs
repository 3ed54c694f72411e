//! Presents the values of the store as merging sees them: as elements, each with a name and a content.
//!
//! | kind | name | content |
//! | --- | --- | --- |
//! | string | none | the string |
//! | hash | the field | its value and expiry time |
//! | set | the member | none |
//! | sorted set | the member | the score |
//! | list | an id | the element |
//! | stream | none | the last id of the stream |
//! | | `e` and an id | the fields and values of the entry |
//! | | `g` and a name | the id after which the consumer group begins |
//! | any other | none | what DUMP returns |

use squall_site::codec::Put;
use squall_site::{Content, Kind};
use squall_store::stream::{StreamEntry, StreamId};
use squall_store::{DataType, Entry, Set, Stream, Value, ZSet, rdb};

/// The first byte in the name of a stream's entry.
pub(crate) const ENTRY: u8 = b'e';
/// The first byte in the name of a stream's consumer group.
pub(crate) const GROUP: u8 = b'g';

pub(crate) fn kind_of(entry: &Entry) -> Kind {
    match entry.data_type() {
        DataType::String => Kind::String,
        DataType::Hash => Kind::Hash,
        DataType::Set => Kind::Set,
        DataType::ZSet => Kind::SortedSet,
        DataType::List => Kind::List,
        DataType::Stream => Kind::Stream,
        DataType::Module(_) | DataType::Array => Kind::Whole,
    }
}

pub(crate) fn expiry_of(entry: &Entry) -> Option<u64> {
    entry.expire_at().map(|at| at.0)
}

/// The number of fields or members of a hash, a set or a sorted set. Any other value counts as one.
pub(crate) fn len_of(entry: &Entry) -> usize {
    match entry.value().as_deref() {
        Some(Value::Set(set)) => set.len(),
        Some(Value::ZSet(zset)) => zset.len(),
        _ => entry.hash().map_or(1, |hash| hash.len()),
    }
}

/// The content of an element, if it exists. Lists yield `None`, because their ids are not in the entry.
pub(crate) fn content_of(entry: &Entry, name: &[u8]) -> Option<Content> {
    Some(match kind_of(entry) {
        Kind::String => Content::of(entry.string()?.as_bytes(&mut itoa::Buffer::new())),
        Kind::Hash => {
            let hash = entry.hash()?;
            Content { bytes: hash.get(name)?.to_vec(), expires: hash.expiry(name).map(|at| at.0) }
        }
        Kind::Set => {
            if !entry.collection::<Set>()?.contains(name) {
                return None;
            }
            Content::default()
        }
        Kind::SortedSet => Content::of_score(entry.collection::<ZSet>()?.score(name)?),
        Kind::Whole => Content::of(rdb::dump(entry)),
        Kind::List => return None,
        Kind::Stream => {
            let stream = entry.collection::<Stream>()?;
            match name.split_first() {
                None => Content::of(stream.last_id.to_be_bytes()),
                Some((&ENTRY, id)) => of_entry(&stream.find(stream_id(id)?)?),
                Some((_, group)) => Content::of(stream.group(group)?.last_id.to_be_bytes()),
            }
        }
    })
}

/// Visits the names of the elements of anything but a list or a stream, until `visit` returns `None`.
pub(crate) fn try_each_name(entry: &Entry, mut visit: impl FnMut(&[u8]) -> Option<()>) -> Option<()> {
    match (entry.hash(), entry.value().as_deref()) {
        (Some(hash), _) => hash.iter().try_for_each(|(field, _)| visit(&field.to_vec())),
        (_, Some(Value::Set(set))) => set.iter().try_for_each(|member| visit(&member.to_vec())),
        (_, Some(Value::ZSet(zset))) => zset.iter().try_for_each(|(member, _)| visit(&member.to_vec())),
        _ => visit(b""),
    }
}

/// The content of a stream's entry: its fields and values in turns, each with its length.
pub(crate) fn of_entry(entry: &StreamEntry<'_>) -> Content {
    let mut bytes = Vec::new();
    let mut digits = itoa::Buffer::new();
    for (field, value) in entry.fields() {
        bytes.string(field.as_bytes(&mut digits));
        bytes.string(value.as_bytes(&mut digits));
    }
    Content::of(bytes)
}

pub(crate) fn stream_id(bytes: &[u8]) -> Option<StreamId> {
    bytes.try_into().ok().map(StreamId::from_be_bytes)
}
