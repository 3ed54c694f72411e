//! Reading a hash, wherever its fields are.

use rand_core::Rng;
use squall_clock::UnixMs;

use super::expiry::Expiries;
use crate::digest::{Digest, DigestHash, add, mix};
use crate::expiry_times::ExpiryTimes;
use crate::listpack::{Item, ListpackBytes, Position};
use crate::sampling::{below, sample};
use crate::table::Table;

/// A hash for reading.
#[derive(Clone, Copy)]
pub struct HashView<'a> {
    pub(super) fields: FieldsView<'a>,
    /// The expiry times, if the hash has ever had any.
    pub(super) expiries: Option<&'a Expiries>,
}

#[derive(Clone, Copy)]
pub(super) enum FieldsView<'a> {
    /// Field, value, field, value ...
    Listpack(&'a ListpackBytes),
    Table(&'a Table),
}

impl<'a> HashView<'a> {
    /// A small hash, which is no more than a listpack.
    #[inline]
    pub(crate) fn of_small(listpack: &'a ListpackBytes) -> HashView<'a> {
        HashView { fields: FieldsView::Listpack(listpack), expiries: None }
    }

    #[inline]
    pub fn len(self) -> usize {
        match self.fields {
            FieldsView::Listpack(listpack) => listpack.len() / 2,
            FieldsView::Table(table) => table.len(),
        }
    }

    pub fn get(self, field: &[u8]) -> Option<Item<'a>> {
        match self.fields {
            FieldsView::Listpack(listpack) => {
                let at = listpack.find(listpack.first(), Item::of(field), 2)?;
                Some(listpack.get(value_of(listpack, at)))
            }
            FieldsView::Table(table) => table.get(field).map(Item::Bytes),
        }
    }

    /// Fields and values in an arbitrary order.
    pub fn iter(self) -> impl Iterator<Item = (Item<'a>, Item<'a>)> {
        let (listpack, table) = match self.fields {
            FieldsView::Listpack(listpack) => (Some(listpack), None),
            FieldsView::Table(table) => (None, Some(table)),
        };
        let small = listpack.into_iter().flat_map(pairs);
        let large = table.into_iter().flat_map(|table| table.iter());
        small.chain(large.map(|record| (Item::Bytes(record.key), Item::Bytes(record.value))))
    }

    /// Calls `visit` for about `count` fields from `cursor` on, and returns the cursor to continue with. A
    /// small hash is visited as a whole.
    pub fn scan(self, cursor: u64, count: usize, mut visit: impl FnMut(Item<'_>, Item<'_>)) -> u64 {
        match self.fields {
            FieldsView::Listpack(listpack) => {
                pairs(listpack).for_each(|(field, value)| visit(field, value));
                0
            }
            FieldsView::Table(table) => {
                table.scan(cursor, count, |record| visit(Item::Bytes(record.key), Item::Bytes(record.value)))
            }
        }
    }

    /// A random field; all are equally likely.
    pub fn random(self, rng: &mut impl Rng) -> Option<(Item<'a>, Item<'a>)> {
        match self.fields {
            FieldsView::Listpack(listpack) => {
                let field = listpack.nth(2 * below(rng, self.len())?)?;
                Some((listpack.get(field), listpack.get(value_of(listpack, field))))
            }
            FieldsView::Table(table) => {
                table.random(rng).map(|record| (Item::Bytes(record.key), Item::Bytes(record.value)))
            }
        }
    }

    /// A random sample of `count` different fields, or all of them.
    pub fn sample(self, count: usize, rng: &mut impl Rng) -> Vec<(Item<'a>, Item<'a>)> {
        sample(rng, (count, self.len()), |rng| self.random(rng), self.iter(), |(field, _)| field)
    }

    pub fn encoding(self) -> &'static str {
        match (self.fields, self.expiries) {
            (FieldsView::Listpack(_), None) => "listpack",
            (FieldsView::Listpack(_), Some(_)) => "listpackex",
            (FieldsView::Table(_), _) => "hashtable",
        }
    }

    /// The expiry times, if the hash has ever had any.
    #[inline]
    pub(super) fn expiry_times(self) -> Option<ExpiryTimes<'a>> {
        Some(match (self.expiries?, self.fields) {
            (Expiries::OfListpack(times), _) => ExpiryTimes::of_scores(times),
            (Expiries::OfTable(order), FieldsView::Table(table)) => ExpiryTimes::of_stamps(order, table),
            (Expiries::OfTable(_), FieldsView::Listpack(_)) => {
                unreachable!("a table never becomes a listpack")
            }
        })
    }

    /// When a field expires, if ever.
    pub fn expiry(self, field: &[u8]) -> Option<UnixMs> {
        self.expiry_times()?.of(field)
    }

    /// Whether a field has not expired at `now`.
    pub fn is_live(self, field: &[u8], now: UnixMs) -> bool {
        self.expiry(field).is_none_or(|at| at > now)
    }

    /// The value of a field, unless it has expired at `now`.
    pub fn get_live(self, field: &[u8], now: UnixMs) -> Option<Item<'a>> {
        self.get(field).filter(|_| self.expiries.is_none() || self.is_live(field, now))
    }

    /// The fields that have not expired at `now`, with their values.
    pub fn iter_live(self, now: UnixMs) -> impl Iterator<Item = (Item<'a>, Item<'a>)> {
        let has_expired = self.next_expiry().is_some_and(|at| at <= now);
        self.iter().filter(move |(field, _)| !has_expired || self.is_live(&field.to_vec(), now))
    }

    /// How many fields have not expired at `now`.
    pub fn live_len(self, now: UnixMs) -> usize {
        self.len() - self.expiry_times().map_or(0, |times| times.expired_len(now))
    }

    /// When the first field expires, if any does.
    pub fn next_expiry(self) -> Option<UnixMs> {
        self.expiry_times()?.nth(0)
    }

    pub(crate) fn mix_into<H: DigestHash>(self, digest: &mut Digest) {
        let (mut field_digits, mut value_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
        for (field, value) in self.iter() {
            let mut pair = Digest::default();
            mix::<H>(&mut pair, field.as_bytes(&mut field_digits));
            mix::<H>(&mut pair, value.as_bytes(&mut value_digits));
            if self.expiries.is_some() && self.expiry(&field.to_vec()).is_some() {
                add::<H>(&mut pair, b"!!hexpire!!");
            }
            add::<H>(digest, &pair);
        }
    }
}

/// The position of a field's value.
#[inline]
pub(super) fn value_of(listpack: &ListpackBytes, field: Position) -> Position {
    listpack.next(field).expect("a field has a value")
}

pub(super) fn pairs(listpack: &ListpackBytes) -> impl Iterator<Item = (Item<'_>, Item<'_>)> {
    let mut items = listpack.iter();
    std::iter::from_fn(move || Some((items.next()?, items.next().expect("a field has a value"))))
}
