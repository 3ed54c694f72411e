//! Many chains in one folder, and the verdicts of OpenSSL and of Squall on them. The chains share the CA file `ca.crt` and the
//! CA directory `ca`, but no names. `SEED.crt` is what a peer sends.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use squall_net::real::{Authorities, PeerRole};
use squall_net::{ClientCertificates, Identity, TlsSettings};
use tempfile::TempDir;

use crate::certificate::Draft;
use crate::generator::{Chain, NOW, Place};
use crate::keys::Keys;
use crate::names::Name;

pub struct Batch {
    folder: TempDir,
    seeds: Vec<u64>,
}

impl Batch {
    pub fn write(chains: &[Chain], keys: &Keys) -> Batch {
        let folder = tempfile::tempdir().expect("a folder");
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).expect("written");
        fs::create_dir(folder.path().join("ca")).expect("a folder");
        // OpenSSL refuses files without a certificate.
        let mut in_file = Draft::root(Name::new(0, "unused"), 0).pem(keys);
        let mut all_sent = in_file.clone();
        let mut next_numbers = BTreeMap::new();
        for chain in chains {
            let texts: Vec<String> = chain.certificates.iter().map(|draft| draft.pem(keys)).collect();
            let mut sent = texts[0].clone();
            for (position, (index, place)) in chain.places.iter().enumerate() {
                let text = &texts[*index];
                let hash = chain.certificates[*index].subject.hash();
                let name = match place {
                    Place::Sent => {
                        sent.push_str(text);
                        all_sent.push_str(text);
                        continue;
                    }
                    Place::File => {
                        in_file.push_str(text);
                        continue;
                    }
                    Place::Directory => {
                        let number = next_numbers.entry(hash.clone()).and_modify(|it| *it += 1).or_insert(0);
                        format!("{hash}.{number}")
                    }
                    Place::UnderOwnName => format!("{}-{position}.crt", chain.seed),
                    Place::Retired => format!("{hash}.0.retired"),
                    Place::AfterGap => format!("{hash}.9"),
                    Place::UnderWrongHash => format!("{}.0", Name::new(chain.seed, "nobody").hash()),
                };
                write(&format!("ca/{name}"), text);
            }
            write(&format!("{}.crt", chain.seed), &sent);
            write(&format!("{}.leaf", chain.seed), &texts[0]);
        }
        write("ca.crt", &in_file);
        write("sent.crt", &all_sent);
        Batch { folder, seeds: chains.iter().map(|chain| chain.seed).collect() }
    }

    /// The options are what a handshake uses: the purpose of the role, and Debian's security level.
    pub fn accepted_by_openssl(&self, role: PeerRole) -> BTreeSet<u64> {
        let purpose = if role == PeerRole::Client { "sslclient" } else { "sslserver" };
        let output = Command::new("openssl")
            .args(["verify", "-purpose", purpose, "-auth_level", "2", "-attime", &NOW.to_string()])
            .args(["-CAfile", "ca.crt", "-CApath", "ca", "-no-CAstore", "-untrusted", "sent.crt"])
            .args(self.seeds.iter().map(|seed| format!("{seed}.leaf")))
            .current_dir(&self.folder)
            .output()
            .expect("openssl runs");
        let complaints = String::from_utf8_lossy(&output.stderr);
        // The status 2 means that some chain was refused.
        assert!(matches!(output.status.code(), Some(0 | 2)), "{complaints}");
        fs::write(self.folder.path().join(format!("{purpose}.log")), &output.stderr).expect("written");
        let verdicts = String::from_utf8_lossy(&output.stdout);
        verdicts.lines().filter_map(|line| line.strip_suffix(".leaf: OK")?.parse().ok()).collect()
    }

    pub fn verdicts_of_squall(&self, role: PeerRole) -> Vec<Result<(), String>> {
        let settings = TlsSettings {
            identity: Identity::default(),
            client_identity: None,
            authorities_file: "ca.crt".into(),
            authorities_directory: "ca".into(),
            client_certificates: ClientCertificates::Required,
            dials: true,
            protocols: String::new(),
            ciphers: String::new(),
            cipher_suites: String::new(),
            prefer_own_order: false,
            session_cache: None,
        };
        let authorities = Authorities::load(self.folder.path(), &settings).expect("the CAs can be read");
        let file = |seed| self.folder.path().join(format!("{seed}.crt"));
        self.seeds
            .iter()
            .map(|seed| authorities.check_file(&file(seed), role, NOW).expect("a chain"))
            .collect()
    }

    /// Keeps the folder, with OpenSSL's reasons in it, and returns its path.
    pub fn keep(&mut self) -> String {
        self.folder.disable_cleanup(true);
        self.folder.path().display().to_string()
    }
}
