//! Withholds the alarm of a race whose second client may be unable to come in production.
//!
//! Each client of a trial has a process to itself, and only Redis is shared between them. So the second client meets no
//! lock that the first holds elsewhere, and it knows every ID that the first knows.

use super::Trial;
use crate::data::Data;
use crate::finding::Rule;
use crate::plan::Kind;

const OUTER_LOCK: &str =
    "both clients take a lock outside of Redis, as in SQL, which may rule out their race";
const PRIVATE_ID: &str = "the key has a random ID that only one object knows, so no second client may use it";

impl Trial<'_> {
    /// Why the two clients of the point may never meet, if there is a reason.
    pub(super) fn exclusion(&self) -> Option<&'static str> {
        // An expiry needs no second client.
        if self.point.kind.rules() != [Rule::Race] || self.point.kind == Kind::Expiry {
            return None;
        }
        if self.has_outer_lock() {
            return Some(OUTER_LOCK);
        }
        self.has_private_key().then_some(PRIVATE_ID)
    }

    /// A lock helps only if it is taken before the read, and by both clients.
    fn has_outer_lock(&self) -> bool {
        let of_second_client = match &self.point.rival {
            Some(rival) => rival.write(),
            None => &self.base.requests[self.point.partner.unwrap_or(self.point.request)],
        };
        [self.neighbour(), self.request(), of_second_client].iter().all(|it| it.origin.has_outer_lock)
    }

    /// Whether all keys that the call reads before the hold are named after an ID which nobody else can have learnt.
    fn has_private_key(&self) -> bool {
        let read = self.neighbour();
        let Some(before) = self.base.operation_of(self.point.neighbour).and_then(|it| it.before.as_ref())
        else {
            return false;
        };
        read.origin.private_ids.iter().any(|id| {
            let mut keys = read.keys().peekable();
            keys.peek().is_some() && keys.all(|key| contains(&key.name, id)) && !is_stored(before, id)
        })
    }
}

/// Any client can learn an ID that Redis holds.
fn is_stored(data: &Data, id: &str) -> bool {
    data.iter().any(|(key, entry)| {
        let mut elements = entry.elements.iter();
        contains(&key.name, id) || elements.any(|(field, value)| contains(field, id) || contains(value, id))
    })
}

fn contains(text: &[u8], part: &str) -> bool {
    text.windows(part.len().max(1)).any(|window| window == part.as_bytes())
}
