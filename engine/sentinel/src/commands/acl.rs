//! ACL SETUSER and ACL LOG.

use bytes::Bytes;
use squall_resp::split_line;

use super::session::client_line;
use super::{Call, Outcome};
use crate::clients::Denial;
use crate::effect::ConnectionId;
use crate::sentinel::Sentinel;

/// How many entries ACL LOG shows if it is not given a number.
const SHOWN_DENIALS: usize = 10;

impl Sentinel {
    /// The user is also written to sentinel.conf, or a restart would bring a revoked password back.
    pub(super) fn acl_setuser(&mut self, mut call: Call<'_>) -> Outcome {
        let options = &self.core.options;
        if options.has_acl_file {
            return Err(
                "ERR This Sentinel has its users in 'aclfile'. Edit that file, and send ACL LOAD.".to_owned()
            );
        }
        let name = &call.bytes[2];
        let mut users = self.core.clients.users.clone();
        let line = users.change(name, &call.bytes[3..], options.all_channels);
        let line = line.map_err(|reason| format!("ERR Error in ACL SETUSER: {reason}"))?;
        if users.default_needs_no_password() && !options.password.is_empty() {
            return Err("ERR 'nopass' would cancel 'requirepass'. Remove that from the configuration first."
                .to_owned());
        }
        self.file = with_user_line(&self.file, name, &line);
        self.core.changed();
        self.adopt_users(users, Some(call.client));
        call.reply.ok();
        Ok(())
    }

    pub(super) fn acl_log(&mut self, mut call: Call<'_>) -> Outcome {
        let denials = &mut self.core.clients.denials;
        let count = match call.words.get(2) {
            None => SHOWN_DENIALS,
            Some(word) if word.eq_ignore_ascii_case("reset") => {
                denials.clear();
                call.reply.ok();
                return Ok(());
            }
            Some(word) => {
                word.parse().map_err(|_| "ERR value is not an integer or out of range".to_owned())?
            }
        };
        let now_ms = self.core.now.unix_ms().0;
        let reply = &mut call.reply;
        reply.array(count.min(denials.len()));
        for denial in denials.iter().take(count) {
            reply.map(10);
            reply.bulk_str("count");
            reply.integer(denial.count as i64);
            for (name, value) in [
                ("reason", denial.reason.as_bytes()),
                ("context", &b"toplevel"[..]),
                ("object", &denial.object[..]),
                ("username", &denial.user[..]),
            ] {
                reply.bulk_str(name);
                reply.bulk(value);
            }
            reply.bulk_str("age-seconds");
            reply.double(now_ms.saturating_sub(denial.updated_ms) as f64 / 1000.0);
            reply.bulk_str("client-info");
            reply.bulk_str(denial.client.trim_end());
            for (name, value) in [
                ("entry-id", denial.id),
                ("timestamp-created", denial.created_ms),
                ("timestamp-last-updated", denial.updated_ms),
            ] {
                reply.bulk_str(name);
                reply.integer(value as i64);
            }
        }
        Ok(())
    }

    /// Enters a refused login, command or channel into ACL LOG.
    pub(super) fn note_denial(
        &mut self,
        client: ConnectionId,
        reason: &'static str,
        object: &[u8],
        user: &[u8],
    ) {
        let now = self.core.now;
        let client = client_line(client, &self.core.clients.sessions[&client], now.mono);
        self.core.clients.note_denial(Denial::new(reason, object, user, client, now.unix_ms().0));
    }
}

/// The text of sentinel.conf with `line` as the only one for this user. It comes last, so that it also replaces a line in
/// an included file.
fn with_user_line(text: &[u8], name: &[u8], line: &str) -> Bytes {
    let is_of_user = |line: &[u8]| {
        let (mut words, mut ranges) = (Vec::new(), Vec::new());
        let is_valid = split_line(line, &mut words, &mut ranges).is_ok();
        let word =
            |at: usize| ranges.get(at).map(|range| &words[range.start as usize..][..range.len as usize]);
        is_valid && word(0).is_some_and(|word| word.eq_ignore_ascii_case(b"user")) && word(1) == Some(name)
    };
    let mut lines: Vec<&[u8]> =
        text.trim_ascii_end().split(|byte| *byte == b'\n').filter(|line| !is_of_user(line)).collect();
    lines.extend([line.as_bytes(), &[]]);
    lines.join(&b'\n').into()
}
