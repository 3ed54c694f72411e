//! The URLs in the values of variables.

use percent_encoding::percent_decode_str;
use url::Url;

/// What the import needs of `scheme://user:password@host:port/path?query`.
pub(super) struct Address {
    pub(super) scheme: String,
    pub(super) host: String,
    /// Without its first slash.
    pub(super) path: String,
}

impl Address {
    /// Of a list of servers, this reads the first.
    pub(super) fn parse(text: &str) -> Option<Address> {
        // The scheme is set aside, since drivers have some that no URL may have, such as `jdbc:postgresql`.
        let (scheme, rest) = text.split_once("://")?;
        let parse = |rest: &str| Url::parse(&format!("any://{rest}")).ok();
        // A password may contain any character, even if it should have been escaped. So the last `@` ends it, unless
        // that belongs to a path or a query.
        let is_login =
            |text: &str| parse(text).is_none_or(|url| url.path().is_empty() && url.query().is_none());
        let servers =
            rest.rsplit_once('@').filter(|(before, _)| is_login(before)).map_or(rest, |(_, after)| after);
        let url = parse(servers.split([',', ';', ' ']).next()?)?;
        Some(Address {
            scheme: scheme.to_owned(),
            host: percent_decode_str(url.host_str()?).decode_utf8_lossy().into_owned(),
            path: url.path().trim_start_matches('/').to_owned(),
        })
    }
}
