//! Edits of the types whose key is one element: JSON documents, time series, Bloom filters, count-min
//! sketches, vector sets and arrays.
//!
//! A handler reports each change while it makes it, and [`encode`] turns that into an [`Edit`]: a path and an
//! operation. `squall-site` orders concurrent edits, and the other servers carry them out with
//! [`apply_edit`]. The first segment of a path names the type, and each type has a file for the rest.
//!
//! Removing the last member of a value deletes its key, but a concurrent edit may add another member. The
//! *remains* are the bytes from which the empty value is then rebuilt, such as the dimension of a vector set.

mod array;
mod document;
mod series;
mod sketches;
mod vector_set;

use squall_config::EventClass;
use squall_dataset::Dataset;
use squall_dataset::edits::{Edit as Reported, Edits};
use squall_site::{Edit, Key, Kind, Operation, Patch, Segment};
use squall_store::document::Document;
use squall_store::probabilistic::{BloomFilter, CountMinSketch};
use squall_store::rdb::{self, Dialect};
use squall_store::time_series::TimeSeries;
use squall_store::{Array, Collection, DataType, EncodingLimits, Entry, ModuleType, Value, VectorSet};

pub(crate) use self::document::{EMPTY_OBJECT, is_empty_object, number_at, set_number_at};
use crate::author::Author;

/// A type that has edits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Document,
    Series,
    Bloom,
    CountMin,
    VectorSet,
    Array,
}

impl Type {
    /// Each type with the first segment of its paths. The order has to be that of the variants.
    const ALL: [(Type, &[u8]); 6] = [
        (Type::Document, b"j"),
        (Type::Series, b"t"),
        (Type::Bloom, b"b"),
        (Type::CountMin, b"c"),
        (Type::VectorSet, b"v"),
        (Type::Array, b"a"),
    ];

    fn of(data_type: DataType) -> Option<Type> {
        Some(match data_type {
            DataType::Module(ModuleType::Json) => Type::Document,
            DataType::Module(ModuleType::TimeSeries) => Type::Series,
            DataType::Module(ModuleType::BloomFilter) => Type::Bloom,
            DataType::Module(ModuleType::CountMinSketch) => Type::CountMin,
            DataType::Module(ModuleType::VectorSet) => Type::VectorSet,
            DataType::Array => Type::Array,
            _ => return None,
        })
    }

    fn segment(self) -> Segment<'static> {
        Segment::Name(Type::ALL[self as usize].1)
    }

    /// Splits a path into the type that it begins with, and the rest.
    fn split<'p, 'a>(path: &'p [Segment<'a>]) -> Option<(Type, &'p [Segment<'a>])> {
        let (first, rest) = path.split_first()?;
        Type::ALL.into_iter().find(|(_, name)| *first == Segment::Name(name)).map(|(found, _)| (found, rest))
    }
}

/// Encodes an edit that a handler reports.
pub(crate) fn encode(edits: &mut Edits, edit: Reported<'_>) {
    match edit {
        Reported::Document { document, location, edit } => {
            _ = document::encode(edits, document, location, edit)
        }
        Reported::PutSample { series, time } => series::put_sample(edits, series, time),
        Reported::RemoveSamples { series, from, to } => series::remove_samples(edits, series, from, to),
        Reported::RemovedSamples { series } => _ = series::align_rules(edits, series),
        Reported::PutSettings { series } => series::put_settings(edits, series),
        Reported::AddToFilter { filter, item } => {
            sketches::push_item(edits, Type::Bloom, filter.layers().len() as u64 - 1, item)
        }
        Reported::Count { item, amount } => sketches::push_item(edits, Type::CountMin, amount, item),
        Reported::PutVector { set, name, candidates } => vector_set::put_vector(edits, set, name, candidates),
        Reported::SetAttributes { name, attributes } => {
            push(edits, Type::VectorSet, &[Segment::Name(name)], Operation::Set(attributes))
        }
        Reported::RemoveVector { name } => {
            push(edits, Type::VectorSet, &[Segment::Name(name)], Operation::Remove)
        }
        Reported::PutInArray { index, value } => {
            push(edits, Type::Array, &[Segment::Name(&index.to_be_bytes())], Operation::Put(value))
        }
        Reported::RemoveFromArray { array, from, to } => {
            remove_numbered(edits, Type::Array, array.range(from, to).map(|(index, _)| index))
        }
        Reported::PutLastInserted { array } => {
            push(edits, Type::Array, &[Segment::Name(b"")], Operation::Put(&array::last_inserted(array)))
        }
    }
}

/// The edits that a command has made, if they may be sent as such. `None` if the whole value has to be sent.
pub(crate) fn to_send(edits: Edits, author: &Author<'_>, key: Key<'_>) -> Option<Vec<Vec<u8>>> {
    edits.list.filter(|_| author.is_editable(key))
}

