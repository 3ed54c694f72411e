//! Turns the settings into OpenSSL's contexts, from which sessions take their protocols, ciphers and certificates.
//!
//! A new context has the settings of the system's `openssl.cnf`. What no parameter names is only made stricter.

use std::ffi::{CStr, c_char, c_int, c_long, c_void};
use std::io;

use openssl::error::ErrorStack;
use openssl::ssl::{
    SslContext, SslContextBuilder, SslMethod, SslMode, SslOptions, SslSessionCacheMode, SslVerifyMode,
    SslVersion,
};
use openssl::x509::verify::X509CheckFlags;

use super::authorities::Authorities;
use super::files::{OwnCertificate, file_error};
use super::{invalid_setting, reason};
use crate::{ClientCertificates, TlsSettings};

/// At this level OpenSSL refuses SHA-1 in signatures, and RSA below 2048 bits. Some of its builds begin with a lower one.
const SECURITY_LEVEL_MIN: u32 = 2;

/// Appended to every list of ciphers, so that a broad one such as `ALL` leaves only those that authenticate the server,
/// encrypt, and exchange keys over elliptic curves. A stolen key then opens no recorded traffic.
const EXCLUDED_CIPHERS: &str = "!aNULL:!eNULL:!kRSA:!kDHE:!PSK:!SRP";

/// The most bytes that the names of the CAs may take in a request for a certificate. The message states its length in 16
/// bits, and needs some room for the signature algorithms.
const AUTHORITY_NAMES_BYTES_MAX: usize = 64_000;

/// The context of connections that clients have opened.
pub(super) fn for_clients(
    settings: &TlsSettings,
    own: &OwnCertificate,
    authorities: &Authorities,
) -> io::Result<SslContext> {
    Ok(accepting(settings, settings.client_certificates, own, authorities)?.build())
}

/// The context of connections to a port that is only for other servers.
pub(super) fn for_servers(
    settings: &TlsSettings,
    own: &OwnCertificate,
    authorities: &Authorities,
) -> io::Result<SslContext> {
    let mut context = accepting(settings, ClientCertificates::Required, own, authorities)?;
    expect_names(&mut context, &settings.expected_peer_names)?;
    Ok(context.build())
}

fn accepting(
    settings: &TlsSettings,
    clients: ClientCertificates,
    own: &OwnCertificate,
    authorities: &Authorities,
) -> io::Result<SslContextBuilder> {
    let mut context = with_certificates(settings, own, authorities)?;
    context.set_verify(match clients {
        ClientCertificates::Ignored => SslVerifyMode::NONE,
        ClientCertificates::Optional => SslVerifyMode::PEER,
        ClientCertificates::Required => SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT,
    });
    name_authorities(&mut context, authorities)?;
    if settings.prefer_own_order {
        context.set_options(SslOptions::CIPHER_SERVER_PREFERENCE);
    }

    match settings.session_cache {
        Some(cache) => {
            // Without this, OpenSSL fails the handshake of a client that resumes a session with a certificate.
            context.set_session_id_context(b"squall")?;
            // A client keeps its session in a ticket, so only those that take no ticket fill the cache.
            context.set_num_tickets(1)?;
            // With a certificate, each of those sessions would take 7 kB that `maxmemory` does not count.
            if clients != ClientCertificates::Ignored {
                context.set_session_cache_mode(SslSessionCacheMode::OFF);
            }
            context.set_session_cache_size(cache.sessions_max.try_into().unwrap_or(i32::MAX));
            set_session_lifetime(&mut context, cache.lifetime_seconds.try_into().unwrap_or(i32::MAX));
        }
        None => {
            context.set_session_cache_mode(SslSessionCacheMode::OFF);
            context.set_options(SslOptions::NO_TICKET);
            context.set_num_tickets(0)?;
        }
    }
    Ok(context)
}

/// The context of connections to other servers.
pub(super) fn client(
    settings: &TlsSettings,
    own: &OwnCertificate,
    authorities: &Authorities,
) -> io::Result<SslContext> {
    let mut context = with_certificates(settings, own, authorities)?;
    context.set_verify(SslVerifyMode::PEER);
    expect_names(&mut context, &settings.expected_peer_names)?;
    Ok(context.build())
}

