//! Hashes: fields with values. A small hash is a listpack of field, value, field, value; a large one a table.
//! The expiry times of fields are found by field and by time (`expiry.rs`): those of a small hash in a sorted set, and
//! those of a large one in its table and an index (`expiry_order.rs`). `view.rs` reads hashes, and `rdb.rs` has the RDB
//! format.
//!
//! The listpack of a small hash lies in the block of its entry, next to the key. It becomes a [`Hash`] only for a
//! change.
//!
//! A field does not disappear when it expires: it exists until it is removed. Functions with `live` in their
//! name ignore expired fields, and `take_expired` removes them.

mod expiry;
mod expiry_order;
pub(crate) mod rdb;
pub(crate) mod template;
mod view;

pub use expiry::FIELD_EXPIRY_MAX;
pub(crate) use expiry_order::ExpiryOrder;
pub use view::HashView;

use squall_clock::UnixMs;

use crate::allocation::box_bytes;
use crate::collection::Collection;
use crate::defrag::Defrag;
use crate::entry::Value;
use crate::entry::packed::SMALL_BYTES_MAX;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack, ListpackBytes};
use crate::rdb::{RDB_VERSION, RDB_VERSION_FIELD_EXPIRY};
use crate::table::Table;
use expiry::Expiries;
use view::{FieldsView, pairs, value_of};

/// A hash.
#[derive(Clone, Debug)]
pub struct Hash {
    form: HashForm,
}

#[derive(Clone, Debug)]
enum HashForm {
    Plain(Fields),
    /// A hash keeps this form once it has had an expiring field, as OBJECT ENCODING shows.
    Expiring(Box<FieldsWithExpiry>),
}

#[derive(Clone, Debug)]
enum Fields {
    /// Field, value, field, value ...
    Listpack(Listpack),
    Table(Box<Table>),
}

#[derive(Clone, Debug)]
struct FieldsWithExpiry {
    fields: Fields,
    expiries: Expiries,
}

impl Hash {
    /// An empty hash with the encoding for `len` different fields.
    pub fn with_capacity(len: usize, limits: &EncodingLimits) -> Hash {
        match len > limits.hash_listpack_entries_max {
            true => Hash::of_fields(Fields::Table(Box::new(Table::with_capacity(len, &limits.hasher)))),
            false => Hash::default(),
        }
    }

