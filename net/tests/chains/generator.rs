//! Makes a chain from a seed. It begins with a plain, valid chain and then varies a few of its aspects, so that many chains
//! stand or fall by one condition.

use crate::certificate::{Damage, Draft, element, sequence};
use crate::dice::Dice;
use crate::extensions::{
    self, ALTERNATIVE_NAMES, AUTHORITY_KEY_ID, BASIC_CONSTRAINTS, Extension, KEY_USAGE, NAME_CONSTRAINTS,
    NETSCAPE_TYPE, SUBJECT_KEY_ID,
};
use crate::keys::{ALL_KEYS, Keys, Scheme, USUAL_KEYS};
use crate::names::{self, COMMON_NAME, Kind, MAIL_ADDRESS, Name};

/// The time of all checks: the first second of 2030.
pub const NOW: i64 = 1_893_456_000;

const ALGORITHM: &str = "is signed with the algorithm";
const KEY: &str = "has a key that is not supported";
const MALFORMED: &str = "is malformed";
const EXTENSION: &str = "has the unsupported extension";
const INCOMPARABLE: &str = "cannot be compared with the name constraints";
const SERVER_KEY_USAGE: &str = "has a keyUsage without digitalSignature, which a server needs";
const TOO_LONG: &str = "has a chain of more than 32 certificates";

/// What Squall says where it is stricter than OpenSSL.
pub const EXCEPTIONS: [&str; 7] =
    [ALGORITHM, KEY, MALFORMED, EXTENSION, INCOMPARABLE, SERVER_KEY_USAGE, TOO_LONG];

/// Where the verifier finds a certificate. The last five are names in the CA directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Sent,
    File,
    Directory,
    UnderOwnName,
    Retired,
    AfterGap,
    UnderWrongHash,
}

pub struct Chain {
    pub seed: u64,
    /// The peer's certificate, its issuers up to the root, and then their rivals.
    pub certificates: Vec<Draft>,
    /// Positions in `certificates`, in the order in which they are sent or configured.
    pub places: Vec<(usize, Place)>,
    /// The exceptions for which this chain gives a cause.
    pub exceptions: Vec<&'static str>,
    dice: Dice,
}

type Variation = fn(&mut Chain);

/// Each variation with its chance in percent. Later ones see the results of earlier ones.
const VARIATIONS: [(usize, Variation); 17] = [
    (5, Chain::vary_keys),
    (4, Chain::vary_schemes),
    (6, Chain::renew_a_key),
    (12, Chain::vary_basic_constraints),
    (10, Chain::limit_path_lengths),
    (14, Chain::vary_key_usages),
    (14, Chain::vary_purposes),
    (10, Chain::vary_netscape_types),
    (26, Chain::constrain_names),
    (8, Chain::add_policies),
    (10, Chain::add_other_extensions),
    (30, Chain::add_key_identifiers),
    (8, Chain::vary_validity),
    (8, Chain::vary_spelling),
    (40, Chain::mark_as_critical),
    (12, Chain::vary_versions),
    (8, Chain::damage),
];

impl Chain {
    pub fn generate(seed: u64, keys: &Keys) -> Chain {
        let mut chain = Chain::plain(seed);
        for (chance, vary) in VARIATIONS {
            if chain.dice.percent(chance) {
                vary(&mut chain);
            }
        }
        chain.place();
        if chain.dice.percent(15) {
            chain.add_rival();
        }
        if chain.certificates.iter().any(|draft| !keys.all[draft.key].is_supported) {
            chain.exceptions.extend([KEY, ALGORITHM]);
        }
        chain
    }

