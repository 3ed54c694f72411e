//! Encodes the extensions of certificates.

use crate::certificate::{element, oid, sequence};
use crate::dice::Dice;

pub const BASIC_CONSTRAINTS: &str = "2.5.29.19";
pub const KEY_USAGE: &str = "2.5.29.15";
pub const NETSCAPE_TYPE: &str = "2.16.840.1.113730.1.1";
pub const ALTERNATIVE_NAMES: &str = "2.5.29.17";
pub const NAME_CONSTRAINTS: &str = "2.5.29.30";
pub const SUBJECT_KEY_ID: &str = "2.5.29.14";
pub const AUTHORITY_KEY_ID: &str = "2.5.29.35";

#[derive(Clone)]
pub struct Extension {
    pub oid: &'static str,
    pub is_critical: bool,
    pub value: Vec<u8>,
}

impl Extension {
    pub fn new(oid: &'static str, value: Vec<u8>) -> Extension {
        Extension { oid, is_critical: false, value }
    }

    pub fn encode(&self) -> Vec<u8> {
        sequence(&[oid(self.oid), flag(self.is_critical), element(0x04, &self.value)])
    }
}

fn flag(is_set: bool) -> Vec<u8> {
    if is_set { element(0x01, &[0xff]) } else { Vec::new() }
}

/// A length above 127 is negative.
pub fn basic_constraints(is_authority: bool, path_length: Option<u8>) -> Extension {
    let path_length = path_length.map(|length| element(0x02, &[length])).unwrap_or_default();
    Extension::new(BASIC_CONSTRAINTS, sequence(&[flag(is_authority), path_length]))
}

/// `keyUsage` or `nsCertType`. Now and then the length of the string leaves out bits that are set.
pub fn bits(dice: &mut Dice, oid: &'static str, choices: &[u8]) -> Extension {
    let bits = dice.pick(choices);
    let unused = if dice.percent(5) { 5 } else { bits.trailing_zeros().min(7) as u8 };
    Extension::new(oid, element(0x03, &[unused, bits]))
}

pub fn purposes(dice: &mut Dice) -> Extension {
    const SERVER: &str = "1.3.6.1.5.5.7.3.1";
    const CLIENT: &str = "1.3.6.1.5.5.7.3.2";
    const MAIL: &str = "1.3.6.1.5.5.7.3.4";
    const ANY: &str = "2.5.29.37.0";
    const GATED: [&str; 2] = ["2.16.840.1.113730.4.1", "1.3.6.1.4.1.311.10.3.3"];
    let both = &[SERVER, CLIENT][..];
    let lists = [
        both,
        both,
        both,
        &[SERVER],
        &[CLIENT],
        &[MAIL],
        &[ANY],
        &[SERVER, ANY],
        &[CLIENT, MAIL],
        &GATED[..1],
        &GATED[1..],
        &[],
    ];
    let list: Vec<_> = dice.pick(&lists).iter().map(|purpose| oid(purpose)).collect();
    Extension::new("2.5.29.37", sequence(&list))
}

/// Policies, their mappings and their constraints.
pub fn of_policies(dice: &mut Dice) -> Extension {
    let policy = oid(dice.pick(&["1.2.3.1", "1.2.3.2", "2.5.29.32.0"]));
    let skipped = [dice.pick(&[0, 1, 5])];
    match dice.below(4) {
        0 => Extension::new("2.5.29.32", sequence(&[sequence(&[policy])])),
        1 => Extension::new("2.5.29.33", sequence(&[sequence(&[policy, oid("1.2.3.3")])])),
        2 => Extension::new("2.5.29.36", sequence(&[element(dice.pick(&[0x80, 0x81]), &skipped)])),
        _ => Extension::new("2.5.29.54", element(0x02, &skipped)),
    }
}

/// Extensions that say nothing about the chain, and an unknown one.
pub fn informative(dice: &mut Dice) -> Extension {
    let address = element(0x86, b"http://crl.example/");
    let point = match dice.below(5) {
        0 => element(0x81, &[1, 2]),
        1 => element(0xa2, &address),
        2 => element(0xa0, &element(0xa1, &sequence(&[oid("2.5.4.3"), element(0x0c, b"list")]))),
        _ => element(0xa0, &element(0xa0, &address)),
    };
    match dice.below(8) {
        0..=2 => Extension::new("2.5.29.31", sequence(&[sequence(&[point])])),
        3 => {
            Extension::new("1.3.6.1.5.5.7.1.1", sequence(&[sequence(&[oid("1.3.6.1.5.5.7.48.2"), address])]))
        }
        4 => Extension::new("2.5.29.18", sequence(&[address])),
        5 => Extension::new("1.3.6.1.5.5.7.48.1.5", element(0x05, &[])),
        _ => Extension::new("1.2.3.4", element(0x05, &[])),
    }
}

/// The marks of a proxy certificate (RFC 3820), or a list of networks or autonomous systems (RFC 3779).
pub fn unsupported(dice: &mut Dice) -> Extension {
    let network = sequence(&[element(0x04, &[0, 1]), sequence(&[element(0x03, &[0, 10])])]);
    dice.pick(&[
        Extension::new("1.3.6.1.5.5.7.1.14", sequence(&[sequence(&[oid("1.3.6.1.5.5.7.21.1")])])),
        Extension::new("1.3.6.1.5.5.7.1.7", sequence(&[network])),
        Extension::new("1.3.6.1.5.5.7.1.8", sequence(&[element(0xa0, &sequence(&[element(0x02, &[7])]))])),
    ])
}
