//! The command table: one row per command with its data and its handler. Routing, permission checks, COMMAND
//! and its documentation all derive from the rows.
//!
//! Every request looks up its command. The first and last bytes of the name are hashed in lower case and
//! compared, usually with a single probe and without allocation.
//!
//! `squall-dataset` defines what a command is. `registry.rs` collects the commands of all families.

pub(crate) mod help;
mod lending;
mod placement;
mod preconditions;
mod scope;

pub use lending::{Lending, Workload};
pub use placement::{Merge, Placement, Split};
pub use preconditions::Preconditions;
pub use scope::Scope;
use std::cell::OnceCell;

pub use squall_dataset::table::{
    Argument, ArgumentKind, BeginSearch, Categories, Category, CommandId, FindKeys, Flag, Flags, Footprint,
    FoundKey, Group, KeyFinder, KeyFlag, KeyFlags, KeySpec, Operands, Part,
};
use squall_resp::Args;

/// The place of a handler in the engine's list. A function would bring the engine's type into every row.
pub type HandlerId = usize;
pub type Handler = squall_dataset::table::Handler<HandlerId>;
pub type CommandSpec = squall_dataset::table::Command<HandlerId>;

/// A command in the table.
pub struct Row {
    pub id: CommandId,
    /// `get`, `client|list`.
    pub full_name: String,
    pub command: &'static CommandSpec,
    /// The conditions that the dispatcher checks before it calls the handler.
    pub preconditions: Preconditions,
    /// What it may change.
    pub footprint: Footprint,
    /// Where it runs for a client of `proxy-port`.
    pub placement: Placement,
    /// Set if it can run on lent keys, in a round.
    pub lending: Option<Lending>,
    /// The rows of its subcommands, which are consecutive.
    subcommands: std::ops::Range<usize>,
    pub parent: Option<CommandId>,
    /// The reply to HELP, once a client has asked for it.
    help: std::sync::OnceLock<Vec<String>>,
}

/// All commands, followed by all subcommands.
pub struct CommandTable {
    rows: Vec<Row>,
    top_level_len: usize,
    buckets: Box<[Bucket; BUCKETS]>,
}

const BUCKETS: usize = 2048;

/// The hash of a name and its row. A length of zero marks an unused bucket.
#[derive(Clone, Copy, Default)]
struct Bucket {
    name: NameKey,
    row: u16,
}

/// A name in lower case: its length, and its first and last eight bytes. For names of up to 16 bytes, these
/// are all of it.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct NameKey {
    head: u64,
    tail: u64,
    len: usize,
}

