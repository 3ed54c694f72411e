//! The indexes, aliases, synonyms and dictionaries in an RDB file of RediSearch, as the commands that make them.
//!
//! The layout is known from files that RediSearch 2.0 to 8.0 has written. It has no lengths, so data that does not end exactly
//! where this layout says is not taken at all.

use super::module_data::ModuleItem;

/// A command as its arguments.
type Command = Vec<Vec<u8>>;

const INDEXES: &str = "ft_index0";
const DICTIONARIES: &str = "scdtype00";

/// The versions of the encoding that add something.
const FIRST: u64 = 17;
const WITH_PATHS: u64 = 18;
const WITH_VECTOR_SIZE: u64 = 20;
const WITH_MULTI_VECTORS: u64 = 21;
const WITH_COORDINATES: u64 = 23;
const WITH_INDEX_ALL: u64 = 24;

/// Languages by their numbers.
const LANGUAGES: &str = "english arabic basque catalan chinese danish dutch finnish french german greek hindi hungarian \
    italian indonesian irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil turkish armenian \
    serbian yiddish";

/// Bits of an index's flags.
const HAS_OFFSETS: u64 = 0x1;
const HAS_FIELDS: u64 = 0x2;
const HAS_STOP_WORDS: u64 = 0x8;
const HAS_FREQUENCIES: u64 = 0x10;
const HAS_BYTE_OFFSETS: u64 = 0x40;
const HAS_MANY_TEXT_FIELDS: u64 = 0x80;
const HAS_SYNONYMS: u64 = 0x100;
const IS_TEMPORARY: u64 = 0x200;

/// Bits of a field's options, in the order in which FT.CREATE of RediSearch takes them. The sound is the same in all languages.
const FIELD_OPTIONS: [(u64, &str); 8] = [
    (0x2, "NOSTEM"),
    (0x8, "PHONETIC dm:en"),
    (0x40, "WITHSUFFIXTRIE"),
    (0x100, "INDEXEMPTY"),
    (0x200, "INDEXMISSING"),
    (0x1, "SORTABLE"),
    (0x20, "UNF"),
    (0x4, "NOINDEX"),
];

/// `None` if the data is of another module, or in an unknown layout.
pub(super) fn commands(module: &str, version: u64, items: &[ModuleItem]) -> Option<Vec<Command>> {
    let (mut items, mut commands) = (Items { rest: items.iter(), version }, Vec::new());
    let read = match module {
        INDEXES if version >= FIRST => Items::index,
        DICTIONARIES => Items::dictionary,
        _ => return None,
    };
    if items.rest.len() > 0 {
        for _ in 0..items.integer()? {
            read(&mut items, &mut commands)?;
        }
    }
    (items.rest.len() == 0).then_some(commands)
}

pub(super) fn is_of_search(module: &str) -> bool {
    module == INDEXES || module == DICTIONARIES
}

fn add(command: &mut Command, words: &str) {
    command.extend(words.split(' ').map(|word| word.as_bytes().to_vec()));
}

struct Items<'a> {
    rest: std::slice::Iter<'a, ModuleItem>,
    version: u64,
}

