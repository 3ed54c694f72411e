//! The name server of the guests, for resolvers that do not read `/etc/hosts`.

use std::net::Ipv4Addr;

pub(super) const PORT: u16 = 53;
const HEADER_BYTES: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
const NO_SUCH_NAME: u8 = 3;

/// The reply to a query; none if that is malformed. With `is_strict`, a name that the world does not have is
/// the error.
pub(super) fn answer(query: &[u8], hosts: &[(String, Ipv4Addr)], is_strict: bool) -> Result<Vec<u8>, String> {
    let (mut labels, mut at) = (Vec::new(), HEADER_BYTES);
    while let Some(label) =
        query.get(at).filter(|len| **len > 0).and_then(|len| query.get(at + 1..=at + *len as usize))
    {
        labels.push(String::from_utf8_lossy(label));
        at += 1 + label.len();
    }
    // A zero ends the name. Type and class follow.
    let Some(question) = query.get(HEADER_BYTES..at + 5) else { return Ok(Vec::new()) };
    let name = labels.join(".");
    let ip = hosts.iter().find(|(host, _)| host.eq_ignore_ascii_case(&name)).map(|(_, ip)| *ip);
    if is_strict && ip.is_none() && !name.ends_with(".arpa") {
        return Err(name);
    }
    let code = if ip.is_some() { 0 } else { NO_SUCH_NAME };
    let address = ip.filter(|_| query[at + 1..at + 3] == TYPE_A);
    let header = [query[0], query[1], 0x85, 0x80 | code, 0, 1, 0, address.is_some().into(), 0, 0, 0, 0];
    // The question's name, A, IN, five seconds to live, four bytes.
    let record = address.map(|ip| [&[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4][..], &ip.octets()].concat());
    Ok([&header[..], question, &record.unwrap_or_default()].concat())
}
