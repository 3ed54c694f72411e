//! What a request does to an item, and what comes of it, in the same terms for all protocols.

use bytes::Bytes;
use squall_resp::Output;

use crate::words::Words;
use crate::{Command, binary, meta, text};

/// An expiry time as clients send it: zero for never, up to 30 days in seconds from now, else a Unix time.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Expiry(pub i64);

impl Expiry {
    const RELATIVE_MAX: i64 = 30 * 24 * 3600;

    /// The Unix time in milliseconds; `None` for never. A negative time is long ago.
    #[inline]
    pub fn resolve(self, now_ms: u64) -> Option<u64> {
        match self.0 {
            0 => None,
            ..0 => Some(0),
            1..=Self::RELATIVE_MAX => Some(now_ms + self.0 as u64 * 1000),
            at => Some(at.saturating_mul(1000) as u64),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    Fetch(Fetch),
    Store(Store),
    Delete(Delete),
    Count(Count),
    /// Deletes all items, at once or later.
    Flush(Expiry),
}

/// `get`, `gat`, `touch`, `mg` and their kin.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Fetch {
    pub touch: Option<Expiry>,
    /// A missing item is created empty, and the client wins the right to store its value.
    pub vivify: Option<Expiry>,
    /// The CAS number of an item that is created.
    pub chosen_cas: Option<u64>,
    /// The client wins that right if the item expires before this time.
    pub recache: Option<Expiry>,
    /// That is judged by the time that the item had before `touch`.
    pub recaches_before_touch: bool,
    /// It wins that right if the item is stale.
    pub claims_stale: bool,
    /// The read does not count as a use.
    pub is_unnoticed: bool,
    /// The reply leaves out the value if the item has this CAS number.
    pub known_cas: Option<u64>,
    /// The reply needs the CAS number; the time since the last use.
    pub shows_cas: bool,
    pub shows_idle_time: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    Set,
    Add,
    Replace,
    Append,
    Prepend,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Store {
    pub mode: Mode,
    pub flags: u32,
    pub expiry: Expiry,
    pub cas: Option<u64>,
    /// With an older CAS number the value is stored nevertheless, as stale.
    pub invalidates: bool,
    /// A missing item is created by an append or a prepend.
    pub vivify: Option<Expiry>,
    /// The item gets this CAS number, and none of the server's.
    pub chosen_cas: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Delete {
    pub cas: Option<u64>,
    /// The item stays, as stale.
    pub invalidates: bool,
    pub touch: Option<Expiry>,
    /// The item stays, without its value.
    pub empties: bool,
    pub chosen_cas: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Count {
    pub is_decrement: bool,
    pub delta: u64,
    pub cas: Option<u64>,
    /// A missing item is created with the initial value.
    pub vivify: Option<Expiry>,
    pub initial: u64,
    pub chosen_cas: Option<u64>,
    pub touch: Option<Expiry>,
}

/// What has come of an action.
#[derive(Clone, Copy, Debug)]
pub enum Outcome<'a> {
    /// The item as it was found or stored. Nothing of it is needed after a deletion or a flush.
    Done(&'a Item<'a>),
    Missing,
    NotStored,
    /// The CAS number does not match.
    Exists,
    NotANumber,
    TooLarge,
}

/// An item, as far as replies show it.
#[derive(Clone, Default, Debug)]
pub struct Item<'a> {
    pub data: Data<'a>,
    /// The length of the value after a store, whose reply has no data.
    pub stored_len: usize,
    pub flags: u32,
    pub cas: u64,
    /// The seconds that it had left before the action, and that it has now. `None` for ever.
    pub earlier_ttl: Option<u64>,
    pub ttl: Option<u64>,
    pub idle_seconds: u64,
    pub was_fetched: bool,
    pub is_created: bool,
    pub is_stale: bool,
    /// Another client has the right to store the next value; this one has just won it.
    pub was_claimed: bool,
    pub is_won: bool,
}

#[derive(Clone, Debug)]
pub enum Data<'a> {
    Borrowed(&'a [u8]),
    /// The stored value of a key. It is sent without a copy.
    Shared {
        value: Bytes,
        key: &'a [u8],
    },
}

impl Default for Data<'_> {
    fn default() -> Self {
        Data::Borrowed(&[])
    }
}

impl Data<'_> {
    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Data::Borrowed(bytes) => bytes,
            Data::Shared { value, .. } => value,
        }
    }

    #[inline]
    pub(crate) fn put(&self, output: &mut Output) {
        match self {
            Data::Borrowed(bytes) => output.extend(bytes),
            Data::Shared { value, key } => output.lend(value.clone(), Some(key)),
        }
    }
}

/// An action, and the form of its reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Operation<'a> {
    pub action: Action,
    pub(crate) form: Form<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Form<'a> {
    /// One word, or a number.
    Status,
    /// `noreply`.
    Silent,
    /// `VALUE` for each item, and `END` unless more keys follow.
    Values {
        is_last: bool,
    },
    /// As these flags say.
    Meta {
        key: &'a [u8],
        flags: Words<'a>,
    },
    /// `me`.
    Debug {
        key: &'a [u8],
    },
    Binary(binary::Echo),
}

impl<'a> Operation<'a> {
    /// Reads the head of a [`Call`](crate::Call). `None` if it is no such thing.
    #[inline]
    pub fn parse(head: &'a [u8]) -> Option<Operation<'a>> {
        match head.first()? {
            &binary::REQUEST_MAGIC => binary::parse_head(head),
            _ => text::parse_head(head),
        }
    }

    /// The command that has the flags and the rights for it.
    #[inline]
    pub fn command(&self) -> Command {
        match self.action {
            Action::Fetch(Fetch { vivify: None, recache: None, touch: None, .. }) => Command::Get,
            Action::Fetch(Fetch { vivify: None, recache: None, .. }) => Command::Touch,
            Action::Fetch(_) => Command::Lease,
            Action::Store(_) => Command::Set,
            Action::Delete(_) => Command::Delete,
            Action::Count(_) => Command::Count,
            Action::Flush(_) => Command::Flush,
        }
    }

    /// Writes the reply for one key, which may be empty.
    #[inline]
    pub fn reply(&self, key: &[u8], outcome: Outcome<'_>, output: &mut Output) {
        match self.form {
            Form::Silent => {}
            Form::Status => text::put_status(&self.action, outcome, output),
            Form::Values { .. } => text::put_value(&self.action, key, outcome, output),
            Form::Meta { key, flags } => meta::put_reply(&self.action, key, flags, outcome, output),
            Form::Debug { key } => meta::put_debug(key, outcome, output),
            Form::Binary(echo) => echo.put_reply(&self.action, key, outcome, output),
        }
    }

    /// Writes what follows the last key.
    #[inline]
    pub fn finish(&self, output: &mut Output) {
        if matches!(self.form, Form::Values { is_last: true }) {
            output.extend(b"END\r\n");
        }
    }
}
