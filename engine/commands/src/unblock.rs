//! Unblocks clients: with data, after a timeout, by CLIENT UNBLOCK, or after a change of role.

use squall_clock::Nanos;
use squall_resp::{Output, Reply};
use squall_store::DataType;

use crate::request::Request;
use crate::session::ClientId;
use crate::state::command_log::FinishedCommand;
use crate::state::frontend::{UNBLOCKED, is_about_routing};
use crate::table::Call;
use crate::{BlockedOn, Dataset, Engine, NodeControl, Writer};

const ROLE_CHANGED: &str =
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)";

impl Engine {
    /// Executes the requests of clients blocked on changed keys, until no changed key is left. Such a request
    /// may change keys on which other clients are blocked.
    #[cold]
    pub fn serve_blocked_clients(&mut self, node: &mut dyn NodeControl) {
        while let Some((db, key)) = self.data.blocked_clients.pop_ready_key() {
            let mut data_type = kind_of(&self.data, db, &key);
            let mut from = 0;
            while let Some(client) = self.data.blocked_clients.next_to_serve(db, &key, data_type, &mut from) {
                // The reply would never reach a client that is about to be closed.
                let is_leaving = self.clients.get(client).is_some_and(|it| it.session.close_after_reply);
                if !is_leaving && let Some(blocked) = self.data.blocked_clients.get(client) {
                    if !self.migrating_keys.is_empty()
                        && Request::single(self.table.row(blocked.row), blocked.request.as_args())
                            .writes_to_migrating_keys(&self.migrating_keys, &self.data, blocked.db)
                    {
                        self.data.blocked_clients.defer(db, key.clone());
                        continue;
                    }
                    if self.data.cross_shard.is_active() {
                        let (row, request, its_db) =
                            (self.table.row(blocked.row), blocked.request.clone(), blocked.db);
                        if self.meets_held_keys(&Call::new(row, request.as_args()), its_db) {
                            self.data.blocked_clients.defer(db, key.clone());
                            continue;
                        }
                    }
                    self.retry_blocked_request(client, node);
                    data_type = kind_of(&self.data, db, &key);
                }
            }
        }
    }

    /// Lets the blocked clients be served that had to wait for MIGRATE, or for held keys. No write wakes them, so nothing else keeps them
    /// from writing while writes are held. The node calls this periodically.
    pub fn resume_deferred_clients(&mut self) {
        if self.may_change(Writer::BlockedClient).is_ok() && !self.has_paused_slots() {
            self.data.blocked_clients.mark_deferred_ready();
        }
    }

    /// Answers blocked clients whose deadline has passed. Those that asked for this time are served like after a change.
    pub fn time_out_blocked_clients(&mut self) {
        while let Some(client) = self.data.blocked_clients.next_timed_out(self.data.now.mono) {
            self.unblock_with(client, None);
        }
        self.data.blocked_clients.mark_due_ready(self.data.now.mono);
    }

    /// `CLIENT UNBLOCK`: replies as after a timeout, or with an error. Returns false if the client is not
    /// blocked on keys.
    pub fn unblock(&mut self, client: ClientId, with_error: bool) -> bool {
        if !self.data.blocked_clients.contains(client) {
            return false;
        }
        self.unblock_with(client, with_error.then_some("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
        true
    }

    /// Disconnects blocked clients after this server has become a replica. The data may never arrive here,
    /// and the clients have to find the new primary.
    pub fn disconnect_blocked_clients(&mut self) {
        self.clients.reroute_blocked_requests(&mut self.data);
        self.subscriptions.end_subscribed_links(&mut self.clients);
        for id in self.data.blocked_clients.clients() {
            self.unblock_with(id, Some(ROLE_CHANGED));
            if let Some(client) = self.clients.get_mut(id) {
                client.session.close_after_reply = true;
            }
        }
    }

    /// Executes a client's request again. The client gets its reply or stays blocked.
    fn retry_blocked_request(&mut self, id: ClientId, node: &mut dyn NodeControl) {
        // A client that blocked in the current turn is still being served. Its key is examined later.
        let Some(mut client) = self.clients.take(id) else { return };
        let blocked = self.data.blocked_clients.get_mut(id).expect("only blocked clients are retried");
        let (row, request) = (blocked.row, std::mem::take(&mut blocked.request));
        let replies = self.data.begin_replies(|| client.output_end());
        let session = &mut client.session;
        session.blocked = None;
        session.last_command = Some(row);
        self.set_caller(session);
        let mut discarded = Output::new();
        let output = if session.suppresses_replies() { &mut discarded } else { &mut client.output };
        let row = self.table.row(row);
        match self.readmit(&Request::single(row, request.as_args()), session) {
            Ok(()) => self.execute(row, session, output, request.as_args(), node),
            Err(error) if session.frontend.is_link() && is_about_routing(&error.text()) => {
                session.frontend.link_mut().refuse(output, UNBLOCKED)
            }
            Err(error) => {
                self.stats.command_mut(row.id).rejected += 1;
                self.reject(error, Some(row), session, output);
            }
        }
        self.data.propagation.finish_request();
        self.data.end_replies(replies, session.blocked.is_none().then_some(id));
        match session.blocked {
            Some(_) => {
                self.data.blocked_clients.get_mut(id).expect("the client is still blocked").request = request
            }
            None => drop(self.data.blocked_clients.remove(id)),
        }
        self.clients.put_back(client);
        if !self.data.blocked_clients.contains(id) {
            self.clients.mark_unflushed(id);
        }
    }

    /// Ends the command of a blocked client with an error, or as after a timeout.
    pub(crate) fn unblock_with(&mut self, id: ClientId, error: Option<&str>) {
        let blocked = self.data.blocked_clients.remove(id).expect("the client is blocked");
        self.stats.command_mut(blocked.row).calls += 1;
        if let Some(error) = error {
            self.stats.command_mut(blocked.row).failed += 1;
            self.stats.count_error(error.as_bytes());
        }
        let Some(client) = self.clients.get_mut(id) else { return };
        assert_eq!(client.session.blocked, Some(BlockedOn::Keys), "the client is blocked on keys");
        client.session.blocked = None;
        let output_len_before = client.output.len();
        if client.session.frontend.is_link() && error.is_some_and(|error| is_about_routing(error.as_bytes()))
        {
            client.session.frontend.link_mut().refuse(&mut client.output, UNBLOCKED);
        } else if !client.session.suppresses_replies() {
            let mut reply = Reply::new(&mut client.output, client.session.protocol);
            match error {
                Some(error) => reply.error(error),
                None => reply.null_array(),
            }
        }
        let finished = FinishedCommand {
            row: self.table.row(blocked.row),
            args: blocked.request.as_args(),
            // The time for which the client waited does not count.
            duration: self.process_info.stopwatch.map(|_| Nanos::ZERO),
            reply_bytes: client.output.len() - output_len_before,
            in_script: false,
        };
        self.command_log.record_if_notable(&finished, &client.session, &self.config, self.data.now);
        self.clients.mark_unflushed(id);
    }
}

fn kind_of(data: &Dataset, db: usize, key: &[u8]) -> Option<DataType> {
    let now = data.now.unix_ms();
    let entry = data.keyspace.db(db).lookup(key).filter(|entry| !entry.is_expired(now));
    entry.map(|entry| entry.data_type())
}
