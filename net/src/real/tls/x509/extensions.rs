//! The extensions of a certificate (RFC 5280, 4.2).

use std::collections::BTreeSet;

use x509_parser::asn1_rs::Oid;

use super::der::{self, Reader};
use super::name::{self, GeneralName};

const SUBJECT_KEY_ID: &[u8] = &[0x55, 0x1d, 14];
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 30];
const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
const POLICIES: &[u8] = &[0x55, 0x1d, 32];
const POLICY_MAPPINGS: &[u8] = &[0x55, 0x1d, 33];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 0x1d, 35];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 37];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 0x1d, 54];
const NETSCAPE_TYPE: &[u8] = &[0x60, 0x86, 0x48, 0x01, 0x86, 0xf8, 0x42, 0x01, 0x01];
const OCSP_NO_CHECK: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x30, 0x01, 0x05];
const IP_ADDRESS_BLOCKS: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x01, 7];
const AUTONOMOUS_SYSTEMS: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x01, 8];
const PROXY_CERTIFICATE: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x01, 14];

#[derive(Clone, Default, Debug)]
pub struct Extensions {
    pub basic_constraints: Option<BasicConstraints>,
    /// The first eight bits of `keyUsage`.
    pub key_usage: Option<u8>,
    /// The object identifiers of `extendedKeyUsage`.
    pub purposes: Option<Vec<Vec<u8>>>,
    /// The bits of `nsCertType`.
    pub netscape_type: Option<u8>,
    pub alternative_names: Vec<GeneralName>,
    pub name_constraints: Option<NameConstraints>,
    pub key_id: Option<Vec<u8>>,
    pub authority: AuthorityId,
    /// Why an extension that is not evaluated forbids using the certificate.
    pub objection: Option<String>,
}

#[derive(Clone, Copy, Debug)]
pub struct BasicConstraints {
    pub is_authority: bool,
    pub intermediates_max: Option<usize>,
}

#[derive(Clone, Debug)]
pub struct NameConstraints {
    pub permitted: Vec<Subtree>,
    pub excluded: Vec<Subtree>,
}

#[derive(Clone, Debug)]
pub struct Subtree {
    pub base: GeneralName,
    /// Whether it has a minimum or a maximum depth, which 4.2.1.10 forbids.
    pub has_depth: bool,
}

/// What a certificate says about the certificate of its issuer.
#[derive(Clone, Default, Debug)]
pub struct AuthorityId {
    pub key_id: Option<Vec<u8>>,
    /// The names of the issuer's issuer.
    pub issuer: Vec<GeneralName>,
    pub serial: Option<Vec<u8>>,
}

pub struct Extension<'a> {
    oid: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
}

