//! The reachable items of `squall-config` that are new in this release.

fn config_heavy_request_us_min(this: &squall_server::Config) -> u32 {
    squall_server::Config::heavy_request_us_min(this)
}

fn config_worker_busy_percent(this: &squall_server::Config) -> u32 {
    squall_server::Config::worker_busy_percent(this)
}

fn config_set_memory_limit(this: &mut squall_server::Config, bytes: u64) {
    squall_server::Config::set_memory_limit(this, bytes)
}

fn config_memory_limit(this: &squall_server::Config) -> Option<u64> {
    squall_server::Config::memory_limit(this)
}

fn config_maxmemory_fault(this: &squall_server::Config) -> Option<&'static str> {
    squall_server::Config::maxmemory_fault(this)
}

fn config_password_file_rule() {
    let _: &[u8] = squall_server::Config::PASSWORD_FILE_RULE;
}

fn config_has_password_files(this: &squall_server::Config) -> bool {
    squall_server::Config::has_password_files(this)
}

fn config_password_rules_from_files(this: &squall_server::Config, user: &[u8]) -> Vec<Vec<u8>> {
    squall_server::Config::password_rules_from_files(this, user)
}

fn config_node_count(this: &squall_server::Config) -> u16 {
    squall_server::Config::node_count(this)
}

fn config_set_cores(this: &mut squall_server::Config, cores: usize) {
    squall_server::Config::set_cores(this, cores)
}

fn config_has_shards_as_threads(this: &squall_server::Config) -> bool {
    squall_server::Config::has_shards_as_threads(this)
}
