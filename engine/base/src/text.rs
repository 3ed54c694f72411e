//! Decodes the files that users save. Editors and shells on Windows begin them with a byte-order mark, and PowerShell
//! writes UTF-16.

use std::borrow::Cow;
use std::io;

use encoding_rs::Encoding;

/// The content of a file in UTF-8, without its byte-order mark.
///
/// A file without a mark keeps its bytes, because a password or a key pattern in a configuration may be binary.
pub fn decode(file: &[u8]) -> Cow<'_, [u8]> {
    match Encoding::for_bom(file) {
        Some((encoding, _)) => encoding.decode_with_bom_removal(file).0.into_owned().into_bytes().into(),
        None => file.into(),
    }
}

/// [`decode`] for formats that consist of text only, such as TOML and YAML.
pub fn decode_string(file: &[u8]) -> io::Result<String> {
    String::from_utf8(decode(file).into_owned()).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("line {line} is not UTF-8; save the file as UTF-8"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "café 🦀\r\n";

    #[test]
    fn each_marked_encoding_gives_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        let little_endian: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big_endian: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for file in [TEXT.as_bytes(), marked.as_bytes(), &little_endian, &big_endian] {
            assert_eq!(decode_string(file).expect("it is text"), TEXT);
        }
    }

    #[test]
    fn binary_content_is_kept_as_bytes_and_refused_as_text() {
        let file = b"port 1\nrequirepass caf\xe9\n";
        assert_eq!(decode(file), &file[..]);
        let error = decode_string(file).expect_err("it is Latin-1");
        assert_eq!(error.to_string(), "line 2 is not UTF-8; save the file as UTF-8");
    }
}
