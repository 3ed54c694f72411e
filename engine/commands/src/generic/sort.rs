//! SORT and SORT_RO: sort the elements of a list, set or sorted set, by their value or by other keys.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use squall_dataset::arguments::counts::integer;
use squall_dataset::arguments::float::{parse_bound, parse_float};
use squall_dataset::element_expiry::sets::LiveSet;
use squall_dataset::string_of;
use squall_resp::Args;
use squall_store::work;
use squall_store::{DataType, End, Entry, List, Set, Slot, ZSet, slot_of};

use crate::config::EventClass;
use crate::table::{FoundKey, KeyFlag, KeyFlags};
use crate::{CommandError, CommandResult, Context};

/// The options of SORT.
#[derive(Default)]
struct Options<'a> {
    by: Option<&'a [u8]>,
    limit: Option<(i64, i64)>,
    get: Vec<&'a [u8]>,
    descending: bool,
    as_text: bool,
    destination: Option<&'a [u8]>,
}

/// The elements to sort, and the type of their key.
struct Elements {
    texts: Vec<Vec<u8>>,
    from_set: bool,
}

pub(super) fn sort(context: &mut Context<'_>) -> CommandResult {
    sort_elements(context, true)
}

pub(super) fn sort_ro(context: &mut Context<'_>) -> CommandResult {
    sort_elements(context, false)
}

/// The sorted key and the destination. Keys that patterns refer to are unknown in advance.
pub(super) fn find_sort_keys(args: Args<'_>) -> Option<Vec<FoundKey>> {
    let mut keys = vec![FoundKey { index: 1, flags: KeyFlags::of(&[KeyFlag::Ro, KeyFlag::Access]) }];
    let (mut at, mut destination) = (2, None);
    while let Some(arg) = args.get(at) {
        let is = |name: &[u8]| arg.eq_ignore_ascii_case(name);
        if is(b"STORE") && at + 1 < args.len() {
            destination = Some(at + 1);
        }
        at += match () {
            () if is(b"LIMIT") => 3,
            () if is(b"GET") || is(b"BY") || is(b"STORE") => 2,
            () => 1,
        };
    }
    let flags = KeyFlags::of(&[KeyFlag::Ow, KeyFlag::Update]);
    keys.extend(destination.map(|index| FoundKey { index, flags }));
    Some(keys)
}

impl<'a> Options<'a> {
    /// Parses the options. In a cluster, `slot` is that of the sorted key, and patterns may only refer to
    /// this slot. The keys that a pattern yields are unknown before the elements are read, so only a user who
    /// may read every key may use one.
    fn parse(
        args: Args<'a>,
        may_store: bool,
        is_of_shards: bool,
        slot: Option<Slot>,
        may_read_all_keys: impl Fn() -> bool,
    ) -> Result<Options<'a>, CommandError> {
        let leaves_slot = |pattern: &[u8]| slot.is_some_and(|slot| !pattern_stays_in_slot(slot, pattern));
        let is_denied = |pattern: &[u8]| pattern.contains(&b'*') && !may_read_all_keys();
        let mut options = Options::default();
        let mut args = args.reader_at(0);
        while !args.is_empty() {
            if let Some(descending) = args.take_one_of(&[("ASC", false), ("DESC", true)]) {
                options.descending = descending;
            } else if args.take("ALPHA") {
                options.as_text = true;
            } else if args.take_before("LIMIT", 2) {
                options.limit = Some((integer(args.value()?)?, integer(args.value()?)?));
            } else if may_store && args.take("STORE") {
                options.destination = Some(args.value()?);
            } else if let Some(value) = args.take_value("BY") {
                if value.contains(&b'*') && leaves_slot(value) {
                    return Err(denied_in_cluster("BY", is_of_shards));
                }
                if is_denied(value) {
                    return Err(denied_to_user("BY"));
                }
                options.by = Some(value);
            } else if let Some(value) = args.take_value("GET") {
                if value != b"#" && leaves_slot(value) {
                    return Err(denied_in_cluster("GET", is_of_shards));
                }
                if is_denied(value) {
                    return Err(denied_to_user("GET"));
                }
                options.get.push(value);
            } else {
                return Err(CommandError::Syntax);
            }
        }
        Ok(options)
    }

    /// Whether the elements keep their order.
    fn keeps_order(&self) -> bool {
        self.by.is_some_and(|pattern| !pattern.contains(&b'*'))
    }

    /// The range of elements to return, out of `len`.
    fn range(&self, len: usize) -> std::ops::Range<usize> {
        let Some((offset, count)) = self.limit else { return 0..len };
        let first = usize::try_from(offset).unwrap_or(0).min(len);
        let count = usize::try_from(count).unwrap_or(len);
        first..first.saturating_add(count).min(len)
    }
}

