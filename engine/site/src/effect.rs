//! Effects, the operations of the CRDTs. Sites do not send each other commands, since a command such as SPOP
//! or SET NX would do something else at each site. They send what the command did.
//!
//! ```text
//! effect:  database | key | number of the change | its fields, in their order
//! ```

use crate::codec::{Put, Reader};
use crate::edit::{Edit, Operation, Patch, Stamp};
use crate::store::{Content, Key};
use crate::version_vector::{Version, VersionVector};

/// The type of a key, as far as merging tells types apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Kind {
    /// A string is one element without a name.
    String,
    Hash,
    Set,
    SortedSet,
    /// The elements of a list are named by ids, which also give their order.
    List,
    /// A key of any other type is one element without a name, which holds the whole value. Edits change its
    /// parts.
    Whole,
    /// The entries of a stream are named by their ids. The element without a name is the stream itself.
    Stream,
}

/// How a value merges with concurrent ones.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Merging {
    /// Last writer wins.
    Newest,
    /// An increment has created the value. Concurrent counters are added to the value that is shown.
    Counter,
    /// SETBIT has created the value, or it is the empty string with which other patches begin. Concurrent
    /// values of this sort are united, and share their patches.
    Bits,
    /// The value is a HyperLogLog. Concurrent ones are united.
    Sketch,
    /// The value has created a key of a type with edits. Concurrent values of this sort are united, and share
    /// their edits.
    First,
    /// The value merges like [`Merging::Newest`], but counters are added to it even if it has a fraction.
    /// Only files of the fourth protocol have such values.
    Decimal,
    /// ZADD GT has put the score, so a greater concurrent one is shown in its place. This sort and the next
    /// are used from the eighth protocol on.
    Greatest,
    /// ZADD LT has put the score, so a lesser concurrent one is shown in its place.
    Least,
}

/// A change of a value that commutes with others of its sort.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Add(i64),
    /// Adds an amount in the units of [`crate::Content::decimal`].
    AddDecimal(i128),
    /// Sets a bit. This step is used only for strings longer than [`Step::NUMBER_BYTES_MAX`], so that no
    /// value gets steps of both sorts, which would not commute.
    SetBit(u32),
}

impl Step {
    /// A longer string is never taken for a number.
    pub const NUMBER_BYTES_MAX: usize = 40;
}

/// What a command has done to one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Effect<'a> {
    pub key: Key<'a>,
    pub change: Change<'a>,
}

