//! The reachable items of `squall-config` that are new in this release.

fn config_group_busy_timeout_ms(this: &squall_server::Config) -> u64 {
    squall_server::Config::group_busy_timeout_ms(this)
}

fn config_remember_role(this: &squall_server::Config) -> bool {
    squall_server::Config::remember_role(this)
}

fn config_rdb_listpack_padding(this: &squall_server::Config) -> bool {
    squall_server::Config::rdb_listpack_padding(this)
}

fn config_maxmemory_percent(this: &squall_server::Config) -> Option<u8> {
    squall_server::Config::maxmemory_percent(this)
}
