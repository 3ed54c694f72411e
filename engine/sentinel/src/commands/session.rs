//! Commands about the client's own connection: HELLO, AUTH, CLIENT, and subscriptions to events.

use squall_resp::Protocol;

use super::{Call, Outcome, REDIS_VERSION, unknown_subcommand};
use crate::clients::Session;
use crate::effect::ConnectionId;
use crate::sentinel::Sentinel;

const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";

impl Sentinel {
    pub(super) fn session(&mut self, client: ConnectionId) -> &mut Session {
        self.core.clients.sessions.get_mut(&client).expect("a command comes from a connected client")
    }

    pub(super) fn auth(&mut self, mut call: Call<'_>) -> Outcome {
        let (user, password) = match call.bytes {
            [_, password] => (&b"default"[..], password),
            [_, user, password] => (&user[..], password),
            _ => return Err("ERR syntax error".to_owned()),
        };
        if call.words.len() == 2 && self.core.clients.users.default_needs_no_password() {
            let text = "ERR AUTH <password> called without any password configured for the default user. Are you sure \
                        your configuration is correct?";
            return Err(text.to_owned());
        }
        self.log_in(call.client, user, password)?;
        call.reply.ok();
        Ok(())
    }

    fn log_in(&mut self, client: ConnectionId, user: &[u8], password: &[u8]) -> Outcome {
        if !self.core.clients.users.credentials_match(user, password) {
            self.note_denial(client, "auth", b"AUTH", user);
            return Err(WRONG_PASSWORD.to_owned());
        }
        self.session(client).user = Some(user.to_owned());
        Ok(())
    }

    pub(super) fn hello(&mut self, mut call: Call<'_>) -> Outcome {
        let mut protocol = self.session(call.client).protocol;
        let mut rest = call.words[1..].iter();
        if let Some(version) = rest.next() {
            protocol = match *version {
                "2" => Protocol::Resp2,
                "3" => Protocol::Resp3,
                _ if version.parse::<i64>().is_ok() => {
                    return Err("NOPROTO unsupported protocol version".to_owned());
                }
                _ => return Err("ERR Protocol version is not an integer or out of range".to_owned()),
            };
        }
        let mut name = None;
        while let Some(option) = rest.next() {
            let syntax = || format!("ERR Syntax error in HELLO option '{option}'");
            match option.to_ascii_lowercase().as_str() {
                "auth" => {
                    let at = call.words.len() - rest.len();
                    rest.nth(1).ok_or_else(syntax)?;
                    self.log_in(call.client, &call.bytes[at], &call.bytes[at + 1])?;
                }
                "setname" => name = Some((*rest.next().ok_or_else(syntax)?).to_owned()),
                _ => return Err(syntax()),
            }
        }
        let session = self.session(call.client);
        if session.user.is_none() {
            let text = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> \
                        AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
                        version at the same time";
            return Err(text.to_owned());
        }
        session.protocol = protocol;
        if let Some(name) = name {
            session.name = name;
        }
        call.reply.set_protocol(protocol);
        call.reply.map(6);
        for (name, value) in [("server", "redis"), ("version", REDIS_VERSION)] {
            call.reply.bulk_str(name);
            call.reply.bulk_str(value);
        }
        call.reply.bulk_str("proto");
        call.reply.integer(if protocol == Protocol::Resp3 { 3 } else { 2 });
        call.reply.bulk_str("id");
        call.reply.integer(call.client.0 as i64);
        call.reply.bulk_str("mode");
        call.reply.bulk_str("sentinel");
        call.reply.bulk_str("modules");
        call.reply.array(0);
        Ok(())
    }

    pub(super) fn reset_session(&mut self, mut call: Call<'_>) -> Outcome {
        let user = self.core.clients.users.default_needs_no_password().then(|| b"default".to_vec());
        let session = self.session(call.client);
        session.channels.clear();
        session.patterns.clear();
        session.name.clear();
        (session.protocol, session.user) = (Protocol::Resp2, user);
        call.reply.simple("RESET");
        Ok(())
    }

