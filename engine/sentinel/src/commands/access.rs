//! Who may connect to this sentinel and for how long, who may send which request, and ACL LOAD.

use squall_base::{host_of, is_local};
use squall_resp::{Output, Reply};

use super::{Call, Outcome};
use crate::clients::bytes_of;
use crate::command_table::Row;
use crate::effect::{ConnectionId, Effect};
use crate::options::RemoteAccess;
use crate::sentinel::Sentinel;
use crate::users::Users;

const PROTECTED: &str = "DENIED Sentinel is running in protected mode: only clients of this machine may connect, because \
                         there is no password. Set 'requirepass', or 'protected-mode no', in its configuration file.";

impl Sentinel {
    pub(crate) fn client_opened(&mut self, connection: ConnectionId, peer: &str, local: &str) {
        let clients = &mut self.core.clients;
        let is_full = clients.sessions.len() >= self.core.options.clients_max;
        clients.open(connection, peer.to_owned(), local.to_owned(), self.core.now.mono);
        let is_protected = self.core.options.remote_access == RemoteAccess::Denied
            && clients.users.default_needs_no_password();
        let reason = match (is_full, is_protected && !is_local(peer)) {
            (true, _) => "ERR max number of clients reached",
            (_, true) => PROTECTED,
            _ => return,
        };
        self.core.send(connection, format!("-{reason}\r\n").into_bytes().into(), false);
        self.disconnect(connection);
    }

    fn may_administer(&self, client: ConnectionId) -> bool {
        let session = &self.core.clients.sessions[&client];
        let user = session.user.as_ref().and_then(|name| self.core.clients.users.get(name));
        user.is_some_and(|user| !user.needs_no_password())
            || is_local(&session.peer)
            || self.core.options.remote_access == RemoteAccess::Full
    }

    /// Whether a hello message of this client counts. Otherwise a stranger could announce a primary of its own, which would
    /// get the clients' writes and the servers' password. A new sentinel becomes known through the servers' channel.
    pub(super) fn believes_hello(&self, client: ConnectionId) -> bool {
        let host = host_of(&self.core.clients.sessions[&client].peer);
        self.may_administer(client) || self.peers.iter().any(|(_, peer)| peer.address.host == host)
    }

    /// Returns the row of a request that the client may send. A client that has not logged in does not even learn which
    /// commands exist.
    pub(super) fn admit(
        &mut self,
        client: ConnectionId,
        row: Result<&'static Row, String>,
        words: &[Vec<u8>],
    ) -> Result<&'static Row, String> {
        if row.as_ref().is_ok_and(|row| ["auth", "hello", "quit", "reset"].contains(&row.name)) {
            return row;
        }
        let session = &self.core.clients.sessions[&client];
        let Some(name) = session.user.clone() else {
            return Err("NOAUTH Authentication required.".to_owned());
        };
        let row = row?;
        let Some(user) = self.core.clients.users.get(&name).filter(|user| user.may_execute(row)) else {
            self.note_denial(client, "command", row.name.as_bytes(), &name);
            let name = String::from_utf8_lossy(&name);
            return Err(format!("NOPERM User {name} has no permissions to run the '{}' command", row.name));
        };
        if !row.is_public && !self.may_administer(client) {
            return Err(format!(
                "DENIED '{}' needs a password, or a client on the sentinel's machine. Set 'requirepass' in the \
                 sentinel's configuration file, or 'protected-mode no' to let anybody administer it.",
                row.name
            ));
        }
        let channels = match row.name {
            "subscribe" | "psubscribe" => &words[1..],
            "publish" => words.get(1..2).unwrap_or_default(),
            _ => &[],
        };
        let denied = channels.iter().find(|channel| !user.may_use_channel(channel, row.name == "psubscribe"));
        let Some(channel) = denied else { return Ok(row) };
        self.note_denial(client, "channel", channel, &name);
        Err("NOPERM No permissions to access a channel".to_owned())
    }

    /// `timeout`. Subscribers only listen, so their silence does not count.
    pub(crate) fn disconnect_idle_clients(&mut self) {
        let Some(idle_max) = self.core.options.idle_max else { return };
        let now = self.core.now.mono;
        let sessions = self.core.clients.sessions.iter();
        let idle = sessions
            .filter(|(_, session)| session.subscriptions() == 0 && now.since(session.active_at) > idle_max);
        let idle: Vec<ConnectionId> = idle.map(|(id, _)| *id).collect();
        idle.into_iter().for_each(|id| self.disconnect(id));
    }

    pub(super) fn acl_load(&mut self, call: Call<'_>) -> Outcome {
        if !self.core.options.has_acl_file {
            return Err("ERR This Sentinel has no 'aclfile' in its configuration file.".to_owned());
        }
        self.session(call.client).awaits_users = true;
        self.core.push(Effect::ReadUsers { connection: call.client });
        Ok(())
    }

    /// Replaces all users by those of the `user` lines, and answers the ACL LOAD that has asked for them. After an error
    /// the former users stay.
    pub(crate) fn replace_users(
        &mut self,
        client: Option<ConnectionId>,
        lines: Result<Vec<Vec<Vec<u8>>>, String>,
    ) -> Outcome {
        let options = &self.core.options;
        let users = lines.and_then(|lines| Users::new(&options.password, &lines, options.all_channels));
        if let Some(client) = client
            && let Some(session) = self.core.clients.sessions.get_mut(&client)
        {
            session.awaits_users = false;
            let mut output = Output::new();
            let mut reply = Reply::new(&mut output, session.protocol);
            match &users {
                Ok(_) => reply.ok(),
                Err(reason) => reply.error(&format!("ERR {reason}")),
            }
            self.core.send(client, bytes_of(&output), false);
        }
        self.adopt_users(users?, None);
        Ok(())
    }

    /// Disconnects the clients that the new users do not allow, except for one that still awaits its reply.
    pub(super) fn adopt_users(&mut self, users: Users, spared: Option<ConnectionId>) {
        let former = &self.core.clients.users;
        // A client that came in without a password must not gain the rights that a new password is meant to protect.
        let is_unproven = |name: &Vec<u8>| {
            let is_open = |users: &Users| users.get(name).is_some_and(|user| user.needs_no_password());
            is_open(former) && !is_open(&users)
        };
        let sessions = self.core.clients.sessions.iter();
        let leaving = sessions.filter(|(_, session)| {
            !session.may_stay(&users) || session.user.as_ref().is_some_and(is_unproven)
        });
        let leaving: Vec<ConnectionId> =
            leaving.map(|(id, _)| *id).filter(|id| Some(*id) != spared).collect();
        self.core.clients.users = users;
        leaving.into_iter().for_each(|id| self.disconnect(id));
    }
}
