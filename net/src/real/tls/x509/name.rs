//! The names in a certificate: the distinguished names of its subject and its issuer (RFC 5280, 4.1.2.4), and the general
//! names of its extensions (4.2.1.6).

use std::fmt;

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

use super::der::{self, Reader};

const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
const MAIL_ADDRESS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x09, 0x01];
/// The type of `otherName` that holds a mail address in UTF-8 (RFC 8398).
const UTF8_MAILBOX: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x08, 0x09];

/// A distinguished name.
#[derive(Clone, Debug)]
pub struct Name {
    pub encoded: Vec<u8>,
    /// The form in which names are compared (7.1): one encoded set after the other, with texts in UTF-8, letters of ASCII
    /// in lower case, and single spaces between words.
    canonical: Vec<u8>,
    attributes: Vec<Attribute>,
}

#[derive(Clone, Debug)]
struct Attribute {
    kind: Vec<u8>,
    tag: u8,
    /// `None` for a bit string.
    text: Option<String>,
    canonical: Vec<u8>,
}

#[derive(Clone, Debug)]
pub enum GeneralName {
    Mail(Vec<u8>),
    Dns(Vec<u8>),
    Directory(Name),
    Uri(Vec<u8>),
    Ip(Vec<u8>),
    /// A mail address that is not stored as ASCII.
    ForeignMail,
    Other,
    RegisteredId,
}

impl Name {
    pub fn read(reader: &mut Reader<'_>) -> Option<Name> {
        let element = reader.element(der::SEQUENCE)?;
        let parts = der::read(element.content, |name| name.each(|name| attributes(name.content(der::SET)?)))?;
        let mut canonical = Vec::new();
        for part in &parts {
            let mut members: Vec<&[u8]> = part.iter().map(|member| member.canonical.as_slice()).collect();
            members.sort_unstable();
            canonical.extend(der::encode(der::SET, &members.concat()));
        }
        Some(Name { encoded: element.encoded.to_vec(), canonical, attributes: parts.concat() })
    }

    pub fn attribute_count(&self) -> usize {
        self.attributes.len()
    }

    pub fn starts_with(&self, base: &Name) -> bool {
        self.canonical.starts_with(&base.canonical)
    }

    /// What `openssl x509 -subject_hash` prints.
    pub fn hash(&self) -> String {
        let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, &self.canonical);
        digest.as_ref()[..4].iter().rev().fold(String::new(), |text, byte| format!("{text}{byte:02x}"))
    }

    /// Each common name, or `None` for one that is no text.
    pub fn common_names(&self) -> impl Iterator<Item = Option<&str>> {
        self.of_kind(COMMON_NAME).map(|attribute| attribute.text.as_deref())
    }

    /// Each mail address, or `None` for one that is not stored as ASCII.
    pub fn mail_addresses(&self) -> impl Iterator<Item = Option<&str>> {
        let attributes = self.of_kind(MAIL_ADDRESS);
        attributes.map(|attribute| attribute.text.as_deref().filter(|_| attribute.tag == der::IA5_STRING))
    }

    fn of_kind(&self, kind: &'static [u8]) -> impl Iterator<Item = &Attribute> {
        self.attributes.iter().filter(move |attribute| attribute.kind == kind)
    }
}

impl PartialEq for Name {
    fn eq(&self, other: &Name) -> bool {
        self.canonical == other.canonical
    }
}

/// A peer chooses its names and the text goes to the log, so control characters are escaped.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = X509Name::from_der(&self.encoded).map(|(_, name)| name.to_string()).unwrap_or_default();
        write!(f, "{}", text.escape_debug())
    }
}

/// Whether the content of a set is a relative distinguished name.
pub fn is_relative_name(content: &[u8]) -> bool {
    attributes(content).is_some()
}

fn attributes(set: &[u8]) -> Option<Vec<Attribute>> {
    der::read(set, |set| set.each(|set| set.sequence(attribute))).filter(|members| !members.is_empty())
}

