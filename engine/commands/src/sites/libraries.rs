//! Libraries of functions between sites. Each merges like a string, as a definition of the dataset.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::Engine;

impl Engine {
    /// Sends the libraries that this site had before sites shared them.
    pub fn share_libraries(&mut self) {
        if self.site.as_ref().is_some_and(|site| site.is_upgraded() && site.may_write_everywhere()) {
            for (name, code) in self.scripts.libraries.codes_by_name() {
                if !self.own_site().site.shared_libraries().any(|(shared, _)| shared == name) {
                    self.own_site().send_library(&name, Some(&code));
                }
            }
            self.follow_libraries();
        }
    }

    /// Sends what a command has made of these libraries.
    pub(super) fn send_libraries(&mut self, before: &BTreeMap<Vec<u8>, Bytes>, is_flush: bool) {
        let after = self.scripts.libraries.codes_by_name();
        let hidden = self.own_site().site.shared_libraries().map(|(name, _)| name.to_vec());
        let hidden: Vec<Vec<u8>> = hidden.filter(|name| is_flush && !before.contains_key(name)).collect();
        for name in before.keys().chain(&hidden).filter(|name| !after.contains_key(*name)) {
            self.own_site().send_library(name, None);
        }
        for (name, code) in after.iter().filter(|(name, code)| before.get(*name) != Some(code)) {
            self.own_site().send_library(name, Some(code));
        }
        self.follow_libraries();
    }

    /// Puts the shared libraries in force. Of two that have a function in common, the first by name counts.
    pub(super) fn follow_libraries(&mut self) {
        let changed = std::mem::take(&mut self.own_site().site.changed_libraries);
        if changed.is_empty() {
            return;
        }
        let shared = self.own_site().site.shared_libraries();
        let wanted: BTreeMap<_, _> =
            shared.map(|(name, code)| (name.to_vec(), Bytes::copy_from_slice(code))).collect();
        for name in changed.iter().filter(|name| !wanted.contains_key(*name)) {
            self.scripts.libraries.remove(name);
        }
        let in_force = self.scripts.libraries.codes_by_name();
        if wanted.iter().any(|(name, code)| in_force.get(name) != Some(code)) {
            wanted.keys().for_each(|name| _ = self.scripts.libraries.remove(name));
            wanted.values().for_each(|code| _ = self.scripts.libraries.add(code, true));
        }
    }
}