impl Items<'_> {
    fn integer(&mut self) -> Option<u64> {
        if let ModuleItem::Integer(number) = self.rest.next()? { Some(*number) } else { None }
    }

    fn double(&mut self) -> Option<f64> {
        if let ModuleItem::Double(number) = self.rest.next()? { Some(*number) } else { None }
    }

    fn bytes(&mut self) -> Option<Vec<u8>> {
        if let ModuleItem::String(bytes) = self.rest.next()? { Some(bytes.to_vec()) } else { None }
    }

    /// A string that ends with a zero byte.
    fn text(&mut self) -> Option<Vec<u8>> {
        let mut text = self.bytes()?;
        (text.pop()? == 0).then_some(text)
    }

    fn list(&mut self, read: impl Fn(&mut Self) -> Option<Vec<u8>>) -> Option<Vec<Vec<u8>>> {
        (0..self.integer()?).map(|_| read(self)).collect()
    }

    fn one_of(&mut self, names: &'static str) -> Option<&'static str> {
        names.split(' ').nth(usize::try_from(self.integer()?).ok()?)
    }

    fn dictionary(&mut self, commands: &mut Vec<Command>) -> Option<()> {
        let name = self.text()?;
        let words = self.list(|items| items.text().filter(|_| items.double().is_some()))?;
        if !words.is_empty() {
            commands.push([vec![b"FT.DICTADD".to_vec(), name], words].concat());
        }
        Some(())
    }

    fn index(&mut self, commands: &mut Vec<Command>) -> Option<()> {
        let (name, flags) = (self.text()?, self.integer()?);
        let (mut create, mut schema, mut later) =
            (vec![b"FT.CREATE".to_vec(), name.clone()], Vec::new(), Vec::new());
        for _ in 0..self.integer()? {
            self.field(&mut schema)?;
        }
        self.rule(&mut create)?;
        for (applies, option) in [
            (flags & HAS_OFFSETS == 0, "NOOFFSETS"),
            (flags & HAS_OFFSETS != 0 && flags & HAS_BYTE_OFFSETS == 0, "NOHL"),
            (flags & HAS_FIELDS == 0, "NOFIELDS"),
            (flags & HAS_FREQUENCIES == 0, "NOFREQS"),
            (flags & HAS_MANY_TEXT_FIELDS != 0, "MAXTEXTFIELDS"),
        ] {
            create.extend(applies.then(|| option.as_bytes().to_vec()));
        }
        if flags & HAS_STOP_WORDS != 0 {
            let words = self.list(Items::bytes)?;
            add(&mut create, &format!("STOPWORDS {}", words.len()));
            create.extend(words);
        }
        for _ in 0..if flags & HAS_SYNONYMS != 0 { self.integer()? } else { 0 } {
            let word = self.text()?;
            let groups = self.list(Items::text)?.into_iter();
            later.extend(
                groups.map(|group| vec![b"FT.SYNUPDATE".to_vec(), name.clone(), group, word.clone()]),
            );
        }
        let idle_ms = self.integer()?;
        if flags & IS_TEMPORARY != 0 {
            add(&mut create, &format!("TEMPORARY {}", idle_ms / 1000));
        }
        let aliases = self.list(Items::text)?.into_iter();
        later.extend(aliases.map(|alias| vec![b"FT.ALIASADD".to_vec(), alias, name.clone()]));
        commands.push([create, vec![b"SCHEMA".to_vec()], schema].concat());
        commands.extend(later);
        Some(())
    }

    /// Which documents an index takes.
    fn rule(&mut self, create: &mut Command) -> Option<()> {
        create.extend([b"ON".to_vec(), self.text()?]);
        let prefixes = self.list(Items::text)?;
        add(create, &format!("PREFIX {}", prefixes.len()));
        create.extend(prefixes);
        for option in ["FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"] {
            if self.integer()? != 0 {
                create.extend([option.as_bytes().to_vec(), self.text()?]);
            }
        }
        add(create, &format!("SCORE {}", self.double()?));
        match self.one_of(LANGUAGES)? {
            "english" => {}
            language => add(create, &format!("LANGUAGE {language}")),
        }
        if self.version >= WITH_INDEX_ALL && self.integer()? != 0 {
            add(create, "INDEXALL ENABLE");
        }
        Some(())
    }

    fn field(&mut self, schema: &mut Command) -> Option<()> {
        let name = self.text()?;
        let has_path = self.version >= WITH_PATHS && self.integer()? != 0;
        schema.extend([if has_path { self.text()? } else { name.clone() }, b"AS".to_vec(), name]);
        let (kind, options, _sort_column) = (self.integer()?, self.integer()?, self.integer()?);
        match kind {
            0x1 => {
                let (_number, weight) = (self.integer()?, self.double()?);
                add(schema, &format!("TEXT WEIGHT {weight}"));
            }
            0x2 => add(schema, "NUMERIC"),
            0x4 => add(schema, "GEO"),
            0x8 => {
                let (flags, separator) = (self.integer()?, self.bytes()?);
                add(schema, if flags & 1 == 0 { "TAG" } else { "TAG CASESENSITIVE" });
                if separator != [0] {
                    schema.extend([b"SEPARATOR".to_vec(), separator]);
                }
            }
            0x10 => self.vector(schema)?,
            0x20 if self.version < WITH_COORDINATES => add(schema, "GEOSHAPE FLAT"),
            0x20 => add(schema, &format!("GEOSHAPE {}", self.one_of("FLAT SPHERICAL")?)),
            _ => return None,
        }
        FIELD_OPTIONS
            .iter()
            .filter(|(bit, _)| options & bit != 0)
            .for_each(|(_, option)| add(schema, option));
        Some(())
    }

    fn vector(&mut self, schema: &mut Command) -> Option<()> {
        if self.version >= WITH_VECTOR_SIZE {
            self.integer()?;
        }
        let mut algorithm = self.one_of("FLAT HNSW TIERED")?;
        if algorithm == "TIERED" {
            algorithm = self.one_of("FLAT HNSW")?;
            let _swap_threshold = self.integer()?;
        }
        let element = self.one_of("FLOAT32 FLOAT64 BFLOAT16 FLOAT16 INT8 UINT8")?;
        let (dimension, metric) = (self.integer()?, self.one_of("L2 IP COSINE")?);
        if self.version >= WITH_MULTI_VECTORS {
            self.integer()?;
        }
        let _capacity = self.integer()?;
        let common = format!("TYPE {element} DIM {dimension} DISTANCE_METRIC {metric}");
        if algorithm == "FLAT" {
            let _block_size = self.integer()?;
            add(schema, &format!("VECTOR FLAT 6 {common}"));
            return Some(());
        }
        // RediSearch has no limits for these. They only trade speed for recall.
        let [links, candidates, kept] = [512, 4096, 4096].map(|most| Some(self.integer()?.clamp(1, most)));
        add(
            schema,
            &format!(
                "VECTOR HNSW 12 {common} M {} EF_CONSTRUCTION {} EF_RUNTIME {}",
                links?, candidates?, kept?
            ),
        );
        Some(())
    }
}
