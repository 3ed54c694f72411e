//! Sets: members without order. A set of integers is a sorted array (`intset.rs`), another small set a
//! listpack, a large one a table. `expiry.rs` has members that expire, `rdb.rs` the RDB format.

mod expiry;
pub mod intset;
pub(crate) mod rdb;

use rand_core::Rng;
use squall_clock::UnixMs;

use crate::allocation::box_bytes;
use crate::collection::{Collection, ExpiringCollection, readable_when_packed};
use crate::defrag::Defrag;
use crate::digest::{Digest, DigestHash, add, mix};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack};
use crate::number::parse_i64;
use crate::sampling::{below, sample};
use crate::table::Table;
use crate::zset::ZSet;
use intset::IntSet;

/// A set.
#[derive(Clone, Debug)]
pub struct Set {
    form: SetForm,
}

#[derive(Clone, Debug)]
enum SetForm {
    Intset(IntSet),
    Listpack(Listpack),
    Table(Box<Table>),
    /// While at least one member has an expiry time.
    Expiring(Box<MembersWithExpiry>),
}

#[derive(Clone, Debug)]
struct MembersWithExpiry {
    /// In one of the other forms.
    members: Set,
    /// The expiry times of the members that have one, as scores.
    expiries: ZSet,
}

impl Set {
    /// An empty set with the encoding for `count` members, of which `first` is the first.
    pub fn with_capacity(count: usize, first: &[u8], limits: &EncodingLimits) -> Set {
        let form = if count <= limits.set_intset_entries_max && parse_i64(first).is_some() {
            SetForm::Intset(IntSet::empty())
        } else if count <= limits.set_listpack_entries_max {
            SetForm::Listpack(Listpack::empty())
        } else {
            SetForm::Table(Box::new(Table::empty(&limits.hasher)))
        };
        Set { form }
    }

    /// A set of different members, in the smallest encoding that they fit.
    pub fn of_distinct(members: &[Item<'_>], limits: &EncodingLimits) -> Set {
        let integer =
            |member: &Item<'_>| if let Item::Int(number) = member.canonical() { Some(number) } else { None };
        if members.len() <= limits.set_intset_entries_max
            && let Some(mut numbers) = members.iter().map(integer).collect::<Option<Vec<i64>>>()
        {
            numbers.sort_unstable();
            return Set::of_integers(IntSet::of_sorted(&numbers));
        }
        let mut listpack = Listpack::empty();
        if members.len() <= limits.set_listpack_entries_max
            && members.iter().all(|member| member.text_len() <= limits.set_listpack_value_bytes_max)
            && listpack.has_room_for(members.len(), members.iter().map(Item::text_len).sum())
        {
            listpack.extend(members.iter().map(|member| member.canonical()));
            return Set::of_listpack(listpack);
        }
        Set { form: SetForm::Table(table_of(members.len(), members.iter().copied(), limits)) }
    }

    /// Converts the set to a table if `more` new members would not fit into its small encoding.
    #[inline]
    pub fn reserve(&mut self, more: usize, limits: &EncodingLimits) {
        let needs_table = match &mut self.form {
            SetForm::Intset(_) => more > limits.set_intset_entries_max,
            SetForm::Listpack(_) => more > limits.set_listpack_entries_max,
            SetForm::Table(_) => false,
            SetForm::Expiring(set) => return set.members.reserve(more, limits),
        };
        if needs_table {
            self.convert_to_table(limits);
        }
    }

    pub(crate) fn table(&self) -> Option<&Table> {
        match &self.form {
            SetForm::Table(table) => Some(table),
            SetForm::Expiring(set) => set.members.table(),
            SetForm::Intset(_) | SetForm::Listpack(_) => None,
        }
    }

    #[inline]
    pub fn len(&self) -> usize {
        match &self.form {
            SetForm::Intset(integers) => integers.len(),
            SetForm::Listpack(listpack) => listpack.len(),
            SetForm::Table(table) => table.len(),
            SetForm::Expiring(set) => set.members.len(),
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub fn contains(&self, member: &[u8]) -> bool {
        self.contains_item(Item::Bytes(member))
    }

    /// The same for a member of another collection, which need not be printed if it is a number.
    pub fn contains_item(&self, member: Item<'_>) -> bool {
        match &self.form {
            SetForm::Intset(integers) => {
                matches!(member.canonical(), Item::Int(number) if integers.contains(number))
            }
            SetForm::Listpack(listpack) => listpack.find(listpack.first(), member.canonical(), 1).is_some(),
            SetForm::Table(table) => table.contains(member.as_bytes(&mut itoa::Buffer::new())),
            SetForm::Expiring(set) => set.members.contains_item(member),
        }
    }

    /// Adds a member; returns false if it exists.
    pub fn add(&mut self, member: &[u8], limits: &EncodingLimits) -> bool {
        match &mut self.form {
            SetForm::Intset(integers) => match parse_i64(member) {
                Some(number) if integers.contains(number) => false,
                Some(number) if integers.len() < limits.set_intset_entries_max => integers.insert(number),
                Some(_) => {
                    self.convert_to_table(limits);
                    self.add(member, limits)
                }
                None => {
                    self.convert_to_listpack(member, limits);
                    self.add(member, limits)
                }
            },
            SetForm::Listpack(listpack) => {
                if listpack.find(listpack.first(), Item::of(member), 1).is_some() {
                    return false;
                }
                let fits = member.len() <= limits.set_listpack_value_bytes_max
                    && listpack.len() < limits.set_listpack_entries_max
                    && listpack.has_room_for(1, member.len());
                if fits {
                    listpack.push_back(Item::of(member));
                    return true;
                }
                self.convert_to_table(limits);
                self.add(member, limits)
            }
            SetForm::Table(table) => table.insert_absent(member, b""),
            SetForm::Expiring(set) => set.members.add(member, limits),
        }
    }

    /// Removes a member; returns false if it does not exist.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        match &mut self.form {
            SetForm::Intset(integers) => parse_i64(member).is_some_and(|number| integers.remove(number)),
            SetForm::Listpack(listpack) => match listpack.find(listpack.first(), Item::of(member), 1) {
                Some(at) => {
                    listpack.remove(at, 1);
                    true
                }
                None => false,
            },
            SetForm::Table(table) => table.remove(member),
            SetForm::Expiring(set) => {
                let is_removed = set.members.remove(member);
                self.remove_expiry(member);
                is_removed
            }
        }
    }

    /// The members: integers in ascending order, others in an arbitrary one.
    pub fn iter(&self) -> impl Iterator<Item = Item<'_>> {
        let (integers, listpack, table) = match &self.members().form {
            SetForm::Intset(integers) => (Some(integers), None, None),
            SetForm::Listpack(listpack) => (None, Some(listpack), None),
            SetForm::Table(table) => (None, None, Some(table)),
            SetForm::Expiring(_) => unreachable!("these are the members alone"),
        };
        let integers = integers.into_iter().flat_map(|integers| integers.iter().map(Item::Int));
        let listpack = listpack.into_iter().flat_map(|listpack| listpack.iter());
        let table = table.into_iter().flat_map(|table| table.iter());
        integers.chain(listpack).chain(table.map(|record| Item::Bytes(record.key)))
    }

