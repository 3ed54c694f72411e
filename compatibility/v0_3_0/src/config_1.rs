//! The reachable items that `squall-config` defines, part 1.

fn fields_of_parameter(it: &squall_config::Parameter) {
    let _: &'static str = it.name;
    let _: &'static [&'static str] = it.aliases;
    let _: &'static str = it.meaning;
    let _: squall_config::Properties = it.properties;
    let _: bool = it.has_several_words;
    let _: Option<&'static str> = it.without_effect;
}

fn traits_of_parameter(it: squall_config::Parameter) -> impl Clone + Copy + Send + Sync + Unpin {
    it
}

fn parameter_set_old_value(
    this: &squall_config::Parameter,
    config: &mut squall_server::Config,
    value: &[u8],
) -> Result<(), String> {
    squall_config::Parameter::set_old_value(this, config, value)
}

fn parameter_is_tls(name: &[u8]) -> bool {
    squall_config::Parameter::is_tls(name)
}

fn parameter_is_listening(name: &[u8]) -> bool {
    squall_config::Parameter::is_listening(name)
}

fn parameter_all() -> &'static [squall_config::Parameter] {
    squall_config::Parameter::all()
}

fn parameter_by_name(name: &[u8]) -> Option<&'static squall_config::Parameter> {
    squall_config::Parameter::by_name(name)
}

fn parameter_show(this: &squall_config::Parameter, config: &squall_server::Config) -> String {
    squall_config::Parameter::show(this, config)
}

fn parameter_set_words(
    this: &squall_config::Parameter,
    config: &mut squall_server::Config,
    words: squall_config::Words<'_>,
) -> Result<(), String> {
    squall_config::Parameter::set_words(this, config, words)
}

fn parameter_set_value(
    this: &squall_config::Parameter,
    config: &mut squall_server::Config,
    value: &[u8],
) -> Result<(), String> {
    squall_config::Parameter::set_value(this, config, value)
}

fn parameter_is_of_one_server(this: &squall_config::Parameter) -> bool {
    squall_config::Parameter::is_of_one_server(this)
}

fn parameter_is_default(this: &squall_config::Parameter, config: &squall_server::Config) -> bool {
    squall_config::Parameter::is_default(this, config)
}

