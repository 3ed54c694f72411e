//! Describes which arguments of a command are keys and how the command accesses them. COMMAND shows it,
//! clients use it to choose a node, and cluster routing and ACL rules are based on it.

use squall_resp::Args;

use super::flag_set::flag_set;

/// How a command accesses a key. COMMAND uses the same names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum KeyFlag {
    /// Read only; read and write; overwrite without reading; remove without reading.
    Ro,
    Rw,
    Ow,
    Rm,
    /// The value is returned or copied; changed depending on its old value; extended; removed.
    Access,
    Update,
    Insert,
    Delete,
    /// Not a key, but routed like one.
    NotKey,
    /// The spec does not find every key.
    Incomplete,
    /// The flags depend on other arguments.
    VariableFlags,
}

flag_set!(KeyFlags(u16) of KeyFlag::ALL {
    Ro => "RO",
    Rw => "RW",
    Ow => "OW",
    Rm => "RM",
    Access => "access",
    Update => "update",
    Insert => "insert",
    Delete => "delete",
    NotKey => "not_key",
    Incomplete => "incomplete",
    VariableFlags => "variable_flags",
});

impl KeyFlags {
    /// Whether the command may take data from the key. One that only reads or inserts does not.
    pub fn may_remove(self) -> bool {
        self.has(KeyFlag::Update) || self.has(KeyFlag::Delete)
    }

    pub fn iter(self) -> impl Iterator<Item = KeyFlag> {
        KeyFlag::ALL.into_iter().filter(move |&flag| self.has(flag))
    }
}

/// Where the keys begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BeginSearch {
    /// At a fixed argument. The command's name is argument 0.
    Index(usize),
    /// After `keyword`, which is searched from the argument `start_from` on, or backwards if that is
    /// negative.
    Keyword {
        keyword: &'static str,
        start_from: i32,
    },
    Unknown,
}

/// Which arguments from there on are keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FindKeys {
    /// Every `step`th argument up to `last`, relative to the beginning. A negative `last` counts from the end
    /// of the command. Then `limit` divides the remaining arguments (2 takes the first half).
    Range {
        last: i32,
        step: usize,
        limit: usize,
    },
    /// An argument with the number of keys. Indexes are relative to the beginning.
    Keynum {
        count_index: usize,
        first: usize,
        step: usize,
    },
    Unknown,
}

/// One place in the arguments of a command that contains keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeySpec {
    pub begin: BeginSearch,
    pub find: FindKeys,
    pub flags: KeyFlags,
    pub notes: &'static str,
}

/// A key in the arguments of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FoundKey {
    pub index: usize,
    pub flags: KeyFlags,
}

impl KeySpec {
    pub const fn new(begin: BeginSearch, find: FindKeys, flags: &[KeyFlag]) -> KeySpec {
        KeySpec { begin, find, flags: KeyFlags::of(flags), notes: "" }
    }

    /// One key, at argument `index`.
    pub const fn one(index: usize, flags: &[KeyFlag]) -> KeySpec {
        KeySpec::new(BeginSearch::Index(index), FindKeys::Range { last: 0, step: 1, limit: 0 }, flags)
    }

    /// All arguments from `first` on.
    pub const fn rest(first: usize, flags: &[KeyFlag]) -> KeySpec {
        KeySpec::every(first, 1, flags)
    }

    /// Every `step`th argument from `first` on: 2 for `key value key value`.
    pub const fn every(first: usize, step: usize, flags: &[KeyFlag]) -> KeySpec {
        KeySpec::new(BeginSearch::Index(first), FindKeys::Range { last: -1, step, limit: 0 }, flags)
    }

    /// `numkeys key [key ...]`, with the number at argument `index`.
    pub const fn keynum(index: usize, flags: &[KeyFlag]) -> KeySpec {
        let find = FindKeys::Keynum { count_index: 0, first: 1, step: 1 };
        KeySpec::new(BeginSearch::Index(index), find, flags)
    }

    pub const fn unknown(flags: &[KeyFlag]) -> KeySpec {
        KeySpec::new(BeginSearch::Unknown, FindKeys::Unknown, flags)
    }

    pub const fn notes(mut self, notes: &'static str) -> KeySpec {
        self.notes = notes;
        self
    }

    /// Whether the spec finds all its keys, independent of other arguments.
    pub const fn is_complete(&self) -> bool {
        !matches!(self.begin, BeginSearch::Unknown)
            && !matches!(self.find, FindKeys::Unknown)
            && !self.flags.has(KeyFlag::Incomplete)
    }

    /// The range (first, last, step) that COMMAND shows. `None` unless the spec is a range from a fixed
    /// argument.
    pub(crate) fn legacy_range(&self) -> Option<(i64, i64, i64)> {
        match (self.begin, self.find) {
            (BeginSearch::Index(first), FindKeys::Range { last, step, .. }) => {
                let last = if last >= 0 { first as i64 + last as i64 } else { last as i64 };
                Some((first as i64, last, step as i64))
            }
            _ => None,
        }
    }

    /// Adds the keys in `args` to `found`. Returns false if the arguments do not match the spec.
    pub fn find(&self, args: Args<'_>, found: &mut Vec<FoundKey>) -> bool {
        let count = args.len();
        let Some(begin) = self.begin.position(args) else {
            // An optional part was omitted: one behind a keyword, or a list of further keys. The other keys count.
            let is_further_list = !found.is_empty() && matches!(self.find, FindKeys::Range { last: -1, .. });
            return is_further_list || matches!(self.begin, BeginSearch::Keyword { .. });
        };
        let (first, last, step) = match self.find {
            FindKeys::Range { last, step, limit } => {
                let last = if last >= 0 {
                    begin + last as usize
                } else {
                    let Some(from_end) = count.checked_sub(last.unsigned_abs() as usize) else {
                        return false;
                    };
                    if limit > 1 {
                        begin + (from_end + 1).saturating_sub(begin) / limit - 1
                    } else {
                        from_end
                    }
                };
                (begin, last, step)
            }
            FindKeys::Keynum { count_index, first, step } => {
                let keys = args.get(begin + count_index).and_then(squall_store::parse_i64);
                let Some(keys) = keys.filter(|&keys| keys > 0 && keys <= count as i64) else { return false };
                let first = begin + first;
                (first, first + (keys as usize - 1) * step, step)
            }
            FindKeys::Unknown => return true,
        };
        if first >= count || last >= count || last < first {
            return false;
        }
        found.extend((first..=last).step_by(step).map(|index| FoundKey { index, flags: self.flags }));
        true
    }
}

impl BeginSearch {
    fn position(self, args: Args<'_>) -> Option<usize> {
        match self {
            BeginSearch::Index(index) => (index < args.len()).then_some(index),
            BeginSearch::Keyword { keyword, start_from } => {
                let is_keyword = |index: &usize| args.at(*index).eq_ignore_ascii_case(keyword.as_bytes());
                let found = if start_from >= 0 {
                    (start_from as usize..args.len()).find(is_keyword)
                } else {
                    let from = args.len().checked_sub(start_from.unsigned_abs() as usize)?;
                    (1..=from).rev().find(is_keyword)
                };
                found.map(|index| index + 1).filter(|&index| index < args.len())
            }
            BeginSearch::Unknown => None,
        }
    }
}
