//! Normalises and compares the commands that each server sends to its replicas. They are part of a command's
//! behaviour, like its reply.

use squall_dataset::arguments::float::is_unusual_number;
use squall_testkit::Request;

use crate::sequence::Sequence;
use crate::vectors;

/// A key that no generated command uses, for exchanging dumps.
pub const SCRATCH_KEY: &str = "restored from the other";

/// Differences between correct servers that a sequence makes possible.
#[derive(Clone, Copy)]
pub struct Tolerance {
    /// Keys expire during the sequence, and servers may notice that at different times.
    pub keys_expire: bool,
    /// docs/differences.md: a failed BITFIELD SET extends the string.
    pub bitfield_fails: bool,
    /// Hash fields get expiry times: redis-server also replicates the deletion of missing fields.
    pub fields_expire: bool,
    /// docs/differences.md: a field that keeps its expiry time is replicated as HSET and HPEXPIREAT.
    pub fields_keep_expiry: bool,
    /// Redis 7.0 counts reading a consumer's history as a change.
    pub reads_history: bool,
    /// The limits of compact encodings change, or commands leave different encodings.
    pub encodings_vary: bool,
    /// docs/differences.md: Redis neither counts nor replicates changes of vectors.
    pub vectors_change: bool,
    /// RediSearch replicates FT.CREATE under a name of its own.
    pub index_is_created: bool,
    /// docs/differences.md: the first idempotent XADD of a stream is followed by XCFGSET.
    pub has_producers: bool,
    /// docs/differences.md: a BF.ADD that a full filter refuses is not replicated.
    pub filters_fill: bool,
    /// The keys are spread over shards, each with a digest of its own.
    pub is_sharded: bool,
}

impl Tolerance {
    pub fn for_sequence(sequence: &Sequence) -> Tolerance {
        let is_said = |said: &[u8]| sequence.steps.iter().any(|step| says(&step.words, said));
        let fields_expire = [&b"HEXPIRE"[..], b"HPEXPIRE", b"HEXPIREAT", b"HPEXPIREAT", b"HGETEX", b"HSETEX"]
            .into_iter()
            .any(is_said);
        Tolerance {
            // A time that is over makes a key that has expired from the beginning.
            keys_expire: is_said(b"DEBUG") || is_said(b"EXAT") || is_said(b"PXAT"),
            bitfield_fails: is_said(b"BITFIELD") && is_said(b"FAIL"),
            fields_expire,
            fields_keep_expiry: fields_expire && (is_said(b"KEEPTTL") || is_said(b"HINCRBYFLOAT")),
            reads_history: is_said(b"XREADGROUP"),
            encodings_vary: fields_expire
                || !sequence.settings.is_empty()
                || is_said(b"SORT")
                || is_said(b"SORT_RO"),
            index_is_created: is_said(b"FT.CREATE"),
            has_producers: is_said(b"IDMP") || is_said(b"IDMPAUTO"),
            filters_fill: is_said(b"NONSCALING") || is_said(b"EXPANSION"),
            is_sharded: false,
            vectors_change: vectors::changes_elements(sequence.steps.iter().map(|step| step.words.clone())),
        }
    }
}

fn says(words: &[Vec<u8>], said: &[u8]) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(said))
}

/// Whether Squall replicates the result of this request, where Redis replicates the request itself. docs/differences.md gives the
/// reasons. What the servers send for such a request cannot be compared command by command. The conformance suite checks it
/// instead, by the data that replicas have in the end.
pub fn travels_as_result(request: &[Vec<u8>]) -> bool {
    let has = |word: &[u8]| says(request, word);
    let has_any = |words: &[&[u8]]| words.iter().any(|word| has(word));
    let moves_or_imports = has_any(&[b"LMOVEM", b"BLMOVEM", b"HIMPORT"]);
    let counts_members = has(b"AGGREGATE") && has(b"COUNT");
    let looks_at_groups = has_any(&[b"XDELEX", b"XACKDEL", b"DELREF", b"ACKED", b"ENTRIESREAD"]);
    let combines_bits = has(b"BITOP") && has_any(&[b"DIFF", b"DIFF1", b"ANDOR", b"ONE"]);
    let sorts_by_weights = has(b"BY") && has(b"STORE");
    let stores_places = has_any(&[b"GEOSEARCHSTORE", b"STOREDIST"])
        || has(b"STORE") && has_any(&[b"GEORADIUS", b"GEORADIUSBYMEMBER"]);
    let has_ambiguous_range = has(b"ZREMRANGEBYLEX") || has(b"ZRANGESTORE") && has_any(&[b"BYLEX", b"LIMIT"]);
    // A script gets the command as one of its arguments.
    let is_about_members = request.iter().any(|word| matches!(word.first(), Some(b'Z' | b'z')));
    let has_unusual_score = is_about_members && request.iter().any(|word| is_unusual_number(word));
    moves_or_imports
        || counts_members
        || looks_at_groups
        || combines_bits
        || sorts_by_weights
        || stores_places
        || has_ambiguous_range
        || has_unusual_score
}

