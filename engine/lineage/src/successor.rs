//! A server that sentinels have promoted calls its former primary until that has answered once. If that server has lost the
//! dataset, it follows the caller. Otherwise:
//!
//! 1. P returns with an empty disk, so the sentinels promote R.
//! 2. The sentinels lose their files before they have told P, and take it for the primary again.
//! 3. P serves an empty dataset or waits for R, which leads beside it for good.
//!
//! A former primary that still has the dataset is left to the sentinels. It may have taken writes since, and they may take the
//! promotion back. So the call has no name and no lineage, and means nothing to such a server.

use squall_base::Address;
use squall_replication::ReplId;

use crate::event::{Callee, Event};
use crate::order::{FollowReason, Order};
use crate::plain::Plain;
use crate::report::{Report, Standing};
use crate::situation::Situation;

impl Plain {
    /// Notes whom this replica replaces, if it has got its dataset from there.
    pub(crate) fn note_predecessor(&mut self) {
        let past = &mut self.decisions.past;
        if let Some((source, _)) = &past.source {
            past.predecessor = Some(source.clone());
        }
    }

    pub(crate) fn call_predecessor(&mut self, server: &Situation<'_>) {
        let Some(address) = self.decisions.past.predecessor.clone() else { return };
        if server.settings.keeps_dataset {
            let question = Report {
                lineage: None,
                name: None,
                brings: self.dataset(),
                ..self.question(server, address.clone())
            };
            self.events.push(Event::Ask { callee: Callee::Primary, address, question: Box::new(question) });
        }
    }

    /// Takes the answer to a question for `Callee::Primary`, which is `None` if that server gives no reports.
    pub fn primary_answered(&mut self, answer: Option<&Report>) {
        if answer.is_none_or(|answer| !answer.is_loading) {
            self.decisions.past.predecessor = None;
        }
    }

    /// Follows the sender of this question if it leads with the dataset that this server has lost. Like a bringer's offer, that
    /// gives up the writes which this server has taken since.
    pub(crate) fn yield_to_successor(
        &mut self,
        server: &Situation<'_>,
        address: &Address,
        question: &Report,
    ) {
        // A bringer that an operator has promoted does not call for this purpose, but may ask because of its configuration.
        let has = |id: &ReplId| question.lineage.as_ref().is_some_and(|theirs| theirs.find(*id).is_some());
        let brings = question.brings.or(self.decisions.past.bringers.values().copied().find(has));
        let leads = question.standing == Standing::Leads || question.leads_by_record;
        if let Some(dataset) = brings
            && leads
            && let Some(own) = self.lineage(server.stream)
            && self.gives_way_to(server, &own, brings, question.lineage.as_ref())
        {
            self.events.warning(format!(
                "{address} leads with the dataset that this server has lost, so this server follows it"
            ));
            // Sentinels that are set up afresh adopt this server's primary only if this server has led that dataset.
            self.decisions.note_leading(dataset);
            self.order = Some(Order::Follow(address.clone(), FollowReason::Ordered));
        }
    }
}
