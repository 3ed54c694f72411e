//! Why a definition, a query or an option is refused, in the words of RediSearch.

use std::fmt;

use squall_store::budget::OverBudget;

/// The text that the client gets. Names in it are its own, which need not be UTF-8.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SearchError(pub Vec<u8>);

pub type Result<T> = std::result::Result<T, SearchError>;

impl SearchError {
    pub fn timeout() -> SearchError {
        SearchError::new("Timeout limit was reached")
    }

    pub fn new(text: impl Into<String>) -> SearchError {
        SearchError(text.into().into_bytes())
    }

    /// A text with a word of the client in its middle.
    pub fn about(before: &str, word: &[u8], after: &str) -> SearchError {
        SearchError([before.as_bytes(), word, after.as_bytes()].concat())
    }
}

impl fmt::Display for SearchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl From<OverBudget> for SearchError {
    fn from(part: OverBudget) -> SearchError {
        SearchError::new(part.to_string())
    }
}