/// What an [`Effect`] does to its key.
///
/// Changes have observed-remove semantics: each replaces or removes only what its author had seen, and leaves
/// concurrent values. A change that names a kind also removes what its author had seen of other kinds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change<'a> {
    /// Replaces the key by a string with this expiry time.
    Set {
        bytes: &'a [u8],
        expires: Option<u64>,
        /// The string is a new key, as with [`Change::Begin`], and no new value of a living one.
        is_birth: bool,
    },
    /// Gives an element a value. `expires` is the expiry time of a field of a hash.
    Put {
        kind: Kind,
        element: &'a [u8],
        bytes: &'a [u8],
        expires: Option<u64>,
        merging: Merging,
    },
    /// Applies a step to the value with the version `on`. If a concurrent write replaces or removes that
    /// value, the step is lost with it.
    Step {
        kind: Kind,
        element: &'a [u8],
        on: Version,
        step: Step,
    },
    /// Applies an encoded [`Edit`] to the values that its author had seen. If a concurrent write replaces or
    /// removes them, the edit is lost with them.
    Edit {
        kind: Kind,
        element: &'a [u8],
        stamp: Stamp,
        edit: &'a [u8],
    },
    Remove {
        kind: Kind,
        element: &'a [u8],
    },
    /// Sets the key's expiry time. Among concurrent times the longest counts, and `None` is the longest of
    /// all.
    Expire(Option<u64>),
    /// Sets the expiry time of a key that exists, and cancels a concurrent expiry of that key. It is used
    /// from the fifth protocol on.
    ///
    /// `origins` tells that key from others of the same name. It is an encoded [`VersionVector`] with the
    /// first batch of each writer that has begun the key, and is empty once one of those is stable.
    Prolong {
        expires: Option<u64>,
        origins: &'a [u8],
        /// The time does not count for a successor of the key. This is false before the seventh protocol,
        /// when a key has no birth by which to recognise it.
        is_bound: bool,
    },
    /// A tentative expiry: deletes a key that has expired, unless a concurrent longer time cancels that. It
    /// is used from the fifth protocol on.
    Expired(Stamp),
    /// Does for a field what [`Change::Prolong`] does for a key. The origins of a field are its
    /// values, and a separate edit gives it the time.
    ProlongField {
        element: &'a [u8],
        expires: Option<u64>,
        origins: &'a [u8],
    },
    /// A tentative expiry of the field with this name.
    FieldExpired(&'a [u8]),
    /// A tentative expiry of some generations of a key, which leaves their namesakes. It takes the values and
    /// times among the batches `context`, an encoded [`VersionVector`]. This change and the next five are
    /// used from the sixth protocol on.
    GenerationExpired {
        stamp: Stamp,
        deadline_ms: u64,
        context: &'a [u8],
    },
    /// A tentative expiry of those values of a field that are among the batches `context`.
    FieldValuesExpired {
        element: &'a [u8],
        context: &'a [u8],
    },
    /// A final removal of those values of a field or a string that are among the batches `context`.
    ValuesRemoved {
        kind: Kind,
        element: &'a [u8],
        context: &'a [u8],
    },
    /// Says that namesakes were alive together, and so all live until `expires`. The union cancels a
    /// concurrent expiry of only some of them. `origins` is an encoded [`VersionVector`] with one batch of
    /// each.
    Unite {
        expires: Option<u64>,
        origins: &'a [u8],
    },
    /// Says that the next effect puts this element only because it was missing, as SET NX does. If an expired
    /// value comes back, that put yields to it.
    IfMissing {
        kind: Kind,
        element: &'a [u8],
    },
    /// Says when the key into which the preceding effects have put values expires at their author, in Unix
    /// milliseconds. It changes no time, and serves a site that has forgotten the key.
    SeenDeadline(u64),
    /// Makes the cancellation of an expiry of the key or of a field permanent. Its author has seen the value
    /// come back, and is about to prolong it.
    ExpiryCancelled {
        field: Option<&'a [u8]>,
        expiry: Version,
    },
    /// Removes the expiry times that the author had seen, because the key begins or ends. Unlike
    /// `Expire(None)`, it sets no time that would outlast concurrent ones.
    DropExpiry,
    /// Replaces [`Change::DropExpiry`] for a key that begins, from the third protocol on. Concurrent expiry
    /// times that have passed by then do not count for the new key.
    Begin {
        /// The key is a new one, for which the prolongations of its predecessors do not count. This is false
        /// for a key that is only sent whole, and before the seventh protocol.
        is_birth: bool,
    },
    /// Deletes what the author had seen of the key.
    Delete {
        /// The key is deleted because it has expired. Unlike [`Change::Expired`], which the fifth protocol
        /// has added, such a delete is final.
        has_expired: bool,
        /// The elements that the author had. Only a rebase reads them: it has no versions, so nothing else
        /// tells it which elements the delete may take.
        elements: Option<Elements<'a>>,
        /// The key lives on, and the next effects send it whole. So its births stay. This is false before the
        /// seventh protocol.
        is_rewrite: bool,
    },
    /// Deletes every key of the database.
    Flush,
    /// Commands that only the servers of the author's site run, such as an eviction. They change no element.
    WithinSite(&'a [u8]),
}

/// The names of all elements of a key, each as a string of the [codec](crate::codec).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Elements<'a> {
    pub kind: Kind,
    pub names: &'a [u8],
}

impl<'a> Elements<'a> {
    pub(crate) fn removals(self) -> impl Iterator<Item = Change<'a>> {
        let mut from = Reader(self.names);
        std::iter::from_fn(move || Some(Change::Remove { kind: self.kind, element: from.string()? }))
    }
}

