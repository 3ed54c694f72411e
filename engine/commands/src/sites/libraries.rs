//! Libraries of functions between sites. Each merges like a string, as a definition of the dataset.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_site_data::{Site, SiteData};

use crate::state::scripts::library::Libraries;

impl Libraries {
    /// Sends the libraries that this site had before sites shared them.
    pub fn share(&mut self, mut own: SiteData<'_>) {
        if own.site.is_upgraded() && own.site.may_write_everywhere() {
            for (name, code) in self.codes_by_name() {
                if !own.site.shared_libraries().any(|(shared, _)| shared == name) {
                    own.send_library(&name, Some(&code));
                }
            }
            self.follow(own.site);
        }
    }

    /// Sends what a command has made of these libraries.
    pub(super) fn send_changes(
        &mut self,
        mut own: SiteData<'_>,
        before: &BTreeMap<Vec<u8>, Bytes>,
        is_flush: bool,
    ) {
        let after = self.codes_by_name();
        let hidden = own.site.shared_libraries().map(|(name, _)| name.to_vec());
        let hidden: Vec<Vec<u8>> = hidden.filter(|name| is_flush && !before.contains_key(name)).collect();
        for name in before.keys().chain(&hidden).filter(|name| !after.contains_key(*name)) {
            own.send_library(name, None);
        }
        for (name, code) in after.iter().filter(|(name, code)| before.get(*name) != Some(code)) {
            own.send_library(name, Some(code));
        }
        self.follow(own.site);
    }

    /// Puts the shared libraries in force. Of two that have a function in common, the first by name counts.
    pub(super) fn follow(&mut self, site: &mut Site) {
        let changed = std::mem::take(&mut site.changed_libraries);
        if changed.is_empty() {
            return;
        }
        let shared = site.shared_libraries();
        let wanted: BTreeMap<_, _> =
            shared.map(|(name, code)| (name.to_vec(), Bytes::copy_from_slice(code))).collect();
        for name in changed.iter().filter(|name| !wanted.contains_key(*name)) {
            self.remove(name);
        }
        let in_force = self.codes_by_name();
        if wanted.iter().any(|(name, code)| in_force.get(name) != Some(code)) {
            wanted.keys().for_each(|name| _ = self.remove(name));
            wanted.values().for_each(|code| _ = self.add(code, true));
        }
    }
}