    pub(super) fn client_command(&mut self, subcommand: &str, mut call: Call<'_>) -> Outcome {
        let now = self.core.now.mono;
        let id = call.client;
        match subcommand {
            "setname" => {
                if call.words[2].bytes().any(|byte| !(b'!'..=b'~').contains(&byte)) {
                    let text = "ERR Client names cannot contain spaces, newlines or special characters.";
                    return Err(text.to_owned());
                }
                call.words[2].clone_into(&mut self.session(id).name);
                call.reply.ok();
            }
            "getname" => match self.session(id).name.as_str() {
                "" => call.reply.null(),
                name => call.reply.bulk_str(name),
            },
            "id" => call.reply.integer(id.0 as i64),
            "setinfo" | "no-evict" | "no-touch" => call.reply.ok(),
            "info" => {
                let line = client_line(id, &self.core.clients.sessions[&id], now);
                call.reply.verbatim("txt", &line);
            }
            "list" => {
                let lines: String = self
                    .core
                    .clients
                    .sessions
                    .iter()
                    .map(|(id, session)| client_line(*id, session, now))
                    .collect();
                call.reply.verbatim("txt", &lines);
            }
            "kill" => return self.kill_clients(call),
            _ => return Err(unknown_subcommand(call.words)),
        }
        Ok(())
    }

    /// `CLIENT KILL addr`, or filters of which all have to fit. The client itself is spared.
    fn kill_clients(&mut self, mut call: Call<'_>) -> Outcome {
        let filters: Vec<(&str, &str)> = match &call.words[2..] {
            [address] => vec![("addr", *address)],
            words if !words.is_empty() && words.len().is_multiple_of(2) => {
                words.chunks(2).map(|pair| (pair[0], pair[1])).collect()
            }
            _ => return Err("ERR syntax error".to_owned()),
        };
        let fits = |id: &ConnectionId, session: &Session| {
            filters.iter().all(|(name, value)| match name.to_ascii_lowercase().as_str() {
                "addr" => session.peer == *value,
                "laddr" => session.local == *value,
                "id" => id.0.to_string() == *value,
                "user" => session.user.as_deref() == Some(value.as_bytes()),
                "type" => (session.subscriptions() > 0) == value.eq_ignore_ascii_case("pubsub"),
                _ => false,
            })
        };
        let sessions = self.core.clients.sessions.iter();
        let found = sessions.filter(|(id, session)| **id != call.client && fits(id, session));
        let found: Vec<ConnectionId> = found.map(|(id, _)| *id).collect();
        found.iter().for_each(|id| self.disconnect(*id));
        match (call.words.len(), found.len()) {
            (3, 0) => return Err("ERR No such client".to_owned()),
            (3, _) => call.reply.ok(),
            (_, count) => call.reply.integer(count as i64),
        }
        Ok(())
    }

    pub(super) fn change_subscriptions(&mut self, name: &str, mut call: Call<'_>) -> Outcome {
        let session = self.session(call.client);
        let is_pattern = name.starts_with('p');
        let adds = name.ends_with("subscribe") && !name.contains("unsubscribe");
        let mut targets: Vec<Vec<u8>> = call.words[1..].iter().map(|word| word.as_bytes().to_vec()).collect();
        let is_all = targets.is_empty();
        if is_all {
            let set = if is_pattern { &session.patterns } else { &session.channels };
            targets = set.iter().cloned().collect();
        }
        for target in &targets {
            let set = if is_pattern { &mut session.patterns } else { &mut session.channels };
            if adds {
                set.insert(target.clone())
            } else {
                set.remove(target)
            };
            call.reply.push(3);
            call.reply.bulk_str(name);
            call.reply.bulk(target);
            call.reply.integer(session.subscriptions() as i64);
        }
        if targets.is_empty() {
            call.reply.push(3);
            call.reply.bulk_str(name);
            call.reply.null();
            call.reply.integer(session.subscriptions() as i64);
        }
        Ok(())
    }
}

pub(super) fn client_line(id: ConnectionId, session: &Session, now: squall_clock::Mono) -> String {
    let Session { peer, local, name, channels, patterns, last_command, .. } = session;
    let (age, idle) = (now.since(session.opened_at).as_secs(), now.since(session.active_at).as_secs());
    let flags = if session.subscriptions() > 0 { "P" } else { "N" };
    let (id, sub, psub) = (id.0, channels.len(), patterns.len());
    let user = String::from_utf8_lossy(session.user.as_deref().unwrap_or(b"(none)"));
    let resp = if session.protocol == Protocol::Resp3 { 3 } else { 2 };
    format!(
        "id={id} addr={peer} laddr={local} name={name} age={age} idle={idle} flags={flags} db=0 sub={sub} psub={psub} \
         multi=-1 cmd={last_command} user={user} resp={resp}\n"
    )
}