    /// Calls `visit` for about `count` members from `cursor` on, and returns the cursor to continue with. A
    /// small set is visited as a whole.
    pub fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(Item<'_>)) -> u64 {
        match &self.members().form {
            SetForm::Table(table) => table.scan(cursor, count, |record| visit(Item::Bytes(record.key))),
            _ => {
                self.iter().for_each(visit);
                0
            }
        }
    }

    /// A random member; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> Option<Item<'_>> {
        match &self.form {
            SetForm::Intset(integers) => Some(Item::Int(integers.get(below(rng, integers.len())?))),
            SetForm::Listpack(listpack) => Some(listpack.get(listpack.nth(below(rng, listpack.len())?)?)),
            SetForm::Table(table) => table.random(rng).map(|record| Item::Bytes(record.key)),
            SetForm::Expiring(set) => set.members.random(rng),
        }
    }

    /// A random sample of `count` different members, or all of them.
    pub fn sample(&self, count: usize, rng: &mut impl Rng) -> Vec<Item<'_>> {
        sample(rng, (count, self.len()), |rng| self.random(rng), self.iter(), |member| member)
    }

    pub fn encoding(&self) -> &'static str {
        match &self.form {
            SetForm::Intset(_) => "intset",
            SetForm::Listpack(_) => "listpack",
            SetForm::Table(_) => "hashtable",
            SetForm::Expiring(set) => set.members.encoding(),
        }
    }

    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        match &self.form {
            SetForm::Intset(integers) => integers.heap_bytes(),
            SetForm::Listpack(listpack) => listpack.heap_bytes(),
            SetForm::Table(table) => box_bytes::<Table>() + table.heap_bytes(),
            SetForm::Expiring(set) => {
                box_bytes::<MembersWithExpiry>() + set.members.heap_bytes() + set.expiries.heap_bytes()
            }
        }
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        match &mut self.form {
            SetForm::Intset(integers) => integers.defragment(defrag),
            SetForm::Listpack(listpack) => listpack.defragment(defrag),
            SetForm::Table(table) => {
                defrag.boxed(table);
                table.defragment(defrag);
            }
            SetForm::Expiring(set) => {
                defrag.boxed(set);
                set.members.defragment(defrag);
                set.expiries.defragment(defrag);
            }
        }
    }

    pub(crate) fn of_listpack(listpack: Listpack) -> Set {
        Set { form: SetForm::Listpack(listpack) }
    }

    pub(crate) fn of_integers(integers: IntSet) -> Set {
        Set { form: SetForm::Intset(integers) }
    }

    /// The listpack that is all of the set.
    pub(crate) fn listpack(&self) -> Option<&Listpack> {
        if let SetForm::Listpack(listpack) = &self.form { Some(listpack) } else { None }
    }

    /// The integers that are all of the set.
    pub(crate) fn integers(&self) -> Option<&IntSet> {
        if let SetForm::Intset(integers) = &self.form { Some(integers) } else { None }
    }

    pub(crate) fn into_buffer(self) -> Vec<u8> {
        match self.form {
            SetForm::Intset(integers) => integers.into_buffer(),
            SetForm::Listpack(listpack) => listpack.into_buffer(),
            SetForm::Table(_) | SetForm::Expiring(_) => Vec::new(),
        }
    }

    pub(crate) fn mix_into<H: DigestHash>(&self, digest: &mut Digest) {
        let mut digits = itoa::Buffer::new();
        self.iter().for_each(|member| add::<H>(digest, member.as_bytes(&mut digits)));
        for (member, at) in self.expiries().into_iter().flat_map(ZSet::iter) {
            let mut expiry = Digest::default();
            mix::<H>(&mut expiry, member.as_bytes(&mut digits));
            mix::<H>(&mut expiry, &at.to_be_bytes());
            add::<H>(digest, &expiry);
        }
    }

    /// Frees a part of a removed set; returns false when nothing is left.
    pub(crate) fn free_part(&mut self) -> bool {
        match &mut self.form {
            SetForm::Table(table) => table.pop_page().is_some(),
            SetForm::Expiring(set) => set.expiries.free_part() || set.members.free_part(),
            _ => false,
        }
    }

    /// Converts a set of integers to a listpack, or to a table if `member` would not fit.
    fn convert_to_listpack(&mut self, member: &[u8], limits: &EncodingLimits) {
        let longest = self.iter().map(|number| number.text_len()).max().unwrap_or(0).max(member.len());
        if self.len() >= limits.set_listpack_entries_max || longest > limits.set_listpack_value_bytes_max {
            return self.convert_to_table(limits);
        }
        let mut listpack = Listpack::empty();
        self.iter().for_each(|number| listpack.push_back(number));
        self.form = SetForm::Listpack(listpack);
    }

    fn convert_to_table(&mut self, limits: &EncodingLimits) {
        self.form = SetForm::Table(table_of(self.len(), self.iter(), limits));
    }
}

