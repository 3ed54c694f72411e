//! What a node says about its site in INFO.

use squall_sim::checkers::{DatasetSample, info_fields};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SiteState {
    /// `site_writes_id`, which is equal at all nodes that have the same writes, and all zeros without a dataset.
    pub writes: String,
    pub versions: u64,
    pub log_bytes: u64,
    pub version_bytes: u64,
    pub conflicts: u64,
    /// How often the node's dataset was replaced by that of another site.
    pub copies: u64,
    /// The largest lag among the node's links to other sites.
    pub lag_ms: u64,
    /// Whether the node has evicted keys, and so may lack some that other sites have.
    pub has_evicted: bool,
    /// The reason why the node does not exchange writes with all other sites, if there is one.
    pub trouble: Option<String>,
}

impl SiteState {
    /// `None` for a server that belongs to no site.
    pub(crate) fn parse(text: &str) -> Option<Box<SiteState>> {
        let mut state = SiteState::default();
        for (name, value) in info_fields(text) {
            let number = || value.parse().unwrap_or(0);
            match name {
                "site_writes_id" => value.clone_into(&mut state.writes),
                "site_versions" => state.versions = number(),
                "site_log_bytes" => state.log_bytes = number(),
                "site_version_bytes" => state.version_bytes = number(),
                "site_conflicts" => state.conflicts = number(),
                "site_copies" => state.copies = number(),
                "site_has_evicted" => state.has_evicted = number() > 0,
                "site_state" if !matches!(value, "serving" | "replica") => {
                    state.trouble = Some(format!("{name}:{value}"))
                }
                _ if name.starts_with("site_peer") => {
                    let lag = value.split(',').find_map(|part| part.strip_prefix("lag_ms=")?.parse().ok());
                    state.lag_ms = state.lag_ms.max(lag.unwrap_or(0));
                    if !value.contains("state=connected") {
                        state.trouble = Some(format!("{name}:{value}"));
                    }
                }
                _ => {}
            }
        }
        if !state.has_dataset() {
            state.trouble.get_or_insert_with(|| "that it has no dataset".to_owned());
        }
        (!state.writes.is_empty()).then(|| Box::new(state))
    }

    fn has_dataset(&self) -> bool {
        self.writes.contains(|digit| digit != '0')
    }

    /// Labels a sample with the id of the node's writes instead of its replication id and offset, so that its
    /// digest is compared with those of other sites. The sample of a node that has evicted keys keeps its label,
    /// and is compared only within its site.
    pub(crate) fn by_writes(&self, sample: &DatasetSample) -> Option<DatasetSample> {
        if self.has_evicted {
            return Some(sample.clone()).filter(|sample| sample.offset > 0);
        }
        self.has_dataset().then(|| DatasetSample {
            replid: format!("sites-{}", self.writes),
            offset: 0,
            ..sample.clone()
        })
    }
}