/// The security level of all handshakes with these settings. The system's configuration and `@SECLEVEL` can raise it.
pub(super) fn security_level(settings: &TlsSettings) -> io::Result<u32> {
    Ok(with_algorithms(settings)?.build().security_level().max(SECURITY_LEVEL_MIN))
}

fn with_certificates(
    settings: &TlsSettings,
    own: &OwnCertificate,
    authorities: &Authorities,
) -> io::Result<SslContextBuilder> {
    let mut context = with_algorithms(settings)?;
    context.set_security_level(authorities.security_level);
    context.set_cert_store(authorities.store()?.build());
    // The chain is complete already, and an idle connection needs no buffers.
    context.set_mode(SslMode::NO_AUTO_CHAIN | SslMode::RELEASE_BUFFERS);
    context.set_options(SslOptions::NO_RENEGOTIATION);
    let refused = |errors| file_error(&own.file, format!("OpenSSL refuses it: {}", reason(&errors)));
    context.set_certificate(&own.certificate).map_err(refused)?;
    context.set_private_key(&own.key).map_err(refused)?;
    for intermediate in &own.intermediates {
        context.add_extra_chain_cert(intermediate.clone()).map_err(refused)?;
    }
    Ok(context)
}

fn with_algorithms(settings: &TlsSettings) -> io::Result<SslContextBuilder> {
    let mut context = SslContext::builder(SslMethod::tls())?;
    if let Some((oldest, newest)) = versions(&settings.protocols)? {
        context.set_min_proto_version(Some(oldest))?;
        context.set_max_proto_version(Some(newest))?;
    }
    if context.min_proto_version() != Some(SslVersion::TLS1_3) {
        context.set_min_proto_version(Some(SslVersion::TLS1_2))?;
        let list = match settings.ciphers.trim() {
            "" => enabled_ciphers(&context).join(":"),
            _ => settings.ciphers.clone(),
        };
        choose("cipher", &list, || context.set_cipher_list(&format!("{list}:{EXCLUDED_CIPHERS}")))?;
    }
    let groups = settings.groups.trim();
    if !groups.is_empty() && (groups.contains('\0') || context.set_groups_list(groups).is_err()) {
        return Err(invalid_setting(format!(
            "OpenSSL refuses the groups '{groups}'; see SSL_CTX_set1_groups_list(3)"
        )));
    }
    if context.max_proto_version() != Some(SslVersion::TLS1_2) && !settings.cipher_suites.trim().is_empty() {
        let list = settings.cipher_suites.replace([',', ';', ' '], ":").to_ascii_uppercase();
        choose("cipher suite", &settings.cipher_suites, || context.set_ciphersuites(&list))?;
    }
    Ok(context)
}

/// Calls `set`, which hands `list` to OpenSSL, and would panic at a zero byte.
fn choose(what: &str, list: &str, set: impl FnOnce() -> Result<(), ErrorStack>) -> io::Result<()> {
    if list.contains('\0') || set().is_err() {
        return Err(invalid_setting(format!("no {what} is left by '{list}'; see openssl-ciphers(1)")));
    }
    Ok(())
}

/// The oldest and the newest version that `tls-protocols` allows, unless it is empty. As in Redis, it may also name
/// outdated ones.
fn versions(protocols: &str) -> io::Result<Option<(SslVersion, SslVersion)>> {
    let unavailable = |word: &str| {
        let known = "TLSv1.2 and TLSv1.3 are what this server has";
        invalid_setting(format!("the protocol '{word}' is not available: {known}"))
    };
    let mut versions = Vec::new();
    let mut outdated = None;
    for word in protocols.split([':', ',', ';', ' ']).filter(|word| !word.is_empty()) {
        match word.to_ascii_lowercase().as_str() {
            "tlsv1" | "tlsv1.1" => outdated = Some(word),
            "tlsv1.2" => versions.push(SslVersion::TLS1_2),
            "tlsv1.3" => versions.push(SslVersion::TLS1_3),
            "default" => versions.extend([SslVersion::TLS1_2, SslVersion::TLS1_3]),
            _ => return Err(unavailable(word)),
        }
    }
    match (versions.first(), outdated) {
        (None, Some(word)) => Err(unavailable(word)),
        (Some(&only), _) if versions.iter().all(|version| *version == only) => Ok(Some((only, only))),
        (Some(_), _) => Ok(Some((SslVersion::TLS1_2, SslVersion::TLS1_3))),
        (None, None) => Ok(None),
    }
}