fn table_of<'a>(len: usize, members: impl Iterator<Item = Item<'a>>, limits: &EncodingLimits) -> Box<Table> {
    let mut table = Box::new(Table::with_capacity(len, &limits.hasher));
    let mut digits = itoa::Buffer::new();
    members.for_each(|member| _ = table.insert(member.as_bytes(&mut digits), b""));
    table
}

readable_when_packed!(Set);

impl Collection for Set {
    #[inline]
    fn downcast_mut(value: &mut Value) -> Option<&mut Set> {
        match value {
            Value::Set(set) => Some(set),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::Set(self)
    }

    fn is_empty(&self) -> bool {
        Set::is_empty(self)
    }

    #[inline]
    fn heap_bytes(&self) -> usize {
        Set::heap_bytes(self)
    }

    #[inline]
    fn next_expiry(&self) -> Option<UnixMs> {
        self.expiries()?.iter().next().map(|(_, at)| UnixMs(at as u64))
    }
}

/// An empty set has the encoding for integers.
impl Default for Set {
    fn default() -> Set {
        Set { form: SetForm::Intset(IntSet::empty()) }
    }
}

/// Sets are equal if their members and expiry times are, in whatever encoding.
impl PartialEq for Set {
    fn eq(&self, other: &Set) -> bool {
        let is_shared = |member: &[u8]| other.contains(member) && other.expiry(member) == self.expiry(member);
        self.len() == other.len() && self.iter().all(|member| is_shared(&member.to_vec()))
    }
}
