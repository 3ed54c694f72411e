//! BITFIELD: reads, sets and increments integers of any width at any position of a string, with selectable
//! behaviour on overflow.

use squall_config::EventClass;
use squall_dataset::arguments::counts::integer;
use squall_dataset::edits::IntegerWrite;
use squall_dataset::table::{FoundKey, KeyFlag, KeyFlags};
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_resp::Args;
use squall_store::parse_i64;

use super::{bit_offset, read_string};

/// The keys of BITFIELD, which are read-only if all of its operations are GET. Invalid arguments count as a
/// write.
pub(super) fn find_bitfield_keys(args: Args<'_>) -> Option<Vec<FoundKey>> {
    let mut args = args.reader_at(2);
    while args.take_value("OVERFLOW").is_some() || (args.take_before("GET", 2) && args.values(2).is_ok()) {}
    let only_reads = args.is_empty();
    let flags: &[KeyFlag] = if only_reads {
        &[KeyFlag::Ro, KeyFlag::Access]
    } else {
        &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]
    };
    Some(vec![FoundKey { index: 1, flags: KeyFlags::of(flags) }])
}

/// An integer type, `u1` to `u63` or `i1` to `i64`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FieldType {
    pub signed: bool,
    pub width: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

/// One operation of a BITFIELD command.
#[derive(Clone, Copy, Debug)]
struct Operation {
    field: FieldType,
    offset: u64,
    action: Action,
    overflow: Overflow,
}

pub(super) fn bitfield(context: &mut DataContext<'_>) -> CommandResult {
    let operations = parse(context, false)?;
    if operations.iter().all(|operation| operation.action == Action::Get) {
        return get_all(context, &operations);
    }
    let writes = operations.iter().filter(|operation| operation.action != Action::Get);
    let ranges: Vec<_> =
        writes.map(|write| (write.offset / 8) as usize..write.end().div_ceil(8) as usize).collect();
    let (db, key) = (context.db, context.arg(1));
    let is_observed = context.data.observer.keeps_changes;
    let mut written = Vec::new();
    context.data.check_size(db, key, ranges.iter().map(|range| range.end).max().unwrap_or(0))?;
    let mut entry = context.data.edit_or_create_string(db, key)?;
    let len = squall_dataset::string_of(&entry)?.len();
    let grows = ranges.iter().any(|range| range.end > len);
    context.reply.array(operations.len());
    let mut changes = 0;
    entry.edit_string(&ranges, |bytes| {
        for operation in &operations {
            let old = operation.field.read(bytes, operation.offset);
            let result = operation.compute(old);
            if is_observed {
                written.extend(operation.describe(bytes, result));
            }
            match result {
                None => context.reply.null(),
                Some(stored) => {
                    if operation.action != Action::Get {
                        operation.field.write(bytes, operation.offset, stored);
                        changes += u64::from(grows || stored != old);
                    }
                    context.reply.integer(if matches!(operation.action, Action::Set(_)) {
                        old
                    } else {
                        stored
                    });
                }
            }
        }
    });
    drop(entry);
    // Growing the string is a change that must be propagated, even if no bit was set.
    if changes > 0 || grows {
        context.data.record_change(db, key);
        context.data.record_elements(db, key, || ElementChange::Integers(written));
        if changes > 0 {
            context.data.notify(EventClass::String, "setbit", db, key);
        }
        context.data.dirty += changes.saturating_sub(1);
    }
    Ok(())
}

pub(super) fn bitfield_ro(context: &mut DataContext<'_>) -> CommandResult {
    let operations = parse(context, true)?;
    get_all(context, &operations)
}

fn get_all(context: &mut DataContext<'_>, operations: &[Operation]) -> CommandResult {
    let values = read_string(context, |bytes| {
        let values = operations.iter().map(|operation| operation.field.read(bytes, operation.offset));
        values.collect::<Vec<i64>>()
    })?;
    context.reply.array(values.len());
    values.into_iter().for_each(|value| context.reply.integer(value));
    Ok(())
}

