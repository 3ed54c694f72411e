//! Squall and Debian's Redis get the same certificates, keys and cipher lists, and have to decide alike.

use squall_resp::Value;

use crate::harness::{Program, Server, eventually, free_port, require, run};
use crate::pki::{AUTHORITY, LEAF, P256, P384, P521, Pki, RSA, RSA_PSS, VERSION_1};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const PROTOCOLS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];
const LONG_SALT: &str = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max";
const SHORT_SALT: &str = "-sha384 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";

struct TlsServer {
    program: Program,
    server: Server,
    port: u16,
}

impl TlsServer {
    fn set(&self, pairs: &[impl AsRef<str>]) -> Value {
        let request: Vec<&str> =
            ["CONFIG", "SET"].into_iter().chain(pairs.iter().map(AsRef::as_ref)).collect();
        self.server.client().ask(&request)
    }

    fn must_set(&self, pairs: &[impl AsRef<str>]) {
        assert_eq!(self.set(pairs), Value::Simple("OK".into()), "{:?}", self.program);
    }

    /// What `openssl s_client` has agreed on with the server.
    fn cipher(&self, options: &[&str]) -> Option<String> {
        let address = format!("127.0.0.1:{}", self.port);
        // Reading the CA certificates of the system would take most of the time.
        let client = ["s_client", "-brief", "-no-CAfile", "-connect", &address];
        let output = run("openssl", &[&client, options].concat(), b"");
        let said = String::from_utf8_lossy(&output.stderr);
        said.lines().find_map(|line| line.strip_prefix("Ciphersuite: ")).map(str::to_owned)
    }
}

fn require_peers() {
    ["openssl", "redis-cli", "redis-server"].into_iter().for_each(require);
}

/// Redis and Squall with the certificate `server`.
fn start_both(pki: &Pki, authorities: &str) -> [TlsServer; 2] {
    [Program::Redis, Program::Squall].map(|program| {
        let port = free_port();
        let options = pki.options("server", authorities, port);
        let server = Server::start(program, &options.iter().map(String::as_str).collect::<Vec<_>>());
        TlsServer { program, server, port }
    })
}

/// Makes `all.crt` with several roots, and clients' certificates. Returns their names.
fn acceptable_clients(pki: &Pki) -> Vec<String> {
    let roots =
        [("p256", P256), ("p384", P384), ("p521", P521), ("rsa", RSA), ("pss", RSA_PSS), ("ed", "ed25519")];
    roots.iter().for_each(|(name, key)| pki.root(name, key));
    pki.join("all.crt", "", &roots.map(|(name, _)| format!("{name}.crt")));
    let mut cases = vec![
        ("rsa", P256, LEAF, LONG_SALT),
        ("rsa", P256, LEAF, SHORT_SALT),
        ("rsa", RSA, VERSION_1, LONG_SALT),
        ("pss", P256, LEAF, ""),
        ("ed", P256, VERSION_1, ""),
        ("p256", P256, AUTHORITY, ""),
        ("p256", P256, "certificatePolicies=critical,1.2.3.4", ""),
        ("p256", P256, "crlDistributionPoints=critical,URI:http://crl.test/", ""),
        ("p256", P256, "nsCertType=critical,client", ""),
    ];
    for root in ["p256", "p384", "p521", "rsa"] {
        cases.extend(["-sha256", "-sha384", "-sha512"].map(|hash| (root, P256, LEAF, hash)));
    }
    for key in [P384, P521, RSA, RSA_PSS, "ed25519"] {
        cases.extend([LEAF, VERSION_1].map(|extensions| ("p256", key, extensions, "")));
    }
    let mut names = Vec::new();
    for (number, (root, key, extensions, signing)) in cases.into_iter().enumerate() {
        let name = format!("case-{number}-of-{root}");
        pki.issue(&name, root, key, extensions, signing);
        names.push(name);
    }
    names
}

/// Makes `name.crt` with a certificate of version 1, and the intermediates that lead to the root `p256`.
/// Each of them has its extensions and its options of signing.
fn below(pki: &Pki, name: &str, intermediates: &[(&str, &str)]) -> String {
    let mut issuer = "p256".to_owned();
    let mut files = Vec::new();
    for (depth, (extensions, signing)) in intermediates.iter().enumerate() {
        let intermediate = format!("{name}-{depth}");
        pki.issue(&intermediate, &issuer, P256, extensions, signing);
        files.insert(0, format!("{intermediate}.crt"));
        issuer = intermediate;
    }
    pki.issue(name, &issuer, P256, VERSION_1, "");
    files.insert(0, format!("{name}.crt"));
    pki.join(&format!("{name}.crt"), "", &files);
    name.to_owned()
}

