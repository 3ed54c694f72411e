//! Writes certificates, also those that no library would agree to write. It shares no code with the parser under test.

use pkcs8::ObjectIdentifier;
use pkcs8::der::pem::{self, LineEnding};

use crate::extensions::{self, Extension};
use crate::keys::{Keys, Scheme};
use crate::names::Name;

/// A fault in the outer structure of a certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// The signature is that of another content.
    Signature,
    /// The signed part names another algorithm than the envelope.
    InnerAlgorithm,
    PaddedSerial,
    FieldAfterExtensions,
    FieldAfterSignature,
}

/// A certificate before it is signed. Keys are positions in [`Keys`].
#[derive(Clone)]
pub struct Draft {
    pub version: u8,
    pub serial: u8,
    pub subject: Name,
    pub issuer: Name,
    pub key: usize,
    pub signer: usize,
    pub scheme: Scheme,
    pub not_before: &'static str,
    pub not_after: &'static str,
    pub extensions: Vec<Extension>,
    pub damage: Option<Damage>,
}

impl Draft {
    pub fn root(subject: Name, key: usize) -> Draft {
        Draft {
            version: 3,
            serial: 1,
            issuer: subject.clone(),
            subject,
            key,
            signer: key,
            scheme: Scheme::USUAL,
            not_before: "200101000000Z",
            not_after: "400101000000Z",
            extensions: vec![extensions::basic_constraints(true, None)],
            damage: None,
        }
    }

    /// Adds an extension in place of another one of its kind.
    pub fn set(&mut self, extension: Extension) {
        self.remove(extension.oid);
        self.extensions.push(extension);
    }

    pub fn remove(&mut self, oid: &str) {
        self.extensions.retain(|extension| extension.oid != oid);
    }

    pub fn pem(&self, keys: &Keys) -> String {
        let signer = &keys.all[self.signer];
        let has = |damage| self.damage == Some(damage);
        let time = |text: &str| element(if text.len() < 15 { 0x17 } else { 0x18 }, text.as_bytes());
        let if_damaged = |damage| if has(damage) { element(0x05, &[]) } else { Vec::new() };
        let extensions: Vec<_> = self.extensions.iter().map(Extension::encode).collect();
        let signed = sequence(&[
            if self.version == 1 { Vec::new() } else { element(0xa0, &element(0x02, &[self.version - 1])) },
            element(0x02, &[0, self.serial][usize::from(!has(Damage::PaddedSerial))..]),
            match has(Damage::InnerAlgorithm) {
                true => sequence(&[oid("1.2.840.10045.4.3.4")]),
                false => signer.algorithm(self.scheme),
            },
            self.issuer.encode(),
            sequence(&[time(self.not_before), time(self.not_after)]),
            self.subject.encode(),
            keys.all[self.key].public.clone(),
            if extensions.is_empty() { Vec::new() } else { element(0xa3, &sequence(&extensions)) },
            if_damaged(Damage::FieldAfterExtensions),
        ]);
        let signature = signer.sign(self.scheme, &signed[usize::from(has(Damage::Signature))..]);
        let signature = element(0x03, &[&[0], &signature[..]].concat());
        let whole = sequence(&[
            signed,
            signer.algorithm(self.scheme),
            signature,
            if_damaged(Damage::FieldAfterSignature),
        ]);
        pem::encode_string("CERTIFICATE", LineEnding::LF, &whole).expect("PEM")
    }
}

pub fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = match u16::try_from(content.len()).expect("a short element").to_be_bytes() {
        [0, low @ 0..=0x7f] => vec![low],
        [0, low] => vec![0x81, low],
        [high, low] => vec![0x82, high, low],
    };
    [&[tag], &length[..], content].concat()
}

pub fn sequence(fields: &[Vec<u8>]) -> Vec<u8> {
    element(0x30, &fields.concat())
}

pub fn oid(dotted: &str) -> Vec<u8> {
    element(0x06, ObjectIdentifier::new(dotted).expect("an identifier").as_bytes())
}
