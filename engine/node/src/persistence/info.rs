//! The persistence section of INFO.

use squall_clock::UnixMs;
use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;

use super::Persistence;
use super::save::SaveFor;

/// A primary's dataset that is being received, as INFO shows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IncomingSync {
    pub since: UnixMs,
    pub received_bytes: u64,
    /// The total size. `None` if the primary sends the dataset while it encodes it.
    pub length_bytes: Option<u64>,
}

impl Persistence {
    /// Appends the persistence section to `text`. `incoming` is a primary's dataset that is being received.
    pub fn info(&self, engine: &Engine, incoming: Option<IncomingSync>, text: &mut String) {
        let background = self.saving.as_ref().filter(|save| save.purpose == SaveFor::Background);
        let seconds = |value: Option<u64>| value.map_or(-1, |seconds| seconds as i64);
        let running = background.map(|save| engine.data.now.mono.since(save.started).as_secs());
        let status = if self.last_save_ok { "ok" } else { "err" };
        let mut fields = InfoFields(text);
        let is_loading = engine.data.loading || engine.node_status.is_catching_up;
        fields.add("loading", is_loading);
        fields.add("async_loading", incoming.is_some() && !is_loading);
        fields.add("current_cow_peak", 0);
        fields.add("current_cow_size", 0);
        fields.add("current_cow_size_age", 0);
        fields.add("current_fork_perc", "0.00");
        fields.add("current_save_keys_processed", 0);
        fields.add("current_save_keys_total", 0);
        fields.add("rdb_changes_since_last_save", engine.data.dirty);
        fields.add("rdb_bgsave_in_progress", background.is_some());
        fields.add("rdb_last_save_time", self.last_save.0 / 1_000);
        fields.add("rdb_last_bgsave_status", status);
        fields.add("rdb_last_bgsave_time_sec", seconds(self.last_save_seconds));
        fields.add("rdb_current_bgsave_time_sec", seconds(running));
        fields.add("rdb_saves", self.saves);
        fields.add("rdb_saves_consecutive_failures", self.failed_saves);
        fields.add("rdb_last_cow_size", 0);
        fields.add("rdb_last_load_keys_expired", self.last_load_expired_keys);
        fields.add("rdb_last_load_keys_loaded", self.last_load_keys);
        fields.add("backup_in_progress", self.backup.is_in_progress());
        if let Some(path) = self.log.not_loaded.as_ref().or(self.own_files.not_loaded.as_ref()) {
            fields.add("squall_not_loaded_file", path.as_str());
        }
        self.copies.info(&mut fields);
        self.info_of_room(engine, &mut fields);
        if self.log.is_published() && engine.process_info.stopwatch.is_some() {
            self.since_base.info(&mut fields);
        }
        self.backup_status.info(engine, &mut fields);
        self.log.info(text, engine.data.now.mono);
        text.push_str("module_fork_in_progress:0\r\nmodule_fork_last_cow_size:0\r\n");
        self.log.info_of_writing(text);
        if is_loading || incoming.is_some() {
            self.info_of_loading(engine, incoming, text);
        }
        if let Some((count, progress)) = engine.data.index_restoration() {
            let mut fields = InfoFields(text);
            fields.add("loading_indexes", count);
            fields.add("loading_indexes_perc", format!("{:.2}", progress * 100.0));
        }
    }

    fn info_of_loading(&self, engine: &Engine, incoming: Option<IncomingSync>, text: &mut String) {
        let of_log = self.log_loading.as_ref().map(|load| load.progress());
        let of_file = || self.loading.as_ref().map(|load| load.progress());
        let (since, read, size) = match incoming {
            Some(IncomingSync { since, received_bytes, length_bytes }) => {
                (since, received_bytes, length_bytes.unwrap_or(0))
            }
            None => {
                let (read, size) = of_log.or_else(of_file).unwrap_or((0, 0));
                (self.loading_since, read, size)
            }
        };
        let percent = if size == 0 { 0.0 } else { read as f64 * 100.0 / size as f64 };
        let elapsed = engine.data.now.unix_ms().0.saturating_sub(since.0) / 1_000;
        let eta = elapsed.saturating_mul(size.saturating_sub(read)).checked_div(read).unwrap_or(1);
        let mut fields = InfoFields(text);
        fields.add("loading_start_time", since.0 / 1_000);
        fields.add("loading_total_bytes", size);
        fields.add("loading_rdb_used_mem", 0);
        fields.add("loading_loaded_bytes", read);
        fields.add("loading_loaded_perc", format_args!("{percent:.2}"));
        fields.add("loading_eta_seconds", eta);
    }
}