/// The result of looking up a request.
#[derive(Clone, Copy)]
pub enum CommandLookup<'t> {
    Row(&'t Row),
    UnknownCommand,
    /// The container command exists, but not its subcommand.
    UnknownSubcommand(&'t Row),
}

impl CommandTable {
    /// Numbers the commands of all families and prepares the look-up.
    pub(crate) fn build(commands: &'static [CommandSpec]) -> CommandTable {
        let mut rows = Vec::new();
        for command in commands {
            rows.push(Row::new(rows.len(), command, None));
        }
        let top_level_len = rows.len();
        for parent in 0..top_level_len {
            let first = rows.len();
            let subcommands = rows[parent].command.subcommands;
            for command in subcommands {
                let row = Row::new(rows.len(), command, Some(&rows[parent]));
                rows.push(row);
            }
            rows[parent].subcommands = first..rows.len();
        }
        assert!(top_level_len * 2 < BUCKETS, "too many commands for the look-up table");
        let mut buckets = Box::new([Bucket::default(); BUCKETS]);
        // The most used commands have short names. They choose their buckets first, so that one probe finds them.
        let mut shortest_first: Vec<_> = rows[..top_level_len].iter().enumerate().collect();
        shortest_first.sort_by_key(|(_, row)| row.command.name.len());
        for (index, row) in shortest_first {
            let name = NameKey::of(row.command.name.as_bytes());
            let mut slot = name.bucket();
            while buckets[slot].name.len != 0 {
                assert_ne!(
                    rows[buckets[slot].row as usize].command.name, row.command.name,
                    "two commands with the same name"
                );
                slot = (slot + 1) % BUCKETS;
            }
            buckets[slot] = Bucket { name, row: index as u16 };
        }
        CommandTable { rows, top_level_len, buckets }
    }

    /// Finds the command of a request by its first argument, or by its first two for a container.
    #[inline]
    pub fn find(&self, args: Args<'_>) -> CommandLookup<'_> {
        let Some(row) = args.get(0).and_then(|name| self.command(name)) else {
            return CommandLookup::UnknownCommand;
        };
        if row.subcommands.is_empty() {
            return CommandLookup::Row(row);
        }
        match args.get(1) {
            None => CommandLookup::Row(row),
            Some(name) => match self.subcommand(row, name) {
                Some(subcommand) => CommandLookup::Row(subcommand),
                None => CommandLookup::UnknownSubcommand(row),
            },
        }
    }

    /// Finds a command by its name, ignoring case.
    #[inline]
    pub fn command(&self, text: &[u8]) -> Option<&Row> {
        let name = NameKey::of(text);
        let mut at = name.bucket();
        loop {
            let slot = &self.buckets[at];
            if slot.name == name && name.len != 0 {
                let row = &self.rows[slot.row as usize];
                if name.is_whole() || has_long_name(row, text) {
                    return Some(row);
                }
            }
            if slot.name.len == 0 {
                return None;
            }
            at = (at + 1) % BUCKETS;
        }
    }

    pub fn subcommand(&self, container: &Row, name: &[u8]) -> Option<&Row> {
        self.subcommands(container).iter().find(|row| row.command.name.as_bytes().eq_ignore_ascii_case(name))
    }

    pub fn subcommands(&self, container: &Row) -> &[Row] {
        &self.rows[container.subcommands.clone()]
    }

    /// Finds a command or subcommand by its full name, such as `get` or `CLIENT|LIST`.
    pub fn by_full_name(&self, name: &[u8]) -> Option<&Row> {
        match name.iter().position(|&byte| byte == b'|') {
            None => self.command(name),
            Some(bar) => self.subcommand(self.command(&name[..bar])?, &name[bar + 1..]),
        }
    }

    pub fn row(&self, id: CommandId) -> &Row {
        &self.rows[id.0 as usize]
    }

    /// All rows, including subcommands.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    pub fn commands(&self) -> &[Row] {
        &self.rows[..self.top_level_len]
    }

    /// How many commands are not in the bucket where their search begins.
    pub fn displaced_len(&self) -> usize {
        let first_bucket = |row: &Row| self.buckets[NameKey::of(row.command.name.as_bytes()).bucket()];
        self.commands().iter().filter(|row| first_bucket(row).row != row.id.0).count()
    }

    /// The row of a well-formed request.
    #[inline]
    pub fn row_of(&self, args: Args<'_>) -> Option<&Row> {
        match self.find(args) {
            CommandLookup::Row(row) if row.command.accepts(args.len()) => Some(row),
            _ => None,
        }
    }
}

impl Row {
    /// Redis has the commands of vector sets in capitals.
    pub(crate) fn name_in_errors(&self) -> String {
        match self.command.group == Group::Module && !self.full_name.contains('.') {
            true => self.full_name.to_ascii_uppercase(),
            false => self.full_name.clone(),
        }
    }

    fn new(index: usize, command: &'static CommandSpec, parent: Option<&Row>) -> Row {
        let full_name = match parent {
            None => command.name.to_string(),
            Some(parent) => format!("{}|{}", parent.full_name, command.name),
        };
        Row {
            id: CommandId(u16::try_from(index).expect("fewer than 65536 commands")),
            placement: Placement::of(&full_name, command),
            lending: Lending::of(&full_name, command),
            full_name,
            command,
            preconditions: Preconditions::of(command),
            footprint: Footprint::of(command),
            subcommands: 0..0,
            parent: parent.map(|parent| parent.id),
            help: std::sync::OnceLock::new(),
        }
    }

    /// Whether the request may belong to another node of a cluster.
    pub(crate) fn is_routed(&self) -> bool {
        self.preconditions.intersects(Preconditions(Preconditions::ROUTED))
    }

    pub fn is_container(&self) -> bool {
        !self.command.subcommands.is_empty()
    }

    /// Whether the argument at `index` may be a password or the name of its user.
    pub(crate) fn is_secret(&self, args: Args<'_>, index: usize) -> bool {
        let name_len = if self.parent.is_some() { 2 } else { 1 };
        self.command.flags.has(Flag::Secret)
            && index >= name_len
            && self.command.secret_finder.is_none_or(|is_secret| is_secret(args, index))
    }
}

impl NameKey {
    #[inline]
    fn of(name: &[u8]) -> NameKey {
        let head = match name.len() {
            0 => 0,
            1..4 => {
                let ends = u64::from(name[0]) | u64::from(name[name.len() - 1]) << 8;
                ends | u64::from(name[name.len() / 2]) << 16
            }
            4..8 => u64::from(read_u32(name)) | u64::from(read_u32(&name[name.len() - 4..])) << 32,
            _ => read_u64(name),
        };
        let tail = name.last_chunk().map_or(0, |tail| lower_case(u64::from_le_bytes(*tail)));
        NameKey { head: lower_case(head), tail, len: name.len() }
    }

    /// Whether the key contains the whole name.
    fn is_whole(self) -> bool {
        self.len <= 16
    }

    /// The bucket where the search begins. Several names may have the same.
    #[inline]
    fn bucket(self) -> usize {
        let mixed = self.head ^ self.tail.rotate_left(29) ^ self.len as u64;
        (mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - BUCKETS.ilog2())) as usize
    }
}

