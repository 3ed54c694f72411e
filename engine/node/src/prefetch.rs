//! Loads the keys of several requests into the CPU cache before the first is executed, so that their cache
//! misses overlap. The requests are those of a pipeline, or of clients that an I/O thread hands over
//! together. Prefetching affects only the speed.

use std::hint::black_box;

use squall_commands::{ClientId, Engine};
use squall_store::db::PREFETCHED_KEYS_MAX;

/// How many batches of a client go without prefetching after a prefetch that found nothing to do.
const BATCHES_SPARED: u8 = 15;

/// A count or a length with more digits than this ends the prefetch.
const DIGITS_MAX: usize = 9;

/// Prefetches for the requests at the start of `input`, and returns how many bytes it has covered.
/// `usize::MAX` means that the rest of the input needs no prefetch. `spared` counts the client's batches
/// that are still to be skipped.
#[inline(never)]
pub(crate) fn for_pipeline(engine: &Engine, db: usize, input: &[u8], spared: &mut u8) -> usize {
    if let Some(left) = spared.checked_sub(1) {
        *spared = left;
        return usize::MAX;
    }
    let Some(mut warming) = engine.data.keyspace.db(db).prefetch() else { return usize::MAX };
    // A site also needs the versions of the keys that are written. A request with a second argument is
    // taken for a write, because most writes have one.
    let mut written = [None; PREFETCHED_KEYS_MAX];
    let mut rest = input;
    let mut places = written.iter_mut();
    while !warming.is_full()
        && let Some(Guess { key, member }) = skim_request(&mut rest)
    {
        if let Some(key) = key {
            warming.add(key, member);
            if let Some(place) = places.next() {
                *place = member.map(|_| key);
            }
        }
    }
    if let Some([range]) = engine.site.as_ref().map(|site| &site.ranges[..])
        && let Some(state) = range.state()
    {
        state.versions.prefetch(db, written);
    }
    if !warming.load() {
        *spared = BATCHES_SPARED;
    }
    input.len() - rest.len()
}

/// Prefetches for clients that have sent one request each. Pipelines are left to [`for_pipeline`].
pub(crate) fn for_clients<'i>(engine: &Engine, inputs: impl Iterator<Item = (ClientId, &'i [u8])> + Clone) {
    let db_of = |client| engine.clients.get(client).map(|client| client.session.db);
    // The sum only serves to touch all sessions in one tight loop, so that their cache misses overlap
    // too.
    black_box(inputs.clone().filter_map(|(client, _)| db_of(client)).sum::<usize>());
    let mut requests = inputs.filter_map(|(client, input)| Some((db_of(client)?, input))).peekable();
    while let Some((db, _)) = requests.peek().copied() {
        let Some(mut warming) = engine.data.keyspace.db(db).prefetch() else { return };
        while !warming.is_full()
            && let Some((_, mut input)) = requests.next_if(|(other, _)| *other == db)
        {
            if let Some(Guess { key: Some(key), member }) = skim_request(&mut input)
                && input.is_empty()
            {
                warming.add(key, member);
            }
        }
        warming.load();
    }
}

/// What a request probably looks up.
struct Guess<'i> {
    /// The first argument.
    key: Option<&'i [u8]>,
    /// The argument after the key, except in ZADD and ZINCRBY, which have a score in between.
    member: Option<&'i [u8]>,
}

/// Advances `input` past its first request. Returns `None`, and leaves `input` alone, unless it begins with a
/// complete array.
///
/// The request is parsed when it is executed, and parsing it twice would cost several percent of a short command.
/// This function only follows the lengths. It need not validate them, because a wrong guess is harmless.
#[inline(always)]
fn skim_request<'i>(input: &mut &'i [u8]) -> Option<Guess<'i>> {
    if input.first() != Some(&b'*') {
        return None;
    }
    let (count, mut rest) = split_header(input)?;
    let mut guess = Guess { key: None, member: None };
    let mut has_score = false;
    for index in 0..count {
        let (len, body) = split_header(rest)?;
        let (argument, line_end) = body.split_at_checked(len)?;
        rest = line_end.get(2..)?;
        match index {
            0 => has_score = matches!(argument, [b'Z' | b'z', ..]),
            1 => guess.key = Some(argument),
            2 => guess.member = Some(argument),
            3 if has_score => guess.member = Some(argument),
            _ => {}
        }
    }
    *input = rest;
    Some(guess)
}

/// The number in a line such as `*3` or `$16`, and the bytes after that line.
#[inline(always)]
fn split_header(input: &[u8]) -> Option<(usize, &[u8])> {
    let value = |digit: &u8| usize::from(digit & 0x0f);
    match input {
        [_, ones, b'\r', _, rest @ ..] => Some((value(ones), rest)),
        [_, tens, ones, b'\r', _, rest @ ..] => Some((10 * value(tens) + value(ones), rest)),
        [_, line @ ..] => {
            let end = line.iter().take(DIGITS_MAX + 1).position(|byte| *byte == b'\r')?;
            let number = line[..end].iter().fold(0, |number, digit| 10 * number + value(digit));
            Some((number, line.get(end + 2..)?))
        }
        [] => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_skimmed_only_when_it_is_complete() {
        let long = "\r\n".repeat(600);
        let cases = [
            (vec!["PING"], None, None),
            (vec!["INCR", "counter:0001"], Some("counter:0001"), None),
            (vec!["HSET", "", "field", long.as_str()], Some(""), Some("field")),
            (vec!["zadd", "key", "1", "member", "2", "other"], Some("key"), Some("member")),
            (vec!["ZSCORE", "key", "member"], Some("key"), Some("member")),
        ];
        for (words, key, member) in cases {
            let bulks: Vec<_> = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            let request = format!("*{}\r\n{}", words.len(), bulks.concat());
            let pipeline = request.repeat(2);
            let mut input = pipeline.as_bytes();
            let guess = skim_request(&mut input).expect("the request is complete");
            assert_eq!(guess.key, key.map(str::as_bytes));
            assert_eq!(guess.member, member.map(str::as_bytes));
            assert_eq!(input, request.as_bytes());
            for len in 0..input.len() {
                let mut part = &input[..len];
                assert!(skim_request(&mut part).is_none());
                assert_eq!(part.len(), len);
            }
        }
    }

    #[test]
    fn inline_commands_and_absurd_lengths_end_the_skimming() {
        for input in ["GET key\r\n", "*-1\r\n", "*999999999\r\n", "*1\r\n$99999999999999999999999\r\n"] {
            assert!(skim_request(&mut input.as_bytes()).is_none(), "{input:?}");
        }
    }
}