/// The first command that the streams do not have in common: of the reference, of Squall.
pub fn first_difference(
    theirs: Vec<Request>,
    ours: Vec<Request>,
    tolerance: Tolerance,
) -> Option<(Option<Request>, Option<Request>)> {
    let (theirs, ours) = (normalise(theirs, tolerance), normalise(ours, tolerance));
    let apart = theirs.iter().zip(&ours).position(|(theirs, ours)| !same_effect(theirs, ours));
    let at = match apart {
        Some(at) => at,
        None if theirs.len() == ours.len() => return None,
        None => theirs.len().min(ours.len()),
    };
    Some((theirs.into_iter().nth(at), ours.into_iter().nth(at)))
}

/// The stream without framing commands; each command follows the number of its database. An expired key that is
/// overwritten may or may not be deleted first, so such deletions are dropped.
fn normalise(stream: Vec<Request>, tolerance: Tolerance) -> Vec<Request> {
    let Tolerance { keys_expire: time_goes_by, bitfield_fails: bits_fail, fields_expire, .. } = tolerance;
    let (mut effects, mut db) = (Vec::<Request>::new(), b"0".to_vec());
    for command in stream.into_iter().flat_map(plain_commands) {
        match command[0].as_slice() {
            b"SELECT" => db = command[1].clone(),
            b"MULTI" | b"EXEC" | b"PING" | b"REPLCONF" => {}
            b"XCFGSET" if tolerance.has_producers => {}
            b"BF.ADD" if tolerance.filters_fill => {}
            // docs/differences.md: series and filters are created with all their options. The final states are compared.
            b"TS.CREATE" | b"BF.RESERVE" | b"CF.RESERVE" => {}
            b"BITFIELD" if bits_fail => {}
            b"BITOP" | b"SORT" if time_goes_by => {}
            b"HDEL" if fields_expire => {}
            b"HPEXPIREAT" if tolerance.fields_keep_expiry => {}
            b"DEL" | b"UNLINK" if time_goes_by => {}
            // docs/differences.md: commands that store an empty result over an expired key.
            name if time_goes_by && (name.ends_with(b"STORE") || name.starts_with(b"GEORADIUS")) => {}
            // Redis 8 does not replicate the creation of consumers.
            b"XGROUP" if command.len() > 1 && command[1].eq_ignore_ascii_case(b"CREATECONSUMER") => {}
            // Redis 7.0 does not replicate ENTRIESREAD by itself. If nothing was pending, it follows from the XCLAIM.
            b"XGROUP" if is_implied_by_xclaim(effects.last(), &command) => {}
            _ if command.get(1).is_some_and(|key| key == SCRATCH_KEY.as_bytes()) => {}
            _ => {
                while effects.last().is_some_and(|last| last[1] == b"DEL" && command[1..].contains(&last[2]))
                {
                    effects.pop();
                }
                effects.push([vec![db.clone()], without_conditions(command)].concat());
            }
        }
    }
    effects
}

/// docs/differences.md: MSETEX travels as one SET for each key, HSETEX as HSET and HPEXPIREAT, DELEX as DEL, VADD without CAS, and
/// a trim without KEEPREF.
fn plain_commands(mut command: Request) -> Vec<Request> {
    command[0].make_ascii_uppercase();
    match command[0].as_slice() {
        b"MSETEX" => return split_msetex(&command).collect(),
        b"HSETEX" => return split_hsetex(&command),
        b"XADD" | b"XTRIM" => command.retain(|word| !word.eq_ignore_ascii_case(b"KEEPREF")),
        b"DELEX" => command = vec![b"DEL".to_vec(), command[1].clone()],
        b"VADD" => command.retain(|word| !word.eq_ignore_ascii_case(b"CAS")),
        _ => {}
    }
    vec![command]
}

