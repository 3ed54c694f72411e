//! Reading the arguments of FT.CREATE and FT.ALTER.

use std::sync::Arc;

use super::{
    Definition, DocumentKind, FIELDS_MAX, Field, FieldKind, Source, TEXT_FIELDS_MAX, TagOptions, TextOptions,
    VectorOptions,
};
use crate::aggregate::Expression;
use crate::arguments::SearchArgs;
use crate::error::{Result, SearchError};
use crate::text::{Language, lowercase};

const PHONETIC_FORMAT: &str = "Matcher Format: <2 chars algorithm>:<2 chars language>. Support algorithms: double metaphone \
     (dm). Supported languages: English (en), French (fr), Portuguese (pt) and Spanish (es)";

impl Definition {
    /// Reads all arguments of FT.CREATE, beginning with its name.
    pub fn parse(command: &[&[u8]]) -> Result<Definition> {
        let mut args = SearchArgs::new(command);
        args.next_arg();
        let mut definition = Definition {
            name: args.next_arg().unwrap_or_default().to_vec(),
            kind: DocumentKind::Hash,
            prefixes: Vec::new(),
            filter: None,
            language: Language::ENGLISH,
            names_language: false,
            language_field: None,
            score: 1.0,
            score_field: None,
            payload_field: None,
            stop_words: None,
            options: Vec::new(),
            temporary_s: None,
            skips_initial_scan: false,
            indexes_all: None,
            fields: Vec::new(),
            commands: vec![command.iter().map(|arg| arg.to_vec()).collect()],
        };
        while !args.take("SCHEMA") {
            let Some(arg) = args.next_arg() else { return Err(SearchError::new("No schema found")) };
            definition.read_option(arg, &mut args)?;
        }
        if definition.prefixes.is_empty() {
            definition.prefixes.push(Vec::new());
        }
        definition.read_fields(&mut args)?;
        Ok(definition)
    }

    /// The rules for a client's FT.CREATE. Stored definitions may break them.
    pub fn check_new(&self) -> Result<()> {
        if self.fields.is_empty() {
            return Err(SearchError::new("Fields arguments are missing"));
        }
        self.fields.iter().try_for_each(|field| match &field.kind {
            _ if field.is_unindexed && field.indexes_missing => {
                let after = "` cannot be defined with both `NOINDEX` and `INDEXMISSING`'";
                Err(SearchError::about("'Field `", &field.name, after))
            }
            FieldKind::Vector(options) => options.check_new(),
            _ => Ok(()),
        })
    }

    /// Reads all arguments of FT.ALTER, and adds its fields.
    pub fn alter(&mut self, command: &[&[u8]]) -> Result<()> {
        let mut args = SearchArgs::new(command);
        args.next_arg();
        args.next_arg();
        args.take("SKIPINITIALSCAN");
        if !args.take("SCHEMA") {
            return Err(SearchError::new("ALTER must be followed by SCHEMA"));
        }
        if !args.take("ADD") {
            return Err(SearchError::new("Unknown action passed to ALTER SCHEMA"));
        }

        self.read_fields(&mut args)?;
        let arguments = command.iter().skip(1).map(|arg| arg.to_vec());
        self.commands.push(std::iter::once(b"FT.ALTER".to_vec()).chain(arguments).collect());
        Ok(())
    }