/// Whether a pattern contains a hash tag that puts all its keys into the slot.
fn pattern_stays_in_slot(slot: Slot, pattern: &[u8]) -> bool {
    let Some(asterisk) = pattern.iter().position(|byte| *byte == b'*') else {
        return slot_of(pattern) == slot;
    };
    let fixed = &pattern[..asterisk];
    let tag = fixed.iter().position(|byte| *byte == b'{').map(|start| &fixed[start + 1..]);
    let has_tag = tag.and_then(|tag| tag.iter().position(|byte| *byte == b'}')).is_some_and(|len| len > 0);
    has_tag && slot_of(fixed) == slot
}

fn denied_in_cluster(option: &str, is_of_shards: bool) -> CommandError {
    let mode = if is_of_shards { "with 'shards' above 1" } else { "in Cluster mode" };
    CommandError::line(format!(
        "ERR {option} option of SORT denied {mode} when keys formed by the pattern may be in different slots."
    ))
}

fn denied_to_user(option: &str) -> CommandError {
    CommandError::line(format!("ERR {option} option of SORT denied due to insufficient ACL permissions."))
}

fn sort_elements(context: &mut Context<'_>, may_store: bool) -> CommandResult {
    let is_whole = context.engine.data.slot_of_database(context.session.db).is_some();
    let slot = (context.engine.config.cluster_enabled && !is_whole).then(|| slot_of(context.arg(1)));
    let may_read_all_keys = || context.engine.acl.may_read_all_keys(context.session, context.args);
    let mut options = Options::parse(
        context.args.skip(2),
        may_store,
        context.engine.config.shard.is_some(),
        slot,
        may_read_all_keys,
    )?;
    let texts = match stored_range(context, &options) {
        Some(texts) => texts,
        None => sorted_range(context, &mut options)?,
    };
    let results = apply_get_patterns(context, &texts, &options.get)?;
    match options.destination {
        Some(destination) => {
            store(context, destination, &results)?;
            // Each server leaves elements with equal weights in an order of its own.
            if options.by.is_some() {
                propagate_list(context, destination, &results);
            }
        }
        None => {
            context.reply.array(results.len());
            for result in results {
                match result {
                    Some(text) => context.reply.bulk(&text),
                    None => context.reply.null(),
                }
            }
        }
    }
    Ok(())
}

/// The wanted part of a list or a sorted set with `BY nosort`, in its own order or with DESC in the opposite one. Only that
/// part is read. `None` for all other requests.
fn stored_range(context: &mut Context<'_>, options: &Options<'_>) -> Option<Vec<Vec<u8>>> {
    let (db, key) = (context.session.db, context.arg(1));
    let data = &mut context.engine.data;
    let has_order = |entry: &Entry| matches!(entry.data_type(), DataType::List | DataType::ZSet);
    if !options.keeps_order() || !data.keyspace.db(db).lookup(key).is_some_and(has_order) {
        return None;
    }
    let Some(entry) = data.lookup_read(db, key) else { return Some(Vec::new()) };
    if let Some(list) = entry.collection::<List>() {
        let (from, range) =
            (if options.descending { End::Tail } else { End::Head }, options.range(list.len()));
        return Some(list.copies(from, range.start, range.len()));
    }
    let zset = entry.collection::<ZSet>()?;
    let (len, range) = (zset.len(), options.range(zset.len()));
    let ranks = if options.descending { len - range.end..len - range.start } else { range };
    Some(zset.range(ranks, options.descending).map(|(item, _)| item.to_vec()).collect())
}