/// `MSETEX numkeys key value [key value ...] [options]` as one command per key.
fn split_msetex(command: &Request) -> impl Iterator<Item = Request> {
    let count: usize = std::str::from_utf8(&command[1]).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
    let (pairs, options) = command[2..].split_at((2 * count).min(command.len() - 2));
    pairs.chunks(2).map(|pair| [&[b"SET".to_vec()], pair, options].concat())
}

/// `HSETEX key [options] FIELDS count field value [field value ...]` as HSET, and HPEXPIREAT if it has a time.
fn split_hsetex(command: &Request) -> Vec<Request> {
    let place_of = |keyword: &[u8]| (2..command.len()).find(|at| command[*at].eq_ignore_ascii_case(keyword));
    let Some(fields_at) = place_of(b"FIELDS") else { return vec![command.clone()] };
    let key = command[1].clone();
    let count: usize = String::from_utf8_lossy(&command[fields_at + 1]).parse().unwrap_or(0);
    let pairs = command[fields_at + 2..].iter().take(2 * count).cloned();
    let set = [b"HSET".to_vec(), key.clone()].into_iter().chain(pairs).collect();
    let expire = place_of(b"PXAT").map(|at| vec![b"HPEXPIREAT".to_vec(), key, command[at + 1].clone()]);
    [set].into_iter().chain(expire).collect()
}

/// Whether an `XGROUP SETID key group id ENTRIESREAD n` follows the XCLAIM of the same entry in `last`.
fn is_implied_by_xclaim(last: Option<&Request>, command: &Request) -> bool {
    let Some(last) = last.filter(|last| last.len() == 15 && last[1] == b"XCLAIM") else { return false };
    command.len() == 7 && command[1] == b"SETID" && last[2..4] == command[2..4] && last[14] == command[4]
}

/// Removes conditions that the primary has already checked; some servers replicate them anyway. UNLINK and DEL have
/// the same effect.
fn without_conditions(mut command: Request) -> Request {
    if command[0] == b"UNLINK" {
        command[0] = b"DEL".to_vec();
    }
    if command[0] == b"JSON.SET" {
        command.truncate(4);
    }
    if command[0] == b"LMOVE" {
        command[3..].iter_mut().for_each(|word| word.make_ascii_uppercase());
    }
    if command[0] == b"HDEL" {
        command.truncate(2);
    }
    if command[0] == b"HPEXPIREAT" || command[0] == b"HPERSIST" {
        // The primary knows which fields existed, and may replicate only those.
        command.truncate(3);
    }
    if command[0] == b"PEXPIREAT" || command[0] == b"SET" {
        let mut options = command.split_off(3.min(command.len()));
        options.iter_mut().for_each(|word| word.make_ascii_uppercase());
        while let Some(at) = options.iter().position(|word| word.starts_with(b"IF")) {
            options.drain(at..options.len().min(at + 2));
        }
        if let Some(at) = options.iter().rposition(|word| word.ends_with(b"XAT"))
            && let Some(time) = options.get(at + 1)
        {
            let zeros: &[u8] = if options[at] == b"EXAT" { b"000" } else { b"" };
            options = vec![b"PXAT".to_vec(), [time, zeros].concat()];
        }
        options.retain(|word| ![&b"NX"[..], b"XX", b"GT", b"LT", b"GET"].contains(&&word[..]));
        options.dedup();
        command.append(&mut options);
    }
    command
}

/// Equal except for timestamps from each server's clock.
fn same_effect(theirs: &Request, ours: &Request) -> bool {
    let number =
        |word: &Vec<u8>| std::str::from_utf8(word).ok()?.parse::<i64>().ok().filter(|time| *time > 1 << 40);
    theirs.len() == ours.len()
        && theirs.iter().zip(ours).all(|(one, other)| {
            one == other
                || number(one).zip(number(other)).is_some_and(|(one, other)| one.abs_diff(other) < 1_000)
        })
}