    fn plain(seed: u64) -> Chain {
        let mut dice = Dice::new(seed);
        let is_too_long = dice.below(1000) == 0;
        let length = if is_too_long { 33 } else { dice.pick(&[1, 2, 2, 2, 3, 3, 3, 3, 3, 4, 4, 5]) };
        let draft =
            |depth: usize| Draft::root(Name::new(seed, &format!("ca {depth}")), depth % (USUAL_KEYS - 1));
        let mut certificates: Vec<Draft> = (0..length).map(draft).collect();
        certificates[0].subject = Name::new(seed, "peer");
        if dice.percent(80) {
            certificates[0].set(extensions::basic_constraints(false, None));
        }
        let exceptions = if is_too_long { vec![TOO_LONG] } else { Vec::new() };
        let mut chain = Chain { seed, certificates, places: Vec::new(), exceptions, dice };
        chain.link();
        chain
    }

    /// Lets each certificate be issued by the next, and the last by itself.
    fn link(&mut self) {
        for depth in 0..self.certificates.len() {
            let issuer = self.certificates[self.issuer_of(depth)].clone();
            self.certificates[depth].issuer = issuer.subject;
            self.certificates[depth].signer = issuer.key;
        }
    }

    fn issuer_of(&self, depth: usize) -> usize {
        (depth + 1).min(self.certificates.len() - 1)
    }

    /// The position of any certificate.
    fn any(&mut self) -> usize {
        self.dice.below(self.certificates.len())
    }

    /// The positions of one certificate, and by chance of others.
    fn some(&mut self) -> Vec<usize> {
        let certain = self.any();
        (0..self.certificates.len()).filter(|depth| *depth == certain || self.dice.percent(20)).collect()
    }

    fn vary_keys(&mut self) {
        let depth = self.any();
        self.certificates[depth].key = USUAL_KEYS + self.dice.below(ALL_KEYS - USUAL_KEYS);
        self.link();
    }

    fn vary_schemes(&mut self) {
        let depth = self.any();
        if self.dice.percent(50) {
            let issuer = self.issuer_of(depth);
            // The first of the rare keys is for RSA, which has the most schemes.
            self.certificates[issuer].key = USUAL_KEYS;
            self.link();
        }
        let hash = self.dice.pick(&[1, 1, 224, 256, 384, 512]);
        let salt = self.dice.pick(&[None, None, Some(20), Some(32), Some(48)]);
        self.certificates[depth].scheme = Scheme { hash, salt, has_wrong_mask: self.dice.percent(15) };
        if hash == 224 {
            self.exceptions.push(ALGORITHM);
        }
    }

    /// A certificate gets the name of its issuer, as when a CA certifies its own next key.
    fn renew_a_key(&mut self) {
        let depth = self.any();
        self.certificates[depth].subject = self.certificates[self.issuer_of(depth)].subject.clone();
        self.link();
        if self.dice.percent(80) {
            self.add_key_identifiers();
        }
        if self.dice.percent(50) {
            self.limit_path_lengths();
        }
    }

    fn vary_basic_constraints(&mut self) {
        let depth = self.any();
        let draft = &mut self.certificates[depth];
        draft.remove(BASIC_CONSTRAINTS);
        match self.dice.below(5) {
            0 => draft.set(extensions::basic_constraints(false, self.dice.pick(&[None, Some(1)]))),
            1 => draft.set(extensions::bits(&mut self.dice, NETSCAPE_TYPE, &[0xc4, 0xc2, 0x04])),
            2 | 3 => draft.set(extensions::bits(&mut self.dice, KEY_USAGE, &[0x84])),
            _ => {}
        }
    }

    fn limit_path_lengths(&mut self) {
        for depth in self.some() {
            let length = self.dice.pick(&[0, 0, 0, 0, 1, 1, 1, 2, 3, 0xff]);
            self.exceptions.extend((length == 0xff).then_some(MALFORMED));
            self.certificates[depth].set(extensions::basic_constraints(true, Some(length)));
        }
    }

