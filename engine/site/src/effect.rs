//! What travels between sites: not commands, which would do something else at each site, but what they did.
//!
//! ```text
//! effect:  database | key | number of the change | its fields, in their order
//! ```

use crate::codec::{Put, Reader};
use crate::edit::{Edit, Operation, Patch, Stamp};
use crate::store::Key;
use crate::version_vector::{Version, VersionVector};

/// The type of a key, as far as merging tells types apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Kind {
    /// One element without a name.
    String,
    Hash,
    Set,
    SortedSet,
    /// The names of the elements are ids, which give their order.
    List,
    /// Any other type: one element without a name, which is the whole value. Edits change its parts.
    Whole,
    /// The names of the entries are their ids. The element without a name is the stream itself.
    Stream,
}

/// How a value merges with concurrent ones.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Merging {
    /// Last writer wins.
    Newest,
    /// An increment began it. It is added to what is shown.
    Counter,
    /// SETBIT made it. It is united with others of its sort.
    Bits,
    /// A HyperLogLog. It is united with others of its sort.
    Sketch,
    /// It has begun a key of a type with edits. It is united with others of its sort, and shares their edits.
    First,
    /// Only in files of the fourth protocol. It merges like the newest, but counters are added to it even if it has a fraction.
    Decimal,
}

/// A change of a value that commutes with others of its sort.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Add(i64),
    /// In the units of [`crate::Content::decimal`].
    AddDecimal(i128),
    /// Only for strings that are longer than [`Step::NUMBER_BYTES_MAX`], so that no value gets steps of both sorts.
    SetBit(u32),
}

impl Step {
    pub const NUMBER_BYTES_MAX: usize = 40;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Effect<'a> {
    pub key: Key<'a>,
    pub change: Change<'a>,
}

/// Each change replaces or removes only what its author had seen. One that names a kind also removes what its author
/// had seen of other kinds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change<'a> {
    /// A string and its expiry time.
    Set {
        bytes: &'a [u8],
        expires: Option<u64>,
    },
    Put {
        kind: Kind,
        element: &'a [u8],
        bytes: &'a [u8],
        expires: Option<u64>,
        merging: Merging,
    },
    /// Counts on the value with the version `on`, and goes with it.
    Step {
        kind: Kind,
        element: &'a [u8],
        on: Version,
        step: Step,
    },
    /// The bytes of an [`Edit`]. It goes with the values that its author had seen.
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
    /// The key's expiry time. None is the longest.
    Expire(Option<u64>),
    /// The same for a key that exists, from the fifth version on. It cancels a concurrent expiry of that key. `origins` is an
    /// encoded [`VersionVector`] with the first batch of each writer that has begun the key. It is empty once one is stable.
    Prolong {
        expires: Option<u64>,
        origins: &'a [u8],
    },
    /// Deletes a key that has expired, unless that is cancelled. From the fifth version on.
    Expired(Stamp),
    /// The same two for a field with a number. Its origins are its values, and an edit gives it the time.
    ProlongField {
        element: &'a [u8],
        expires: Option<u64>,
        origins: &'a [u8],
    },
    FieldExpired(&'a [u8]),
    /// A tentative expiry of some generations of a key, which leaves their namesakes. It takes the values and times among
    /// the batches `context`, an encoded [`VersionVector`]. This and the next five are used from the sixth version on.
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
    /// A final removal of those values of a field that are among the batches `context`.
    FieldValuesRemoved {
        element: &'a [u8],
        context: &'a [u8],
    },
    /// Says that namesakes were alive together, and so all live until `expires`. It cancels a concurrent expiry of only some
    /// of them. `origins` is an encoded [`VersionVector`] with one batch of each.
    Unite {
        expires: Option<u64>,
        origins: &'a [u8],
    },
    /// Says that the next effect puts this element only because it was missing, as SET NX does. If an expired value comes
    /// back, that put yields to it.
    IfMissing {
        kind: Kind,
        element: &'a [u8],
    },
    /// Makes the cancellation of an expiry of the key or of a field permanent. Its author has seen the value come back, and
    /// is about to prolong it.
    ExpiryCancelled {
        field: Option<&'a [u8]>,
        expiry: Version,
    },
    /// Removes the key's expiry time without a word about a new one: the key begins or ends.
    DropExpiry,
    /// The same for a key that begins, from the third version on. Concurrent times that have passed by then do not count.
    Begin,
    Delete {
        /// Before the fifth version.
        has_expired: bool,
        /// Only rebasing reads them: without versions, nothing else tells what the author had seen.
        elements: Option<Elements<'a>>,
    },
    /// Deletes every key of the database.
    Flush,
    /// Commands that only the servers of the author's site run. They change no element.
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
    pub const DELETE: Change<'a> = Change::Delete { has_expired: false, elements: None };
    pub const DELETE_EXPIRED: Change<'a> = Change::Delete { has_expired: true, elements: None };

    /// Whether it deletes the whole key as expired.
    pub fn is_expiry(self) -> bool {
        matches!(self, Change::Expired(_) | Change::Delete { has_expired: true, .. })
    }

    pub(crate) fn is_about_field_expiry(self) -> bool {
        matches!(
            self,
            Change::ProlongField { .. } | Change::FieldExpired(_) | Change::FieldValuesExpired { .. }
        )
    }

    /// Whether it only tells how other effects merge, and changes no key by itself.
    pub fn is_remark(self) -> bool {
        matches!(self, Change::Unite { .. } | Change::IfMissing { .. } | Change::ExpiryCancelled { .. })
    }

    /// Whether it refers to particular earlier batches, and so means nothing without their versions.
    pub(crate) fn names_versions(self) -> bool {
        self.narrowed().is_some() || matches!(self, Change::Unite { .. } | Change::ExpiryCancelled { .. })
    }

    /// For a change that takes only some values: the plain change that does the same if its author has seen only the
    /// returned batches.
    pub(crate) fn narrowed(self) -> Option<(Change<'a>, VersionVector)> {
        let (plain, context) = match self {
            Change::GenerationExpired { stamp, context, .. } => (Change::Expired(stamp), context),
            Change::FieldValuesExpired { element, context } => (Change::FieldExpired(element), context),
            Change::FieldValuesRemoved { element, context } => {
                (Change::Remove { kind: Kind::Hash, element }, context)
            }
            _ => return None,
        };
        Some((plain, VersionVector::read(&mut Reader(context))?))
    }

    pub fn is_append(self) -> bool {
        let Change::Edit { kind: Kind::String, edit, .. } = self else { return false };
        Edit::read(edit).is_some_and(|edit| matches!(edit.operation, Operation::Patch(Patch::Append(_), _)))
    }

    /// The one element that it changes.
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
        [Merging::Newest, Merging::Counter, Merging::Bits, Merging::Sketch, Merging::First, Merging::Decimal]
            .get(number)
            .copied()
    }
}

