//! Loads the keys of several requests into the CPU cache before the first is executed, so that their cache
//! misses overlap. The requests are those of a pipeline, or of clients that an I/O thread hands over
//! together. Prefetching affects only the speed.

use std::hint::black_box;

use squall_commands::{ClientId, Engine};
use squall_resp::{Limits, Parsed, RequestParser};
use squall_store::db::PREFETCHED_KEYS_MAX;

/// How many batches of a client go without prefetching after a prefetch that found nothing to do.
const BATCHES_SPARED: u8 = 15;

#[derive(Default)]
pub(crate) struct Prefetcher {
    parser: RequestParser,
}

impl Prefetcher {
    /// Prefetches for the requests at the start of `input`, and returns how many bytes it has covered.
    /// `usize::MAX` means that the rest of the input needs no prefetch. `spared` counts the client's batches
    /// that are still to be skipped.
    ///
    /// No command is looked up. The guess is that the first argument is a key, and that a member of it follows.
    pub fn prefetch(
        &mut self,
        engine: &Engine,
        db: usize,
        input: &[u8],
        limits: &Limits,
        spared: &mut u8,
    ) -> usize {
        if let Some(left) = spared.checked_sub(1) {
            *spared = left;
            return usize::MAX;
        }
        let Some(mut warming) = engine.data.keyspace.db(db).prefetch() else { return usize::MAX };
        // A site also needs the versions of the keys that are written. A request with a second argument is
        // taken for a write, because most writes have one.
        let mut written = [None; PREFETCHED_KEYS_MAX];
        let mut seen = 0;
        let mut places = written.iter_mut();
        while !warming.is_full()
            && let Ok(Parsed::Command { consumed }) = self.parser.parse(&input[seen..], limits)
        {
            let request = &input[seen..];
            if let Some(key) = self.parser.arg_in(request, 1) {
                let member = self.likely_member(request);
                warming.add(key, member);
                if let Some(place) = places.next() {
                    *place = member.map(|_| key);
                }
            }
            seen += consumed;
        }
        self.parser.reset();
        if let Some([range]) = engine.site.as_ref().map(|site| &site.ranges[..])
            && let Some(state) = range.state()
        {
            state.versions.prefetch(db, written);
        }
        if !warming.load() {
            *spared = BATCHES_SPARED;
        }
        seen
    }

    /// Prefetches for clients that have sent one request each. Pipelines are left to
    /// [`Prefetcher::prefetch`].
    pub fn prefetch_for_clients<'i>(
        &mut self,
        engine: &Engine,
        inputs: impl Iterator<Item = (ClientId, &'i [u8])> + Clone,
    ) {
        let limits = Limits::default();
        let db_of = |client| engine.clients.get(client).map(|client| client.session.db);
        // The sum only serves to touch all sessions in one tight loop, so that their cache misses overlap
        // too.
        black_box(inputs.clone().filter_map(|(client, _)| db_of(client)).sum::<usize>());
        let mut requests = inputs.filter_map(|(client, input)| Some((db_of(client)?, input))).peekable();
        while let Some((db, _)) = requests.peek().copied() {
            let Some(mut warming) = engine.data.keyspace.db(db).prefetch() else { return };
            while !warming.is_full()
                && let Some((_, input)) = requests.next_if(|(other, _)| *other == db)
            {
                if let Ok(Parsed::Command { consumed }) = self.parser.parse(input, &limits)
                    && consumed == input.len()
                    && let Some(key) = self.parser.arg_in(input, 1)
                {
                    warming.add(key, self.likely_member(input));
                }
                self.parser.reset();
            }
            warming.load();
        }
    }

    /// The argument of the parsed request that probably names a member of its key. That is the one after the key,
    /// except in ZADD and ZINCRBY, which have a score in between.
    #[inline]
    fn likely_member<'i>(&self, request: &'i [u8]) -> Option<&'i [u8]> {
        let arg = |index| self.parser.arg_in(request, index);
        let after_score = arg(3).filter(|_| matches!(arg(0), Some([b'Z' | b'z', ..])));
        after_score.or_else(|| arg(2))
    }
}
