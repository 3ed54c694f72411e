//! The file `restored-from`, which a restore leaves beside the data. It stays there for later backups, so its
//! presence alone does not show that the data is still that of the restore.

use squall_store::json::{JsonReader, Token};
use squall_store::rdb::Aux;

use crate::replication::generation::Generation;

pub(super) const RESTORE_FILE: &str = "restored-from";

#[derive(Default)]
pub(super) struct Restore {
    pub id: String,
    /// The Unix second of the restore.
    pub began: u64,
    /// The replication ids of the restored backup.
    inherited_ids: Vec<String>,
}

impl Restore {
    /// Reads the fields of the JSON object that concern a server.
    pub fn parse(text: &str) -> Option<Restore> {
        let mut restore = Restore::default();
        let mut reader = JsonReader::of(text.as_bytes());
        let mut field = String::new();
        loop {
            match reader.token() {
                Token::String => {
                    let word = String::from_utf8(reader.string().unescaped().ok()?.into_owned()).ok()?;
                    match field.as_str() {
                        _ if reader.rest().trim_ascii_start().starts_with(b":") => field = word,
                        "id" => restore.id = word,
                        "inherited_ids" => restore.inherited_ids.push(word),
                        _ => {}
                    }
                }
                Token::Number if field == "began" => {
                    restore.began = std::str::from_utf8(reader.number()).ok()?.parse().ok()?;
                }
                Token::Number | Token::True | Token::False | Token::Null | Token::Colon | Token::Comma => {}
                Token::ObjectStart | Token::ObjectEnd | Token::ArrayStart | Token::ArrayEnd => {}
                _ => return (!restore.id.is_empty() && restore.began > 0).then_some(restore),
            }
        }
    }

    /// Whether the loaded data is that of this restore, and not a later state. Otherwise:
    ///
    /// 1. P was restored long ago under an earlier release, which has not recorded that it acted on it.
    /// 2. P crashes, and starts with this release from a snapshot that lacks its latest writes.
    /// 3. The start counts as a restore, so R gives up those writes instead of taking over.
    pub fn has_written(&self, aux: &Aux) -> bool {
        match &aux.replication {
            Some(position) if self.inherited_ids.contains(&position.id) => true,
            // A log goes on after its base, so the age of the base proves nothing.
            Some(_) if aux.aof_base => false,
            // A file from the very second of the restore may be the restored server's own.
            _ => aux.created_s <= self.began && u64::from(Generation::of_file(aux).restored_at) < self.began,
        }
    }
}