    /// The hash for reading.
    #[inline]
    pub fn view(&self) -> HashView<'_> {
        let (fields, expiries) = match &self.form {
            HashForm::Plain(fields) => (fields, None),
            HashForm::Expiring(hash) => (&hash.fields, Some(&hash.expiries)),
        };
        let fields = match fields {
            Fields::Listpack(listpack) => FieldsView::Listpack(listpack),
            Fields::Table(table) => FieldsView::Table(table),
        };
        HashView { fields, expiries }
    }

    pub(crate) fn table(&self) -> Option<&Table> {
        match self.fields() {
            Fields::Table(table) => Some(table),
            Fields::Listpack(_) => None,
        }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.view().len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, field: &[u8]) -> Option<Item<'_>> {
        self.view().get(field)
    }

    pub fn contains(&self, field: &[u8]) -> bool {
        self.get(field).is_some()
    }

    /// Fields and values in an arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = (Item<'_>, Item<'_>)> {
        self.view().iter()
    }

    /// A small hash from the bytes of its listpack, which are copied into `buffer`.
    #[inline]
    pub(crate) fn of_small(listpack: &ListpackBytes, buffer: Vec<u8>) -> Hash {
        Hash::of_fields(Fields::Listpack(Listpack::copied_into(buffer, listpack)))
    }

    /// The listpack that is all of the hash, if it is short enough for an entry's own block.
    pub(crate) fn small(&self) -> Option<&ListpackBytes> {
        match &self.form {
            HashForm::Plain(Fields::Listpack(listpack)) if listpack.byte_len() <= SMALL_BYTES_MAX => {
                Some(listpack)
            }
            _ => None,
        }
    }

    /// The memory of the listpack, to be used again.
    pub(crate) fn into_buffer(self) -> Vec<u8> {
        match self.form {
            HashForm::Plain(Fields::Listpack(listpack)) => listpack.into_buffer(),
            _ => Vec::new(),
        }
    }

    /// Sets a field and removes its expiry time; returns true if the field is new.
    #[inline]
    pub fn set(&mut self, field: &[u8], value: &[u8], limits: &EncodingLimits) -> bool {
        self.remove_expiry(field);
        self.set_keeping_expiry(field, value, limits)
    }

    /// Sets a field and keeps its expiry time; returns true if the field is new.
    pub fn set_keeping_expiry(&mut self, field: &[u8], value: &[u8], limits: &EncodingLimits) -> bool {
        if let Fields::Listpack(listpack) = self.fields_mut() {
            let found = listpack.find(listpack.first(), Item::of(field), 2);
            let added = if found.is_some() { 0 } else { 1 };
            let fits = field.len().max(value.len()) <= limits.hash_listpack_value_bytes_max
                && listpack.len() / 2 + added <= limits.hash_listpack_entries_max
                && listpack.has_room_for(2, field.len() + value.len());
            if fits {
                match found {
                    Some(at) => listpack.replace(value_of(listpack, at), Item::of(value)),
                    None => {
                        listpack.push_back(Item::of(field));
                        listpack.push_back(Item::of(value));
                    }
                }
                return found.is_none();
            }
            *self.fields_mut() = Fields::Table(Box::new(table_of(listpack, limits)));
            if let HashForm::Expiring(hash) = &mut self.form {
                hash.adapt_expiries();
            }
        }
        match self.fields_mut() {
            Fields::Table(table) => table.insert(field, value),
            Fields::Listpack(_) => unreachable!("it was just made a table"),
        }
    }

    /// Removes a field; returns false if it does not exist.
    pub fn remove(&mut self, field: &[u8]) -> bool {
        self.remove_expiry(field);
        match self.fields_mut() {
            Fields::Listpack(listpack) => match listpack.find(listpack.first(), Item::of(field), 2) {
                Some(at) => {
                    listpack.remove(at, 2);
                    true
                }
                None => false,
            },
            Fields::Table(table) => table.remove(field),
        }
    }

    pub fn encoding(&self) -> &'static str {
        self.view().encoding()
    }

    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        let expiry_bytes =
            self.expiries().map_or(0, |expiries| box_bytes::<FieldsWithExpiry>() + expiries.heap_bytes());
        expiry_bytes
            + match self.fields() {
                Fields::Listpack(listpack) => listpack.heap_bytes(),
                Fields::Table(table) => box_bytes::<Table>() + table.heap_bytes(),
            }
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        if let HashForm::Expiring(hash) = &mut self.form {
            defrag.boxed(hash);
            hash.expiries.defragment(defrag);
        }
        match self.fields_mut() {
            Fields::Listpack(listpack) => listpack.defragment(defrag),
            Fields::Table(table) => {
                defrag.boxed(table);
                table.defragment(defrag);
            }
        }
    }

    fn of_fields(fields: Fields) -> Hash {
        Hash { form: HashForm::Plain(fields) }
    }

    #[inline]
    fn fields(&self) -> &Fields {
        match &self.form {
            HashForm::Plain(fields) => fields,
            HashForm::Expiring(hash) => &hash.fields,
        }
    }

    #[inline]
    fn fields_mut(&mut self) -> &mut Fields {
        match &mut self.form {
            HashForm::Plain(fields) => fields,
            HashForm::Expiring(hash) => &mut hash.fields,
        }
    }

    /// The expiry times, if the hash has ever had any.
    #[inline]
    fn expiries(&self) -> Option<&Expiries> {
        match &self.form {
            HashForm::Plain(_) => None,
            HashForm::Expiring(hash) => Some(&hash.expiries),
        }
    }

    /// Frees a part of a removed hash; returns false when nothing is left.
    pub(crate) fn free_part(&mut self) -> bool {
        if let HashForm::Expiring(hash) = &mut self.form
            && hash.expiries.free_part()
        {
            return true;
        }
        match self.fields_mut() {
            Fields::Listpack(_) => false,
            Fields::Table(table) => table.pop_page().is_some(),
        }
    }
}

impl Collection for Hash {
    #[inline]
    fn downcast_mut(value: &mut Value) -> Option<&mut Hash> {
        match value {
            Value::Hash(hash) => Some(hash),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::Hash(self)
    }

    #[inline]
    fn is_empty(&self) -> bool {
        Hash::is_empty(self)
    }

    #[inline]
    fn heap_bytes(&self) -> usize {
        Hash::heap_bytes(self)
    }

    #[inline]
    fn next_expiry(&self) -> Option<UnixMs> {
        Hash::next_expiry(self)
    }

    #[inline]
    fn rdb_version(&self) -> u16 {
        if Hash::next_expiry(self).is_some() { RDB_VERSION_FIELD_EXPIRY } else { RDB_VERSION }
    }
}

impl Default for Hash {
    fn default() -> Hash {
        Hash::of_fields(Fields::Listpack(Listpack::empty()))
    }
}

/// Hashes are equal if their fields, values and expiry times are, in whatever encoding.
impl PartialEq for Hash {
    fn eq(&self, other: &Hash) -> bool {
        let same = |(field, value): (Item<'_>, Item<'_>)| {
            let field = field.to_vec();
            other.get(&field).is_some_and(|theirs| theirs.to_vec() == value.to_vec())
                && other.expiry(&field) == self.expiry(&field)
        };
        self.len() == other.len() && self.iter().all(same)
    }
}

fn table_of(listpack: &ListpackBytes, limits: &EncodingLimits) -> Table {
    let mut table = Table::empty(&limits.hasher);
    let (mut field_digits, mut value_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
    for (field, value) in pairs(listpack) {
        table.insert(field.as_bytes(&mut field_digits), value.as_bytes(&mut value_digits));
    }
    table
}