/// Lets the server name its CAs when it asks for a certificate, so that a client with several can choose one. A client
/// may withhold its certificate if the list lacks its CA. So the list is left out unless it is whole, and fits.
fn name_authorities(context: &mut SslContextBuilder, authorities: &Authorities) -> Result<(), ErrorStack> {
    let mut bytes = 0;
    for authority in &authorities.of_file {
        // Each name follows its length, which has two bytes.
        bytes += 2 + authority.subject_name().to_der()?.len();
    }
    if bytes > AUTHORITY_NAMES_BYTES_MAX || !authorities.directories.is_empty() {
        return Ok(());
    }
    authorities.of_file.iter().try_for_each(|authority| context.add_client_ca(authority))
}

#[allow(unsafe_code, reason = "the crate `openssl` has no binding of this function")]
fn set_session_lifetime(context: &mut SslContextBuilder, seconds: i32) {
    unsafe extern "C" {
        fn SSL_CTX_set_timeout(context: *mut c_void, seconds: c_long) -> c_long;
    }
    // SAFETY: the pointer is that of a live context, which nobody else uses yet. The call only stores the number.
    unsafe { SSL_CTX_set_timeout(context.as_ptr().cast(), seconds.into()) };
}

/// The names of the context's ciphers, in its order.
#[allow(unsafe_code, reason = "the crate `openssl` has no binding of these functions")]
fn enabled_ciphers(context: &SslContextBuilder) -> Vec<String> {
    unsafe extern "C" {
        fn SSL_CTX_get_ciphers(context: *const c_void) -> *const c_void;
        fn OPENSSL_sk_num(stack: *const c_void) -> c_int;
        fn OPENSSL_sk_value(stack: *const c_void, index: c_int) -> *const c_void;
        fn SSL_CIPHER_get_name(cipher: *const c_void) -> *const c_char;
    }
    // SAFETY: the live context owns the stack, and the indexes are within it. A missing stack has the length -1. The name
    // of a cipher is a static C string.
    unsafe {
        let ciphers = SSL_CTX_get_ciphers(context.as_ptr().cast());
        let name = |index| CStr::from_ptr(SSL_CIPHER_get_name(OPENSSL_sk_value(ciphers, index)));
        (0..OPENSSL_sk_num(ciphers)).map(|index| name(index).to_string_lossy().into_owned()).collect()
    }
}

/// Lets OpenSSL refuse a certificate that has none of `names`, unless that is empty.
#[allow(unsafe_code, reason = "the crate `openssl` can set only one name")]
fn expect_names(context: &mut SslContextBuilder, names: &str) -> io::Result<()> {
    unsafe extern "C" {
        fn SSL_CTX_get0_param(context: *mut c_void) -> *mut c_void;
        fn X509_VERIFY_PARAM_add1_host(parameters: *mut c_void, name: *const c_char, length: usize) -> c_int;
    }
    let invalid = || invalid_setting(format!("'{}' is no list of names of peers", names.escape_debug()));
    // Such a value must not turn the check off unnoticed.
    if names.contains('\0') || !names.is_empty() && names.trim_ascii().is_empty() {
        return Err(invalid());
    }
    context.verify_param_mut().set_hostflags(X509CheckFlags::NO_PARTIAL_WILDCARDS);
    for name in names.split_ascii_whitespace() {
        // SAFETY: the pointer is that of a live context, which nobody else uses yet. OpenSSL copies the name, whose length
        // is not zero.
        let is_added = unsafe {
            X509_VERIFY_PARAM_add1_host(
                SSL_CTX_get0_param(context.as_ptr().cast()),
                name.as_ptr().cast(),
                name.len(),
            ) == 1
        };
        if !is_added {
            return Err(invalid());
        }
    }
    Ok(())
}
