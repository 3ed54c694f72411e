//! Attempts to reach a peer that has several addresses.

const DOUBLINGS_MAX: u32 = 6;

#[derive(Default)]
pub(crate) struct Retries {
    attempts: usize,
    /// How many attempts have timed out since the peer's last answer.
    pub timeouts: usize,
}

impl Retries {
    /// Returns the next address in turn, and the factor for this attempt's timeouts. With each round over the
    /// addresses that has timed out, the factor goes 1, 1, 1, 2, 1, 1, 1, 4 and so on. A slow link gets
    /// through with one of the long attempts. Most attempts are short, so that the end of a partition is
    /// noticed soon.
    pub fn next<'a, A>(&mut self, addresses: &'a [A]) -> (&'a A, u32) {
        let address = &addresses[self.attempts % addresses.len()];
        let rounds = self.timeouts / addresses.len();
        self.attempts += 1;
        (address, 1 << (rounds + 1).trailing_zeros().saturating_sub(1).min(DOUBLINGS_MAX))
    }
}