    fn vary_key_usages(&mut self) {
        for depth in self.some() {
            let of_peer = [0x80, 0xa0, 0x20, 0x08, 0x40, 0x04, 0x84, 0x00];
            let of_issuer = [0x04, 0x06, 0x86, 0x06, 0x80, 0x02, 0xfb, 0x00];
            let usage =
                extensions::bits(&mut self.dice, KEY_USAGE, if depth == 0 { &of_peer } else { &of_issuer });
            if depth == 0 && usage.value[3] & 0x80 == 0 {
                self.exceptions.push(SERVER_KEY_USAGE);
            }
            self.certificates[depth].set(usage);
        }
    }

    fn vary_purposes(&mut self) {
        for depth in self.some() {
            self.certificates[depth].set(extensions::purposes(&mut self.dice));
        }
    }

    fn vary_netscape_types(&mut self) {
        for depth in self.some() {
            let types = [0x80, 0x40, 0xc0, 0x20, 0x04, 0x02, 0x00];
            self.certificates[depth].set(extensions::bits(&mut self.dice, NETSCAPE_TYPE, &types));
        }
    }

    fn constrain_names(&mut self) {
        let kinds: Vec<Kind> = (0..self.dice.pick(&[1, 1, 2])).map(|_| names::kind(&mut self.dice)).collect();
        for _ in 0..self.dice.pick(&[1, 1, 1, 2]) {
            let below = self.any();
            let depth = self.issuer_of(below);
            let lists = self.dice.pick(&[&[0xa0][..], &[0xa0], &[0xa0], &[0xa1], &[0xa0, 0xa1]]);
            let lists: Vec<_> =
                lists.iter().map(|tag| element(*tag, &self.list(&kinds, names::subtree))).collect();
            self.certificates[depth].set(Extension::new(NAME_CONSTRAINTS, sequence(&lists)));
        }
        let depth = if self.dice.percent(75) { 0 } else { self.any() };
        if self.dice.percent(60) {
            let kinds = if self.dice.percent(80) { kinds.clone() } else { vec![names::kind(&mut self.dice)] };
            let list = self.list(&kinds, names::alternative);
            self.certificates[depth].set(Extension::new(ALTERNATIVE_NAMES, element(0x30, &list)));
        }
        self.put_names_into_subject(depth, &kinds);
        self.link();
    }

    /// One or two encoded names of each kind.
    fn list(&mut self, kinds: &[Kind], draw: fn(&mut Dice, Kind, u64) -> names::GeneralName) -> Vec<u8> {
        let mut list = Vec::new();
        for kind in kinds {
            for _ in 0..self.dice.pick(&[1, 1, 2]) {
                let name = draw(&mut self.dice, *kind, self.seed);
                self.exceptions.extend(name.is_odd.then_some(INCOMPARABLE));
                list.extend(name.encoded);
            }
        }
        list
    }

    fn put_names_into_subject(&mut self, depth: usize, kinds: &[Kind]) {
        let dice = &mut self.dice;
        let attributes = &mut self.certificates[depth].subject.attributes;
        if kinds.contains(&Kind::Dns) {
            for _ in 0..dice.pick(&[1, 1, 2]) {
                let host = if dice.percent(15) { names::odd_host(dice) } else { names::host(dice) };
                self.exceptions.extend(host.contains('\0').then_some(INCOMPARABLE));
                attributes.push((COMMON_NAME, host.to_owned()));
            }
        }
        if kinds.contains(&Kind::Mail) && dice.percent(70) {
            attributes.push((MAIL_ADDRESS, names::mail_address(dice)));
        }
        if kinds.contains(&Kind::Directory) && dice.percent(30) {
            attributes[1].1 = "other".to_owned();
        }
    }

    fn add_policies(&mut self) {
        for depth in [self.some(), self.some()].concat() {
            self.certificates[depth].set(extensions::of_policies(&mut self.dice));
        }
    }

    fn add_other_extensions(&mut self) {
        let depth = self.any();
        let is_unsupported = self.dice.percent(15);
        self.exceptions.extend(is_unsupported.then_some(EXTENSION));
        let draw = if is_unsupported { extensions::unsupported } else { extensions::informative };
        let extension = Extension { is_critical: self.dice.percent(40), ..draw(&mut self.dice) };
        self.certificates[depth].set(extension);
    }

