//! The vector graphs of an index, on their way into a snapshot and back.

use std::sync::Arc;

use bytes::Bytes;
use squall_store::rdb::GraphSource;

use super::{FieldValues, Index};
use crate::schema::Algorithm;
use crate::vectors::{Restored, graph_id};

impl Index {
    pub(crate) fn graph_sources(&self) -> impl Iterator<Item = Arc<dyn GraphSource>> {
        self.definition.fields.iter().zip(&self.fields).filter_map(|(field, index)| {
            let FieldValues::Vector(vectors) = &index.values else { return None };
            vectors.graph_source(graph_id(&self.definition.name, &field.name, &vectors.options))
        })
    }

    /// Lets the fields of an empty index begin with saved graphs. `take` gives the parts of the one with an id.
    pub(crate) fn restore_graphs(
        &mut self,
        mut take: impl FnMut(u64) -> Option<Vec<Bytes>>,
        dataset_bytes: usize,
    ) {
        for (field, index) in self.definition.fields.iter().zip(&mut self.fields) {
            if let FieldValues::Vector(vectors) = &mut index.values
                && vectors.options.algorithm != Algorithm::Flat
                && let Some(parts) = take(graph_id(&self.definition.name, &field.name, &vectors.options))
            {
                vectors.begin_restoration(parts, dataset_bytes);
            }
        }
    }

    /// Works on a saved graph, and returns the number of its field. `None` if none has work before more documents are read.
    pub(crate) fn restoration_step(&mut self, has_walked: bool) -> Option<(usize, Restored)> {
        self.fields.iter_mut().enumerate().find_map(|(field, index)| {
            let FieldValues::Vector(vectors) = &mut index.values else { return None };
            vectors.has_restoration_work(has_walked).then(|| (field, vectors.restoration_step()))
        })
    }
}
