//! Compares the names of a certificate with the name constraints of a CA above it (RFC 5280, 4.2.1.10). They keep a CA
//! that was made for one domain from certifying the users of another.

use std::mem::discriminant;

use super::Refusal;
use crate::real::tls::x509::{Certificate, GeneralName, NameConstraints, Subtree};

/// The most pairs of a name and a constraint, so that one certificate cannot keep the server busy. OpenSSL allows 2^20.
const COMPARISONS_MAX: usize = 1 << 20;

/// `is_peer` tells that the certificate is the first of its path.
pub(super) fn check(
    certificate: &Certificate,
    authority: &Certificate,
    is_peer: bool,
) -> Result<(), Refusal> {
    let Some(constraints) = &authority.extensions.name_constraints else { return Ok(()) };
    let refusal = |what: &dyn std::fmt::Display, relation: &str| {
        let authority = &authority.subject;
        Refusal::of(
            certificate,
            format!("has {what}, which {relation} the name constraints of '{authority}'"),
        )
    };
    let incomparable = "cannot be compared with";
    let count = certificate.subject.attribute_count() + certificate.extensions.alternative_names.len();
    if count * (constraints.permitted.len() + constraints.excluded.len()) > COMPARISONS_MAX {
        return Err(refusal(&"too many names", incomparable));
    }
    let in_subject = names_in_subject(certificate, is_peer);
    let in_subject = in_subject.ok_or_else(|| refusal(&"a subject with a malformed name", incomparable))?;
    for name in in_subject.iter().chain(&certificate.extensions.alternative_names) {
        match is_allowed(name, constraints) {
            Some(true) => {}
            Some(false) => return Err(refusal(name, "violates")),
            None => return Err(refusal(name, incomparable)),
        }
    }
    Ok(())
}

/// The subject itself, and what it holds in place of alternative names.
fn names_in_subject(certificate: &Certificate, is_peer: bool) -> Option<Vec<GeneralName>> {
    let subject = &certificate.subject;
    let mut names = Vec::new();
    if subject.attribute_count() > 0 {
        names.push(GeneralName::Directory(subject.clone()));
    }
    for address in subject.mail_addresses() {
        names.push(GeneralName::Mail(address?.into()));
    }
    // The common name counts as a host name where no alternative name is one (RFC 6125, 6.4.4).
    let alternatives = &certificate.extensions.alternative_names;
    if is_peer && !alternatives.iter().any(|name| matches!(name, GeneralName::Dns(_))) {
        for name in subject.common_names() {
            // A program in C would read only what stands before a zero.
            let name = name.filter(|name| !name.contains('\0'))?;
            if name.contains('.') && is_host_name(name.as_bytes()) {
                names.push(GeneralName::Dns(name.into()));
            }
        }
    }
    Some(names)
}

fn is_host_name(name: &[u8]) -> bool {
    let is_label = |label: &[u8]| {
        let has_only_word_characters = label.iter().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(c));
        !label.is_empty() && has_only_word_characters && !label.starts_with(b"-") && !label.ends_with(b"-")
    };
    name.split(|c| *c == b'.').all(is_label)
}

/// 6.1.3 b and c: where subtrees of its type are permitted, a name lies in one of them, and it lies in no excluded one.
/// `None` if the name or one of those subtrees is not understood.
fn is_allowed(name: &GeneralName, constraints: &NameConstraints) -> Option<bool> {
    let compare = |subtrees: &[Subtree]| -> Option<Vec<bool>> {
        let relevant = subtrees.iter().filter(|subtree| concerns(&subtree.base, name));
        relevant.map(|subtree| is_within(name, &subtree.base).filter(|_| !subtree.has_depth)).collect()
    };
    let permitted = compare(&constraints.permitted)?;
    let excluded = compare(&constraints.excluded)?;
    Some((permitted.is_empty() || permitted.contains(&true)) && !excluded.contains(&true))
}

fn concerns(base: &GeneralName, name: &GeneralName) -> bool {
    use GeneralName::{ForeignMail, Mail, Other};
    discriminant(base) == discriminant(name)
        || matches!((base, name), (Mail(_) | Other, ForeignMail) | (ForeignMail, Other))
}

fn is_within(name: &GeneralName, base: &GeneralName) -> Option<bool> {
    match (name, base) {
        (GeneralName::Directory(name), GeneralName::Directory(base)) => Some(name.starts_with(base)),
        (GeneralName::Dns(name), GeneralName::Dns(base)) => Some(is_in_domain(&text(name)?, &text(base)?)),
        (GeneralName::Mail(name), GeneralName::Mail(base)) => is_mail_within(&text(name)?, &text(base)?),
        (GeneralName::Uri(name), GeneralName::Uri(base)) => {
            Some(is_host_within(host_of_uri(&text(name)?)?, &text(base)?))
        }
        (GeneralName::Ip(address), GeneralName::Ip(network)) => is_in_network(address, network),
        _ => None,
    }
}

/// Other characters than the visible ones of ASCII have no agreed way of being compared.
fn text(bytes: &[u8]) -> Option<String> {
    bytes.iter().map(|byte| byte.is_ascii_graphic().then_some(char::from(*byte))).collect()
}

/// A constraint on DNS names covers a domain with all below it.
fn is_in_domain(name: &str, base: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.strip_suffix(&base.to_ascii_lowercase()).is_some_and(|front| {
        front.is_empty() || front.ends_with('.') || base.is_empty() || base.starts_with('.')
    })
}

/// A constraint on mail addresses or URIs covers one host. With a leading dot it covers those below a domain instead.
fn is_host_within(host: &str, base: &str) -> bool {
    match base.starts_with('.') {
        true => host.len() > base.len() && is_in_domain(host, base),
        false => host.eq_ignore_ascii_case(base),
    }
}

fn is_mail_within(address: &str, base: &str) -> Option<bool> {
    let (mailbox, host) = address.rsplit_once('@').filter(|(_, host)| is_host_name(host.as_bytes()))?;
    Some(match base.rsplit_once('@') {
        Some((wanted, base)) => (wanted.is_empty() || wanted == mailbox) && host.eq_ignore_ascii_case(base),
        None => is_host_within(host, base),
    })
}

/// Only `scheme://host[:port][/path]` is understood. With a user before the host, or with a colon in the path and no port,
/// OpenSSL takes another part of the URI for its host than RFC 3986 does.
fn host_of_uri(uri: &str) -> Option<&str> {
    let rest = uri.split_once(':')?.1.strip_prefix("//")?;
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = match authority.split_once(':') {
        Some((host, port)) => port.bytes().all(|digit| digit.is_ascii_digit()).then_some(host)?,
        None => (!path.contains(':')).then_some(authority)?,
    };
    is_host_name(host.as_bytes()).then_some(host)
}

/// A network is an address and its mask, both of IPv4 or both of IPv6.
fn is_in_network(address: &[u8], network: &[u8]) -> Option<bool> {
    if !matches!((address.len(), network.len()), (4 | 16, 8 | 32)) {
        return None;
    }
    let (base, mask) = network.split_at(network.len() / 2);
    let agrees = |index: usize| (address[index] ^ base[index]) & mask[index] == 0;
    Some(address.len() == base.len() && (0..base.len()).all(agrees))
}