impl<'a> Change<'a> {
    pub const DELETE: Change<'a> = Change::Delete { has_expired: false, elements: None, is_rewrite: false };
    pub const DELETE_EXPIRED: Change<'a> =
        Change::Delete { has_expired: true, elements: None, is_rewrite: false };
    pub const DELETE_TO_REWRITE: Change<'a> =
        Change::Delete { has_expired: false, elements: None, is_rewrite: true };
    /// Says that a fork has left out an expired generation of the key. It changes nothing, but the changed
    /// keys note it as an expiry. Without it:
    ///
    /// 1. sgp creates a list, and fra adds to it. The list expires, and nyc creates one of that name.
    /// 2. sgp brings its writes into nyc's dataset, and leaves its expired list out.
    /// 3. fra rebases onto the result. It finds no expiry, takes nyc's list for sgp's with a longer time, and
    ///    adds its expired element.
    pub const LEFT_OUT_AS_EXPIRED: Change<'a> = Change::SeenDeadline(0);

    /// Whether the change tells that the key, or one of its generations, has expired.
    pub(crate) fn tells_of_expiry(self) -> bool {
        self.is_expiry()
            || matches!(self, Change::GenerationExpired { .. })
            || self == Change::LEFT_OUT_AS_EXPIRED
    }

    /// Whether the change deletes the whole key as expired.
    pub fn is_expiry(self) -> bool {
        matches!(self, Change::Expired(_) | Change::Delete { has_expired: true, .. })
    }

    pub fn is_birth(self) -> bool {
        matches!(self, Change::Set { is_birth: true, .. } | Change::Begin { is_birth: true })
    }

    pub(crate) fn is_about_field_expiry(self) -> bool {
        matches!(
            self,
            Change::ProlongField { .. } | Change::FieldExpired(_) | Change::FieldValuesExpired { .. }
        )
    }

    /// Whether the change only tells how other effects merge, and changes no key by itself.
    pub fn is_remark(self) -> bool {
        matches!(
            self,
            Change::Unite { .. }
                | Change::IfMissing { .. }
                | Change::SeenDeadline(_)
                | Change::ExpiryCancelled { .. }
        )
    }

    /// Whether the change refers to particular earlier batches, and so means nothing without their versions.
    pub(crate) fn names_versions(self) -> bool {
        self.narrowed().is_some() || matches!(self, Change::Unite { .. } | Change::ExpiryCancelled { .. })
    }

    /// Splits a change that takes only some values into a plain change and a causal context. The plain change
    /// does the same if its author is taken to have seen only that context.
    pub(crate) fn narrowed(self) -> Option<(Change<'a>, VersionVector)> {
        let (plain, context) = match self {
            Change::GenerationExpired { stamp, context, .. } => (Change::Expired(stamp), context),
            Change::FieldValuesExpired { element, context } => (Change::FieldExpired(element), context),
            Change::ValuesRemoved { kind, element, context } => (Change::Remove { kind, element }, context),
            _ => return None,
        };
        Some((plain, VersionVector::read(&mut Reader(context))?))
    }

    /// Whether the change is an edit that appends to a string.
    pub fn is_append(self) -> bool {
        let Change::Edit { kind: Kind::String, edit, .. } = self else { return false };
        Edit::read(edit).is_some_and(|edit| matches!(edit.operation, Operation::Patch(Patch::Append(_), _)))
    }

    /// The kind and the name of the element, if the change puts, modifies or removes exactly one.
    pub fn element(self) -> Option<(Kind, &'a [u8])> {
        match self {
            Change::Put { kind, element, .. }
            | Change::Step { kind, element, .. }
            | Change::Edit { kind, element, .. }
            | Change::Remove { kind, element } => Some((kind, element)),
            _ => None,
        }
    }
}

impl Kind {
    pub fn read(from: &mut Reader<'_>) -> Option<Kind> {
        Kind::numbered(from.index()?)
    }

    pub(crate) fn numbered(number: usize) -> Option<Kind> {
        use Kind::{Hash, List, Set, SortedSet, Stream, String, Whole};
        [String, Hash, Set, SortedSet, List, Whole, Stream].get(number).copied()
    }
}

