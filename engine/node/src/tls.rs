//! TLS, as far as a node is concerned. Certificates are loaded before the node listens, and again when CONFIG
//! SET names others. The change takes effect once they are loaded. `squall-net` reads and uses them.

use squall_clock::{Mono, Nanos};
use squall_commands::config::Config;
use squall_commands::node_control::ConfigChange;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};

use crate::effect::{Effect, Effects};

/// Why certificates are being loaded.
pub(crate) enum TlsReload {
    /// The node is starting.
    Start,
    /// `tls-auto-reload-interval` has passed, and the files may have been renewed.
    Renewal,
    Client {
        client: ClientId,
        change: ConfigChange,
        wanted: Box<Config>,
    },
}

pub(crate) struct Certificates {
    /// The load that is under way.
    reload: Option<TlsReload>,
    /// A CONFIG SET that has met a renewal, and the configuration that it loads afterwards.
    next: Option<(Config, TlsReload)>,
    loaded_at: Mono,
}

impl Certificates {
    pub fn new(now: Mono) -> Certificates {
        Certificates { reload: None, next: None, loaded_at: now }
    }

    pub fn load(&mut self, effects: &mut Effects, config: &Config, reason: TlsReload) {
        effects.push(Effect::LoadCertificates(Box::new(config.clone())));
        self.reload = Some(reason);
    }

    /// Loads the certificates of `wanted` for a CONFIG SET. The client is answered when they are loaded and
    /// the rest of the change is applied.
    pub fn load_for(
        &mut self,
        effects: &mut Effects,
        session: &mut Session,
        wanted: Config,
        change: ConfigChange,
    ) -> CommandResult {
        // Another CONFIG SET would change what `wanted` was derived from. A renewal changes no parameter.
        if self.next.is_some() || !matches!(self.reload, None | Some(TlsReload::Renewal)) {
            return Err(CommandError::line(
                "ERR CONFIG SET failed - certificates are just being read, try again",
            ));
        }
        session.reply_later();
        let reason = TlsReload::Client { client: session.id, change, wanted: Box::new(wanted.clone()) };
        match self.reload {
            Some(_) => self.next = Some((wanted, reason)),
            None => self.load(effects, &wanted, reason),
        }
        Ok(())
    }

    /// Loads the certificates again if `tls-auto-reload-interval` has passed.
    pub fn renew_if_due(&mut self, engine: &Engine, effects: &mut Effects) {
        let period = Nanos::from_secs(engine.config.tls_auto_reload_interval_seconds);
        let is_due = period > Nanos::ZERO && engine.data.now.mono.since(self.loaded_at) >= period;
        if is_due && engine.config.uses_tls() && self.reload.is_none() {
            self.load(effects, &engine.config, TlsReload::Renewal);
        }
    }

    /// Notes that the load has ended, and returns what it was for.
    pub fn loaded(&mut self, effects: &mut Effects, now: Mono) -> Option<TlsReload> {
        self.loaded_at = now;
        let ended = self.reload.take();
        if let Some((wanted, reason)) = self.next.take() {
            self.load(effects, &wanted, reason);
        }
        ended
    }
}

/// Keeps the expiry times for INFO, and warns if a newly loaded certificate has already expired.
pub(crate) fn note_expiry(engine: &mut Engine, effects: &mut Effects, expiry: Vec<(&'static str, i64)>) {
    let now = i64::try_from(engine.data.now.unix_seconds()).unwrap_or(i64::MAX);
    let news = expiry.iter().filter(|entry| !engine.certificate_expiry.contains(entry));
    for (role, _) in news.filter(|(_, at)| *at < now) {
        effects.warning(format!("The {role} certificate has expired, so peers that check it will refuse it"));
    }
    engine.certificate_expiry = expiry;
}
