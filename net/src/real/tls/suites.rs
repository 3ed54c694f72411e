//! The names of protocol versions and cipher suites, as OpenSSL and redis.conf spell them. As in OpenSSL, a list may name
//! what this server lacks. It is an error only if nothing is left.

use std::cmp::Reverse;
use std::io;

use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::crypto::ring::cipher_suite;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use super::invalid_setting;
use crate::TlsSettings;

struct Suite {
    name: &'static str,
    suite: SupportedCipherSuite,
    key_bits: u16,
    /// OpenSSL's keywords for groups that contain this suite, but not all suites.
    groups: &'static [&'static str],
}

/// TLS 1.2 suites by their OpenSSL names, in OpenSSL's order.
const CIPHERS: [Suite; 6] = [
    Suite {
        name: "ECDHE-ECDSA-AES256-GCM-SHA384",
        suite: cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        key_bits: 256,
        groups: &["ECDSA", "aECDSA", "AES", "AESGCM", "AES256", "FIPS"],
    },
    Suite {
        name: "ECDHE-RSA-AES256-GCM-SHA384",
        suite: cipher_suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        key_bits: 256,
        groups: &["aRSA", "AES", "AESGCM", "AES256", "FIPS"],
    },
    Suite {
        name: "ECDHE-ECDSA-CHACHA20-POLY1305",
        suite: cipher_suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        key_bits: 256,
        groups: &["ECDSA", "aECDSA", "CHACHA20"],
    },
    Suite {
        name: "ECDHE-RSA-CHACHA20-POLY1305",
        suite: cipher_suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        key_bits: 256,
        groups: &["aRSA", "CHACHA20"],
    },
    Suite {
        name: "ECDHE-ECDSA-AES128-GCM-SHA256",
        suite: cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        key_bits: 128,
        groups: &["ECDSA", "aECDSA", "AES", "AESGCM", "AES128", "FIPS"],
    },
    Suite {
        name: "ECDHE-RSA-AES128-GCM-SHA256",
        suite: cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        key_bits: 128,
        groups: &["aRSA", "AES", "AESGCM", "AES128", "FIPS"],
    },
];

/// TLS 1.3 suites by their standard names.
const CIPHER_SUITES: [Suite; 3] = [
    Suite {
        name: "TLS_AES_256_GCM_SHA384",
        suite: cipher_suite::TLS13_AES_256_GCM_SHA384,
        key_bits: 256,
        groups: &[],
    },
    Suite {
        name: "TLS_AES_128_GCM_SHA256",
        suite: cipher_suite::TLS13_AES_128_GCM_SHA256,
        key_bits: 128,
        groups: &[],
    },
    Suite {
        name: "TLS_CHACHA20_POLY1305_SHA256",
        suite: cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        key_bits: 256,
        groups: &[],
    },
];

/// Keywords for groups that contain all suites of this server.
const GROUPS_OF_ALL: [&str; 10] =
    ["ALL", "DEFAULT", "HIGH", "SECURE", "TLSv1.2", "ECDH", "ECDHE", "EECDH", "kECDHE", "kEECDH"];

/// Keeps the suites that the settings name for these versions, in the order of the settings.
pub(super) fn select_suites(
    provider: &mut CryptoProvider,
    settings: &TlsSettings,
    versions: &[&SupportedProtocolVersion],
) -> io::Result<()> {
    provider.cipher_suites.clear();
    if versions.contains(&&TLS13) {
        let suites = parse_suites("cipher suite", &settings.cipher_suites, &CIPHER_SUITES)?;
        provider.cipher_suites.extend(suites.iter().map(|chosen| chosen.suite));
    }
    if versions.contains(&&TLS12) {
        let suites = parse_suites("cipher", &settings.ciphers, &CIPHERS)?;
        provider.cipher_suites.extend(suites.iter().map(|chosen| chosen.suite));
    }
    Ok(())
}

