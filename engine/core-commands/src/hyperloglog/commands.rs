//! PFADD, PFCOUNT, PFMERGE, and the diagnostic commands PFDEBUG and PFSELFTEST.

use rand_core::Rng;
use squall_config::EventClass;
use squall_dataset::hyperloglog::{
    Encoding, REGISTERS, Registers, cache_cardinality, cached_cardinality, cardinality, dense, empty,
    encoding_of, estimate, invalidate_cardinality, make_dense, merge_registers, raise_to, sparse,
    update_register, write_dense,
};
use squall_dataset::{CommandError, CommandResult, DataContext, Role, Writer, string_of};

/// Random elements added by a self-test.
const SELF_TEST_ELEMENTS: usize = 4_096;

pub(super) fn pfadd(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let created = create_if_missing(context, key)?;
    let sparse_bytes_max = context.data.config.hll_sparse_bytes_max as usize;
    let mut entry = context.data.lookup_write(db, key).expect("the key exists, or was created above");
    let bytes = entry.string_bytes_mut(0);
    let mut changes = u64::from(created);
    let mut corrupt = Ok(());
    for element in context.args.skip(2) {
        let (index, count) = estimate::hash_element(element);
        match update_register(bytes, index, count, sparse_bytes_max) {
            Ok(was_lower) => changes += u64::from(was_lower),
            Err(error) => {
                corrupt = Err(error);
                break;
            }
        }
    }
    if changes > 0 {
        invalidate_cardinality(bytes);
    }
    drop(entry);
    if changes > 0 {
        context.data.record_change(db, key);
        context.data.notify(EventClass::String, "pfadd", db, key);
        context.data.dirty += changes - 1;
    }
    corrupt?;
    context.reply.integer(i64::from(changes > 0));
    Ok(())
}

pub(super) fn pfcount(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    if context.args.len() > 2 {
        let mut registers = [0; REGISTERS];
        raise_by_all(context, &mut registers, 1)?;
        context.reply.integer(estimate::cardinality(&registers) as i64);
        return Ok(());
    }
    let Some(entry) = context.data.lookup_read(db, key) else {
        context.reply.integer(0);
        return Ok(());
    };
    let mut digits = itoa::Buffer::new();
    let bytes = string_of(entry)?.as_bytes(&mut digits);
    encoding_of(bytes)?;
    if let Some(cardinality) = cached_cardinality(bytes) {
        context.reply.integer(cardinality as i64);
        return Ok(());
    }
    let cardinality = cardinality(bytes)?;
    context.reply.integer(cardinality as i64);
    // Caches the result in the string. That is a write, which a replica makes only when its primary has.
    // Where keys are shared, a read must not outlast a concurrent delete.
    let data = &*context.data;
    let may_write = data.role == Role::Primary && data.may_change(Writer::CachingRead).is_ok();
    if (may_write || data.caller.is_primary_link) && !data.is_shared {
        let mut entry = context.data.lookup_write(db, key).expect("the key was just read");
        cache_cardinality(entry.string_bytes_mut(0), cardinality);
        drop(entry);
        context.data.record_change(db, key);
    }
    Ok(())
}

pub(super) fn pfmerge(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let mut registers = [0; REGISTERS];
    let becomes_dense = raise_by_all(context, &mut registers, 1)?;
    create_if_missing(context, key)?;
    let sparse_bytes_max = context.data.config.hll_sparse_bytes_max as usize;
    let mut entry = context.data.lookup_write(db, key).expect("the key exists, or was created above");
    let bytes = entry.string_bytes_mut(0);
    if becomes_dense {
        write_dense(bytes, &registers);
    } else {
        raise_to(bytes, &registers, sparse_bytes_max)?;
    }
    invalidate_cardinality(bytes);
    drop(entry);
    context.data.record_change(db, key);
    // Redis publishes PFMERGE as `pfadd`, too.
    context.data.notify(EventClass::String, "pfadd", db, key);
    context.reply.ok();
    Ok(())
}