impl<'a> Effect<'a> {
    #[inline]
    pub fn write(&self, out: &mut Vec<u8>) {
        out.number(self.key.db as u64);
        out.string(self.key.name);
        let mut begin = |number: u8, kind: Kind, element: &[u8]| {
            out.extend([number, kind as u8]);
            out.string(element);
        };
        match self.change {
            Change::Set { bytes, expires } => {
                out.push(0);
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
            Change::Prolong { expires, origins } => {
                out.push(14);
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
            Change::FieldValuesRemoved { element, context } => {
                out.push(20);
                out.string(element);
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
            Change::DropExpiry => out.push(6),
            Change::Delete { elements: Some(Elements { kind, names }), .. } => begin(12, kind, names),
            Change::Delete { has_expired, .. } => out.extend([7, u8::from(has_expired)]),
            Change::Begin => out.push(13),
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
        let batches =
            |from: &mut Reader<'a>| from.string().filter(|it| VersionVector::read(&mut Reader(it)).is_some());
        let change = match from.number()? {
            0 => Change::Set { bytes: from.string()?, expires: from.time()? },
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
            7 => Change::Delete { has_expired: from.flag()?, elements: None },
            12 => Change::Delete {
                has_expired: false,
                elements: Some(Elements { kind: Kind::read(from)?, names: from.string()? }),
            },
            13 => Change::Begin,
            14 => Change::Prolong { expires: from.time()?, origins: batches(from)? },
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
            20 => Change::FieldValuesRemoved { element: from.string()?, context: batches(from)? },
            21 => Change::Unite { expires: from.time()?, origins: batches(from)? },
            22 => Change::IfMissing { kind: Kind::read(from)?, element: from.string()? },
            23 => {
                Change::ExpiryCancelled { field: from.option(Reader::string)?, expiry: Version::read(from)? }
            }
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

/// The effects of a batch.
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
