//! Lists the backups of a target, each with its damage and with the reason why a restore passes it over.

use crate::error::Result;
use crate::order::{Order, PassedOver};
use crate::repository::Repository;
use crate::summary::Summary;
use crate::survey::{Depth, survey_with};

/// One backup, as a list shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    pub name: String,
    /// An error says what is missing or damaged.
    pub content: Result<Summary>,
    /// Why a restore of the newest state prefers another backup, unless this one is simply older.
    pub passed_over: Option<PassedOver>,
    pub is_newest: bool,
}

/// All backups of a target, in order.
pub async fn list(repository: &Repository<'_>) -> Result<Vec<Listed>> {
    let (catalog, mut lacking) = survey_with(repository, Depth::Probed).await?;
    let order = Order::of(catalog.summaries());
    let listed = catalog.entries.iter().map(|(name, summary)| Listed {
        name: name.text.clone(),
        content: lacking.remove(name).map_or_else(|| summary.clone(), Err),
        passed_over: order.passed_over.get(name).cloned(),
        is_newest: order.newest().is_some_and(|(newest, _)| newest == name),
    });
    Ok(listed.collect())
}