pub(super) fn pfdebug(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(2));
    let entry = context.data.lookup_read(db, key);
    let entry = entry.ok_or(CommandError::line("ERR The specified key does not exist"))?;
    let bytes = string_of(entry)?.to_bytes();
    let encoding = encoding_of(&bytes)?;
    match context.arg(1).to_ascii_lowercase().as_slice() {
        b"getreg" => {
            let mut registers = [0; REGISTERS];
            merge_registers(&mut registers, &bytes)?;
            make_dense_at(context, key)?;
            context.reply.array(REGISTERS);
            registers.into_iter().for_each(|count| context.reply.integer(i64::from(count)));
        }
        b"decode" => {
            if encoding == Encoding::Dense {
                return Err(CommandError::line("ERR HLL encoding is not sparse"));
            }
            context.reply.bulk_str(&sparse::describe(&bytes)?);
        }
        b"encoding" => context.reply.simple(if encoding == Encoding::Dense { "dense" } else { "sparse" }),
        b"todense" => {
            make_dense_at(context, key)?;
            context.reply.integer(i64::from(encoding == Encoding::Sparse));
        }
        _ => {
            let name = context.arg(1);
            return Err(CommandError::Bytes([b"ERR Unknown PFDEBUG subcommand '", name, b"'"].concat()));
        }
    }
    Ok(())
}

/// Adds the same random elements to a dense and a sparse HyperLogLog, and compares both with each other and
/// with the true number.
pub(super) fn pfselftest(context: &mut DataContext<'_>) -> CommandResult {
    let (mut sparse, mut dense) = (empty(), empty());
    make_dense(&mut dense)?;
    for _ in 0..SELF_TEST_ELEMENTS {
        let (index, count) = estimate::hash_element(&context.data.rng.next_u64().to_le_bytes());
        update_register(&mut sparse, index, count, usize::MAX)?;
        dense::update_register(&mut dense, index, count);
    }
    let (mut from_sparse, mut from_dense) = ([0; REGISTERS], [0; REGISTERS]);
    merge_registers(&mut from_sparse, &sparse)?;
    merge_registers(&mut from_dense, &dense)?;
    if from_sparse != from_dense {
        return Err(CommandError::line("ERR TESTFAILED Both forms hold different registers"));
    }
    let estimate = estimate::cardinality(&from_dense);
    if estimate.abs_diff(SELF_TEST_ELEMENTS as u64) * 10 > SELF_TEST_ELEMENTS as u64 {
        return Err(CommandError::line(format!("ERR TESTFAILED Too large an error: {estimate}")));
    }
    context.reply.ok();
    Ok(())
}

/// Merges all existing keys from argument `first` on into `registers`. Returns whether any of them is dense.
fn raise_by_all(
    context: &mut DataContext<'_>,
    registers: &mut Registers,
    first: usize,
) -> Result<bool, CommandError> {
    let mut any_dense = false;
    context.charge_repeated_keys(context.args.skip(first), 4)?;
    for key in context.args.skip(first) {
        let Some(entry) = context.data.lookup_read(context.db, key) else { continue };
        let mut digits = itoa::Buffer::new();
        let bytes = string_of(entry)?.as_bytes(&mut digits);
        any_dense |= encoding_of(bytes)? == Encoding::Dense;
        merge_registers(registers, bytes)?;
    }
    Ok(any_dense)
}

/// Creates an empty HyperLogLog if the key is missing, and returns true. Fails if the key holds another
/// value.
fn create_if_missing(context: &mut DataContext<'_>, key: &[u8]) -> Result<bool, CommandError> {
    let db = context.db;
    if let Some(entry) = context.data.lookup_write(db, key) {
        encoding_of(string_of(&entry)?.as_bytes(&mut itoa::Buffer::new()))?;
        return Ok(false);
    }
    context.data.edit_or_create_string(db, key)?.string_bytes_mut(0).extend(empty());
    Ok(true)
}

fn make_dense_at(context: &mut DataContext<'_>, key: &[u8]) -> CommandResult {
    let db = context.db;
    let mut entry = context.data.lookup_write(db, key).expect("the key was just read");
    let bytes = entry.string_bytes_mut(0);
    if encoding_of(bytes)? == Encoding::Sparse {
        make_dense(bytes)?;
        drop(entry);
        context.data.record_change(db, key);
    }
    Ok(())
}
