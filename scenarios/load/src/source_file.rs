//! Reads the files of a load as editors and shells save them.

use std::path::Path;

use serde_json::Value;

/// The text of a file in UTF-8 or UTF-16, without a byte order mark, and with Unix line ends.
pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks::<2>().0.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok()
    };
    let text = match bytes[..] {
        // PowerShell redirects output in this encoding.
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    let text = text.ok_or("it is no text in UTF-8 or UTF-16")?;
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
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