    /// Each part of an identifier is sometimes absent, and rarely wrong.
    fn add_key_identifiers(&mut self) {
        for depth in 0..self.certificates.len() {
            let issuer = self.certificates[self.issuer_of(depth)].clone();
            let (dice, draft) = (&mut self.dice, &mut self.certificates[depth]);
            let mut fields = Vec::new();
            if dice.percent(90) {
                draft.set(Extension::new(SUBJECT_KEY_ID, element(0x04, &[draft.key as u8])));
                fields.push(element(0x80, &[if dice.percent(2) { 99 } else { issuer.key as u8 }]));
            }
            if dice.percent(20) {
                let name = if dice.percent(8) { Name::new(self.seed, "nobody") } else { issuer.issuer };
                fields.push(element(0xa1, &element(0xa4, &name.encode())));
            }
            if dice.percent(20) {
                fields.push(element(0x82, &[if dice.percent(8) { 99 } else { issuer.serial }]));
            }
            draft.set(Extension::new(AUTHORITY_KEY_ID, sequence(&fields)));
        }
    }

    fn vary_validity(&mut self) {
        let depth = self.any();
        let draft = &mut self.certificates[depth];
        let around_now = ["291231235959Z", "300101000000Z", "300101000001Z"];
        let distant =
            ["500101000000Z", "491231235959Z", "20500101000000Z", "99991231235959Z", "19700101000000Z"];
        let time = if self.dice.percent(60) { self.dice.pick(&around_now) } else { self.dice.pick(&distant) };
        if self.dice.percent(60) {
            draft.not_after = time;
        } else {
            draft.not_before = time;
        }
    }

    fn vary_spelling(&mut self) {
        let depth = self.any();
        let draft = &mut self.certificates[depth];
        draft.issuer.spelling = names::spelling(&mut self.dice);
        if self.dice.percent(50) {
            draft.subject.spelling = names::spelling(&mut self.dice);
        }
    }

    fn mark_as_critical(&mut self) {
        for extension in self.certificates.iter_mut().flat_map(|draft| &mut draft.extensions) {
            let is_identifier = [SUBJECT_KEY_ID, AUTHORITY_KEY_ID].contains(&extension.oid);
            extension.is_critical |= self.dice.percent(if is_identifier { 2 } else { 60 });
        }
    }

    fn vary_versions(&mut self) {
        let depth = self.any();
        let draft = &mut self.certificates[depth];
        draft.version = self.dice.pick(&[1, 1, 1, 1, 1, 1, 1, 2, 4]);
        if draft.version == 4 || self.dice.percent(10) {
            self.exceptions.push(MALFORMED);
        } else {
            draft.extensions.clear();
        }
    }

    fn damage(&mut self) {
        let depth = self.any();
        let dice = &mut self.dice;
        let count = self.certificates[depth].extensions.len();
        let has_issuer = self.certificates.len() > 1;
        match dice.below(6) {
            0 => self.certificates[depth].damage = Some(Damage::Signature),
            1 => self.certificates[depth].damage = Some(Damage::InnerAlgorithm),
            // OpenSSL reads no file with such a certificate, so it is neither configured nor among the intermediates.
            2 if has_issuer => match dice.below(2) {
                0 => {
                    let choices =
                        [Damage::PaddedSerial, Damage::FieldAfterExtensions, Damage::FieldAfterSignature];
                    self.certificates[0].damage = Some(dice.pick(&choices));
                }
                _ => {
                    let times = [
                        "4001010000Z",
                        "400230000000Z",
                        "400101000060Z",
                        "20400101000000.5Z",
                        "400101000000",
                    ];
                    self.certificates[0].not_after = dice.pick(&times);
                }
            },
            _ if count > 0 => {
                damage_extension(dice, &mut self.certificates[depth].extensions);
                // A changed byte may also leave a readable extension with an odd name or another key usage.
                self.exceptions.extend([INCOMPARABLE, SERVER_KEY_USAGE]);
            }
            _ => {}
        }
        self.exceptions.push(MALFORMED);
    }