    fn read_option(&mut self, arg: &[u8], args: &mut SearchArgs<'_>) -> Result<()> {
        let mut field = |of| args.text(of).map(|name| Some(name.to_vec()));
        match arg.to_ascii_uppercase().as_slice() {
            b"ON" => {
                let kind = args.text("ON")?;
                self.kind = match kind.to_ascii_uppercase().as_slice() {
                    b"HASH" => DocumentKind::Hash,
                    b"JSON" => DocumentKind::Json,
                    _ => return Err(SearchError::about("Invalid rule type: ", kind, "")),
                };
            }
            b"PREFIX" => self.prefixes = args.list("PREFIX")?.iter().map(|prefix| prefix.to_vec()).collect(),
            b"FILTER" => {
                let text = args.text("FILTER")?;
                self.filter = Some((text.to_vec(), Expression::parse(text)?));
            }
            b"LANGUAGE" => {
                let language = Language::by_name(args.text("LANGUAGE")?);
                self.language = language.ok_or_else(|| SearchError::new("Invalid language"))?;
                self.names_language = true;
            }
            b"LANGUAGE_FIELD" => self.language_field = field("LANGUAGE_FIELD")?,
            b"SCORE" => {
                let score = args.float("SCORE").ok().filter(|score| (0.0..=1.0).contains(score));
                self.score = score.ok_or_else(|| SearchError::new("Invalid score"))?;
            }
            b"SCORE_FIELD" => self.score_field = field("SCORE_FIELD")?,
            b"PAYLOAD_FIELD" => self.payload_field = field("PAYLOAD_FIELD")?,
            b"STOPWORDS" => {
                let stop_words = args.list("STOPWORDS")?.iter();
                self.stop_words = Some(stop_words.map(|word| lowercase(word)).collect());
            }
            // RediSearch's word for an index that stays.
            b"TEMPORARY" if args.take("-1") => self.temporary_s = None,
            b"TEMPORARY" => self.temporary_s = Some(args.count("TEMPORARY")? as u64),
            b"SKIPINITIALSCAN" => self.skips_initial_scan = true,
            // It allows an index to lag behind the writes. None does.
            b"ASYNC" => {}
            // Of RediSearch 1, for a structure that no later version has.
            b"NOSCOREIDX" => {}
            b"INDEXALL" => {
                let is_enabled = args.take("ENABLE");
                if !is_enabled && !args.take("DISABLE") {
                    return Err(SearchError::new("Invalid argument for `INDEXALL`, use ENABLE/DISABLE"));
                }
                self.indexes_all = Some(is_enabled);
            }
            other => {
                let known = ["NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS", "MAXTEXTFIELDS"];
                let Some(option) = known.into_iter().find(|option| option.as_bytes() == other) else {
                    return Err(SearchError::about("Unknown argument `", arg, "`"));
                };
                let implied = (option == "NOOFFSETS").then_some("NOHL");
                self.options.retain(|known| *known != option && Some(*known) != implied);
                self.options.extend(std::iter::once(option).chain(implied));
            }
        }
        Ok(())
    }

    fn read_fields(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        while let Some(source) = args.next_arg() {
            let mut name = source;
            if args.take("AS") {
                name = args.next_arg().ok_or_else(|| SearchError::new("AS requires an argument"))?;
            }
            let source = self.source(source, name)?;
            let Some(kind) = args.next_arg() else {
                return Err(SearchError::about("Field `", name, "` does not have a type"));
            };
            let kind = self.read_kind(kind, name, args)?;
            if self.field(name).is_some() {
                return Err(SearchError::about("Duplicate field in schema - ", name, ""));
            }
            self.fields.push(Field::read(source, name, kind, self.kind, args)?);
            if self.fields.len() > FIELDS_MAX {
                return Err(SearchError::new(format!("Schema is limited to {FIELDS_MAX} fields")));
            }
            if self.text_fields().count() > TEXT_FIELDS_MAX {
                return Err(SearchError::new(format!("Schema is limited to {TEXT_FIELDS_MAX} TEXT fields")));
            }
        }
        Ok(())
    }

    fn source(&self, text: &[u8], name: &[u8]) -> Result<Source> {
        let path = match self.kind {
            DocumentKind::Hash => None,
            DocumentKind::Json => {
                let path = Source::parse_path(text);
                let error = || {
                    let parts = [
                        b"Invalid JSONPath '",
                        text,
                        b"' in attribute '",
                        name,
                        b"' in index '",
                        &self.name,
                        b"'",
                    ];
                    SearchError(parts.concat())
                };
                Some(Arc::new(path.ok_or_else(error)?))
            }
        };
        Ok(Source { text: text.to_vec(), path })
    }

    fn read_kind(&self, kind: &[u8], name: &[u8], args: &mut SearchArgs<'_>) -> Result<FieldKind> {
        Ok(match kind.to_ascii_uppercase().as_slice() {
            b"TEXT" => {
                let number = self.text_fields().count() as u8;
                FieldKind::Text(TextOptions {
                    number,
                    weight: 1.0,
                    is_stemmed: true,
                    phonetic: None,
                    has_suffixes: false,
                })
            }
            b"TAG" => {
                let separator = (self.kind == DocumentKind::Hash).then_some(b',');
                FieldKind::Tag(TagOptions { separator, is_case_sensitive: false, has_suffixes: false })
            }
            b"NUMERIC" => FieldKind::Numeric,
            b"GEO" => FieldKind::Geo,
            b"GEOSHAPE" => {
                let is_flat = args.take("FLAT");
                let _ = !is_flat && args.take("SPHERICAL");
                FieldKind::Shape { is_flat }
            }
            b"VECTOR" => FieldKind::Vector(VectorOptions::parse(args)?),
            _ => return Err(SearchError::about("Invalid field type for field `", name, "`")),
        })
    }
}

