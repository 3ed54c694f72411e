//! The effects of commands on streams, which are found by comparing a stream before and after the command.
//!
//! Sites share the entries and the names of consumer groups. How far a group has read, and what is pending in
//! it, is each site's own. Such changes travel as commands that only the servers of the author's site run.

use bytes::{Bytes, BytesMut};
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::table::Part;
use squall_resp::{Args, encode_command};
use squall_site::{Change, Content, Key, Kind, Merging};
use squall_store::Stream;
use squall_store::stream::{Group, StreamId};

use crate::author::Author;
use crate::elements::{ENTRY, GROUP, of_entry};

pub(crate) fn entry_name(id: StreamId) -> Vec<u8> {
    [&[ENTRY], &id.to_be_bytes()[..]].concat()
}

fn group_name(name: &[u8]) -> Vec<u8> {
    [&[GROUP], name].concat()
}

/// The groups of `stream` that may differ from those of `other`. Most commands change none.
fn groups_unless_shared<'a>(
    stream: &'a Stream,
    other: &Stream,
) -> impl Iterator<Item = (&'a Bytes, &'a Group)> + use<'a> {
    stream.groups().take(if stream.shares_groups_with(other) { 0 } else { usize::MAX })
}

impl Author<'_> {
    /// Writes the effects that turn `old`, the stream before the command, into `new`.
    pub(crate) fn stream_changed(
        &mut self,
        key: Key<'_>,
        old: &Stream,
        new: &Stream,
        part: Part,
        args: Args<'_>,
    ) {
        let added = self.stream_grew(key, old, new, part == Part::LastId);
        let is_gone = |id: &StreamId| new.find(*id).is_none() && old.find(*id).is_some();
        // XDEL and the like name their entries. Any other command can only trim the oldest ones, and the
        // lengths tell how many, so the search ends early.
        let concerned: Vec<StreamId> = match part {
            Part::Entries => args.skip(2).iter().filter_map(|word| ids::parse(word, 0).ok()).collect(),
            _ => {
                let oldest_first = old.range(StreamId::MIN, StreamId::MAX).map(|entry| entry.id);
                oldest_first.filter(is_gone).take((old.len() + added - new.len()) as usize).collect()
            }
        };
        for id in concerned {
            if is_gone(&id) {
                self.note(key, Change::Remove { kind: Kind::Stream, element: &entry_name(id) });
            }
            // The command may also have acknowledged the entry, which only this site's replicas have to
            // repeat.
            for (name, _) in groups_unless_shared(old, new).filter(|(_, group)| group.pending(id).is_some()) {
                if new.group(name).is_some_and(|group| group.pending(id).is_none()) {
                    self.within_site(key, &[b"XACK", key.name, name, id.to_string().as_bytes()]);
                }
            }
        }
        for (name, _) in groups_unless_shared(old, new).filter(|(name, _)| new.group(name).is_none()) {
            self.note(key, Change::Remove { kind: Kind::Stream, element: &group_name(name) });
        }
    }

    /// Writes the effects that create a whole stream. The pending entries of its groups go to this site's
    /// replicas as XCLAIM.
    pub(crate) fn stream_created(&mut self, key: Key<'_>, stream: &Stream) {
        self.stream_grew(key, &Stream::default(), stream, true);
        for (name, group) in stream.groups() {
            for (id, pending) in group.pending_from(StreamId::MIN) {
                let rest = format!(
                    "0 {id} TIME {} RETRYCOUNT {} FORCE JUSTID",
                    pending.delivered_ms, pending.deliveries
                );
                let mut words = vec![b"XCLAIM", key.name, name, group.owner_name(&pending)];
                words.extend(rest.split(' ').map(str::as_bytes));
                self.within_site(key, &words);
            }
        }
    }

    /// Puts the entries and groups that are new, and returns the number of those entries.
    ///
    /// The element that stands for the stream itself is put with them, so that it outlasts each concurrent
    /// delete that they outlast. With `is_written` it is put in any case.
    fn stream_grew(&mut self, key: Key<'_>, old: &Stream, new: &Stream, is_written: bool) -> u64 {
        let mut put =
            |name: &[u8], content: Content| self.put(key, Kind::Stream, name, &content, Merging::Newest);
        let entries = new.range_back(StreamId::MAX, StreamId::MIN).take_while(|entry| entry.id > old.last_id);
        let entries: Vec<_> = entries.collect();
        entries.iter().rev().for_each(|entry| put(&entry_name(entry.id), of_entry(entry)));
        for (name, group) in groups_unless_shared(new, old).filter(|(name, _)| old.group(name).is_none()) {
            put(&group_name(name), Content::of(group.last_id.to_be_bytes()));
        }
        if is_written || new.last_id != old.last_id || new.groups().len() > old.groups().len() {
            put(b"", Content::of(new.last_id.to_be_bytes()));
        }
        entries.len() as u64
    }

    /// Writes a command that only the servers of this site run.
    pub fn within_site(&mut self, key: Key<'_>, words: &[&[u8]]) {
        let mut command = BytesMut::new();
        encode_command(&mut command, words.iter().copied());
        self.note(key, Change::WithinSite(&command));
    }
}