    fn place(&mut self) {
        let root = self.certificates.len() - 1;
        let store = self.dice.pick(&[Place::File, Place::Directory]);
        let odd = self.dice.percent(22).then(|| self.any());
        let peer = &self.certificates[0];
        let is_peer_readable = peer.damage.is_none() && !self.exceptions.contains(&MALFORMED);
        for depth in usize::from(root > 0 && !is_peer_readable)..=root {
            let mut places = match depth {
                _ if depth == root => vec![store],
                0 => Vec::new(),
                _ => vec![self.dice.pick(&[Place::Sent, Place::Sent, store, Place::File])],
            };
            // A configured certificate is followed only by configured ones.
            if places == [Place::Sent]
                && self.places.iter().any(|(depth, place)| *depth > 0 && *place != Place::Sent)
            {
                places[0] = self.dice.pick(&[store, store, store, Place::Sent]);
            }
            if odd == Some(depth) {
                use Place::{AfterGap, Retired, UnderOwnName, UnderWrongHash};
                places = self
                    .dice
                    .pick(&[&[][..], &[UnderOwnName], &[Retired], &[AfterGap], &[UnderWrongHash]])
                    .to_vec();
            }
            if self.dice.percent(12) {
                places.push(self.dice.pick(&[Place::Sent, Place::Sent, Place::File, Place::Directory]));
            }
            self.places.extend(places.into_iter().map(|place| (depth, place)));
        }
        self.dice.shuffle(&mut self.places);
    }

    /// Adds another certificate with the name of a CA, as renewals, cross-signatures and forgeries do.
    fn add_rival(&mut self) {
        let below = self.any();
        let mut rival = self.certificates[self.issuer_of(below)].clone();
        rival.serial = self.dice.pick(&[1, 2]);
        let spare_key = USUAL_KEYS - 1;
        match self.dice.below(8) {
            0 => rival.not_after = "250101000000Z",
            1 => rival.not_after = "450101000000Z",
            2 => rival.key = spare_key,
            3 => {
                rival.key = spare_key;
                rival.set(Extension::new(SUBJECT_KEY_ID, element(0x04, &[spare_key as u8])));
            }
            4 => rival.set(extensions::purposes(&mut self.dice)),
            5 => rival.set(extensions::bits(&mut self.dice, KEY_USAGE, &[0x80])),
            6 => rival = Draft::root(rival.subject, rival.key),
            _ => {
                rival.issuer = Name::new(self.seed, "foreign root");
                rival.signer = spare_key;
                rival.remove(AUTHORITY_KEY_ID);
                if self.dice.percent(50) {
                    self.add(Draft::root(rival.issuer.clone(), spare_key));
                }
            }
        }
        if !rival.extensions.is_empty() {
            rival.version = 3;
        }
        self.add(rival);
    }

    fn add(&mut self, draft: Draft) {
        let place = self.dice.pick(&[Place::Sent, Place::File, Place::Directory]);
        let position = self.dice.below(self.places.len() + 1);
        self.places.insert(position, (self.certificates.len(), place));
        self.certificates.push(draft);
    }
}

/// Repeats an extension, or changes the bytes of its value.
fn damage_extension(dice: &mut Dice, extensions: &mut Vec<Extension>) {
    let index = dice.below(extensions.len());
    let value = &mut extensions[index].value;
    let position = dice.below(value.len());
    match dice.below(6) {
        0 => extensions.push(extensions[index].clone()),
        1 => value.truncate(position),
        2 => value.push(0),
        3 => value[position] = dice.below(256) as u8,
        _ => value[position] ^= 1 << dice.below(8),
    }
}
