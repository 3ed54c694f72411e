//! The rows that time the whole command table: their files in `bench/rows`, and how a server plays them.
//!
//! `bench/rows/README.md` describes the format of the files.

mod coverage;
mod format;
mod player;
mod replies;
mod template;

pub use coverage::{Catalogue, CommandNames};
pub use format::{Block, Case};
pub use player::{Player, Refusal};
pub use template::Template;
