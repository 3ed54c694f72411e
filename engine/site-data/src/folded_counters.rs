//! Concurrent counters are added to whichever value wins. A rewrite folds them into one value, so they have to be carried
//! over when a late value or another rewrite takes its place.

use squall_site::{Change, Content, Element, Merging, Step, Value};

use crate::late_writes::{LateWrite, Source};
use crate::origins::{Part, Place};
use crate::rewrites::{Rewrite, RewrittenKey};

/// Some of the counters in a value.
pub(crate) struct Folded {
    /// Each has its amount, unless that is unknown.
    pub counters: Vec<Part>,
}

impl Folded {
    /// Of the `parts` of a value with this `total`. `None` if no counter `is_wanted`.
    pub fn among(parts: &[Part], total: Option<i128>, is_wanted: impl Fn(&Part) -> bool) -> Option<Folded> {
        let rest = || parts.iter().filter_map(|it| it.amount).try_fold(total?, i128::checked_sub);
        let wanted = parts.iter().filter(|it| it.is_counter && is_wanted(it));
        let counters = Vec::from_iter(wanted.map(|it| Part { amount: it.amount.or_else(rest), ..*it }));
        (!counters.is_empty()).then_some(Folded { counters })
    }

    pub fn sum(&self) -> Option<i128> {
        self.counters.iter().try_fold(0_i128, |sum, it| sum.checked_add(it.amount?))
    }
}

/// `amount` is in the units of [`Content::decimal`].
pub(crate) fn step_of(amount: i128) -> Step {
    if amount % Content::ONE == 0 {
        Step::Add((amount / Content::ONE) as i64)
    } else {
        Step::AddDecimal(amount)
    }
}

/// What a late write needs at an element whose rewrite is hidden.
pub(crate) enum Carry {
    /// On the late value.
    Step(Step),
    Lost,
}

impl RewrittenKey {
    /// The counters in a rewrite's `content` that the author of `late` had not seen.
    pub fn unseen_counters(
        &self,
        (rewrite, content): (&Rewrite, Option<&Content>),
        place: Place<'_>,
        late: &LateWrite,
    ) -> Option<Folded> {
        let parts = Vec::from_iter(self.parts_for(rewrite, place, late)?.into_iter().map(|it| it.0));
        Folded::among(&parts, content.and_then(Content::decimal), |it| !late.knew().has(it.version))
    }

    /// `hidden` is the newest value of the element that a rewrite has put.
    pub fn carry(
        &self,
        (element, hidden): (&Element, &Value),
        place: Place<'_>,
        late: &LateWrite,
    ) -> Option<Carry> {
        let (rewrite, main) = (self.rewrites.get(&hidden.version)?, element.main()?);
        let is_number = main.merging == Merging::Newest && main.content.as_ref()?.number().is_some();
        (is_number && late.source == Source::Client).then_some(())?;
        let puts = |it: &LateWrite| match it.effect().change {
            Change::Put { kind, element, .. } => (kind, element) == place,
            change => matches!(change, Change::Set { .. }),
        };
        if let Change::Step { on, .. } = late.effect().change {
            let is_folded =
                self.parts_for(rewrite, place, late)?.iter().any(|it| it.0.is_counter && it.0.version == on);
            return (is_folded && late.version().writer != main.version.writer).then_some(Carry::Lost);
        }
        (puts(late) && main.version == late.version()).then_some(())?;
        let folded = self.unseen_counters((rewrite, hidden.content.as_deref()), place, late)?;
        let mut rest_of_batch = self.queue.values().skip(1).take_while(|it| it.version() == late.version());
        (!rest_of_batch.any(puts)).then(|| folded.sum().map_or(Carry::Lost, |sum| Carry::Step(step_of(sum))))
    }
}
