//! CONFIG SET of parameters that can fail to take effect.
//!
//! Such a change has up to three steps: loading certificates, listening on new addresses, and creating the
//! append-only file. The client is answered when all steps are done, or when one has failed.

use squall_commands::config::{Config, Parameter};
use squall_commands::node_control::ConfigChange;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};

use super::subsystems::Subsystems;
use crate::effect::Effect;
use crate::listeners::Listened;
use crate::shards;
use crate::tls::TlsReload;

/// Begins the first step that `change` needs. `wanted` is the configuration as it will be after the change.
pub(crate) fn prepare(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    session: &mut Session,
    wanted: Config,
    change: ConfigChange,
) -> CommandResult {
    if change.needs_certificates(&wanted) {
        return subsystems.certificates.load_for(&mut subsystems.effects, session, wanted, change);
    }
    if change.includes(Parameter::is_listening) {
        subsystems.listeners.change(&wanted, session.id, change, &mut subsystems.effects);
    } else {
        let begins_log = subsystems.change_config(engine, session.id, &change)?;
        assert!(begins_log, "nothing else is left that has to be tried");
    }
    session.reply_later();
    Ok(())
}

impl Subsystems {
    /// Continues the start or the CONFIG SET that has waited for certificates.
    pub fn certificates_loaded(&mut self, engine: &mut Engine, result: Result<(), String>) {
        if let Err(reason) = &result {
            self.effects.warning(format!("Failed to configure TLS: {reason}"));
        }
        match (self.certificates.loaded(&mut self.effects, engine.data.now.mono), result) {
            (None | Some(TlsReload::Renewal), _) => {}
            (Some(TlsReload::Start), Ok(())) => self.find_role(engine),
            (Some(TlsReload::Start), Err(_)) => self.effects.push(Effect::Exit { status: 1 }),
            (Some(TlsReload::Client { client, change, wanted }), Ok(())) => {
                self.effects.notice("Certificates have been read; new connections use them");
                self.listeners.change(&wanted, client, change, &mut self.effects);
            }
            (Some(TlsReload::Client { client, change, .. }), Err(reason)) => {
                let subject = change.first_tls_parameter();
                let line =
                    format!("ERR CONFIG SET failed (possibly related to argument '{subject}') - {reason}");
                self.effects.answer(engine, client, |reply| reply.error(&line));
            }
        }
    }

    /// Continues the start or the CONFIG SET that has waited for the driver to listen.
    pub fn listened(&mut self, engine: &mut Engine) {
        match self.listeners.listened(&mut self.effects) {
            None => {}
            Some(Listened::Started) => self.finish_start(engine),
            Some(Listened::Ready { client, change }) => self.apply_change(engine, client, &change),
            Some(Listened::Failed { client, change }) => {
                let line = change.listen_error();
                self.effects.answer(engine, client, |reply| reply.error(&line));
            }
        }
    }

    /// Applies a change whose certificates and listeners are in place.
    pub fn apply_change(&mut self, engine: &mut Engine, client: ClientId, change: &ConfigChange) {
        match self.change_config(engine, client, change) {
            Err(error) => self.effects.answer(engine, client, |reply| reply.error_bytes(&error.text())),
            Ok(true) => {}
            Ok(false) => shards::confirm(engine, &mut self.effects, client.into()),
        }
    }

    /// Applies a change, and returns true if it has started the append-only file. In that case
    /// `answer_for_log` answers the client later.
    fn change_config(
        &mut self,
        engine: &mut Engine,
        client: ClientId,
        change: &ConfigChange,
    ) -> Result<bool, CommandError> {
        let was_beginning = self.persistence.log.is_beginning();
        change.apply(engine, self)?;
        let begins_log = !was_beginning && self.persistence.log.is_beginning();
        if begins_log {
            self.appendonly_clients.push(client);
            self.persistence.start_due_rewrite(engine, &mut self.effects);
        }
        Ok(begins_log)
    }

    /// Answers `CONFIG SET appendonly yes` once the append-only file exists. Its base may take longer. If the
    /// file cannot be created, the parameter is reset.
    pub fn answer_for_log(&mut self, engine: &mut Engine) {
        if self.appendonly_clients.is_empty() {
            return;
        }
        let has_failed = self.persistence.log.has_failed_to_begin();
        if has_failed {
            let before = engine.config.clone();
            engine.configure(|config| config.appendonly = false);
            squall_commands::shards::settings::send_parameters(engine, &before);
            self.persistence.log.set_wanted(false, &mut self.effects);
        } else if self.persistence.log.is_being_prepared() && !self.persistence.is_saving() {
            // The rewrite could not begin with the command, because the manifest had to be read first.
            return self.persistence.start_due_rewrite(engine, &mut self.effects);
        }
        let reason = "CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check \
                      server logs.";
        for client in std::mem::take(&mut self.appendonly_clients) {
            if has_failed {
                self.effects.answer_with(engine, client, Err(reason.to_owned()));
            } else {
                shards::confirm(engine, &mut self.effects, client.into());
            }
        }
    }
}
