//! `squall-server --check-certificate ROLE CERTIFICATE FILE`: whether a server with this configuration would accept a peer's
//! certificate, and why not.

use std::path::Path;
use std::process::ExitCode;

use squall_net::real::tls::{Authorities, PeerRole};

use crate::{config_check, log};

const USAGE: &str = "Usage: --check-certificate client|server CERTIFICATE [FILE] [--PARAMETER VALUE ...].";

/// The exit status if there is no verdict. A script must not take a mistyped path for a refusal.
const UNDECIDED: u8 = 2;

pub fn run(arguments: &[String], is_sentinel: bool) -> ExitCode {
    match is_accepted(arguments, is_sentinel) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(complaint) => {
            log::complain(&complaint);
            ExitCode::from(UNDECIDED)
        }
    }
}

/// Prints the verdict.
fn is_accepted(arguments: &[String], is_sentinel: bool) -> Result<bool, String> {
    let [role_name, file, configuration @ ..] = arguments else { return Err(USAGE.to_owned()) };
    let role = match role_name.as_str() {
        "client" => PeerRole::Client,
        "server" => PeerRole::Server,
        _ => return Err(USAGE.to_owned()),
    };
    let (_, config, faults) = config_check::read(configuration, is_sentinel);
    if !faults.is_empty() {
        return Err(faults.join("\n"));
    }
    let settings = squall_driver::tls_settings(&config);
    let authorities =
        Authorities::load(Path::new(&config.dir), &settings).map_err(|error| error.to_string())?;
    if authorities.is_empty() {
        return Err("The configuration has neither tls-ca-cert-file nor tls-ca-cert-dir.".to_owned());
    }
    authorities.ignored().for_each(log::say_plainly);
    let now = jiff::Timestamp::now().as_second();
    let verdict = authorities.check_file(Path::new(file), role, now).map_err(|error| error.to_string())?;
    log::say_plainly(&match &verdict {
        Ok(()) => format!("{file}: accepted from a {role_name}"),
        Err(reason) => format!("{file}: refused from a {role_name}: {reason}"),
    });
    Ok(verdict.is_ok())
}
