//! What a primary remembers of the sites that it reaches only over a slow link.
//!
//! Timeouts grow only after many attempts have failed, so finding out that a link is slow takes up to a minute. Each full
//! sync ends all connections. If the next writer had to find it out again, a small log would overflow meanwhile, and make
//! another full sync necessary.

use std::collections::BTreeMap;

use squall_base::Address;

/// The longest round trip for which the usual timeouts leave a margin.
const USUAL_ROUND_TRIP_TICKS: u32 = 15;

#[derive(Clone, Default)]
pub(super) struct SlowLinks(BTreeMap<String, SlowLink>);

#[derive(Clone)]
struct SlowLink {
    timeout_factor: u32,
    /// The address that has answered, until it is dialled again. Each wrong one would cost two round trips.
    primary: Option<Address>,
}

impl SlowLinks {
    /// Notes the first answer over a new connection. A link that has become fast is forgotten.
    pub fn note_answer(&mut self, site: &str, from: &Address, round_trip_ticks: u32) {
        let timeout_factor = round_trip_ticks.div_ceil(USUAL_ROUND_TRIP_TICKS);
        if timeout_factor > 1 {
            self.0.insert(site.to_owned(), SlowLink { timeout_factor, primary: Some(from.clone()) });
        } else {
            self.0.remove(site);
        }
    }

    /// The factor by which the link to this site needs longer timeouts.
    pub fn timeout_factor(&self, site: &str) -> u32 {
        self.0.get(site).map_or(1, |link| link.timeout_factor)
    }

    /// The address at which a slow site has last answered. It is tried only once, since the site may have failed over.
    pub fn take_primary(&mut self, site: &str) -> Option<Address> {
        self.0.get_mut(site)?.primary.take()
    }
}
