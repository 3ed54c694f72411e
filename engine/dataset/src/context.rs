//! What the handler of a command on keys gets. The fields are separate on purpose: an entry borrowed from the
//! dataset can be written to the reply without a copy.

use squall_resp::{Args, Reply};
use squall_store::budget::Budget;

use crate::table::CommandId;
use crate::{CommandError, Dataset};

/// One command on keys, in execution.
pub struct DataContext<'a> {
    pub data: &'a mut Dataset,
    /// The database that the client has selected.
    pub db: usize,
    /// The arguments, beginning with the command's name.
    pub args: Args<'a>,
    pub reply: Reply<'a>,
    pub command: CommandId,
    pub blocking: Blocking,
    /// What the request has left.
    pub budget: &'a Budget,
}

/// Whether a command that finds no data may wait for it, and whether it does.
pub enum Blocking {
    /// Within a transaction or a script, and on the link from the primary.
    Denied,
    Allowed,
    /// The client waits. The command has not replied.
    Waits,
    /// Another thread may write the reply.
    Reads(SlowReply),
}

/// Writes a reply from values of its own.
pub type SlowReply = Box<dyn FnOnce(&mut Reply<'_>) + Send>;

/// From how many elements on a read is worth another thread.
#[derive(Clone, Copy)]
pub struct SlowFrom(usize);

impl SlowFrom {
    /// A clone visits one part for about a hundred elements, and has to cost much less than the read.
    const CLONED_PER_READ_MAX: usize = 16;

    /// Whether it is slow to visit `count` elements of a collection that has `len`.
    #[inline]
    pub fn is_slow(self, count: usize, len: usize) -> bool {
        count >= self.0 && count >= len / Self::CLONED_PER_READ_MAX
    }
}

impl Dataset {
    /// Whether the current command comes from the primary or from the append-only file, and so has been accepted before.
    pub fn is_replaying(&self) -> bool {
        self.caller.is_primary_link || self.loading
    }
}

impl<'a> DataContext<'a> {
    /// The argument at `index`. The arity check guarantees that the required ones exist.
    #[inline]
    pub fn arg(&self, index: usize) -> &'a [u8] {
        self.args.at(index)
    }

    /// The argument at `index` as a 64-bit integer. Accepts what Redis accepts: no plus sign, no leading
    /// zeros.
    pub fn integer(&self, index: usize) -> Result<i64, CommandError> {
        squall_store::parse_i64(self.arg(index)).ok_or(CommandError::NotAnInteger)
    }

    /// Which reads go to [`DataContext::reply_slowly`]: none without other threads, or where the client cannot wait.
    #[inline]
    pub fn slow_from(&self) -> SlowFrom {
        let can_wait = matches!(self.blocking, Blocking::Allowed);
        SlowFrom(if can_wait { self.data.config.slow_read_threshold() } else { usize::MAX })
    }

    /// Leaves the reply to another thread, if [`DataContext::slow_from`] has allowed it.
    pub fn reply_slowly(&mut self, write: impl FnOnce(&mut Reply<'_>) + Send + 'static) {
        self.blocking = Blocking::Reads(Box::new(write));
    }

    /// Whether a key with this expiry time is deleted instead of stored. Replicas keep it until their primary
    /// deletes it, and commands from the primary or from the append-only file are applied unchanged.
    pub fn is_already_expired(&self, at: i64) -> bool {
        let data = &*self.data;
        at <= data.now.unix_ms().0 as i64
            && data.role == crate::Role::Primary
            && !data.loading
            && !data.config.import_mode
            && !data.caller.is_primary_link
    }

    /// The longest string that this command may make. What another server or the append-only file has is taken at any
    /// length: its writer had a limit of its own.
    pub fn string_bytes_max(&self) -> u64 {
        match self.data.is_replaying() {
            true => u64::from(u32::MAX),
            false => self.data.config.proto_bulk_bytes_max,
        }
    }

    /// The command that propagates the deletion of an expired key.
    pub fn expiry_command(&self) -> &'static [u8] {
        if self.data.config.lazyfree_lazy_expire { b"UNLINK" } else { b"DEL" }
    }
}