fn attribute(fields: &mut Reader<'_>) -> Option<Attribute> {
    let kind = fields.oid()?;
    let value = fields.any()?;
    let text = match value.tag {
        der::UTF8_STRING => Some(String::from_utf8(value.content.to_vec()).ok()?),
        der::NUMERIC_STRING | der::PRINTABLE_STRING | der::TELETEX_STRING | der::IA5_STRING => {
            Some(characters(value.content, 1)?)
        }
        der::BMP_STRING => Some(characters(value.content, 2)?),
        der::UNIVERSAL_STRING => Some(characters(value.content, 4)?),
        der::BIT_STRING => der::whole_bytes(value.content).map(|_| None)?,
        _ => return None,
    };
    let compared = match text.as_ref().filter(|_| value.tag != der::NUMERIC_STRING) {
        Some(text) => {
            let words: Vec<&str> =
                text.split([' ', '\t', '\n', '\x0b', '\x0c', '\r']).filter(|word| !word.is_empty()).collect();
            der::encode(der::UTF8_STRING, words.join(" ").to_ascii_lowercase().as_bytes())
        }
        None => value.encoded.to_vec(),
    };
    let canonical = der::encode(der::SEQUENCE, &[der::encode(der::OID, kind), compared].concat());
    Some(Attribute { kind: kind.to_vec(), tag: value.tag, text, canonical })
}

/// Decodes a text in which each character takes `width` bytes.
fn characters(content: &[u8], width: usize) -> Option<String> {
    let character = |bytes: &[u8]| {
        let code = bytes.iter().fold(0, |code, byte| code << 8 | u32::from(*byte));
        char::from_u32(code).filter(|_| bytes.len() == width)
    };
    content.chunks(width).map(character).collect()
}

impl GeneralName {
    /// Addresses of X.400 and EDI are not understood.
    pub fn read(reader: &mut Reader<'_>) -> Option<GeneralName> {
        let der::Element { tag, content, .. } = reader.any()?;
        match tag {
            0xa0 => der::read(content, other_name),
            0x81 => Some(GeneralName::Mail(content.to_vec())),
            0x82 => Some(GeneralName::Dns(content.to_vec())),
            0xa4 => der::read(content, Name::read).map(GeneralName::Directory),
            0x86 => Some(GeneralName::Uri(content.to_vec())),
            0x87 => Some(GeneralName::Ip(content.to_vec())),
            0x88 => der::oid(content).map(|_| GeneralName::RegisteredId),
            _ => None,
        }
    }

    /// The content of the type `GeneralNames`.
    pub fn list(content: &[u8]) -> Option<Vec<GeneralName>> {
        der::read(content, |names| names.each(GeneralName::read))
    }
}

fn other_name(fields: &mut Reader<'_>) -> Option<GeneralName> {
    let kind = fields.oid()?;
    let value = der::read(fields.content(der::constructed(0))?, Reader::any)?;
    let known = [der::UTF8_STRING, der::PRINTABLE_STRING, der::IA5_STRING, der::OCTET_STRING, der::SEQUENCE];
    let name = if kind == UTF8_MAILBOX { GeneralName::ForeignMail } else { GeneralName::Other };
    known.contains(&value.tag).then_some(name)
}

impl fmt::Display for GeneralName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GeneralName::Mail(address) => write!(f, "the mail address '{}'", address.escape_ascii()),
            GeneralName::Dns(host) => write!(f, "the host name '{}'", host.escape_ascii()),
            GeneralName::Directory(name) => write!(f, "the distinguished name '{name}'"),
            GeneralName::Uri(uri) => write!(f, "the URI '{}'", uri.escape_ascii()),
            GeneralName::Ip(bytes) => write!(f, "the IP address {bytes:?}"),
            GeneralName::ForeignMail => f.write_str("a mail address in UTF-8"),
            GeneralName::Other => f.write_str("a name of the type otherName"),
            GeneralName::RegisteredId => f.write_str("a name of the type registeredID"),
        }
    }
}