impl Merging {
    pub(crate) fn read(from: &mut Reader<'_>) -> Option<Merging> {
        Merging::numbered(from.index()?)
    }

    pub fn numbered(number: usize) -> Option<Merging> {
        use Merging::{Bits, Counter, Decimal, First, Greatest, Least, Newest, Sketch};
        [Newest, Counter, Bits, Sketch, First, Decimal, Greatest, Least].get(number).copied()
    }

    /// The score that stays if one that merges in this way meets `other`.
    pub(crate) fn better_score(self, own: Content, other: &Content) -> Content {
        match self {
            Merging::Greatest if other.score() > own.score() => other.clone(),
            Merging::Least if other.score() < own.score() => other.clone(),
            _ => own,
        }
    }
}

impl<'a> Effect<'a> {
    #[inline]
    pub fn write(&self, out: &mut Vec<u8>) {
        out.number(self.key.db as u64);
        out.string(self.key.name);
        // The numbers of the changes are part of the format of batches and files, and must never change.
        let mut begin = |number: u8, kind: Kind, element: &[u8]| {
            out.extend([number, kind as u8]);
            out.string(element);
        };
        match self.change {
            Change::Set { bytes, expires, is_birth } => {
                out.push(if is_birth { 25 } else { 0 });
                out.string(bytes);
                out.time(expires);
            }
            Change::Put { kind, element, bytes, expires, merging } => {
                begin(1, kind, element);
                out.string(bytes);
                out.time(expires);
                out.push(merging as u8);
            }
            Change::Step { kind, element, on, step: Step::Add(amount) } => {
                begin(2, kind, element);
                on.write(out);
                out.signed(amount);
            }
            Change::Step { kind, element, on, step: Step::SetBit(bit) } => {
                begin(3, kind, element);
                on.write(out);
                out.number(u64::from(bit));
            }
            Change::Step { kind, element, on, step: Step::AddDecimal(amount) } => {
                begin(10, kind, element);
                on.write(out);
                out.signed((amount >> 64) as i64);
                out.number(amount as u64);
            }
            Change::Edit { kind, element, stamp, edit } => {
                begin(11, kind, element);
                out.number(stamp.0);
                out.string(edit);
            }
            Change::Remove { kind, element } => begin(4, kind, element),
            Change::Expire(expires) => {
                out.push(5);
                out.time(expires);
            }
            Change::Prolong { expires, origins, is_bound } => {
                out.push(if is_bound { 27 } else { 14 });
                out.time(expires);
                out.string(origins);
            }
            Change::Expired(stamp) => {
                out.push(15);
                out.number(stamp.0);
            }
            Change::ProlongField { element, expires, origins } => {
                out.push(16);
                out.string(element);
                out.time(expires);
                out.string(origins);
            }
            Change::FieldExpired(element) => {
                out.push(17);
                out.string(element);
            }
            Change::GenerationExpired { stamp, deadline_ms, context } => {
                out.push(18);
                out.number(stamp.0);
                out.number(deadline_ms);
                out.string(context);
            }
            Change::FieldValuesExpired { element, context } => {
                out.push(19);
                out.string(element);
                out.string(context);
            }
            Change::ValuesRemoved { kind, element, context } => {
                begin(20, kind, element);
                out.string(context);
            }
            Change::Unite { expires, origins } => {
                out.push(21);
                out.time(expires);
                out.string(origins);
            }
            Change::IfMissing { kind, element } => begin(22, kind, element),
            Change::ExpiryCancelled { field, expiry } => {
                out.push(23);
                out.list(field, |out, field| out.string(field));
                expiry.write(out);
            }
            Change::SeenDeadline(deadline_ms) => {
                out.push(24);
                out.number(deadline_ms);
            }
            Change::DropExpiry => out.push(6),
            Change::Delete { elements: Some(Elements { kind, names }), .. } => begin(12, kind, names),
            Change::Delete { is_rewrite: true, .. } => out.push(28),
            Change::Delete { has_expired, .. } => out.extend([7, u8::from(has_expired)]),
            Change::Begin { is_birth } => out.push(if is_birth { 26 } else { 13 }),
            Change::Flush => out.push(8),
            Change::WithinSite(commands) => {
                out.push(9);
                out.string(commands);
            }
        }
    }

