//! Documents in a keyspace, with indexes that follow them.

use squall_clock::UnixMs;
use squall_search::execute::{Found, Limits, Order, Request, Scorer};
use squall_search::query::{Parameters, Query, ReadOptions};
use squall_search::text::Language;
use squall_search::{Index, IndexView, Indexes, Meter, Result, Snapshot};
use squall_store::document::Document;
use squall_store::{Collection as _, Hash, Keyspace, Partitioning, StoredDocument};

pub struct Store {
    pub keys: Keyspace,
    pub indexes: Indexes,
    pub now: UnixMs,
}

impl Store {
    pub fn new() -> Store {
        Store {
            keys: Keyspace::new(1, 1, Partitioning::ByHash),
            indexes: Indexes::default(),
            now: UnixMs(1000),
        }
    }

    /// Creates an index and lets it visit all keys.
    pub fn create(&mut self, command: &str) {
        let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        self.indexes.create(&words).expect("the definition is valid");
        self.walk();
    }

    pub fn walk(&mut self) {
        let snapshot = Snapshot { db: self.keys.db(0), now: self.now };
        while self.indexes.is_walking() {
            self.indexes.walk(&snapshot, 3);
        }
    }

    pub fn set_hash(&mut self, key: &str, fields: &[(&str, &[u8])]) {
        let mut hash = Hash::default();
        let limits = self.keys.limits().clone();
        for (field, value) in fields {
            hash.set(field.as_bytes(), value, &limits);
        }
        self.keys.db_mut(0).insert(key.as_bytes(), hash.into_value(), None);
        self.indexes.note(key.as_bytes());
    }

    pub fn set_json(&mut self, key: &str, text: &str) {
        let document = Document::parse_whole(text).expect("the text is JSON");
        self.keys.db_mut(0).insert(key.as_bytes(), document.into_value(), None);
        self.indexes.note(key.as_bytes());
    }

    pub fn delete(&mut self, key: &str) {
        if self.keys.db_mut(0).remove(key.as_bytes()).is_some() {
            self.indexes.note(key.as_bytes());
        }
    }

    pub fn expire(&mut self, key: &str, at: Option<UnixMs>) {
        let now = self.now;
        if self.keys.db(0).lookup(key.as_bytes()).is_some_and(|entry| entry.is_expired(now)) {
            // Commands find no expired key.
            return self.delete(key);
        }
        if self.keys.db_mut(0).set_expire(key.as_bytes(), at) {
            self.indexes.note(key.as_bytes());
        }
    }

    pub fn catch_up(&mut self) {
        let snapshot = Snapshot { db: self.keys.db(0), now: self.now };
        self.indexes.catch_up(&snapshot);
    }

    pub fn index(&self, name: &str) -> &Index {
        &self.indexes.get(name.as_bytes()).expect("the index exists").index
    }

    /// The keys that a query finds, in order.
    pub fn found(&mut self, name: &str, query: &str, dialect: u8) -> Result<Vec<String>> {
        let found = self.search(name, query, dialect, &Parameters::new(), Scorer::default())?;
        let index = self.index(name);
        let key = |document| String::from_utf8_lossy(index.documents.key(document)).into_owned();
        let mut keys: Vec<String> = found.hits.iter().map(|hit| key(hit.found.document)).collect();
        keys.sort();
        assert_eq!(found.total, keys.len());
        Ok(keys)
    }

    pub fn search(
        &mut self,
        name: &str,
        query: &str,
        dialect: u8,
        parameters: &Parameters,
        scorer: Scorer,
    ) -> Result<Found> {
        self.with_view(name, |view| {
            let query =
                Query::parse(view.index, query.as_bytes(), parameters, dialect, ReadOptions::default())?;
            let request = Request::new(Language::ENGLISH, scorer, Limits::default());
            Ok(view.best(view.matches(&query, &request)?, &Order::Score, 10_000))
        })
    }

    pub fn with_view<R>(&mut self, name: &str, read: impl FnOnce(IndexView<'_>) -> R) -> R {
        self.catch_up();
        let (meter, load) =
            (Meter::new(0, &|| {}), |key: &[u8]| StoredDocument::of(self.keys.db(0).lookup(key)?));
        read(IndexView { index: self.index(name), meter: &meter, now: self.now, load: &load, filter: None })
    }
}
