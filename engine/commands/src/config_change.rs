//! Gives changed parameters their effect, for CONFIG SET and for shared settings.

use std::sync::Arc;

use crate::config::{Parameter, SetError};
use crate::node_control::ConfigChange;
use crate::{CommandError, CommandResult, Config, Engine, NodeControl};

impl ConfigChange {
    /// Changes the parameters and applies them to the engine and the node.
    pub fn apply(&self, engine: &mut Engine, node: &mut dyn NodeControl) -> CommandResult {
        let pairs: Vec<_> = self.pairs.iter().map(|(name, value)| (&name[..], &value[..])).collect();
        let before = Arc::clone(&engine.config);
        let (config, changed) = before.with_all(&pairs, self.allows_protected).map_err(config_set_error)?;
        let is_member = engine.node_status.group.is_some() || config.cluster_groups;
        if is_member && before.appendonly && !config.appendonly {
            let reason =
                "a member of a group needs the append-only file, or a crash loses acknowledged writes";
            return Err(config_set_error(SetError::Refused {
                name: "appendonly".into(),
                reason: reason.into(),
            }));
        }
        engine.set_config(config);
        // A container can be resized while it runs, and a percentage has to refer to its new size.
        if self.includes(|name| name.eq_ignore_ascii_case(b"maxmemory"))
            && let Some(limit) = (engine.read_memory_limit)()
        {
            engine.configure(|config| config.set_memory_limit(limit));
        }
        engine.limit_tracked_keys();
        // Another member may have changed the password, which leaves the parameter here as it was.
        let is_repeated =
            engine.node_status.is_member() && self.includes(|name| name.eq_ignore_ascii_case(b"requirepass"));
        if before.requirepass != engine.config.requirepass || is_repeated {
            engine.acl.change_requirepass(&engine.config.requirepass);
        }
        if changed.is_empty() && before.maxmemory_bytes == engine.config.maxmemory_bytes {
            return Ok(());
        }
        node.config_changed(engine, &before);
        Ok(())
    }

    /// The first TLS parameter among the changes, for the error message.
    pub fn first_tls_parameter(&self) -> String {
        self.first_matching(Parameter::is_tls).unwrap_or_default()
    }

    /// Whether certificates have to be loaded before the changes apply.
    pub fn needs_certificates(&self, wanted: &Config) -> bool {
        self.includes(Parameter::is_tls) && wanted.uses_tls()
    }

    /// The first changed parameter about ports and addresses.
    pub(crate) fn listening_subject(&self) -> String {
        self.first_matching(Parameter::is_listening).unwrap_or_default()
    }

    /// The error if the server cannot listen on the new ports or addresses.
    pub fn listen_error(&self) -> String {
        let name = self.listening_subject();
        let reason = match name.to_ascii_lowercase().ends_with("bind") {
            true => "Failed to bind to specified addresses.",
            false => "Unable to listen on this port. Check server logs.",
        };
        format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}")
    }

    pub fn includes(&self, is_in_group: fn(&[u8]) -> bool) -> bool {
        self.first_matching(is_in_group).is_some()
    }

    fn first_matching(&self, is_in_group: fn(&[u8]) -> bool) -> Option<String> {
        let found = self.pairs.iter().find(|(name, _)| is_in_group(name));
        found.map(|(name, _)| String::from_utf8_lossy(name).into_owned())
    }
}

pub(crate) fn config_set_error(error: SetError) -> CommandError {
    match error {
        SetError::Unknown(name) => {
            CommandError::line(format!("ERR Unknown option or number of arguments for CONFIG SET - '{name}'"))
        }
        SetError::Refused { name, reason } => CommandError::line(format!(
            "ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}"
        )),
    }
}