/// Makes certificates that must not be believed, and returns their names.
fn unacceptable_clients(pki: &Pki) -> Vec<String> {
    let mut names = vec![
        below(pki, "below-a-leaf", &[(LEAF, "")]),
        below(pki, "below-version-1", &[(VERSION_1, "")]),
        below(pki, "below-an-expired-one", &[(AUTHORITY, "-days -1")]),
        below(
            pki,
            "below-one-that-may-not-sign",
            &[(&format!("{AUTHORITY}\nkeyUsage=digitalSignature"), "")],
        ),
        below(pki, "below-one-for-servers", &[(&format!("{AUTHORITY}\nextendedKeyUsage=serverAuth"), "")]),
        below(pki, "too-deep", &[(&format!("{AUTHORITY},pathlen:0"), ""), (AUTHORITY, "")]),
    ];
    // Other roots with the names of the configured ones.
    for (root, key) in [("p521", P521), ("rsa", RSA)] {
        pki.openssl(&format!(
            "req -x509 -newkey {key} -nodes -subj /CN={root} -keyout false-{root}.key -out false-{root}.crt"
        ));
    }
    pki.issue("constrained", "p256", P256, &format!("{AUTHORITY}\nnameConstraints=permitted;DNS:a.test"), "");
    for (name, issuer, extensions, signing) in [
        ("forged-ecdsa", "false-p521", VERSION_1, "-sha512"),
        ("forged-pss", "false-rsa", VERSION_1, LONG_SALT),
        ("expired", "p521", LEAF, "-days -1"),
        ("for-servers", "p521", "extendedKeyUsage=serverAuth", ""),
        ("for-any-purpose", "p256", "extendedKeyUsage=serverAuth,anyExtendedKeyUsage", ""),
        ("typed-for-servers", "p256", "nsCertType=server", ""),
        ("for-encipherment", "p256", "keyUsage=keyEncipherment", ""),
        ("unknown-extension", "p521", "1.2.3.4=critical,ASN1:NULL", ""),
        ("foreign-name", "constrained", "subjectAltName=DNS:b.test", ""),
    ] {
        pki.issue(name, issuer, P256, extensions, signing);
        names.push(name.to_owned());
    }
    // Two of the issuers are configured.
    pki.issue("pinned", "p256", P256, LEAF, "");
    pki.issue("last-authority", "p256", P256, &format!("{AUTHORITY},pathlen:0"), "");
    pki.join("all.crt", "", &["all.crt", "pinned.crt", "last-authority.crt"]);
    pki.issue("one-too-many", "last-authority", P256, AUTHORITY, "");
    pki.issue("not-for-signing", "p256", P256, &format!("{AUTHORITY}\nkeyUsage=digitalSignature"), "");
    for issuer in ["pinned", "one-too-many", "not-for-signing"] {
        let name = format!("of-{issuer}");
        pki.issue(&name, issuer, P256, LEAF, "");
        pki.join(&format!("{name}.crt"), "", &[format!("{name}.crt"), format!("{issuer}.crt")]);
        names.push(name);
    }
    pki.join("foreign-name.crt", "", &["foreign-name.crt", "constrained.crt"]);
    names
}

/// Adds intermediates with constraints to `all.crt`, and makes a client below each. Returns the names of the clients that
/// are acceptable, and of the others.
fn clients_of_configured_issuers(pki: &Pki) -> [Vec<String>; 2] {
    let with = |extensions: &str| format!("{AUTHORITY}\n{extensions}");
    let limited = |subtree: &str| with(&format!("nameConstraints=critical,permitted;{subtree}"));
    let policies = with("policyConstraints=critical,requireExplicitPolicy:5\ninhibitAnyPolicy=critical,0");
    let acceptable = vec![
        ("app.team.test", limited("DNS:team.test"), LEAF),
        ("uri", limited("URI:team.test"), "subjectAltName=URI:spiffe://team.test/app"),
        ("mail", limited("email:team.test"), "subjectAltName=email:app@team.test"),
        ("policy", policies, LEAF),
    ];
    let unacceptable = vec![
        ("admin.other.test", limited("DNS:team.test"), LEAF),
        ("other-uri", limited("URI:team.test"), "subjectAltName=URI:spiffe://other.test/app"),
        ("of-a-client", VERSION_1.to_owned(), LEAF),
        ("of-an-unmarked-issuer", "keyUsage=keyCertSign".to_owned(), LEAF),
        ("of-an-issuer-for-servers", with("extendedKeyUsage=serverAuth"), LEAF),
        ("of-an-unknown-extension", with("1.2.3.4=critical,ASN1:NULL"), LEAF),
    ];
    let make = |(name, of_issuer, of_client): (&str, String, &str)| {
        let issuer = format!("issuer-{name}");
        pki.issue(&issuer, "p256", P256, &of_issuer, "");
        pki.issue(name, &issuer, P256, of_client, "");
        pki.join("all.crt", "", &["all.crt".to_owned(), format!("{issuer}.crt")]);
        name.to_owned()
    };
    [acceptable, unacceptable].map(|cases| cases.into_iter().map(make).collect())
}

