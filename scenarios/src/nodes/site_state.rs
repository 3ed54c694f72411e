//! What a node says about its site in INFO.

use squall_sim::checkers::{DatasetSample, info_fields};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SiteState {
    /// Equal at all nodes that have the same writes.
    pub writes: String,
    pub versions: u64,
    pub log_bytes: u64,
    pub version_bytes: u64,
    pub conflicts: u64,
    /// Datasets of other sites that have replaced one that it had.
    pub copies: u64,
    /// Of the site that is furthest behind.
    pub lag_ms: u64,
    /// It may lack keys that other sites have.
    pub has_evicted: bool,
    /// Why it does not exchange writes with all others.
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

    /// The same digest under the name of its writes, so that it is compared with those of other sites. That of a
    /// cache keeps its name, and is compared within its site.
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
