//! Reads certificates (RFC 5280, section 4) strictly: every field is understood, or the certificate is malformed.
//!
//! The crate `x509-parser` reads only keys, algorithms and times here. It passes over what it does not understand, such as
//! the rest of a structure or a damaged list of name constraints, and a check would then miss a restriction.

pub mod der;
mod extensions;
mod name;

use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_parser::prelude::FromDer;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use der::Reader;
use extensions::Extension;
pub use extensions::{Extensions, NameConstraints, Subtree};
pub use name::{GeneralName, Name};

/// Times are seconds since 1970.
#[derive(Clone, Debug)]
pub struct Certificate {
    pub encoded: CertificateDer<'static>,
    /// 1, 2 or 3, unless the certificate has a defect.
    pub version: usize,
    pub serial: Vec<u8>,
    pub issuer: Name,
    pub subject: Name,
    pub not_before: i64,
    pub not_after: i64,
    /// Empty if the certificate has a defect.
    pub extensions: Extensions,
    /// What is malformed in a certificate whose names can be read. Such a certificate fails the chains that lead to it,
    /// and leaves the rest of its CA file usable.
    pub defect: Option<String>,
    /// The bytes that the issuer has signed.
    pub signed: Vec<u8>,
    pub signature: Vec<u8>,
    algorithm: Vec<u8>,
    key: Vec<u8>,
}

impl Certificate {
    pub fn parse(encoded: &[u8]) -> Option<Certificate> {
        let (signed, algorithm, signature) = der::read(encoded, |whole| {
            whole.sequence(|parts| {
                let signed = parts.element(der::SEQUENCE)?;
                let algorithm = read_algorithm(parts)?;
                Some((signed, algorithm, der::whole_bytes(parts.content(der::BIT_STRING)?)?))
            })
        })?;
        der::read(signed.content, |fields| {
            let version = fields.optional(der::constructed(0), |content| {
                der::unsigned(der::read(content, |version| version.content(der::INTEGER))?)
            })?;
            let version = version.unwrap_or(0).saturating_add(1);
            let serial = der::integer(fields.content(der::INTEGER)?)?;
            let signed_algorithm = read_algorithm(fields)?;
            let issuer = Name::read(fields)?;
            let (not_before, not_after) =
                fields.sequence(|times| Some((read_time(times)?, read_time(times)?)))?;
            let subject = Name::read(fields)?;
            let key = read_key(fields)?;
            // The unique identifiers of the issuer and the subject (4.1.2.8) have no meaning for a chain.
            fields.optional(der::primitive(1), der::first_bits)?;
            fields.optional(der::primitive(2), der::first_bits)?;
            let list = fields.optional(der::constructed(3), |content| {
                der::read(content, |field| field.sequence(|list| list.each(Extension::read)))
            })?;
            let extensions = match list {
                // 4.1.1.2: only the inner algorithm is signed, so anybody could replace the outer one.
                _ if signed_algorithm != algorithm => Err("it names two signature algorithms".to_owned()),
                // 4.1.2.1: another version may give the fields another meaning.
                _ if version > 3 => Err(format!("it has the version {version}")),
                Some(_) if version < 3 => Err(format!("it has extensions in version {version}")),
                list => Extensions::of(&list.unwrap_or_default()),
            };
            Some(Certificate {
                encoded: CertificateDer::from(encoded.to_vec()),
                version,
                serial: serial.to_vec(),
                issuer,
                subject,
                not_before,
                not_after,
                defect: extensions.as_ref().err().cloned(),
                extensions: extensions.unwrap_or_default(),
                signed: signed.encoded.to_vec(),
                signature: signature.to_vec(),
                algorithm: algorithm.to_vec(),
                key: key.to_vec(),
            })
        })
    }

    pub fn key(&self) -> SubjectPublicKeyInfo<'_> {
        SubjectPublicKeyInfo::from_der(&self.key).expect("`read_key` has parsed it").1
    }

    /// The algorithm with which the issuer has signed.
    pub fn algorithm(&self) -> AlgorithmIdentifier<'_> {
        AlgorithmIdentifier::from_der(&self.algorithm).expect("`read_algorithm` has parsed it").1
    }

    /// Whether it names itself as its issuer, as a root does, and as a CA does that certifies its own next key.
    pub fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// 4.1.2.5 includes the second `not_after`, but OpenSSL does not.
    pub fn is_valid_at(&self, now: i64) -> bool {
        (self.not_before..self.not_after).contains(&now)
    }
}

/// 4.1.1.2.
fn read_algorithm<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let element = reader.element(der::SEQUENCE)?;
    der::read(element.content, |fields| {
        fields.oid()?;
        match fields.each(Reader::any)?[..] {
            []
            | [der::Element { tag: der::NULL, content: [], .. } | der::Element { tag: der::SEQUENCE, .. }] => {
                Some(())
            }
            [der::Element { tag: der::OID, content, .. }] => der::oid(content).map(drop),
            _ => None,
        }
    })?;
    AlgorithmIdentifier::from_der(element.encoded).is_ok().then_some(element.encoded)
}

/// 4.1.2.7.
fn read_key<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let element = reader.element(der::SEQUENCE)?;
    der::read(element.content, |fields| {
        read_algorithm(fields)?;
        der::whole_bytes(fields.content(der::BIT_STRING)?)
    })?;
    SubjectPublicKeyInfo::from_der(element.encoded).is_ok().then_some(element.encoded)
}

/// 4.1.2.5: a time is in UTC, with seconds and without their fractions.
fn read_time(reader: &mut Reader<'_>) -> Option<i64> {
    let element = reader.any()?;
    let digits = element.content.strip_suffix(b"Z").filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
    if !matches!((element.tag, digits.len()), (der::UTC_TIME, 12) | (der::GENERALIZED_TIME, 14)) {
        return None;
    }
    ASN1Time::from_der(element.encoded).ok().map(|(_, time)| time.timestamp())
}