#[test]
#[ignore = "needs openssl"]
fn the_same_clients_are_let_in() {
    require_peers();
    let pki = Pki::new();
    let mut accepted = acceptable_clients(&pki);
    accepted.push(below(&pki, "below-one", &[(AUTHORITY, "")]));
    accepted.push(below(
        &pki,
        "below-two",
        &[(&format!("{AUTHORITY},pathlen:1"), "-sha512"), (AUTHORITY, "")],
    ));
    let mut refused = unacceptable_clients(&pki);
    let [acceptable, unacceptable] = clients_of_configured_issuers(&pki);
    accepted.extend(acceptable);
    refused.extend(unacceptable);
    pki.issue("server", "p256", P256, LEAF, "");
    let servers = start_both(&pki, "all");
    let mut wrong = Vec::new();
    for server in &servers {
        for protocol in PROTOCOLS {
            server.must_set(&["tls-protocols", protocol]);
            for name in accepted.iter().chain(&refused) {
                if pki.is_served(server.port, "p256", name) != accepted.contains(name) {
                    wrong.push(format!("{:?} {protocol} {name}", server.program));
                }
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
    for cause in [
        "invalid CA certificate ('CN=below-a-leaf-0'",
        "unhandled critical extension ('CN=unknown-extension'",
    ] {
        eventually(format!("the log has {cause:?}"), || servers[1].server.log_text().contains(cause));
    }
}

#[test]
#[ignore = "needs openssl"]
fn the_same_files_make_a_server() {
    require_peers();
    let pki = Pki::new();
    pki.root("root", P384);
    pki.issue("upper", "root", P521, AUTHORITY, "-sha512");
    pki.issue("lower", "upper", RSA, AUTHORITY, "");
    pki.join("bundle.crt", "\u{feff}", &["root.crt", "lower.crt", "upper.crt"]);
    let cases = [
        ("server", "root", P256, LEAF),
        ("p521", "root", P521, LEAF),
        ("ed", "root", "ed25519", LEAF),
        ("pss", "root", RSA_PSS, LEAF),
        ("completed", "lower", RSA, LEAF),
        ("completed-version-1", "lower", P384, VERSION_1),
        ("marked", "root", P256, LEAF),
        ("sec1", "root", P521, LEAF),
        ("without-public-key", "root", P256, LEAF),
    ];
    cases.iter().for_each(|(name, issuer, key, extensions)| pki.issue(name, issuer, key, extensions, ""));
    pki.join("marked.crt", "\u{feff}", &["marked.crt"]);
    pki.join("marked.key", "\u{feff}", &["marked.key"]);
    pki.openssl("ec -in sec1.key -out sec1.key");
    pki.openssl("ec -in without-public-key.key -no_public -out without-public-key.key");
    let mut wrong = Vec::new();
    for server in start_both(&pki, "bundle") {
        for (name, ..) in cases {
            server.must_set(&pki.parameters(name, "bundle"));
            for protocol in PROTOCOLS {
                server.must_set(&["tls-protocols", protocol]);
                if !pki.is_served(server.port, "root", "server") {
                    wrong.push(format!("{:?} {protocol} {name}, for redis-cli", server.program));
                }
                // Squall as the client, with the same certificate. The status 2 means that it got no answer.
                let mut words = vec!["status".to_owned(), format!("127.0.0.1:{}", server.port)];
                words.extend(pki.options(name, "bundle", server.port));
                if run(SQUALL, &words, b"").status.code() == Some(2) {
                    wrong.push(format!("{:?} {protocol} {name}, for Squall", server.program));
                }
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
#[ignore = "needs openssl"]
fn the_key_of_another_certificate_is_refused() {
    require_peers();
    let pki = Pki::new();
    pki.root("server", P256);
    pki.issue("version-1", "server", P256, VERSION_1, "");
    pki.root("p521", P521);
    pki.root("other-p521", P521);
    let [redis, squall] = start_both(&pki, "server");
    for (certificate, key) in [("version-1.crt", "server.key"), ("p521.crt", "other-p521.key")] {
        let pairs = ["tls-cert-file", &pki.file(certificate), "tls-key-file", &pki.file(key)];
        assert!(matches!(redis.set(&pairs), Value::Error(_)), "{certificate}");
        let Value::Error(error) = squall.set(&pairs) else { panic!("{certificate} goes with {key}") };
        assert!(
            error.contains(key) && error.contains("not the key of") && error.contains(certificate),
            "{error}"
        );
    }
}

/// Usual lists, and lists of random words with random operators.
fn cipher_lists() -> Vec<String> {
    const WORDS: &str = "ALL HIGH MEDIUM ECDHE EECDH kECDHE DHE RSA aRSA ECDSA aNULL AES AESGCM AES128 AES256 CHACHA20 SHA256 \
                         SHA384 TLSv1.2 ECDHE+AESGCM aRSA+AES128 EECDH+CHACHA20 ECDHE-RSA-AES128-GCM-SHA256 AES128-SHA unknown";
    let mut lists = Vec::from(
        [
            "ECDHE-RSA-AES128-GCM-SHA256:DHE-RSA-AES128-GCM-SHA256",
            "EECDH+AESGCM:EDH+AESGCM",
            "HIGH:!aNULL:!MD5",
            "DEFAULT:!MEDIUM",
            "DEFAULT@SECLEVEL=2",
            "AES128, CHACHA20 AES256",
            "AES128:CHACHA20:AES256:@STRENGTH",
            "AES128:CHACHA20:-ALL:ALL",
        ]
        .map(str::to_owned),
    );
    let words: Vec<&str> = WORDS.split_whitespace().collect();
    let mut state = 1_usize;
    let mut below = |count: usize| {
        state = state * 48_271 % 0x7fff_ffff;
        state % count
    };
    for _ in 0..40 {
        let rules: Vec<String> = (0..5)
            .map(|_| [["", "", "", "+", "-", "!"][below(6)], words[below(words.len())]].concat())
            .collect();
        lists.push(rules.join(":"));
    }
    lists
}

#[test]
#[ignore = "needs openssl"]
fn cipher_lists_choose_the_same_ciphers_in_the_same_order() {
    require_peers();
    let pki = Pki::new();
    pki.root("server", RSA);
    let servers = start_both(&pki, "server");
    // The client leaves out what it has got, until the server has nothing more that Squall could have.
    let order = |server: &TlsServer, list: &str| {
        let mut offered = "ECDHE+AESGCM:ECDHE+CHACHA20".to_owned();
        let mut order = Vec::new();
        if matches!(server.set(&["tls-ciphers", list]), Value::Error(_)) {
            return order;
        }
        while let Some(cipher) = server.cipher(&["-tls1_2", "-cipher", &offered]) {
            offered = format!("!{cipher}:{offered}");
            order.push(cipher);
        }
        order
    };
    for server in &servers {
        server.must_set(&["tls-auth-clients", "no", "tls-prefer-server-ciphers", "yes"]);
        assert_eq!(order(server, "ALL").len(), 3);
        server.must_set(&["tls-protocols", "TLSv1.1 TLSv1.2 TLSv1.3"]);
        server.must_set(&["tls-ciphersuites", "TLS_AES_128_CCM_SHA256:TLS_AES_128_GCM_SHA256"]);
        let agreed = server.cipher(&["-tls1_3", "-groups", "P-521"]);
        assert_eq!(agreed.as_deref(), Some("TLS_AES_128_GCM_SHA256"), "{:?}", server.program);
    }
    let [redis, squall] = &servers;
    for list in cipher_lists() {
        assert_eq!(order(squall, &list), order(redis, &list), "{list}");
    }
}

/// A request for a certificate names the CAs in at most 65,535 bytes.
#[test]
#[ignore = "needs openssl"]
fn clients_are_served_if_the_names_of_the_authorities_do_not_fit_into_a_handshake() {
    require_peers();
    let pki = Pki::new();
    pki.root("ca", P256);
    for name in ["server", "client"] {
        pki.issue(name, "ca", P256, LEAF, "");
    }
    let units = format!("/OU={}", "u".repeat(60)).repeat(100);
    let mut files = vec!["ca.crt".to_owned()];
    for number in 0..10 {
        pki.openssl(&format!(
            "req -x509 -key ca.key -subj {units}/CN=other-{number} -out other-{number}.crt"
        ));
        files.push(format!("other-{number}.crt"));
    }
    pki.join("all.crt", "", &files);
    for server in start_both(&pki, "all") {
        assert!(pki.is_served(server.port, "ca", "client"), "{:?}", server.program);
    }
}