/// Adds an edit at `path` within a value of this type, unless the whole value is to be sent anyway.
fn push(edits: &mut Edits, of: Type, path: &[Segment<'_>], operation: Operation<'_>) {
    if let Some(list) = &mut edits.list {
        list.push(Edit { path: [&[of.segment()], path].concat(), operation }.to_bytes());
    }
}

/// Adds a removal for each element that has one of these numbers as its name.
fn remove_numbered(edits: &mut Edits, of: Type, numbers: impl Iterator<Item = u64>) {
    for number in numbers {
        push(edits, of, &[Segment::Name(&number.to_be_bytes())], Operation::Remove);
    }
}

/// Carries out [`squall_site::Store::edit`] for these types. Returns `None` if the value has no such place.
pub(crate) fn apply_edit(
    data: &mut Dataset,
    key: Key<'_>,
    edit: &Edit<'_>,
    remains: &mut Vec<u8>,
) -> Option<()> {
    let (of, path) = Type::split(&edit.path)?;
    let operation = edit.operation;
    let Key { db, name } = key;
    // A vector set or an array cannot be stored empty, so an edit may have to rebuild it from its remains.
    let outcome = match of {
        Type::Document => data.edit(db, name, |it, _| document::apply(it, path, operation)),
        Type::Series => data.edit(db, name, |it, limits| series::apply(it, path, operation, limits)),
        Type::Bloom => data.edit(db, name, |it, _| sketches::add_to_filter(it, operation)),
        Type::CountMin => data.edit(db, name, |it, _| sketches::count(it, operation)),
        Type::VectorSet => data
            .edit_or_create(db, name, |it, limits| vector_set::apply(it, path, operation, remains, limits))
            .map(Some),
        Type::Array => {
            data.edit_or_create(db, name, |it, _| array::apply(it, path, operation, remains)).map(Some)
        }
    };
    // The key may have another type, it may be missing, or the edit may not fit its value.
    outcome.ok()???;
    data.record_change(db, name);
    Some(())
}

/// Whether the entry has one of the types that are changed by edits.
pub(crate) fn has_edits(entry: &Entry) -> bool {
    Type::of(entry.data_type()).is_some()
}

/// Prepares the edit that follows those of a command if they remove the last member. It holds the remains, so
/// it has to be made before the command. `None` if the command cannot empty the value.
pub(crate) fn emptying(entry: &Entry) -> Option<Vec<u8>> {
    let of = Type::of(entry.data_type())?;
    let remains = match of {
        Type::Document => EMPTY_OBJECT.to_vec(),
        // A command removes one vector at a time, so a larger set is spared the copy of its projection
        // matrix.
        Type::VectorSet => vector_set::remains(entry.collection::<VectorSet>().filter(|set| set.len() == 1)?),
        Type::Array => array::remains(entry.collection::<Array>()?),
        Type::Series | Type::Bloom | Type::CountMin => return None,
    };
    Some(Edit { path: vec![of.segment()], operation: Operation::Emptied(&remains) }.to_bytes())
}

pub(crate) fn is_emptying(edit: &[u8]) -> bool {
    Edit::read(edit).is_some_and(|edit| matches!(edit.operation, Operation::Emptied(_)))
}

/// Answers [`squall_site::Store::has_place`] for these types. `None` if the path does not fit the value.
pub(crate) fn has_place(entry: &Entry, path: &[Segment<'_>]) -> Option<bool> {
    Some(match Type::split(path)? {
        (Type::Document, path) => document::has_place(entry.collection::<Document>()?, path)?,
        (Type::Series, [Segment::Name(time)]) => {
            series::has_sample(entry.collection::<TimeSeries>()?, number_in(time)?)
        }
        (Type::VectorSet, [Segment::Name(name)]) => entry.collection::<VectorSet>()?.contains(name),
        (Type::Array, [Segment::Name([])]) => false,
        (Type::Array, [Segment::Name(index)]) => {
            entry.collection::<Array>()?.get(number_in(index)?).is_some()
        }
        _ => return None,
    })
}

/// Answers [`squall_site::Store::edits_to_unite`]: the edits that add the members of `value` to the entry. A
/// filter and a sketch need none, because they begin without items.
pub(crate) fn to_unite(entry: &Entry, mut value: Value) -> Option<Vec<Vec<u8>>> {
    let mut edits = Edits::new(Some(encode));
    match Type::of(entry.data_type()).filter(|_| entry.data_type() == value.data_type())? {
        Type::Document => {
            let own = entry.collection::<Document>()?;
            let other = Document::downcast_mut(&mut value)?;
            document::add_members(&mut edits, &mut Vec::new(), own.value(), other.value())?
        }
        Type::Series => series::put_samples(&mut edits, TimeSeries::downcast_mut(&mut value)?),
        Type::VectorSet => vector_set::put_vectors(
            &mut edits,
            entry.collection::<VectorSet>()?,
            VectorSet::downcast_mut(&mut value)?,
        )?,
        Type::Array => {
            let elements = Array::downcast_mut(&mut value)?.range(0, squall_store::array::INDEX_MAX);
            elements.for_each(|(index, element)| {
                edits.report(Reported::PutInArray { index, value: &element.to_vec() })
            });
        }
        Type::Bloom | Type::CountMin => {}
    }
    edits.list
}

/// The edit that adds the member `name` of this value to another value, as the adoption of an orphan does.
pub(crate) fn to_add(entry: &Entry, name: &[u8]) -> Option<Vec<u8>> {
    let mut edits = Edits::new(Some(encode));
    match Type::of(entry.data_type())? {
        Type::Document => document::add_member(&mut edits, entry.collection::<Document>()?, name)?,
        Type::VectorSet => {
            vector_set::put_vector(&mut edits, entry.collection::<VectorSet>()?, name, vector_set::CANDIDATES)
        }
        Type::Array => {
            let index = number_in(name)?;
            edits.report(Reported::PutInArray {
                index,
                value: &entry.collection::<Array>()?.get(index)?.to_vec(),
            });
        }
        Type::Series | Type::Bloom | Type::CountMin => {}
    }
    edits.list?.pop()
}

/// The keyspace event of an edit.
pub(crate) fn event_of(kind: Kind, edit: &[u8]) -> Option<(EventClass, &'static str)> {
    let Edit { path, operation } = Edit::read(edit)?;
    let either = |put, removed| if operation == Operation::Remove { removed } else { put };
    Some(match (kind, operation, Type::split(&path)) {
        (_, Operation::Patch(Patch::Append(_), _), _) => (EventClass::String, "append"),
        (_, Operation::Patch(Patch::Range(..), _), _) => (EventClass::String, "setrange"),
        (_, Operation::Patch(Patch::Bit(..) | Patch::Integer { .. }, _), _) => (EventClass::String, "setbit"),
        // A single zero encodes "no expiry time".
        (Kind::Hash, Operation::Set([0]), _) => (EventClass::Hash, "hpersist"),
        (Kind::Hash, ..) => (EventClass::Hash, "hexpire"),
        (Kind::SortedSet, ..) => (EventClass::ZSet, "zincr"),
        (.., Some((Type::Document, _))) => (EventClass::Module, either("json.set", "json.del")),
        (.., Some((Type::Series, [Segment::Name([])]))) => (EventClass::Module, "ts.alter"),
        (.., Some((Type::Series, _))) => (EventClass::Module, either("ts.add", "ts.del")),
        (.., Some((Type::Array, [Segment::Name([_, ..])]))) => (EventClass::Array, either("arset", "ardel")),
        _ => return None,
    })
}

/// The dump of a Bloom filter without its items. `None` for any other type.
///
/// A new filter is sent blank, and its items follow as edits. So they also count in a concurrent filter of
/// another size, whose bits could not be united with these.
pub(crate) fn blank_of(entry: &Entry) -> Option<Vec<u8>> {
    Some(dump(entry.collection::<BloomFilter>()?.blank().into_value()))
}

fn has_items(value: &mut Value) -> bool {
    BloomFilter::downcast_mut(value).is_some_and(|filter| filter.items() > 0)
        || CountMinSketch::downcast_mut(value).is_some_and(|sketch| sketch.total() > 0)
}

/// Unites the dumps of values that sites have created concurrently. The first one is the newest: it decides
/// the options, and gets the members that only the others have. `None` if the first stands for all.
pub(crate) fn unite(payloads: &[&[u8]], limits: &EncodingLimits) -> Option<Vec<u8>> {
    let mut values = payloads.iter().filter_map(|payload| rdb::restore(payload, limits).ok());
    let mut united = values.next()?;
    let add = match Type::of(united.data_type())? {
        Type::Document => |to: &mut _, from| unite_as(to, from, document::unite),
        Type::Series => |to: &mut _, from| unite_as(to, from, series::unite),
        Type::VectorSet => |to: &mut _, from| unite_as(to, from, vector_set::unite),
        Type::Array => |to: &mut _, from| unite_as(to, from, array::unite),
        // Filters and sketches begin blank, and their items are edits. Only in files of the fourth protocol
        // may a first value have items of its own.
        Type::Bloom | Type::CountMin => {
            let mut all = [united].into_iter().chain(values);
            return all.find_map(|mut value| has_items(&mut value).then(|| dump(value)));
        }
    };
    values.for_each(|other| add(&mut united, other));
    Some(dump(united))
}

fn unite_as<T: Collection>(united: &mut Value, mut other: Value, unite: fn(&mut T, &T)) {
    if let (Some(united), Some(other)) = (T::downcast_mut(united), T::downcast_mut(&mut other)) {
        unite(united, other);
    }
}

fn dump(value: Value) -> Vec<u8> {
    rdb::dump_value(value, Dialect::COMMON)
}

/// Decodes eight big-endian bytes, such as the name of a sample or of an array's element.
fn number_in(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_be_bytes)
}
