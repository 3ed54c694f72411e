//! The file of users (`aclfile`). It is loaded before the node listens, so that no client comes in before its
//! rights are known. `ACL LOAD` loads it again, as a whole or not at all; `ACL SAVE` replaces it. Requests
//! are served one after the other: each finds what the one before it has left.

use std::collections::VecDeque;

use bytes::Bytes;
use squall_commands::acl::Acl;
use squall_commands::config::Config;
use squall_commands::table::CommandTable;
use squall_commands::{ClientId, Engine, ReplyTicket};

use crate::atomic_file::{AtomicWrite, FileRead, FileWork};
use crate::effect::{DiskDone, DiskOwner, DiskQueue, Effects};

/// Whether a server with this configuration could load the text as its file of users.
pub fn check_users(config: &Config, text: &[u8]) -> Result<(), String> {
    Acl::from_config(CommandTable::shared(), config)?.read_file(&config.aclfile, text, config)
}

#[derive(Default)]
pub(crate) struct AclFile {
    /// The work under way, and the client that has asked for it. The load at the node's start has no client.
    current: Option<(Option<ReplyTicket>, FileWork)>,
    waiting: VecDeque<(ReplyTicket, AclRequest)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AclRequest {
    Load,
    Save,
}

impl AclFile {
    pub fn load_at_start(&mut self, engine: &Engine, effects: &mut Effects) {
        let read = FileRead::begin(effects, DiskOwner::AclFile, DiskQueue::Meta, &engine.config.aclfile);
        self.current = Some((None, FileWork::Reading(read)));
    }

    pub fn request(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        requester: ReplyTicket,
        request: AclRequest,
    ) {
        self.waiting.push_back((requester, request));
        self.start_next(engine, effects);
    }

    /// Starts the next request, if none is under way.
    fn start_next(&mut self, engine: &Engine, effects: &mut Effects) {
        if self.current.is_some() {
            return;
        }
        let Some((client, request)) = self.waiting.pop_front() else { return };
        let path = &engine.config.aclfile;
        let work = match request {
            AclRequest::Load => {
                FileWork::Reading(FileRead::begin(effects, DiskOwner::AclFile, DiskQueue::Meta, path))
            }
            AclRequest::Save => {
                let text = Bytes::from(engine.acl.saved_text(&engine.config));
                let write = AtomicWrite::begin(effects, DiskOwner::AclFile, path.clone(), text);
                FileWork::Replacing(write.or_in_place())
            }
        };
        self.current = Some((Some(client), work));
    }

    /// Handles the result of a disk operation. Returns true if the node's start has waited for the users, and
    /// can go on now.
    pub fn disk_done(&mut self, engine: &mut Engine, effects: &mut Effects, done: DiskDone) -> bool {
        let Some(result) = self.advance(engine, effects, done) else { return false };
        let requester = self.current.take().and_then(|(requester, _)| requester);
        match (requester, &result) {
            (Some(client), Ok(dismissed)) => {
                if dismissed.contains(&client.client) {
                    effects.answer(engine, client, |reply| reply.ok());
                } else {
                    crate::shards::confirm(engine, effects, client);
                }
                // Clients that have lost their rights are closed. The one that has sent ACL LOAD gets its
                // reply first.
                for &id in dismissed {
                    match engine.clients.get_mut(id).filter(|_| id == client.client) {
                        Some(asker) => asker.session.close_after_reply = true,
                        None => effects.close_client(engine, id),
                    }
                }
            }
            (Some(client), Err(reason)) => effects.answer_with(engine, client, Err(reason.clone())),
            (None, Ok(_)) => {}
            (None, Err(reason)) => effects.fatal(format!("Aborting startup because of ACL errors: {reason}")),
        }
        self.start_next(engine, effects);
        requester.is_none() && result.is_ok()
    }

    /// Continues the current request, and returns `None` until it is over. A successful request yields the
    /// clients that have lost their rights.
    fn advance(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<Result<Vec<ClientId>, String>> {
        let (requester, work) = self.current.as_mut().filter(|(_, work)| work.owns(done.ticket))?;
        let path = engine.config.aclfile.clone();
        Some(match work {
            FileWork::Reading(read) => match read.advance(effects, done)? {
                Ok(text) => engine.load_users(&path, &text).inspect(|_| {
                    if requester.is_some() {
                        squall_commands::shards::settings::send_users(engine, &text)
                    }
                }),
                Err(error) => Err(format!("Error loading ACLs, opening file '{path}': {}", error.message)),
            },
            FileWork::Replacing(write) => match write.advance(effects, done)? {
                Ok(()) => Ok(Vec::new()),
                Err(error) => {
                    effects.warning(format!("Saving ACL file '{path}': {}", error.message));
                    Err("There was an error trying to save the ACLs. Please check the server logs for more \
                         information"
                        .to_owned())
                }
            },
        })
    }
}
