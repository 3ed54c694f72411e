//! A small document with members and a sequence, and what a set of its edits means.

use squall_site::{Edit, Number, Operation, Segment, Stamp, Version};

use crate::meaning::Write;

const MEMBERS: Segment<'static> = Segment::Name(b"members");
const ITEMS: Segment<'static> = Segment::Name(b"items");

/// Numbers are the bits of floats.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Document {
    members: Vec<(&'static [u8], u64)>,
    items: Vec<u64>,
}

/// Items are counted from the end.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Action {
    Add(&'static [u8]),
    Set(&'static [u8]),
    Increment(&'static [u8]),
    Remove(&'static [u8]),
    Insert(usize),
    SetItem(usize),
    RemoveItem(usize),
}

/// Sums of these depend on their order.
fn float(amount: i64) -> f64 {
    amount as f64 * [0.1, 1e15, -0.7e15][amount.trailing_zeros() as usize % 3]
}

impl Document {
    pub fn first() -> Document {
        Document { members: vec![(b"m", 0)], items: vec![1, 2] }
    }

    /// What an author sends. `None` if a command would not.
    pub fn edit_for(&self, action: Action, amount: i64) -> Option<Vec<u8>> {
        let (bytes, member) =
            (&float(amount).to_be_bytes(), |name| self.number(&[MEMBERS, Segment::Name(name)]));
        let (path, operation) = match action {
            Action::Add(name) if member(name).is_none() => {
                ([MEMBERS, Segment::Name(name)], Operation::Add(bytes, 0))
            }
            Action::Add(_) => return None,
            Action::Set(name) => ([MEMBERS, Segment::Name(name)], Operation::Set(bytes)),
            Action::Remove(name) => ([MEMBERS, Segment::Name(name)], Operation::Remove),
            Action::Increment(name) => {
                let operation =
                    Operation::Increment { from: member(name)?, by: Number::Float(float(amount)) };
                ([MEMBERS, Segment::Name(name)], operation)
            }
            Action::Insert(behind) => ([ITEMS, Segment::FromEnd(behind)], Operation::Insert(bytes)),
            Action::SetItem(behind) => ([ITEMS, Segment::FromEnd(behind)], Operation::Set(bytes)),
            Action::RemoveItem(behind) => ([ITEMS, Segment::FromEnd(behind)], Operation::Remove),
        };
        Some(Edit { path: path.into(), operation }.to_bytes())
    }

    fn member(&self, path: &[Segment<'_>]) -> Option<usize> {
        self.members.iter().position(|(name, _)| path == [MEMBERS, Segment::Name(name)])
    }

    pub fn number(&self, path: &[Segment<'_>]) -> Option<Number> {
        self.member(path).map(|at| Number::Float(f64::from_bits(self.members[at].1)))
    }

    pub fn set_number(&mut self, path: &[Segment<'_>], number: Number) {
        let at = self.member(path).expect("it has a number");
        self.members[at].1 = number.to_f64().to_bits();
    }

    pub fn apply(&mut self, Edit { path, operation }: &Edit<'_>) -> Option<()> {
        let bits = |bytes: &[u8]| u64::from_be_bytes(bytes.try_into().expect("a float"));
        let (member, len) = (self.member(path), self.items.len());
        match (path[1], *operation) {
            (Segment::Name(name), Operation::Add(bytes, later)) => {
                member.map(|at| self.members.remove(at));
                let name = if name == b"m" { b"m" } else { b"n" };
                self.members.insert(self.members.len() - later, (name, bits(bytes)));
            }
            (Segment::Name(_), Operation::Set(bytes)) => self.members[member?].1 = bits(bytes),
            (Segment::Name(_), Operation::Increment { from, by }) => self.set_number(path, from.plus(by)),
            (Segment::Name(_), _) => _ = self.members.remove(member?),
            (Segment::FromEnd(behind), Operation::Insert(bytes)) => {
                self.items.insert(len.checked_sub(behind)?, bits(bytes))
            }
            (Segment::FromEnd(behind), Operation::Set(bytes)) => {
                self.items[len.checked_sub(behind + 1)?] = bits(bytes)
            }
            (Segment::FromEnd(behind), _) => _ = self.items.remove(len.checked_sub(behind + 1)?),
        }
        Some(())
    }
}

/// A member or an item that is never forgotten, with the writes that made it, removed it and set it last.
#[derive(Clone)]
struct Part {
    name: &'static [u8],
    bits: u64,
    made: Version,
    set: Version,
    removed: Vec<Version>,
}

/// The edits, one after the other in the order of their stamps. Each means the member or item that its author had there.
pub fn meaning(mut edits: Vec<(Stamp, Action, &Write)>) -> Document {
    let part = |name, bits, made| Part { name, bits, made, set: made, removed: Vec::new() };
    let first = Document::first();
    let mut members: Vec<Part> =
        first.members.iter().map(|(name, bits)| part(*name, *bits, Version::STABLE)).collect();
    let mut items: Vec<Part> = first.items.iter().map(|bits| part(b"", *bits, Version::STABLE)).collect();
    edits.sort_by_key(|(stamp, _, write)| (*stamp, write.version.writer));
    for (_, action, Write { amount, version, knew, .. }) in edits {
        let bits = float(*amount).to_bits();
        let had = |it: &Part| knew.has(it.made) && !it.removed.iter().any(|by| knew.has(*by));
        let item = |behind: usize| (0..items.len()).rev().filter(|at| had(&items[*at])).nth(behind);
        let target = match action {
            Action::Add(name) => {
                members.retain(|member| member.name != name);
                members.push(part(name, bits, *version));
                continue;
            }
            Action::Insert(behind) => {
                if let Some(at) = behind.checked_sub(1).map_or(Some(items.len()), item) {
                    items.insert(at, part(b"", bits, *version));
                }
                continue;
            }
            Action::Set(name) | Action::Increment(name) | Action::Remove(name) => {
                members.iter_mut().find(|member| member.name == name && had(member))
            }
            Action::SetItem(behind) | Action::RemoveItem(behind) => item(behind).map(|at| &mut items[at]),
        };
        match (action, target) {
            (Action::Set(_) | Action::SetItem(_), Some(it)) => (it.bits, it.set) = (bits, *version),
            (Action::Remove(_) | Action::RemoveItem(_), Some(it)) => it.removed.push(*version),
            (_, Some(it)) if knew.has(it.set) => {
                it.bits = (f64::from_bits(it.bits) + float(*amount)).to_bits()
            }
            _ => {}
        }
    }
    Document {
        members: members.iter().filter(|it| it.removed.is_empty()).map(|it| (it.name, it.bits)).collect(),
        items: items.iter().filter(|it| it.removed.is_empty()).map(|it| it.bits).collect(),
    }
}
