//! The check that a restored backup of a cluster has only whole transactions.
//!
//! The digests cannot show that. While a part is stored and has not run, the primaries together really hold half a
//! transaction.

use std::collections::BTreeMap;

use squall_sim::checkers::torn_transactions;
use squall_sim::{AnyClient, ListAccess, database_of};

use super::Checker;
use crate::nodes::final_state::{is_ledger_torn, ledgers, read_list};
use crate::nodes::node_client::READ_TIMEOUT;

impl Checker<'_> {
    /// Reads the lists and the ledgers from the spare server, into which `backup` has just been restored. Shards without
    /// groups are not judged, because their failovers may tear a transaction before any backup does.
    pub(super) async fn check_whole_transactions(&mut self, backup: &str) {
        if self.backups.scenario.cluster.is_some_and(|spec| spec.groups) {
            match self.find_torn_transaction().await {
                Ok(None) => {}
                Ok(Some(what)) => {
                    self.violation(format!("a backup has half a transaction: {what} in {backup}"))
                }
                Err(why) => self.violation(format!("a restored backup cannot be read: {why}")),
            }
        }
    }

    async fn find_torn_transaction(&self) -> Result<Option<String>, String> {
        let spare = [self.backups.world.machine_name(self.backups.spare)];
        let client_for = |key: &str| AnyClient::new(self.host, &spare, READ_TIMEOUT, false, database_of(key));
        let mut clients = BTreeMap::new();
        for accounts in ledgers(&self.backups.scenario) {
            if is_ledger_torn(&mut client_for(&accounts[0]), &accounts).await? {
                return Ok(Some(format!("the ledger of {}", accounts[0])));
            }
        }
        let mut lists = BTreeMap::new();
        for list in self.transactions.values().flatten().map(ListAccess::list) {
            if !lists.contains_key(list) {
                let client = clients.entry(database_of(list)).or_insert_with(|| client_for(list));
                lists.insert(list.to_owned(), read_list(client, list).await?);
            }
        }
        Ok(torn_transactions(self.transactions, &lists).first().map(|id| format!("#{}", id.0)))
    }
}