impl TextOptions {
    /// Reads one option. False if none follows.
    fn read(&mut self, args: &mut SearchArgs<'_>) -> Result<bool> {
        if args.take("NOSTEM") {
            self.is_stemmed = false;
        } else if args.take("WEIGHT") {
            self.weight = args.float("weight").map_err(|_| crate::arguments::wrong_kind("weight"))?;
        } else if args.take("PHONETIC") {
            let matcher = args.next_arg().ok_or_else(|| SearchError::new("PHONETIC requires an argument"))?;
            if ![&b"dm:en"[..], b"dm:fr", b"dm:pt", b"dm:es"].contains(&matcher) {
                return Err(SearchError::new(PHONETIC_FORMAT));
            }
            self.phonetic = Some(matcher.to_vec());
        } else if args.take("WITHSUFFIXTRIE") {
            self.has_suffixes = true;
        } else {
            return Ok(false);
        }
        Ok(true)
    }
}

impl TagOptions {
    /// Reads one option. False if none follows.
    fn read(&mut self, args: &mut SearchArgs<'_>) -> Result<bool> {
        if args.take("SEPARATOR") {
            self.separator = match args.next_arg() {
                Some(&[separator]) => Some(separator),
                Some(arg) => {
                    return Err(SearchError::about(
                        "Tag separator must be a single character. Got `",
                        arg,
                        "`",
                    ));
                }
                None => return Err(SearchError::new("SEPARATOR requires an argument")),
            };
        } else if args.take("CASESENSITIVE") {
            self.is_case_sensitive = true;
        } else if args.take("WITHSUFFIXTRIE") {
            self.has_suffixes = true;
        } else {
            return Ok(false);
        }
        Ok(true)
    }
}

/// Whether a field follows that has the name of an option, as in `title TEXT INDEXEMPTY weight NUMERIC`.
fn begins_field(mut args: SearchArgs<'_>) -> bool {
    ["WEIGHT", "PHONETIC", "SEPARATOR"].iter().any(|option| args.take(option))
        && ["AS", "TEXT", "TAG", "NUMERIC", "GEO", "GEOSHAPE", "VECTOR"].iter().any(|next| args.take(next))
}

impl Field {
    /// Reads the options of a field.
    fn read(
        source: Source,
        name: &[u8],
        kind: FieldKind,
        on: DocumentKind,
        args: &mut SearchArgs<'_>,
    ) -> Result<Field> {
        let mut field = Field {
            source,
            name: name.to_vec(),
            kind,
            is_sortable: false,
            is_unnormalized: false,
            is_unindexed: false,
            indexes_missing: false,
            indexes_empty: false,
        };
        let may_be_empty = matches!(field.kind, FieldKind::Text(_) | FieldKind::Tag(_));
        let may_be_sorted = !matches!(field.kind, FieldKind::Vector(_));
        loop {
            if may_be_sorted && args.take("SORTABLE") {
                field.is_sortable = true;
                field.is_unnormalized |= !may_be_empty || on == DocumentKind::Json;
            } else if field.is_sortable && args.take("UNF") {
                field.is_unnormalized = true;
            } else if may_be_sorted && args.take("NOINDEX") {
                field.is_unindexed = true;
            } else if args.take("INDEXMISSING") {
                field.indexes_missing = true;
            } else if may_be_empty && args.take("INDEXEMPTY") {
                field.indexes_empty = true;
            } else {
                let has_option = match &mut field.kind {
                    // They stand before these two.
                    _ if field.is_sortable || field.is_unindexed || begins_field(args.clone()) => false,
                    FieldKind::Text(options) => options.read(args)?,
                    FieldKind::Tag(options) => options.read(args)?,
                    _ => false,
                };
                if !has_option {
                    field.is_unnormalized |=
                        matches!(&field.kind, FieldKind::Tag(tag) if tag.is_case_sensitive);
                    return Ok(field);
                }
            }
        }
    }
}
