//! FT.SEARCH.

use squall_search::execute::{Found, Order, Request, Scorer};
use squall_search::query::Query;
use squall_search::{Index, Result, SearchError};

use super::options::{QueryOptions, SearchOptions, fail_if_partial};
use super::query::{Replier, Shard, ShardedQuery, ask};
use super::results::{Best, reply_found, shown_documents};
use super::{ARITY, no_such_index};
use crate::config::Config;
use crate::{CommandResult, Context};

pub(super) fn search(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    ask::<Search>(context, no_such_index(context.arg(1)))
}

pub(super) struct Search {
    pub query: Query,
    pub options: SearchOptions,
    order: Order,
}

impl Search {
    pub fn found(&self, shard: &Shard<'_>) -> Result<Found> {
        let (view, options) = (&shard.view, &self.options);
        // Only all shards together know which documents are the nearest.
        let count =
            self.query.nearest_count().filter(|_| !shard.is_only).unwrap_or(options.offset + options.count);
        let mut found = match &shard.other_thread {
            Some(thread)
                if view.can_sort_by_index(&self.order)
                    && options.common.request.scorer != Scorer::Hamming =>
            {
                let (query, request, order) =
                    (self.query.clone(), options.common.request.clone(), self.order.clone());
                thread.run(move |view| {
                    view.matches_in_time(&query, &request).map(|all| view.best(all, &order, count))
                })?
            }
            _ => view.best(view.matches_in_time(&self.query, &options.common.request)?, &self.order, count),
        };
        if shard.is_only {
            found.hits.drain(..options.offset.min(found.hits.len()));
        }
        Ok(found)
    }

    pub fn shown(&self, shard: &Shard<'_>, found: Found) -> Result<Best> {
        let (total, mut warnings, score_max) = (found.total, found.warnings, found.score_max);
        let hits = found.hits.len();
        let documents = shown_documents(&shard.view, &self.query, found, &self.options)?;
        warnings.has_timed_out |=
            documents.len() < hits || self.options.shown.explanations && shard.view.meter.has_timed_out();
        Ok(Best { total, documents, warnings, score_max, is_final: shard.is_only })
    }
}

impl ShardedQuery for Search {
    type ShardResult = Best;
    const NAME: &'static [u8] = b"SEARCH";

    fn read(index: &Index, args: &[&[u8]], config: &Config) -> Result<Search> {
        let options = SearchOptions::parse(index, args, config)?;
        if options.shown.marks_words()
            && index.definition.options.iter().any(|option| ["NOOFFSETS", "NOHL"].contains(option))
        {
            return Err(SearchError::new(
                "Cannot use highlight/summarize because NOOFSETS was specified at index level",
            ));
        }
        let query = options.query(index)?;
        let order = match &options.sort_by {
            None => Order::Score,
            Some((name, is_descending)) => match index.definition.field(name) {
                Some(field) => Order::Field(field, *is_descending),
                None if query.distance_names().contains(&name.as_slice()) => {
                    Order::Distance(name.clone(), *is_descending)
                }
                None => return Err(SearchError::about("Property `", name, "` not loaded nor in schema")),
            },
        };
        Ok(Search { query, options, order })
    }

    fn options(&self) -> Option<&QueryOptions> {
        Some(&self.options.common)
    }

    fn scored(&mut self) -> Option<(&Query, &mut Request)> {
        Some((&self.query, &mut self.options.common.request))
    }

    fn reads_field(&self, index: &Index, field: usize) -> bool {
        self.query.reads_field(index, field) || matches!(self.order, Order::Field(own, _) if own == field)
    }

    fn run_on_shard(&self, shard: &Shard<'_>) -> Result<Best> {
        self.shown(shard, self.found(shard)?)
    }

    fn reply(&self, parts: Vec<Best>, to: &mut Replier<'_, '_>) -> CommandResult {
        let mut all = Best::default();
        for part in parts {
            all.total = all.total.saturating_add(part.total);
            all.warnings.add(part.warnings);
            all.is_final = part.is_final;
            all.score_max = all.score_max.max(part.score_max);
            all.documents.extend(to.meter.each(2, part.documents));
        }
        fail_if_partial(all.warnings, to.config)?;
        if !all.is_final {
            if let Some(count) = self.query.nearest_count() {
                to.meter.sort(&mut all.documents, &|one, other| one.distance.total_cmp(&other.distance));
                all.documents.truncate(count);
                all.total = all.documents.len();
            }
            to.meter.sort(&mut all.documents, &|one, other| {
                self.order.compare((one.score, &one.sort_key), (other.score, &other.sort_key))
            });
            all.documents =
                to.meter.each(5, all.documents).skip(self.options.offset).take(self.options.count).collect();
        }
        if self.options.common.request.scorer == Scorer::Bm25StdNorm && all.score_max > 0.0 {
            all.documents.iter_mut().for_each(|document| document.score /= all.score_max);
        }
        reply_found(to, all, &self.options);
        Ok(())
    }
}
