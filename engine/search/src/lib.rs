//! Indexes over hashes and JSON documents, and the queries that they answer.
//!
//! - `schema/`: what an index is about; `text/`: words, their stems, and patterns of words;
//! - `index/`: what finds documents; `postings/`: lists of documents; `vectors/`: the nearest ones; `geo.rs`: places;
//! - `query/`: queries as trees; `execute/`: the documents that fit, and the best of them;
//! - `aggregate/`: rows made of documents, grouped and computed;
//! - `highlight.rs` and `spelling.rs`: why a document was found, and what was meant;
//! - `view.rs`, `meter.rs`, `shared.rs`: how a long query sees one moment, and pauses for other clients;
//! - `indexes/`: all indexes of a server, and how they follow its keys; `value.rs`, `fields.rs`: values, and how they are read.
//!
//! The crate knows no commands and reads no clock. The same calls give the same results on every machine.
#![forbid(unsafe_code)]
#![allow(clippy::len_without_is_empty, reason = "an index without documents is no special case")]

pub mod aggregate;
mod arguments;
mod error;
pub mod execute;
mod fields;
mod first_items;
mod geo;
mod highlight;
pub mod index;
mod indexes;
mod meter;
mod postings;
pub mod query;
pub mod schema;
pub mod shapes;
mod shared;
mod spelling;
mod synonyms;
pub mod text;
mod value;
mod vectors;
mod view;
mod word_sets;

pub use arguments::{SearchArgs, bad, parse_float};
pub use error::{Result, SearchError};
pub use fields::{Fields, JsonForm, Property, Snapshot};
pub use highlight::{Marks, SoughtWords, Summary};
pub use index::Index;
pub use indexes::{Defined, HeldIndex, Indexes};
pub use meter::{Meter, SLICE_STEPS, STEPS_PER_MS};
pub use spelling::{NearWords, add_near_words};
pub use value::{JsonMatches, Value, format_number};
pub use vectors::Neighbour;
pub use view::{IndexView, KeyFilter};
