//! The append-only file in INFO's persistence section.

use squall_clock::Mono;
use squall_commands::administration::info::InfoFields;

use super::AppendLog;
use super::writer::Writer;

impl AppendLog {
    /// Bytes that wait to be written.
    pub fn pending_bytes(&self) -> u64 {
        self.writer.as_ref().map_or(0, |writer| writer.pending_bytes() as u64)
    }

    /// Appends the fields that INFO shows whether `appendonly` is on or off.
    pub fn info(&self, text: &mut String, now: Mono) {
        let seconds = |value: Option<u64>| value.map_or(-1, |seconds| seconds as i64);
        let running = self.rewrite.as_ref().map(|rewrite| now.since(rewrite.started).as_secs());
        let status = |ok: bool| if ok { "ok" } else { "err" };
        let mut fields = InfoFields(text);
        fields.add("aof_enabled", self.wanted);
        fields.add("aof_rewrite_in_progress", self.is_busy());
        fields.add("aof_rewrite_scheduled", self.scheduled);
        fields.add("aof_last_rewrite_time_sec", seconds(self.stats.last_rewrite_seconds));
        fields.add("aof_current_rewrite_time_sec", seconds(running));
        fields.add("aof_last_bgrewrite_status", status(self.stats.last_rewrite_ok));
        fields.add("aof_rewrites", self.stats.rewrites);
        fields.add("aof_rewrites_consecutive_failures", self.stats.failed_rewrites);
        fields.add("aof_last_write_status", status(self.write_error().is_none()));
        fields.add("aof_last_cow_size", 0);
    }

    /// Appends the fields that INFO shows only while `appendonly` is on.
    pub fn info_of_writing(&self, text: &mut String) {
        if !self.wanted {
            return;
        }
        let of_writer = |fact: fn(&Writer) -> u64| self.writer.as_ref().map_or(0, fact);
        let mut fields = InfoFields(text);
        fields.add("aof_current_size", self.current_bytes());
        fields.add("aof_base_size", self.stats.base_bytes);
        fields.add("aof_pending_rewrite", self.is_beginning());
        fields.add("aof_buffer_length", self.pending_bytes());
        fields.add("aof_pending_bio_fsync", of_writer(|writer| u64::from(writer.sync_under_way())));
        fields.add("aof_delayed_fsync", of_writer(Writer::delayed_syncs));
        if self.hangs() {
            fields.add("aof_disk_hang_seconds", self.disk_wait().as_secs());
        }
    }
}