impl<'a> Extension<'a> {
    pub fn read(reader: &mut Reader<'a>) -> Option<Extension<'a>> {
        reader.sequence(|fields| {
            let oid = fields.oid()?;
            let is_critical = fields.flag()?;
            Some(Extension { oid, is_critical, value: fields.content(der::OCTET_STRING)? })
        })
    }

    fn number(&self) -> String {
        Oid::new(self.oid.into()).to_id_string()
    }
}

impl Extensions {
    /// The error says what is malformed.
    pub fn of(list: &[Extension<'_>]) -> Result<Extensions, String> {
        let mut extensions = Extensions::default();
        let mut seen = BTreeSet::new();
        for extension in list {
            // 4.2: of two instances, another program might obey the other one.
            if !seen.insert(extension.oid) {
                return Err(format!("it has the extension {} twice", extension.number()));
            }
            if extensions.add(extension).is_none() {
                return Err(format!("its extension {} cannot be read", extension.number()));
            }
        }
        Ok(extensions)
    }

    fn add(&mut self, extension: &Extension<'_>) -> Option<()> {
        let content = |tag| der::read(extension.value, |value| value.content(tag));
        match extension.oid {
            BASIC_CONSTRAINTS => {
                self.basic_constraints = Some(der::read(content(der::SEQUENCE)?, basic_constraints)?);
            }
            KEY_USAGE => self.key_usage = Some(der::first_bits(content(der::BIT_STRING)?)?),
            NETSCAPE_TYPE => self.netscape_type = Some(der::first_bits(content(der::BIT_STRING)?)?),
            EXTENDED_KEY_USAGE => {
                let purposes = der::read(content(der::SEQUENCE)?, |list| list.each(Reader::oid))?;
                self.purposes = Some(purposes.into_iter().map(<[u8]>::to_vec).collect());
            }
            ALTERNATIVE_NAMES => self.alternative_names = GeneralName::list(content(der::SEQUENCE)?)?,
            NAME_CONSTRAINTS => {
                self.name_constraints = Some(der::read(content(der::SEQUENCE)?, name_constraints)?);
            }
            SUBJECT_KEY_ID => {
                self.key_id = Some(content(der::OCTET_STRING)?.to_vec());
                self.object_if_critical(extension);
            }
            AUTHORITY_KEY_ID => {
                self.authority = der::read(content(der::SEQUENCE)?, authority_id)?;
                self.object_if_critical(extension);
            }
            // As in Redis, revocation is not checked. OpenSSL still refuses a certificate if it cannot read these.
            CRL_DISTRIBUTION_POINTS => {
                der::read(content(der::SEQUENCE)?, |list| {
                    list.each(|list| list.sequence(distribution_point))
                })?;
            }
            // Redis does not ask OpenSSL to process policies (6.1.3 d), and no parameter demands one.
            POLICIES | POLICY_MAPPINGS | POLICY_CONSTRAINTS | INHIBIT_ANY_POLICY | OCSP_NO_CHECK => {}
            // OpenSSL obeys these (RFC 3779 and RFC 3820) even where they are not critical.
            IP_ADDRESS_BLOCKS | AUTONOMOUS_SYSTEMS | PROXY_CERTIFICATE => {
                self.objection = Some(format!("has the unsupported extension {}", extension.number()));
            }
            _ => self.object_if_critical(extension),
        }
        Some(())
    }

    /// 4.2: a CA marks an extension as critical if the certificate must not be used without obeying it. Key identifiers
    /// must not have that mark (4.2.1.1 and 4.2.1.2).
    fn object_if_critical(&mut self, extension: &Extension<'_>) {
        if extension.is_critical {
            self.objection = Some(format!("has the unknown critical extension {}", extension.number()));
        }
    }
}

/// 4.2.1.9.
fn basic_constraints(fields: &mut Reader<'_>) -> Option<BasicConstraints> {
    let is_authority = fields.flag()?;
    Some(BasicConstraints { is_authority, intermediates_max: fields.optional(der::INTEGER, der::unsigned)? })
}

/// 4.2.1.10.
fn name_constraints(fields: &mut Reader<'_>) -> Option<NameConstraints> {
    let subtrees = |content| der::read(content, |list| list.each(|list| list.sequence(subtree)));
    let permitted = fields.optional(der::constructed(0), subtrees)?.unwrap_or_default();
    let excluded = fields.optional(der::constructed(1), subtrees)?.unwrap_or_default();
    Some(NameConstraints { permitted, excluded })
}

fn subtree(fields: &mut Reader<'_>) -> Option<Subtree> {
    let base = GeneralName::read(fields)?;
    let minimum = fields.optional(der::primitive(0), der::unsigned)?;
    let maximum = fields.optional(der::primitive(1), der::unsigned)?;
    Some(Subtree { base, has_depth: minimum.unwrap_or(0) != 0 || maximum.is_some() })
}

/// 4.2.1.1.
fn authority_id(fields: &mut Reader<'_>) -> Option<AuthorityId> {
    let key_id = fields.content(der::primitive(0)).map(<[u8]>::to_vec);
    let issuer = fields.optional(der::constructed(1), GeneralName::list)?.unwrap_or_default();
    let serial = fields.optional(der::primitive(2), der::integer)?.map(<[u8]>::to_vec);
    Some(AuthorityId { key_id, issuer, serial })
}

/// 4.2.1.13: a distribution point has a name, an issuer, or both.
fn distribution_point(fields: &mut Reader<'_>) -> Option<()> {
    let place = fields.optional(der::constructed(0), |content| {
        let choice = der::read(content, Reader::any)?;
        let is_full = choice.tag == der::constructed(0) && GeneralName::list(choice.content).is_some();
        let is_relative = choice.tag == der::constructed(1) && name::is_relative_name(choice.content);
        (is_full || is_relative).then_some(())
    })?;
    fields.optional(der::primitive(1), der::first_bits)?;
    let issuer = fields.optional(der::constructed(2), GeneralName::list)?.unwrap_or_default();
    (place.is_some() || !issuer.is_empty()).then_some(())
}
