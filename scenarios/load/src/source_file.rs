//! Reads the files of a load as editors and shells save them.

use std::path::Path;

use serde_json::Value;
use squall_base::text::decode_string;

/// The text of a file, with Unix line ends.
pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    let text =
        std::fs::read(path).and_then(|file| decode_string(&file)).map_err(|error| error.to_string())?;
    Ok(text.replace("\r\n", "\n"))
}

/// Parses JSON or YAML.
pub(crate) fn parse_document(text: &str) -> Result<Value, String> {
    let as_yaml = || {
        let mut document: serde_norway::Value =
            serde_norway::from_str(text).map_err(|error| format!("it is not valid YAML: {error}"))?;
        document.apply_merge().map_err(|error| format!("it is not valid YAML: {error}"))?;
        serde_json::to_value(document).map_err(|error| format!("its YAML has no form in JSON: {error}"))
    };
    if !text.trim_start().starts_with(['{', '[']) {
        return as_yaml();
    }
    serde_json::from_str(text)
        .or_else(|error| as_yaml().map_err(|_| format!("it is not valid JSON: {error}")))
}
