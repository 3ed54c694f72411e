//! What the server reads in a certificate: its names and its times.

use openssl::asn1::{Asn1Time, Asn1TimeRef};
use openssl::nid::Nid;
use openssl::x509::{GeneralNameRef, X509NameRef, X509Ref, X509StoreContextRef};

use crate::CertifiedNames;

const SECONDS_PER_DAY: i64 = 86_400;

/// A time of a certificate in seconds since 1970, or `None` if it is malformed.
pub fn unix_seconds(time: &Asn1TimeRef) -> Option<i64> {
    let since = Asn1Time::from_unix(0).ok()?.diff(time).ok()?;
    Some(i64::from(since.days) * SECONDS_PER_DAY + i64::from(since.secs))
}

/// The names by which `tls-auth-clients-user` finds a user.
pub(super) fn certified_names(certificate: &X509Ref) -> CertifiedNames {
    let common_name = certificate.subject_name().entries_by_nid(Nid::COMMONNAME).next();
    let alternatives = certificate.subject_alt_names();
    CertifiedNames {
        common_name: common_name.and_then(|entry| entry.data().to_string().ok()),
        uris: alternatives.iter().flatten().filter_map(|name| name.uri()).map(str::to_owned).collect(),
    }
}

/// Whether both certificates were issued to the same party.
///
/// Many CAs, cert-manager among them, leave the subject empty, which then says nothing. The first alternative name of `own`
/// stands for it, so that the names behind it can change in a renewal.
pub(super) fn has_subject_of(shown: &X509Ref, own: &X509Ref) -> bool {
    if own.subject_name().entries().next().is_some() {
        return own.subject_name().try_cmp(shown.subject_name()).is_ok_and(|order| order.is_eq());
    }
    let name = |name: &GeneralNameRef| {
        let (host, uri) = (name.dnsname().map(str::to_ascii_lowercase), name.uri().map(str::to_owned));
        Some((host, uri, name.ipaddress().map(<[u8]>::to_vec))).filter(|it| *it != (None, None, None))
    };
    let names = |of: &X509Ref| Vec::from_iter(of.subject_alt_names().iter().flatten().filter_map(name));
    names(own).first().is_some_and(|first| names(shown).contains(first))
}

/// Says which certificate of a chain OpenSSL has refused, and why.
pub(super) fn refusal(verification: &X509StoreContextRef) -> String {
    let cause = verification.error().error_string();
    let Some(certificate) = verification.current_cert() else { return cause.to_owned() };
    let subject = name_text(certificate.subject_name());
    let issuer = name_text(certificate.issuer_name());
    format!("{cause} ('{subject}', issued by '{issuer}')")
}

/// A name such as `O=Shop, CN=web`. A stranger chooses it, so it is escaped, and cannot forge a line of the log.
fn name_text(name: &X509NameRef) -> String {
    let parts = name.entries().map(|entry| {
        let attribute = entry.object().nid().short_name().unwrap_or("?");
        format!("{attribute}={}", entry.data().to_string().unwrap_or_default().escape_debug())
    });
    parts.collect::<Vec<_>>().join(", ")
}