/// Compares a name of which a [`NameKey`] holds only the ends.
#[cold]
fn has_long_name(row: &Row, name: &[u8]) -> bool {
    row.command.name.as_bytes().eq_ignore_ascii_case(name)
}

/// Converts eight bytes to lower case at once.
#[inline]
#[doc(hidden)]
pub fn lower_case(word: u64) -> u64 {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const HIGH: u64 = 0x80 * ONES;
    let seven_bits = word & !HIGH;
    // The high bit of each byte of these sums tells whether the other seven bits are at least 'A', or above
    // 'Z'.
    let from_a = seven_bits + (0x80 - b'A' as u64) * ONES;
    let above_z = seven_bits + (0x80 - b'Z' as u64 - 1) * ONES;
    let capital = from_a & !above_z & !word & HIGH;
    word | capital >> 2
}

fn read_u32(bytes: &[u8]) -> u32 {
    u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
}

fn read_u64(bytes: &[u8]) -> u64 {
    u64::from(read_u32(bytes)) | u64::from(read_u32(&bytes[4..])) << 32
}

/// A command with its arguments.
pub(crate) struct Call<'a> {
    pub row: &'static Row,
    pub args: Args<'a>,
    keys: OnceCell<Vec<FoundKey>>,
}

impl<'a> Call<'a> {
    pub fn new(row: &'static Row, args: Args<'a>) -> Call<'a> {
        Call { row, args, keys: OnceCell::new() }
    }

    pub fn find(table: &'static CommandTable, args: Args<'a>) -> Option<Call<'a>> {
        let CommandLookup::Row(row) = table.find(args) else { return None };
        Some(Call::new(row, args))
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.row.command.flags.has(flag)
    }

    /// Empty if the arguments are invalid, which the command itself reports.
    pub fn keys(&self) -> &[FoundKey] {
        self.keys.get_or_init(|| self.row.command.find_keys(self.args).unwrap_or_default())
    }

    pub fn key_names(&self) -> impl Iterator<Item = &'a [u8]> {
        self.keys().iter().map(|key| self.args.at(key.index))
    }
}
