//! The time series with labels, by these.

use super::Db;
use crate::defrag::Defrag;
use crate::time_series::Labels;
use crate::zset::Tree;

/// The trees order by text alone.
const SCORE: f64 = 0.0;

/// Keys of time series, for each label and value.
#[derive(Default)]
pub(super) struct SeriesIndex {
    /// `name_len:u32 name value_len:u32 value key` for each label of each series.
    by_label: Tree,
    keys: Tree,
}

impl SeriesIndex {
    /// Replaces the labels of a key. `None`: it has or had no time series.
    #[cold]
    pub fn replace(&mut self, before: Option<&Labels>, after: Option<&Labels>, key: &[u8]) {
        for (name, value) in before.into_iter().flat_map(Labels::iter) {
            self.by_label.remove(SCORE, &text_of(name, value, key));
        }
        self.keys.remove(SCORE, key);
        let Some(labels) = after.filter(|labels| !labels.is_empty()) else { return };
        for (name, value) in labels.iter() {
            let text = text_of(name, value, key);
            // A series may have a label twice.
            if self.by_label.rank(SCORE, &text).is_none() {
                self.by_label.insert(SCORE, &text);
            }
        }
        self.keys.insert(SCORE, key);
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.by_label.heap_bytes() + self.keys.heap_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        self.by_label.defragment(defrag);
        self.keys.defragment(defrag);
    }
}

fn text_of(name: &[u8], value: &[u8], key: &[u8]) -> Vec<u8> {
    let len = |text: &[u8]| (text.len() as u32).to_be_bytes();
    [&len(name), name, &len(value), value, key].concat()
}

impl Db {
    /// The keys of all time series with labels, in order.
    pub fn labelled_series(&self) -> impl Iterator<Item = &[u8]> {
        self.stats.series.keys.iter().map(|(_, key)| key)
    }

    /// The keys of time series that have this label with this value, in order.
    pub fn series_with(&self, label: &[u8], value: &[u8]) -> impl ExactSizeIterator<Item = &[u8]> {
        let (texts, prefix) = (&self.stats.series.by_label, text_of(label, value, b""));
        let first = texts.partition_point(|_, text| text < &prefix[..]);
        let end = texts.partition_point(|_, text| text < &prefix[..] || text.starts_with(&prefix));
        texts.range(first..end, false).map(move |(_, text)| &text[prefix.len()..])
    }
}
