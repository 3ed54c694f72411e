//! The values of `site-id` and `site-peers`.

use crate::kinds::{Kind, Words};
use crate::values::{GroupMembers, member_address};

pub(crate) const SITES_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 32;

/// Another site, and the servers that may be its primary.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SitePeer {
    pub site: String,
    pub addresses: Vec<(String, u16)>,
}

pub struct SiteName;

pub struct SitePeers;

fn site_name(word: &[u8]) -> Result<String, String> {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
    match word.len() <= NAME_BYTES_MAX && word.iter().all(is_allowed) {
        true => Ok(word.escape_ascii().to_string()),
        false => {
            Err(format!("the name of a site has up to {NAME_BYTES_MAX} letters, digits, '-', '_' and '.'"))
        }
    }
}

impl Kind<String> for SiteName {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        site_name(&words.join(&b' '))
    }

    fn show(&self, name: &String) -> String {
        name.clone()
    }
}

impl Kind<Vec<SitePeer>> for SitePeers {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Vec<SitePeer>, String> {
        let mut peers: Vec<SitePeer> = Vec::new();
        for word in
            words.iter().flat_map(|word| word.split(|byte| *byte == b' ')).filter(|word| !word.is_empty())
        {
            let wrong =
                || format!("'{}' is no site like nyc=10.1.0.1:6379,10.1.0.2:6379", word.escape_ascii());
            let at = word.iter().position(|byte| *byte == b'=').filter(|at| *at > 0).ok_or_else(wrong)?;
            let addresses: Option<_> =
                word[at + 1..].split(|byte| *byte == b',').map(member_address).collect();
            let peer = SitePeer { site: site_name(&word[..at])?, addresses: addresses.ok_or_else(wrong)? };
            if peers.iter().any(|other| other.site == peer.site) {
                return Err(format!(
                    "'{}' is named twice: put commas between the addresses of one site",
                    peer.site
                ));
            }
            peers.push(peer);
            if peers.len() > SITES_MAX {
                return Err(format!("there are at most {SITES_MAX} sites"));
            }
        }
        Ok(peers)
    }

    fn show(&self, peers: &Vec<SitePeer>) -> String {
        let shown = |peer: &SitePeer| {
            format!("{}={}", peer.site, GroupMembers.show(&peer.addresses).replace(' ', ","))
        };
        peers.iter().map(shown).collect::<Vec<_>>().join(" ")
    }
}
