//! Reads the memory that the keys of several requests will need, for all of them at once, before the first of them is
//! executed: the requests of a pipeline, or the first ones of clients that an I/O thread hands over together. It changes
//! nothing but the time.

use std::hint::black_box;

use squall_commands::{ClientId, Engine};
use squall_resp::{Limits, Parsed, RequestParser};
use squall_store::db::PREFETCHED_KEYS_MAX;

/// Batches of a client that are skipped after a prefetch that found nothing to do.
const BATCHES_SPARED: u8 = 15;

#[derive(Default)]
pub(crate) struct Prefetcher {
    parser: RequestParser,
}

impl Prefetcher {
    /// Prefetches for the requests at the start of `input`, at least one, and returns how far it has read. `spared`
    /// counts the client's batches that are still to be skipped. It expects a key as the first argument, and a member
    /// of the collection there as the second.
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
        // Most writes have a second argument.
        let (mut seen, mut written) = (0, [None; PREFETCHED_KEYS_MAX]);
        let mut places = written.iter_mut();
        while !warming.is_full()
            && let Ok(Parsed::Command { consumed }) = self.parser.parse(&input[seen..], limits)
        {
            let arg = |index| self.parser.arg_in(&input[seen..], index);
            if let Some(key) = arg(1) {
                let member = arg(2);
                warming.add(key, member);
                places.next().into_iter().for_each(|place| *place = member.map(|_| key));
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

    /// Prefetches for clients that have sent one request each. A pipeline has its own turn in [`Prefetcher::prefetch`].
    pub fn prefetch_for_clients<'i>(
        &mut self,
        engine: &Engine,
        inputs: impl Iterator<Item = (ClientId, &'i [u8])> + Clone,
    ) {
        let limits = Limits::default();
        let db_of = |client| engine.clients.get(client).map(|client| client.session.db);
        // Loads all clients at once.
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
                    warming.add(key, self.parser.arg_in(input, 2));
                }
                self.parser.reset();
            }
            warming.load();
        }
    }
}
