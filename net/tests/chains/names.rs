//! Distinguished names, alternative names, and the constraints on both. They come from a few domains, so that names often
//! lie just inside or just outside a constraint.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::certificate::{element, oid, sequence};
use crate::dice::Dice;

pub const COMMON_NAME: &str = "2.5.4.3";
const UNIT: &str = "2.5.4.11";
pub const MAIL_ADDRESS: &str = "1.2.840.113549.1.9.1";
const ORGANISATION: &str = "2.5.4.10";

/// Ways to write the same text, and one that makes it another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Spelling {
    Usual,
    Printable,
    Capitals,
    Spaces,
    TwoBytes,
    Teletex,
    /// Also a mail address is in UTF-8, which its type does not allow.
    AllUtf8,
    WithoutSpaces,
}

/// The texts of a name are in lower case, with single spaces.
#[derive(Clone)]
pub struct Name {
    pub attributes: Vec<(&'static str, String)>,
    pub spelling: Spelling,
}

impl Name {
    /// The seed keeps the chains of a batch apart.
    pub fn new(seed: u64, common_name: &str) -> Name {
        let attributes = [
            (ORGANISATION, format!("chain {seed}")),
            (UNIT, "team".into()),
            (COMMON_NAME, common_name.into()),
        ];
        Name { attributes: attributes.into(), spelling: Spelling::Usual }
    }

    pub fn encode(&self) -> Vec<u8> {
        let value = |kind: &str, text: &str| match self.spelling {
            Spelling::AllUtf8 => element(0x0c, text.as_bytes()),
            _ if kind == MAIL_ADDRESS => element(0x16, text.as_bytes()),
            Spelling::Usual => element(0x0c, text.as_bytes()),
            Spelling::Printable => element(0x13, text.as_bytes()),
            Spelling::Teletex => element(0x14, text.as_bytes()),
            Spelling::Capitals => element(0x0c, text.to_uppercase().as_bytes()),
            Spelling::Spaces => element(0x0c, format!(" {} ", text.replace(' ', " \t")).as_bytes()),
            Spelling::WithoutSpaces => element(0x0c, text.replace(' ', "").as_bytes()),
            Spelling::TwoBytes => {
                element(0x1e, &text.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>())
            }
        };
        element(0x30, &self.sets(value))
    }

    /// The name of a file in a CA directory, without its number.
    pub fn hash(&self) -> String {
        let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, &self.sets(|_, text| element(0x0c, text.as_bytes())));
        format!("{:08x}", u32::from_le_bytes(*digest.as_ref().first_chunk().expect("20 bytes")))
    }

    fn sets(&self, value: impl Fn(&str, &str) -> Vec<u8>) -> Vec<u8> {
        let set = |(kind, text): &(&str, String)| element(0x31, &sequence(&[oid(kind), value(kind, text)]));
        self.attributes.iter().flat_map(set).collect()
    }
}

pub fn spelling(dice: &mut Dice) -> Spelling {
    use Spelling::{AllUtf8, Capitals, Printable, Spaces, Teletex, TwoBytes, WithoutSpaces};
    dice.pick(&[Printable, Capitals, Spaces, TwoBytes, Teletex, AllUtf8, WithoutSpaces])
}

/// The types of general names, by their tags.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Other = 0xa0,
    Mail = 0x81,
    Dns = 0x82,
    Directory = 0xa4,
    Uri = 0x86,
    Ip = 0x87,
    RegisteredId = 0x88,
}

pub fn kind(dice: &mut Dice) -> Kind {
    use Kind::{Directory, Dns, Ip, Mail, Other, RegisteredId, Uri};
    dice.pick(&[
        Dns,
        Dns,
        Dns,
        Dns,
        Mail,
        Mail,
        Mail,
        Uri,
        Uri,
        Uri,
        Ip,
        Ip,
        Directory,
        Directory,
        Other,
        RegisteredId,
    ])
}

/// An encoded general name.
pub struct GeneralName {
    pub encoded: Vec<u8>,
    /// Whether it has a form that Squall does not compare with constraints.
    pub is_odd: bool,
}

pub fn host(dice: &mut Dice) -> &'static str {
    let inside =
        ["team.example", "app.team.example", "app.team.example", "a.b.team.example", "x_y.team.example"];
    let outside = ["admin.other.example", "myteam.example", "team.example.org", "example", "admin"];
    if dice.percent(65) { dice.pick(&inside) } else { dice.pick(&outside) }
}