fn parse(context: &DataContext<'_>, read_only: bool) -> Result<Vec<Operation>, CommandError> {
    let mut args = context.args.reader_at(2);
    let (mut operations, mut overflow) = (Vec::new(), Overflow::Wrap);
    let mut writes = false;
    while !args.is_empty() {
        if let Some(name) = args.take_value("OVERFLOW") {
            overflow = Overflow::parse(name)?;
            continue;
        }
        let write: Option<fn(i64) -> Action> = match () {
            () if args.take_before("GET", 2) => None,
            () if args.take_before("SET", 3) => Some(Action::Set),
            () if args.take_before("INCRBY", 3) => Some(Action::Add),
            () => return Err(CommandError::Syntax),
        };
        let field = FieldType::parse(args.value()?)?;
        let offset = bit_offset(context, args.value()?, Some(u64::from(field.width)))?;
        let action = match write {
            Some(write) => write(integer(args.value()?)?),
            None => Action::Get,
        };
        writes |= action != Action::Get;
        operations.push(Operation { field, offset, action, overflow });
    }
    if writes && read_only {
        return Err(CommandError::line("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    Ok(operations)
}

impl Operation {
    /// Describes a write that is about to store `result` in the string. One that has failed adds zero, because
    /// it still makes the string longer.
    fn describe(&self, bytes: &[u8], result: Option<i64>) -> Option<IntegerWrite> {
        let (number, adds) = match (self.action, result) {
            (Action::Get, _) => return None,
            (_, None) => (0, true),
            (Action::Set(_), Some(stored)) => (stored, false),
            (Action::Add(_), Some(sum)) => (sum.wrapping_sub(self.field.read(bytes, self.offset)), true),
        };
        let (first, count) = self.field.byte_span(self.offset);
        let old_bytes = bytes[first..first + count].to_vec();
        Some(IntegerWrite { bit: self.offset, width: self.field.width, number, adds, old_bytes })
    }

    /// The position after the last bit.
    fn end(&self) -> u64 {
        self.offset + u64::from(self.field.width)
    }

    /// The new value of the field. `None` if it overflows and the overflow mode is FAIL.
    fn compute(&self, old: i64) -> Option<i64> {
        let exact = match self.action {
            Action::Get => return Some(old),
            // The operand of an unsigned field is unsigned, too: -1 exceeds its maximum.
            Action::Set(value) if self.field.signed => i128::from(value),
            Action::Set(value) => i128::from(value as u64),
            Action::Add(increment) => i128::from(old) + i128::from(increment),
        };
        let (least, greatest) = self.field.bounds();
        if (least..=greatest).contains(&exact) {
            return Some(exact as i64);
        }
        match self.overflow {
            Overflow::Wrap => Some(self.field.truncate(exact as u64)),
            Overflow::Saturate => Some(exact.clamp(least, greatest) as i64),
            Overflow::Fail => None,
        }
    }
}

impl Overflow {
    fn parse(arg: &[u8]) -> Result<Overflow, CommandError> {
        match arg.to_ascii_uppercase().as_slice() {
            b"WRAP" => Ok(Overflow::Wrap),
            b"SAT" => Ok(Overflow::Saturate),
            b"FAIL" => Ok(Overflow::Fail),
            _ => Err(CommandError::line("ERR Invalid OVERFLOW type specified")),
        }
    }
}

impl FieldType {
    fn parse(arg: &[u8]) -> Result<FieldType, CommandError> {
        let (signed, width_max, digits) = match arg {
            [b'i', digits @ ..] => (true, 64, digits),
            [b'u', digits @ ..] => (false, 63, digits),
            _ => return Err(FieldType::refused()),
        };
        let width = parse_i64(digits).filter(|width| (1..=width_max).contains(width));
        width.map(|width| FieldType { signed, width: width as u32 }).ok_or_else(FieldType::refused)
    }

    fn refused() -> CommandError {
        CommandError::line(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
        )
    }

    fn bounds(self) -> (i128, i128) {
        match self.signed {
            true => (-(1 << (self.width - 1)), (1 << (self.width - 1)) - 1),
            false => (0, (1 << self.width) - 1),
        }
    }

    /// The value of the lowest bits.
    pub fn truncate(self, bits: u64) -> i64 {
        let unused = 64 - self.width;
        let moved = bits << unused;
        if self.signed { (moved as i64) >> unused } else { (moved >> unused) as i64 }
    }

    /// Reads the field at a bit position. Bits after the end of the string are zero.
    pub fn read(self, bytes: &[u8], offset: u64) -> i64 {
        let mut window = [0; 16];
        let (first, count) = self.byte_span(offset);
        let available = bytes.get(first..).unwrap_or(&[]);
        let count = count.min(available.len());
        window[..count].copy_from_slice(&available[..count]);
        let shift = 128 - (offset % 8) as u32 - self.width;
        self.truncate((u128::from_be_bytes(window) >> shift) as u64)
    }

    /// Writes the lowest bits of `value`. The string must be long enough.
    pub fn write(self, bytes: &mut [u8], offset: u64, value: i64) {
        let (first, count) = self.byte_span(offset);
        let target = &mut bytes[first..first + count];
        let mut window = [0; 16];
        window[..count].copy_from_slice(target);
        let shift = 128 - (offset % 8) as u32 - self.width;
        let mask = u128::from(u64::MAX >> (64 - self.width)) << shift;
        let kept = u128::from_be_bytes(window) & !mask;
        let window = (kept | u128::from(value as u64) << shift & mask).to_be_bytes();
        target.copy_from_slice(&window[..count]);
    }

    /// The index of the first byte that the field overlaps, and the number of bytes.
    fn byte_span(self, offset: u64) -> (usize, usize) {
        ((offset / 8) as usize, ((offset % 8) as u32 + self.width).div_ceil(8) as usize)
    }
}
