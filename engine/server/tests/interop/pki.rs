//! Certificates of any kind, made by `openssl` in a directory that is removed with them.

use std::fs;

use tempfile::TempDir;

use crate::harness::{path_text, run, words};

pub const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
pub const P384: &str = "ec -pkeyopt ec_paramgen_curve:P-384";
pub const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
pub const RSA: &str = "rsa:2048";
pub const RSA_PSS: &str = "rsa-pss -pkeyopt rsa_keygen_bits:2048";

/// Extensions. Without any, OpenSSL 3.0 makes a certificate of version 1.
pub const LEAF: &str = "basicConstraints=CA:FALSE";
pub const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";
pub const VERSION_1: &str = "";

pub struct Pki(TempDir);

impl Pki {
    pub fn new() -> Pki {
        Pki(tempfile::tempdir().expect("a directory"))
    }

    pub fn file(&self, name: &str) -> String {
        path_text(&self.0.path().join(name)).to_owned()
    }

    pub fn openssl(&self, line: &str) {
        words("sh", &["-c", &format!("cd {} && openssl {line}", path_text(self.0.path()))], b"");
    }

    /// Writes `name.crt` and `name.key`.
    pub fn root(&self, name: &str, key: &str) {
        self.openssl(&format!(
            "req -x509 -newkey {key} -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt -days 90"
        ));
    }

    /// Writes `name.crt` and `name.key`. `signing` has further options of `openssl x509`.
    pub fn issue(&self, name: &str, issuer: &str, key: &str, extensions: &str, signing: &str) {
        self.openssl(&format!(
            "req -newkey {key} -nodes -subj /CN={name} -keyout {name}.key -out {name}.csr"
        ));
        let mut line = format!(
            "x509 -req -in {name}.csr -CA {issuer}.crt -CAkey {issuer}.key -days 30 -out {name}.crt {signing}"
        );
        if !extensions.is_empty() {
            fs::write(self.file("extensions"), extensions).expect("written");
            line.push_str(" -extfile extensions");
        }
        self.openssl(&line);
    }

    /// Writes one file with the content of several, each behind `prefix`.
    pub fn join(&self, target: &str, prefix: &str, files: &[impl AsRef<str>]) {
        let read = |name: &str| fs::read_to_string(self.file(name)).expect("a file");
        let text: String = files.iter().map(|name| format!("{prefix}{}", read(name.as_ref()))).collect();
        fs::write(self.file(target), text).expect("written");
    }

    /// Whether redis-cli is served at a port. It trusts `root`, and shows the certificate `name`.
    pub fn is_served(&self, port: u16, root: &str, name: &str) -> bool {
        let [root, certificate, key] = [format!("{root}.crt"), format!("{name}.crt"), format!("{name}.key")]
            .map(|file| self.file(&file));
        let port = port.to_string();
        let words = ["--tls", "--cacert", &root, "--cert", &certificate, "--key", &key, "-p", &port, "PING"];
        run("redis-cli", &words, b"").stdout.starts_with(b"PONG")
    }

    /// The parameters of a server with the certificate `name`, as pairs of a name and a value.
    pub fn parameters(&self, name: &str, authorities: &str) -> Vec<String> {
        let files = [
            ("tls-cert-file", format!("{name}.crt")),
            ("tls-key-file", format!("{name}.key")),
            ("tls-ca-cert-file", format!("{authorities}.crt")),
        ];
        files.into_iter().flat_map(|(parameter, file)| [parameter.to_owned(), self.file(&file)]).collect()
    }

    /// The same as options of the command line, with a port.
    pub fn options(&self, name: &str, authorities: &str, port: u16) -> Vec<String> {
        let mut options = vec!["--tls-port".to_owned(), port.to_string()];
        for pair in self.parameters(name, authorities).chunks(2) {
            options.extend([format!("--{}", pair[0]), pair[1].clone()]);
        }
        options
    }
}