/// What is almost a host name.
pub fn odd_host(dice: &mut Dice) -> &'static str {
    dice.pick(&[
        "*.team.example",
        "*.other.example",
        ".team.example",
        "team.example.",
        "a..other.example",
        "-a.other.example",
        "a-.other.example",
        "a b.other.example",
        "other.example\0.team.example",
        "other.example\0",
        "",
    ])
}

pub fn mail_address(dice: &mut Dice) -> String {
    format!("{}@{}", dice.pick(&["app", "app", "admin"]), host(dice))
}

pub fn alternative(dice: &mut Dice, kind: Kind, seed: u64) -> GeneralName {
    let is_odd = dice.percent(15) || matches!(kind, Kind::Other | Kind::RegisteredId);
    let host = if is_odd && dice.percent(50) { odd_host(dice) } else { host(dice) };
    let host = if dice.percent(15) { host.to_uppercase() } else { host.to_owned() };
    let content = match kind {
        Kind::Dns => host.into(),
        Kind::Mail if is_odd => format!("{}{host}", dice.pick(&["", "@", "a@b@", "\"a b\"@"])).into(),
        Kind::Mail => format!("{}@{host}", dice.pick(&["app", "app", "App", "admin"])).into(),
        Kind::Uri if is_odd => {
            let forms = [
                "urn:H",
                "H",
                "s://me@H/",
                "s://H/a:b",
                "s://H?a",
                "s://H:a@other.example",
                "s://a/.H:1",
                "s://H/",
            ];
            dice.pick(&forms).replace('H', &host).into()
        }
        Kind::Uri => format!("spiffe://{host}{}", dice.pick(&["", "/app", ":80", ":80/a:b"])).into(),
        Kind::Ip if is_odd => vec![10; dice.pick(&[0, 5, 8])],
        Kind::Ip => {
            dice.pick(&[&[10, 0, 0, 1][..], &[10, 1, 0, 1], &[11, 0, 0, 1], &[10; 16], &[11; 16]]).to_vec()
        }
        Kind::Directory => directory(dice, seed),
        Kind::Other => other_name(dice),
        Kind::RegisteredId => vec![42, 3, dice.pick(&[4, 5])],
    };
    GeneralName { encoded: element(kind as u8, &content), is_odd }
}

/// An encoded subtree of name constraints.
pub fn subtree(dice: &mut Dice, kind: Kind, seed: u64) -> GeneralName {
    let domains =
        ["team.example", "team.example", ".team.example", "TEAM.example", "app.team.example", ".example"];
    let is_odd = dice.percent(6);
    let domain = if is_odd { odd_host(dice) } else { dice.pick(&domains) };
    let content = match kind {
        Kind::Dns | Kind::Uri => domain.into(),
        Kind::Mail => format!("{}{domain}", dice.pick(&["", "", "", "app@", "@"])).into(),
        Kind::Ip if is_odd => vec![10; 4],
        Kind::Ip => {
            let of_version_6 = [[10; 16], [0xff; 16]].concat();
            dice.pick(&[
                &[10, 0, 0, 0, 255, 0, 0, 0][..],
                &[10, 0, 9, 9, 255, 255, 0, 0],
                &[0; 8],
                &of_version_6,
            ])
            .to_vec()
        }
        Kind::Directory => directory(dice, seed),
        Kind::Other => other_name(dice),
        Kind::RegisteredId => vec![42, 3, 4],
    };
    let depth = match dice.below(40) {
        0 => element(0x80, &[1]),
        1 => element(0x81, &[3]),
        2 => element(0x80, &[0]),
        _ => Vec::new(),
    };
    GeneralName { encoded: sequence(&[element(kind as u8, &content), depth]), is_odd }
}

fn directory(dice: &mut Dice, seed: u64) -> Vec<u8> {
    let mut name = Name::new(seed, "ca 1");
    name.attributes[1].1 = dice.pick(&["team", "team", "team", "tea", "other"]).into();
    name.attributes.truncate(dice.pick(&[0, 1, 2, 2, 2, 3]));
    if dice.percent(25) {
        name.spelling = spelling(dice);
    }
    name.encode()
}

/// The name of a user of Windows, or a mail address in UTF-8.
fn other_name(dice: &mut Dice) -> Vec<u8> {
    let kind = oid(dice.pick(&["1.3.6.1.4.1.311.20.2.3", "1.3.6.1.5.5.7.8.9"]));
    [kind, element(0xa0, &element(0x0c, mail_address(dice).as_bytes()))].concat()
}