/// The wanted part of all elements, which are sorted unless they are those of a set whose order nobody relies on.
fn sorted_range(context: &mut Context<'_>, options: &mut Options<'_>) -> Result<Vec<Vec<u8>>, CommandError> {
    let Elements { mut texts, from_set } = elements(context, context.arg(1))?;
    let is_order_seen = options.destination.is_some() || context.engine.data.caller.in_script;
    if options.keeps_order() && from_set && is_order_seen {
        // A set has no defined order. Sorting makes replicas store the same list, and scripts do the same.
        (options.by, options.as_text) = (None, true);
    }
    if !options.keeps_order() {
        texts = sort_texts(context, texts, options)?;
    }
    let range = options.range(texts.len());
    texts.truncate(range.end);
    texts.drain(..range.start);
    Ok(texts)
}

fn elements(context: &mut Context<'_>, key: &[u8]) -> Result<Elements, CommandError> {
    let now = context.engine.data.expire_elements_for_read(context.session.db, key);
    let Some(entry) = context.engine.data.lookup_read(context.session.db, key) else {
        return Ok(Elements { texts: Vec::new(), from_set: false });
    };
    let (texts, from_set) = if let Some(list) = entry.collection::<List>() {
        (list.copies(End::Head, 0, list.len()), false)
    } else if let Some(set) = entry.collection::<Set>() {
        (LiveSet { set, now }.members().iter().map(|item| item.to_vec()).collect(), true)
    } else if let Some(zset) = entry.collection::<ZSet>() {
        (zset.iter().map(|(item, _)| item.to_vec()).collect(), false)
    } else {
        return Err(CommandError::WrongType);
    };
    Ok(Elements { texts, from_set })
}

/// Sorts the elements.
fn sort_texts(
    context: &mut Context<'_>,
    texts: Vec<Vec<u8>>,
    options: &Options<'_>,
) -> Result<Vec<Vec<u8>>, CommandError> {
    let directed = |order: Ordering| if options.descending { order.reverse() } else { order };
    work::count_sort(texts.len());
    let weights: Vec<Option<Vec<u8>>> = match options.by {
        Some(pattern) => look_up_all(context, &texts, &[pattern])?,
        None => texts.iter().cloned().map(Some).collect(),
    };
    if options.as_text {
        let mut pairs: Vec<(Option<Vec<u8>>, Vec<u8>)> = weights.into_iter().zip(texts).collect();
        // Elements without a weight come first.
        pairs.sort_by(|(one, _), (other, _)| directed(one.cmp(other)));
        return Ok(pairs.into_iter().map(|(_, text)| text).collect());
    }
    // Older servers sort by more texts, and send SORT with STORE as it is.
    let parse = if context.session.is_primary_link() { parse_bound } else { parse_float };
    let numbers = weights.iter().map(|weight| weight.as_deref().map_or(Some(0.0), parse));
    let numbers: Option<Vec<f64>> = numbers.collect();
    let numbers =
        numbers.ok_or(CommandError::line("ERR One or more scores can't be converted into double"))?;
    let mut pairs: Vec<(f64, Vec<u8>)> = numbers.into_iter().zip(texts).collect();
    pairs.sort_by(|(one, text), (other, other_text)| {
        directed(one.partial_cmp(other).expect("no weight is NaN").then_with(|| text.cmp(other_text)))
    });
    Ok(pairs.into_iter().map(|(_, text)| text).collect())
}

/// Replaces each element by the values of the GET patterns.
fn apply_get_patterns(
    context: &mut Context<'_>,
    texts: &[Vec<u8>],
    get: &[&[u8]],
) -> Result<Vec<Option<Vec<u8>>>, CommandError> {
    if get.is_empty() {
        Ok(texts.iter().cloned().map(Some).collect())
    } else {
        look_up_all(context, texts, get)
    }
}

