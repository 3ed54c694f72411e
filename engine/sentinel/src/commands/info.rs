//! INFO: the fields that clients and exporters read of a Sentinel.

use std::fmt::Write;

use super::{Call, Outcome, REDIS_VERSION};
use crate::sentinel::Sentinel;

impl Sentinel {
    pub(super) fn info(&self, mut call: Call<'_>) -> Outcome {
        let sections: Vec<String> = call.words[1..].iter().map(|word| word.to_ascii_lowercase()).collect();
        let wants_all = sections.is_empty()
            || sections.iter().any(|name| ["all", "default", "everything"].contains(&name.as_str()));
        let mut text = String::new();
        for (name, section) in [
            ("server", self.server_section()),
            ("clients", format!("# Clients\r\nconnected_clients:{}\r\n", self.core.clients.sessions.len())),
            ("stats", self.stats_section()),
            ("sentinel", self.sentinel_section()),
        ] {
            if wants_all || sections.iter().any(|wanted| wanted == name) {
                if !text.is_empty() {
                    text.push_str("\r\n");
                }
                text.push_str(&section);
            }
        }
        call.reply.verbatim("txt", &text);
        Ok(())
    }

    fn server_section(&self) -> String {
        let (core, options) = (&self.core, &self.core.options);
        let uptime = core.now.mono.since(core.started_at.mono).as_secs();
        format!(
            "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:sentinel\r\nserver_name:squall\r\n\
             squall_version:{}\r\nredis_git_sha1:{}\r\nprocess_id:{}\r\nrun_id:{}\r\ntcp_port:{}\r\n\
             server_time_usec:{}\r\nuptime_in_seconds:{uptime}\r\nuptime_in_days:{}\r\nconfig_file:{}\r\n",
            env!("CARGO_PKG_VERSION"),
            options.commit.unwrap_or("00000000"),
            options.process_id,
            core.my_id,
            options.port,
            core.now.unix_us,
            uptime / 86_400,
            options.config_file,
        )
    }

    fn stats_section(&self) -> String {
        let clients = &self.core.clients;
        format!(
            "# Stats\r\ntotal_connections_received:{}\r\ntotal_commands_processed:{}\r\n",
            clients.accepted, clients.commands
        )
    }

    fn sentinel_section(&self) -> String {
        let core = &self.core;
        let since = core.tilt_since.map_or(-1, |since| core.now.mono.since(since).as_secs() as i64);
        let mut text = format!(
            "# Sentinel\r\nsentinel_masters:{}\r\nsentinel_tilt:{}\r\nsentinel_tilt_since_seconds:{since}\r\n\
             sentinel_running_scripts:{}\r\nsentinel_scripts_queue_length:{}\r\nsentinel_simulate_failure_flags:0\r\n",
            self.replica_sets.len(),
            u8::from(core.tilt_since.is_some()),
            core.scripts.running(),
            core.scripts.len(),
        );
        if let Some(reason) = core.write_error() {
            let _ = write!(text, "sentinel_config_write_error:{reason}\r\n");
        }
        for (index, replica_set) in self.replica_sets.values().enumerate() {
            let address = replica_set.shown(core, &replica_set.current_primary().address);
            let (replicas, sentinels) = (replica_set.replicas().count(), replica_set.opinions.len() + 1);
            let _ = write!(
                text,
                "master{index}:name={},status={},address={}:{},slaves={replicas},sentinels={sentinels}\r\n",
                replica_set.name,
                replica_set.status(),
                address.host,
                address.port,
            );
        }
        for (index, conflict) in
            self.replica_sets.values().flat_map(|replica_set| replica_set.conflicts(core)).enumerate()
        {
            let _ = write!(text, "conflict{index}:{conflict}\r\n");
        }
        text
    }
}
