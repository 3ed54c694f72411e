//! An HTTP request of a load, whichever kind of file it comes from.

use std::collections::BTreeMap;

use url::Url;

/// The site that every request names, because frameworks refuse host names that they do not know.
pub(crate) const ORIGIN: &str = "http://localhost";
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";
const BOUNDARY: &str = "squall-form-boundary";

#[derive(Default)]
pub struct Load {
    pub requests: Vec<Request>,
    /// The cookies with which the load begins. The server's responses replace them.
    pub(crate) cookies: BTreeMap<String, String>,
    /// What was left out or guessed.
    pub notes: Vec<String>,
}

#[derive(Default)]
pub struct Request {
    /// Empty if `curl_options` decide it.
    pub(crate) method: String,
    /// The path and the query.
    pub(crate) target: String,
    /// The host and port that the file names, if it names any.
    pub(crate) host: Option<String>,
    pub(crate) headers: Vec<(String, String)>,
    /// Cookies of this request only.
    pub(crate) cookies: Vec<(String, String)>,
    pub(crate) body: Option<Vec<u8>>,
    /// The options of a line that was written for curl.
    pub(crate) curl_options: Vec<String>,
}

/// A field of a form.
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) file_name: Option<String>,
}

impl Request {
    /// `address` is a path, or a URL with or without `http://`.
    pub(crate) fn new(method: &str, address: &str) -> Result<Request, String> {
        let whole = match address {
            _ if address.starts_with('/') => format!("{ORIGIN}{address}"),
            _ if has_scheme(address) => address.to_owned(),
            _ => format!("http://{address}"),
        };
        let url = Url::parse(&whole).map_err(|error| format!("`{address}` is no URL: {error}"))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(format!("`{address}` is no URL of HTTP"));
        }
        let mut request = Request {
            method: method.to_uppercase(),
            target: url[url::Position::BeforePath..url::Position::AfterQuery].to_owned(),
            ..Request::default()
        };
        if !address.starts_with('/') {
            request.host = Some(url[url::Position::BeforeHost..url::Position::AfterPort].to_owned());
        }
        if let Some(password) = url.password() {
            request.curl_options = vec!["--user".to_owned(), format!("{}:{password}", url.username())];
        }
        Ok(request)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    pub(crate) fn set_header(&mut self, name: &str, value: &str) {
        self.headers.retain(|(known, _)| !known.eq_ignore_ascii_case(name));
        self.headers.push((name.to_owned(), value.to_owned()));
    }

    pub(crate) fn set_body(&mut self, content_type: &str, body: Vec<u8>) {
        self.set_header("Content-Type", content_type);
        self.body = Some(body);
    }

    /// Encodes the fields as the content type says.
    pub(crate) fn set_form(&mut self, content_type: &str, fields: &[Field]) {
        if !content_type.starts_with("multipart/") {
            let pairs = fields.iter().map(|field| (&field.name, &field.value));
            let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
            return self.set_body(FORM, body.into_bytes());
        }
        let mut body = String::new();
        for Field { name, value, file_name } in fields {
            let file = file_name.as_ref().map(|name| format!("; filename=\"{name}\"")).unwrap_or_default();
            body.push_str(&format!(
                "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"{file}\r\n\r\n{value}\r\n"
            ));
        }
        body.push_str(&format!("--{BOUNDARY}--\r\n"));
        self.set_body(&format!("multipart/form-data; boundary={BOUNDARY}"), body.into_bytes());
    }
}

/// Whether the text begins as `https://` does. A URL in its query does not count.
fn has_scheme(address: &str) -> bool {
    address.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(|it| it.is_ascii_alphabetic()))
}

pub(crate) fn without_port(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name)
}

pub(crate) fn is_local(host: &str) -> bool {
    let name = without_port(host);
    ["localhost", "127.0.0.1", "0.0.0.0", "[::1]"].contains(&name) || name.ends_with(".localhost")
}

/// Keeps the requests to the application's host, and returns a note on the others. `chosen` is the user's choice of it,
/// and `to` the program that gets the load.
pub(crate) fn keep_one_host(
    requests: &mut Vec<Request>,
    chosen: Option<&str>,
    to: &str,
) -> Result<Option<String>, String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for host in requests.iter().filter_map(|request| request.host.clone()) {
        *counts.entry(host).or_default() += 1;
    }
    let Some(first) = requests.iter().find_map(|request| request.host.as_deref()) else { return Ok(None) };
    let list = |hosts: Vec<&String>| {
        hosts.iter().map(|host| format!("{host} ({})", counts[*host])).collect::<Vec<_>>().join(", ")
    };
    let hosts_where = |fits: &dyn Fn(&str) -> bool| counts.keys().filter(|it| fits(it)).collect::<Vec<_>>();
    let own = if let Some(chosen) = chosen {
        let own = hosts_where(&|host| host == chosen || without_port(host) == chosen);
        if own.is_empty() {
            return Err(format!(
                "no request goes to `{chosen}`; they go to {}",
                list(counts.keys().collect())
            ));
        }
        own
    } else {
        let is_of_the_stack = |host: &str| is_local(host) || without_port(host) == without_port(to);
        let port = |host: &str| host[without_port(host).len()..].to_owned();
        // A recording begins with the application's page, so other sites are third parties.
        // The first rule that any host meets decides: the receiver at its port, the receiver at any port, or that site.
        let rules: [&dyn Fn(&str) -> bool; 3] =
            [&|host| is_of_the_stack(host) && port(host) == port(to), &is_of_the_stack, &|host| {
                site(host) == site(first)
            }];
        let own = rules.into_iter().map(hosts_where).find(|hosts| !hosts.is_empty()).unwrap_or_default();
        let is_one_server = own.iter().all(|host| is_of_the_stack(host) && port(host) == port(own[0]));
        if own.len() > 1 && !is_one_server {
            return Err(format!("its requests go to {}; name the one that is {to} in `host`", list(own)));
        }
        own
    };
    let others: Vec<&String> = counts.keys().filter(|host| !own.contains(host)).collect();
    let note = (!others.is_empty()).then(|| format!("left out: the requests to {}", list(others)));
    requests.retain(|request| request.host.as_ref().is_none_or(|host| own.contains(&host)));
    Ok(note)
}

/// The last two labels of a host name.
fn site(host: &str) -> Vec<&str> {
    without_port(host).rsplit('.').take(2).collect()
}