/// The value of each pattern for each element. Equal elements and equal patterns copy a value again, which the budget pays for.
fn look_up_all(
    context: &mut Context<'_>,
    texts: &[Vec<u8>],
    patterns: &[&[u8]],
) -> Result<Vec<Option<Vec<u8>>>, CommandError> {
    /// So many short values for an element count as reading it once.
    const FREE_PATTERNS: usize = 16;
    const SHORT_BYTES: usize = 256;
    const LOOKUP_STEPS: usize = 20;
    let budget = &context.engine.budget;
    let lookups = texts.len().saturating_mul(patterns.len().saturating_sub(FREE_PATTERNS));
    budget.spend_bytes(lookups.saturating_mul(size_of::<Option<Vec<u8>>>()))?;
    let long_patterns: usize = patterns.iter().map(|pattern| pattern.len() / SHORT_BYTES).sum();
    budget.spend_steps(
        lookups.saturating_add(texts.len().saturating_mul(long_patterns)).saturating_mul(LOOKUP_STEPS),
    )?;
    let (mut values, mut seen) = (Vec::new(), BTreeSet::new());
    for text in texts {
        for (number, pattern) in patterns.iter().enumerate() {
            let value = lookup_by_pattern(context, pattern, text);
            if let Some(value) = &value
                && (number >= FREE_PATTERNS || value.len() > SHORT_BYTES && !seen.insert((text, pattern)))
            {
                context.engine.budget.spend_bytes(value.len())?;
            }
            values.push(value);
        }
    }
    Ok(values)
}

/// The value of the key that `pattern` yields for an element. `#` is the element itself, and `->` precedes
/// the field of a hash.
fn lookup_by_pattern(context: &mut Context<'_>, pattern: &[u8], element: &[u8]) -> Option<Vec<u8>> {
    if pattern == b"#" {
        return Some(element.to_vec());
    }
    let asterisk = pattern.iter().position(|&byte| byte == b'*')?;
    let (head, tail) = (&pattern[..asterisk], &pattern[asterisk + 1..]);
    let arrow = tail.windows(2).position(|two| two == b"->").filter(|&at| at + 2 < tail.len());
    let (tail, field) = match arrow {
        Some(at) => (&tail[..at], Some(&tail[at + 2..])),
        None => (tail, None),
    };
    let (db, key) = (context.session.db, [head, element, tail].concat());
    match field {
        Some(field) => {
            let is_hash = context.engine.data.lookup_read(db, &key)?.hash().is_some();
            let hash =
                is_hash.then(|| context.engine.data.read_hash_naming(db, &key, [field].into_iter()))?;
            hash.ok().flatten()?.get(field).map(|value| value.to_vec())
        }
        None => {
            let entry = context.engine.data.lookup_read(db, &key)?;
            string_of(entry).ok().map(|text| text.to_bytes().to_vec())
        }
    }
}

fn store(context: &mut Context<'_>, destination: &[u8], results: &[Option<Vec<u8>>]) -> CommandResult {
    let db = context.session.db;
    context.engine.data.check_size(db, destination, results.iter().flatten().map(Vec::len).sum())?;
    let mut list = List::default();
    for result in results {
        list.push(End::Tail, result.as_deref().unwrap_or_default(), context.engine.data.keyspace.limits());
    }
    context.engine.data.store_result(db, destination, list, EventClass::List, "sortstore");
    context.engine.data.dirty += results.len().saturating_sub(1) as u64;
    context.reply.integer(results.len() as i64);
    Ok(())
}

/// Propagates the stored list in place of the command.
fn propagate_list(context: &mut Context<'_>, destination: &[u8], results: &[Option<Vec<u8>>]) {
    const ELEMENTS_PER_COMMAND: usize = 1_024;
    let data = &mut context.engine.data;
    data.propagation.replace(&[b"DEL", destination]);
    for part in results.chunks(ELEMENTS_PER_COMMAND) {
        let elements = part.iter().map(|result| result.as_deref().unwrap_or_default());
        data.propagation.replace(&Vec::from_iter([b"RPUSH", destination].into_iter().chain(elements)));
    }
    if !results.is_empty() {
        data.propagate_blessing(context.session.db, destination);
    }
}