fn traits_of_properties(
    it: squall_config::Properties,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

const fn properties_has(this: squall_config::Properties, wanted: squall_config::Property) -> bool {
    squall_config::Properties::has(this, wanted)
}

fn match_property(it: &squall_config::Property) {
    match *it {
        squall_config::Property::Immutable { .. } => {}
        squall_config::Property::Protected { .. } => {}
        squall_config::Property::Sensitive { .. } => {}
        _ => {}
    }
}

fn variants_of_property(it: &squall_config::Property) {}

fn traits_of_property(
    it: squall_config::Property,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_set_error(it: &squall_config::SetError) {
    match *it {
        squall_config::SetError::Unknown { .. } => {}
        squall_config::SetError::Refused { .. } => {}
        _ => {}
    }
}

fn variants_of_set_error(it: &squall_config::SetError) {
    if let squall_config::SetError::Unknown { 0: field, .. } = it {
        let _: &String = field;
    }
    if let squall_config::SetError::Refused { name: field, .. } = it {
        let _: &String = field;
    }
    if let squall_config::SetError::Refused { reason: field, .. } = it {
        let _: &String = field;
    }
}

fn traits_of_set_error(
    it: squall_config::SetError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_append_fsync(it: &squall_config::AppendFsync) {
    match *it {
        squall_config::AppendFsync::Everysec { .. } => {}
        squall_config::AppendFsync::Always { .. } => {}
        squall_config::AppendFsync::No { .. } => {}
        _ => {}
    }
}

fn variants_of_append_fsync(it: &squall_config::AppendFsync) {}

fn traits_of_append_fsync(
    it: squall_config::AppendFsync,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_certificate_user(it: &squall_config::CertificateUser) {
    match *it {
        squall_config::CertificateUser::Off { .. } => {}
        squall_config::CertificateUser::CommonName { .. } => {}
        squall_config::CertificateUser::Uri { .. } => {}
        _ => {}
    }
}

fn variants_of_certificate_user(it: &squall_config::CertificateUser) {}

fn traits_of_certificate_user(
    it: squall_config::CertificateUser,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_config_save_behavior(it: &squall_config::ConfigSaveBehavior) {
    match *it {
        squall_config::ConfigSaveBehavior::Sync { .. } => {}
        squall_config::ConfigSaveBehavior::BestEffort { .. } => {}
        _ => {}
    }
}

fn variants_of_config_save_behavior(it: &squall_config::ConfigSaveBehavior) {}

fn traits_of_config_save_behavior(
    it: squall_config::ConfigSaveBehavior,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_diskless_load(it: &squall_config::DisklessLoad) {
    match *it {
        squall_config::DisklessLoad::Disabled { .. } => {}
        squall_config::DisklessLoad::OnEmptyDb { .. } => {}
        squall_config::DisklessLoad::SwapDb { .. } => {}
        squall_config::DisklessLoad::FlushBeforeLoad { .. } => {}
        _ => {}
    }
}

fn variants_of_diskless_load(it: &squall_config::DisklessLoad) {}

fn traits_of_diskless_load(
    it: squall_config::DisklessLoad,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_eviction_policy(it: &squall_config::EvictionPolicy) {
    match *it {
        squall_config::EvictionPolicy::VolatileLru { .. } => {}
        squall_config::EvictionPolicy::VolatileLfu { .. } => {}
        squall_config::EvictionPolicy::VolatileLrm { .. } => {}
        squall_config::EvictionPolicy::VolatileRandom { .. } => {}
        squall_config::EvictionPolicy::VolatileTtl { .. } => {}
        squall_config::EvictionPolicy::AllKeysLru { .. } => {}
        squall_config::EvictionPolicy::AllKeysLfu { .. } => {}
        squall_config::EvictionPolicy::AllKeysLrm { .. } => {}
        squall_config::EvictionPolicy::AllKeysRandom { .. } => {}
        squall_config::EvictionPolicy::NoEviction { .. } => {}
        squall_config::EvictionPolicy::AllKeysAdaptive { .. } => {}
        _ => {}
    }
}

fn variants_of_eviction_policy(it: &squall_config::EvictionPolicy) {}

fn traits_of_eviction_policy(
    it: squall_config::EvictionPolicy,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn eviction_policy_is_volatile(this: squall_config::EvictionPolicy) -> bool {
    squall_config::EvictionPolicy::is_volatile(this)
}

fn match_log_format(it: &squall_config::LogFormat) {
    match *it {
        squall_config::LogFormat::Legacy { .. } => {}
        squall_config::LogFormat::Logfmt { .. } => {}
        squall_config::LogFormat::Json { .. } => {}
        _ => {}
    }
}

fn variants_of_log_format(it: &squall_config::LogFormat) {}

fn traits_of_log_format(
    it: squall_config::LogFormat,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_log_timestamp_format(it: &squall_config::LogTimestampFormat) {
    match *it {
        squall_config::LogTimestampFormat::Legacy { .. } => {}
        squall_config::LogTimestampFormat::Iso8601 { .. } => {}
        squall_config::LogTimestampFormat::Milliseconds { .. } => {}
        _ => {}
    }
}

fn variants_of_log_timestamp_format(it: &squall_config::LogTimestampFormat) {}

fn traits_of_log_timestamp_format(
    it: squall_config::LogTimestampFormat,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_preferred_endpoint(it: &squall_config::PreferredEndpoint) {
    match *it {
        squall_config::PreferredEndpoint::Ip { .. } => {}
        squall_config::PreferredEndpoint::Hostname { .. } => {}
        squall_config::PreferredEndpoint::Unknown { .. } => {}
        _ => {}
    }
}

fn variants_of_preferred_endpoint(it: &squall_config::PreferredEndpoint) {}

fn traits_of_preferred_endpoint(
    it: squall_config::PreferredEndpoint,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_protection(it: &squall_config::Protection) {
    match *it {
        squall_config::Protection::No { .. } => {}
        squall_config::Protection::Yes { .. } => {}
        squall_config::Protection::Local { .. } => {}
        _ => {}
    }
}

fn variants_of_protection(it: &squall_config::Protection) {}

fn traits_of_protection(
    it: squall_config::Protection,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_pub_sub_default(it: &squall_config::choices::PubSubDefault) {
    match *it {
        squall_config::choices::PubSubDefault::AllChannels { .. } => {}
        squall_config::choices::PubSubDefault::ResetChannels { .. } => {}
        _ => {}
    }
}

fn variants_of_pub_sub_default(it: &squall_config::choices::PubSubDefault) {}

fn traits_of_pub_sub_default(
    it: squall_config::choices::PubSubDefault,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_search_on_timeout(it: &squall_config::SearchOnTimeout) {
    match *it {
        squall_config::SearchOnTimeout::Return { .. } => {}
        squall_config::SearchOnTimeout::Fail { .. } => {}
        squall_config::SearchOnTimeout::ReturnStrict { .. } => {}
        _ => {}
    }
}

fn variants_of_search_on_timeout(it: &squall_config::SearchOnTimeout) {}

fn traits_of_search_on_timeout(
    it: squall_config::SearchOnTimeout,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_search_scorer(it: &squall_config::SearchScorer) {
    match *it {
        squall_config::SearchScorer::Bm25Std { .. } => {}
        squall_config::SearchScorer::Bm25StdTanh { .. } => {}
        squall_config::SearchScorer::Bm25StdNorm { .. } => {}
        squall_config::SearchScorer::Tfidf { .. } => {}
        squall_config::SearchScorer::TfidfDocNorm { .. } => {}
        squall_config::SearchScorer::Bm25 { .. } => {}
        squall_config::SearchScorer::DisMax { .. } => {}
        squall_config::SearchScorer::DocScore { .. } => {}
        _ => {}
    }
}

fn variants_of_search_scorer(it: &squall_config::SearchScorer) {}

fn traits_of_search_scorer(
    it: squall_config::SearchScorer,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_series_encoding(it: &squall_config::SeriesEncoding) {
    match *it {
        squall_config::SeriesEncoding::Compressed { .. } => {}
        squall_config::SeriesEncoding::Uncompressed { .. } => {}
        _ => {}
    }
}

fn variants_of_series_encoding(it: &squall_config::SeriesEncoding) {}

fn traits_of_series_encoding(
    it: squall_config::SeriesEncoding,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_supervision(it: &squall_config::choices::Supervision) {
    match *it {
        squall_config::choices::Supervision::Upstart { .. } => {}
        squall_config::choices::Supervision::Systemd { .. } => {}
        squall_config::choices::Supervision::Auto { .. } => {}
        squall_config::choices::Supervision::No { .. } => {}
        _ => {}
    }
}

fn variants_of_supervision(it: &squall_config::choices::Supervision) {}

fn traits_of_supervision(
    it: squall_config::choices::Supervision,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_syslog_facility(it: &squall_config::choices::SyslogFacility) {
    match *it {
        squall_config::choices::SyslogFacility::User { .. } => {}
        squall_config::choices::SyslogFacility::Local0 { .. } => {}
        squall_config::choices::SyslogFacility::Local1 { .. } => {}
        squall_config::choices::SyslogFacility::Local2 { .. } => {}
        squall_config::choices::SyslogFacility::Local3 { .. } => {}
        squall_config::choices::SyslogFacility::Local4 { .. } => {}
        squall_config::choices::SyslogFacility::Local5 { .. } => {}
        squall_config::choices::SyslogFacility::Local6 { .. } => {}
        squall_config::choices::SyslogFacility::Local7 { .. } => {}
        _ => {}
    }
}

fn variants_of_syslog_facility(it: &squall_config::choices::SyslogFacility) {}

fn traits_of_syslog_facility(
    it: squall_config::choices::SyslogFacility,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_tls_auth_clients(it: &squall_config::TlsAuthClients) {
    match *it {
        squall_config::TlsAuthClients::No { .. } => {}
        squall_config::TlsAuthClients::Yes { .. } => {}
        squall_config::TlsAuthClients::Optional { .. } => {}
        _ => {}
    }
}

fn variants_of_tls_auth_clients(it: &squall_config::TlsAuthClients) {}

fn traits_of_tls_auth_clients(
    it: squall_config::TlsAuthClients,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_event_class(it: &squall_config::EventClass) {
    match *it {
        squall_config::EventClass::Generic { .. } => {}
        squall_config::EventClass::String { .. } => {}
        squall_config::EventClass::List { .. } => {}
        squall_config::EventClass::Set { .. } => {}
        squall_config::EventClass::Hash { .. } => {}
        squall_config::EventClass::ZSet { .. } => {}
        squall_config::EventClass::Expired { .. } => {}
        squall_config::EventClass::Evicted { .. } => {}
        squall_config::EventClass::Stream { .. } => {}
        squall_config::EventClass::Module { .. } => {}
        squall_config::EventClass::Array { .. } => {}
        squall_config::EventClass::Keyspace { .. } => {}
        squall_config::EventClass::Keyevent { .. } => {}
        squall_config::EventClass::KeyMiss { .. } => {}
        squall_config::EventClass::New { .. } => {}
        squall_config::EventClass::Overwritten { .. } => {}
        squall_config::EventClass::TypeChanged { .. } => {}
        squall_config::EventClass::SubkeySpace { .. } => {}
        squall_config::EventClass::SubkeyEvent { .. } => {}
        squall_config::EventClass::SubkeySpaceItem { .. } => {}
        squall_config::EventClass::SubkeySpaceEvent { .. } => {}
        _ => {}
    }
}

fn variants_of_event_class(it: &squall_config::EventClass) {}

fn traits_of_event_class(
    it: squall_config::EventClass,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_event_classes(
    it: squall_config::EventClasses,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn event_classes_has(this: squall_config::EventClasses, class: squall_config::EventClass) -> bool {
    squall_config::EventClasses::has(this, class)
}

fn event_classes_any_enabled(this: squall_config::EventClasses) -> bool {
    squall_config::EventClasses::any_enabled(this)
}

fn event_classes_name_subkeys(this: squall_config::EventClasses) -> bool {
    squall_config::EventClasses::name_subkeys(this)
}

fn fields_of_command_checks(it: &squall_config::CommandChecks) {
    let _: fn(&str) -> bool = it.is_command;
    let _: fn(&squall_server::Config) -> Result<(), String> = it.check_users;
}

fn traits_of_command_checks(it: squall_config::CommandChecks) -> impl Clone + Copy + Send + Sync + Unpin {
    it
}

fn fields_of_config_error(it: &squall_config::ConfigError) {
    let _: String = it.file;
    let _: usize = it.line_number;
    let _: String = it.line;
    let _: String = it.message;
    let _: Option<&'static str> = it.suggestion;
}

fn traits_of_config_error(
    it: squall_config::ConfigError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display
{
    it
}

fn fields_of_config_reader(it: &squall_config::ConfigReader) {
    let _: Option<squall_config::CommandChecks> = it.commands;
}

fn traits_of_config_reader(
    it: squall_config::ConfigReader,
) -> impl Clone + Copy + Default + Send + Sync + Unpin {
    it
}

fn config_reader_command_line(
    this: squall_config::ConfigReader,
    args: &[String],
    read: squall_config::file::ReadFiles<'_>,
) -> Result<squall_server::Config, squall_config::ConfigError> {
    squall_config::ConfigReader::command_line(this, args, read)
}

fn config_reader_check_command_line(
    this: squall_config::ConfigReader,
    args: &[String],
    read: squall_config::file::ReadFiles<'_>,
) -> (squall_server::Config, Vec<squall_config::ConfigError>) {
    squall_config::ConfigReader::check_command_line(this, args, read)
}

fn config_reader_text(
    this: squall_config::ConfigReader,
    file: &str,
    text: &[u8],
) -> Result<squall_server::Config, squall_config::ConfigError> {
    squall_config::ConfigReader::text(this, file, text)
}

fn alias_read_files<'a>(
    it: squall_config::file::ReadFiles<'a>,
) -> &'a mut dyn FnMut(&str) -> Result<Vec<(String, Vec<u8>)>, String> {
    it
}

fn match_memory_share(it: &squall_config::MemoryShare) {
    match *it {
        squall_config::MemoryShare::Bytes { .. } => {}
        squall_config::MemoryShare::Percent { .. } => {}
        _ => {}
    }
}

fn variants_of_memory_share(it: &squall_config::MemoryShare) {
    if let squall_config::MemoryShare::Bytes { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_config::MemoryShare::Percent { 0: field, .. } = it {
        let _: &u8 = field;
    }
}

fn traits_of_memory_share(
    it: squall_config::MemoryShare,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn memory_share_bytes_of(this: squall_config::MemoryShare, whole: u64) -> Option<u64> {
    squall_config::MemoryShare::bytes_of(this, whole)
}

fn alias_words<'a>(it: squall_config::Words<'a>) -> &'a [&'a [u8]] {
    it
}