    #[inline]
    pub(crate) fn read(from: &mut Reader<'a>) -> Option<Effect<'a>> {
        let key = Key { db: from.index()?, name: from.string()? };
        // Encoded version vectors and edits are validated here, so that a batch with a damaged one is refused
        // as a whole, before any of its effects is applied.
        let batches =
            |from: &mut Reader<'a>| from.string().filter(|it| VersionVector::read(&mut Reader(it)).is_some());
        let change = match from.number()? {
            sort @ (0 | 25) => {
                Change::Set { bytes: from.string()?, expires: from.time()?, is_birth: sort == 25 }
            }
            1 => Change::Put {
                kind: Kind::read(from)?,
                element: from.string()?,
                bytes: from.string()?,
                expires: from.time()?,
                merging: Merging::read(from)?,
            },
            sort @ (2 | 3 | 10) => Change::Step {
                kind: Kind::read(from)?,
                element: from.string()?,
                on: Version::read(from)?,
                step: match sort {
                    2 => Step::Add(from.signed()?),
                    3 => Step::SetBit(from.number()?.try_into().ok()?),
                    _ => Step::AddDecimal(i128::from(from.signed()?) << 64 | i128::from(from.number()?)),
                },
            },
            4 => Change::Remove { kind: Kind::read(from)?, element: from.string()? },
            5 => Change::Expire(from.time()?),
            6 => Change::DropExpiry,
            7 => Change::Delete { has_expired: from.flag()?, elements: None, is_rewrite: false },
            28 => Change::DELETE_TO_REWRITE,
            12 => Change::Delete {
                has_expired: false,
                elements: Some(Elements { kind: Kind::read(from)?, names: from.string()? }),
                is_rewrite: false,
            },
            sort @ (13 | 26) => Change::Begin { is_birth: sort == 26 },
            sort @ (14 | 27) => {
                Change::Prolong { expires: from.time()?, origins: batches(from)?, is_bound: sort == 27 }
            }
            15 => Change::Expired(Stamp(from.number()?)),
            16 => Change::ProlongField {
                element: from.string()?,
                expires: from.time()?,
                origins: batches(from)?,
            },
            17 => Change::FieldExpired(from.string()?),
            18 => Change::GenerationExpired {
                stamp: Stamp(from.number()?),
                deadline_ms: from.number()?,
                context: batches(from)?,
            },
            19 => Change::FieldValuesExpired { element: from.string()?, context: batches(from)? },
            20 => Change::ValuesRemoved {
                kind: Kind::read(from)?,
                element: from.string()?,
                context: batches(from)?,
            },
            21 => Change::Unite { expires: from.time()?, origins: batches(from)? },
            22 => Change::IfMissing { kind: Kind::read(from)?, element: from.string()? },
            23 => {
                Change::ExpiryCancelled { field: from.option(Reader::string)?, expiry: Version::read(from)? }
            }
            24 => Change::SeenDeadline(from.number()?),
            8 => Change::Flush,
            9 => Change::WithinSite(from.string()?),
            11 => Change::Edit {
                kind: Kind::read(from)?,
                element: from.string()?,
                stamp: Stamp(from.number()?),
                edit: from.string().filter(|edit| Edit::read(edit).is_some())?,
            },
            _ => return None,
        };
        Some(Effect { key, change })
    }
}

/// An iterator over the encoded effects of a batch.
#[derive(Clone, Debug)]
pub struct Effects<'a>(pub(crate) Reader<'a>);

impl Effects<'_> {
    /// Reads what [`Effect::write`] has written.
    pub fn of(bytes: &[u8]) -> Effects<'_> {
        Effects(Reader(bytes))
    }
}

impl<'a> Iterator for Effects<'a> {
    type Item = Effect<'a>;

    fn next(&mut self) -> Option<Effect<'a>> {
        Effect::read(&mut self.0)
    }
}
