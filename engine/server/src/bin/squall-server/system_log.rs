//! The system log (`syslog-enabled`): each line is a datagram to its socket, in the format of a local daemon (RFC 3164
//! without time and host): `<priority>ident[pid]: message`.

#![allow(clippy::disallowed_methods, reason = "lines of the system log name the process")]

use std::os::unix::net::UnixDatagram;

use squall_net::real::platform;
use squall_node::Config;
use squall_node::config::choices::SyslogFacility;
use tracing::Level;

pub struct SystemLog {
    socket: UnixDatagram,
    ident: String,
    facility: u8,
}

impl SystemLog {
    /// None if it is off, or if no socket can be created.
    pub fn of(config: &Config) -> Option<SystemLog> {
        let socket = config.syslog_enabled.then(UnixDatagram::unbound)?.ok()?;
        // A daemon that does not read must not block the server.
        socket.set_nonblocking(true).ok()?;
        let facility = facility_code(config.syslog_facility);
        Some(SystemLog { socket, ident: config.syslog_ident.clone(), facility })
    }

    pub fn write(&self, level: Level, message: &str) {
        // A line that cannot be sent is still in the server's own log.
        let _ = self.socket.send_to(self.datagram(level, message).as_bytes(), platform::SYSLOG_SOCKET);
    }

    fn datagram(&self, level: Level, message: &str) -> String {
        let severity = match level {
            Level::TRACE => 7,
            Level::DEBUG => 6,
            Level::INFO => 5,
            Level::WARN | Level::ERROR => 4,
        };
        let priority = self.facility * 8 + severity;
        format!("<{priority}>{}[{}]: {message}", self.ident, std::process::id())
    }
}

fn facility_code(facility: SyslogFacility) -> u8 {
    match facility {
        SyslogFacility::User => 1,
        SyslogFacility::Local0 => 16,
        SyslogFacility::Local1 => 17,
        SyslogFacility::Local2 => 18,
        SyslogFacility::Local3 => 19,
        SyslogFacility::Local4 => 20,
        SyslogFacility::Local5 => 21,
        SyslogFacility::Local6 => 22,
        SyslogFacility::Local7 => 23,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_its_facility_severity_and_sender() {
        let config = Config { syslog_enabled: true, ..Config::default() };
        let log = SystemLog::of(&config).expect("a socket");
        let expected = format!("<132>redis[{}]: a word", std::process::id());
        assert_eq!(log.datagram(Level::WARN, "a word"), expected);
    }
}