pub(super) fn parse_versions(settings: &TlsSettings) -> io::Result<Vec<&'static SupportedProtocolVersion>> {
    let unavailable = |word: &str| {
        let known = "TLSv1.2 and TLSv1.3 are what this server has";
        invalid_setting(format!("the protocol '{word}' is not available: {known}"))
    };
    let mut versions: Vec<&'static SupportedProtocolVersion> = Vec::new();
    let mut outdated = None;
    for word in words_of(&settings.protocols) {
        match word.to_ascii_lowercase().as_str() {
            "tlsv1" | "tlsv1.1" => outdated = Some(word),
            "tlsv1.2" => versions.push(&TLS12),
            "tlsv1.3" => versions.push(&TLS13),
            "default" => versions.extend([&TLS12, &TLS13]),
            _ => return Err(unavailable(word)),
        }
    }
    match outdated {
        _ if !versions.is_empty() => Ok(versions),
        Some(word) => Err(unavailable(word)),
        None => Ok(vec![&TLS12, &TLS13]),
    }
}

fn words_of(list: &str) -> impl Iterator<Item = &str> {
    list.split([':', ',', ';', ' ']).filter(|word| !word.is_empty())
}

/// Evaluates a [cipher list](https://docs.openssl.org/3.0/man1/openssl-ciphers/#cipher-list-format).
fn parse_suites<'a>(what: &str, list: &str, known: &'a [Suite]) -> io::Result<Vec<&'a Suite>> {
    let mut available: Vec<&Suite> = known.iter().collect();
    if list.trim().is_empty() {
        return Ok(available);
    }
    let mut chosen: Vec<&Suite> = Vec::new();
    for word in words_of(list) {
        // A command needs no separator, as in `DEFAULT@SECLEVEL=2`.
        let (word, command) = word.split_once('@').unwrap_or((word, ""));
        if let Some(selector) = word.strip_prefix('!') {
            take(&mut chosen, selector);
            take(&mut available, selector);
        } else if let Some(selector) = word.strip_prefix('-') {
            let removed = take(&mut chosen, selector);
            available.splice(..0, removed);
        } else if let Some(selector) = word.strip_prefix('+') {
            let moved = take(&mut chosen, selector);
            chosen.extend(moved);
        } else {
            chosen.extend(take(&mut available, word));
        }
        if command == "STRENGTH" {
            chosen.sort_by_key(|suite| Reverse(suite.key_bits));
        }
    }
    if chosen.is_empty() {
        let names: Vec<&str> = known.iter().map(|suite| suite.name).collect();
        return Err(invalid_setting(format!(
            "no {what} is left by '{list}'; there are {}",
            names.join(", ")
        )));
    }
    Ok(chosen)
}

/// Removes and returns the suites that a name or a group selects. `A+B` selects those that are in both groups.
fn take<'a>(suites: &mut Vec<&'a Suite>, selector: &str) -> Vec<&'a Suite> {
    suites.extract_if(.., |suite| selector.split('+').all(|word| suite.is_named_by(word))).collect()
}

impl Suite {
    fn is_named_by(&self, word: &str) -> bool {
        let mut names = self.groups.iter().chain(&GROUPS_OF_ALL).chain([&self.name]);
        names.any(|name| name.eq_ignore_ascii_case(word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(list: &str) -> Result<usize, String> {
        parse_suites("cipher", list, &CIPHERS).map(|suites| suites.len()).map_err(|error| error.to_string())
    }

    #[test]
    fn openssl_suite_lists_are_parsed_or_rejected_with_a_name() {
        assert_eq!(names(""), Ok(6));
        assert_eq!(names("DEFAULT:!MEDIUM"), Ok(6));
        assert_eq!(names("HIGH:!ECDHE-RSA-AES128-GCM-SHA256"), Ok(5));
        assert_eq!(names("ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-AES256-GCM-SHA384"), Ok(2));
        assert_eq!(names("ECDHE+AESGCM:DHE-RSA-AES128-GCM-SHA256"), Ok(4));
        assert_eq!(names("!aRSA:ALL"), Ok(3));
        assert!(names("AES128-SHA").is_err_and(|text| text.contains("'AES128-SHA'")));
        assert!(names("!ECDHE-RSA-AES128-GCM-SHA256").is_err_and(|text| text.contains("no cipher is left")));
    }
}
