//! A block of a stream as RDB files have it: one listpack.
//!
//! ```text
//! block := entries deleted fields field* 0 entry*
//! entry := flags ms-difference seq-difference ( value* | fields (field value)* ) elements
//! ```
//! `entries` is the number of entries that are not deleted. Differences are relative to the block's first id.
//! `elements` is the number of elements of the entry before it, so that the block can be read backwards.

use super::StreamId;
use super::block::{Block, DELETED, SAME_FIELDS, listpack_elements};
use crate::listpack::{Item, Iter, Listpack, ListpackBytes, Malformed};

impl Block {
    pub fn to_listpack(&self) -> Listpack {
        let counts = [self.live_len(), self.total_len() - self.live_len(), self.names().len() as u64];
        let counts = counts.map(|count| Item::Int(count as i64));
        // Most entries have the block's fields, and four numbers around their values. So has the header around the
        // fields. An element takes at least two bytes.
        let expected_items = (self.total_len() as usize + 1) * (self.names().len() + 4);
        let mut items = Vec::with_capacity(expected_items.min(self.byte_len() / 2));
        items.extend(counts);
        items.extend(self.names());
        items.push(Item::Int(0));
        for entry in self.slots() {
            let (ms, seq) =
                (entry.id.ms.wrapping_sub(self.first().ms), entry.id.seq.wrapping_sub(self.first().seq));
            items.extend([entry.flags.into(), ms as i64, seq as i64].map(Item::Int));
            if entry.flags & SAME_FIELDS != 0 {
                items.extend(entry.fields().map(|(_, value)| value));
            } else {
                items.push(Item::Int(entry.len() as i64));
                entry.fields().for_each(|(field, value)| items.extend([field, value]));
            }
            items.push(Item::Int(listpack_elements(entry.flags, entry.len())));
        }
        Listpack::of_items(&items)
    }

    /// Checks a block from a file. Returns `None` if all its entries are deleted; Redis keeps such blocks.
    pub fn from_listpack(first: StreamId, bytes: &[u8]) -> Result<Option<Block>, Malformed> {
        let block = read(first, ListpackBytes::checked(&mut bytes.into())?).ok_or(Malformed)?;
        let lowest = block.iter().next().map(|entry| entry.id);
        Ok(lowest.map(|lowest| if lowest < first { block.rebase(lowest) } else { block }))
    }

    /// The same entries in a block with another first id, without the deleted ones. If XSETID has lowered the
    /// last id of a stream, Redis adds entries to a block that begins with a higher id.
    fn rebase(&self, first: StreamId) -> Block {
        let mut block = None;
        for entry in self.iter() {
            let texts: Vec<_> =
                entry.fields().map(|(field, value)| (field.to_vec(), value.to_vec())).collect();
            let fields = texts.iter().map(|(field, value)| (&field[..], &value[..]));
            let names = entry.fields().map(|(field, _)| field);
            block.get_or_insert_with(|| Block::begin(first, names)).push(entry.id, fields);
        }
        block.expect("the block has an entry")
    }
}

/// Checks that the counts are correct, that numbers are where they belong, and that the ids increase. The
/// ids of deleted entries need not: XSETID of Redis 7.0 may have lowered the stream's last id below them.
fn read(first: StreamId, listpack: &ListpackBytes) -> Option<Block> {
    let (mut items, mut texts) = (listpack.iter(), Vec::new());
    let (live, deleted) = (number(&mut items)?, number(&mut items)?);
    let names = usize::try_from(number(&mut items)?).ok().filter(|&names| names > 0)?;
    take(&mut items, names, &mut texts)?;
    let mut block = Block::begin(first, texts.iter().copied());
    block.reserve(listpack.byte_len());
    (number(&mut items)? == 0).then_some(())?;
    let mut last: Option<StreamId> = None;
    while let Some(flags) = items.next() {
        let Item::Int(flags @ 0..=3) = flags else { return None };
        let (flags, ms, seq) = (flags as u8, number(&mut items)?, number(&mut items)?);
        let (fields, per_field) = match flags & SAME_FIELDS {
            0 => (usize::try_from(number(&mut items)?).ok()?, 2),
            _ => (names, 1),
        };
        take(&mut items, fields.checked_mul(per_field)?, &mut texts)?;
        (number(&mut items)? == listpack_elements(flags, fields)).then_some(())?;
        let id = StreamId { ms: first.ms.wrapping_add(ms as u64), seq: first.seq.wrapping_add(seq as u64) };
        if flags & DELETED == 0 {
            last.replace(id).is_none_or(|last| last < id).then_some(())?;
        }
        block.push_items(id, flags, fields, texts.iter().copied());
    }
    block.shrink();
    let counts = [block.live_len(), block.total_len() - block.live_len()];
    (counts.map(|count| count as i64) == [live, deleted]).then_some(block)
}

#[inline(always)]
fn number(items: &mut Iter<'_>) -> Option<i64> {
    match items.next()? {
        Item::Int(number) => Some(number),
        Item::Bytes(_) => None,
    }
}

/// Replaces `texts` by the next `count` elements, in their canonical form.
#[inline(always)]
fn take<'a>(items: &mut Iter<'a>, count: usize, texts: &mut Vec<Item<'a>>) -> Option<()> {
    texts.clear();
    for _ in 0..count {
        texts.push(match items.next()? {
            Item::Bytes(text) => Item::of(text),
            number => number,
        });
    }
    Some(())
}
