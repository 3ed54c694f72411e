//! The reachable items that `squall-config` defines, part 1.

use crate::any;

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

/// `squall_config::Property` is exhaustive.
fn match_property(it: &squall_config::Property) {
    match *it {
        squall_config::Property::Immutable { .. } => {}
        squall_config::Property::Protected { .. } => {}
        squall_config::Property::Sensitive { .. } => {}
    }
}

fn variants_of_property(it: &squall_config::Property) {
    let _: squall_config::Property = squall_config::Property::Immutable;
    let _: squall_config::Property = squall_config::Property::Protected;
    let _: squall_config::Property = squall_config::Property::Sensitive;
}

fn traits_of_property(
    it: squall_config::Property,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::SetError` is exhaustive.
fn match_set_error(it: &squall_config::SetError) {
    match *it {
        squall_config::SetError::Unknown { .. } => {}
        squall_config::SetError::Refused { .. } => {}
    }
}

fn variants_of_set_error(it: &squall_config::SetError) {
    let _: squall_config::SetError = squall_config::SetError::Unknown(any::<String>());
    let _: squall_config::SetError =
        squall_config::SetError::Refused { name: any::<String>(), reason: any::<String>() };
}

fn traits_of_set_error(
    it: squall_config::SetError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::AppendFsync` is exhaustive.
fn match_append_fsync(it: &squall_config::AppendFsync) {
    match *it {
        squall_config::AppendFsync::Everysec { .. } => {}
        squall_config::AppendFsync::Always { .. } => {}
        squall_config::AppendFsync::No { .. } => {}
    }
}

fn variants_of_append_fsync(it: &squall_config::AppendFsync) {
    let _: squall_config::AppendFsync = squall_config::AppendFsync::Everysec;
    let _: squall_config::AppendFsync = squall_config::AppendFsync::Always;
    let _: squall_config::AppendFsync = squall_config::AppendFsync::No;
}

fn traits_of_append_fsync(
    it: squall_config::AppendFsync,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::CertificateUser` is exhaustive.
fn match_certificate_user(it: &squall_config::CertificateUser) {
    match *it {
        squall_config::CertificateUser::Off { .. } => {}
        squall_config::CertificateUser::CommonName { .. } => {}
        squall_config::CertificateUser::Uri { .. } => {}
    }
}

fn variants_of_certificate_user(it: &squall_config::CertificateUser) {
    let _: squall_config::CertificateUser = squall_config::CertificateUser::Off;
    let _: squall_config::CertificateUser = squall_config::CertificateUser::CommonName;
    let _: squall_config::CertificateUser = squall_config::CertificateUser::Uri;
}

fn traits_of_certificate_user(
    it: squall_config::CertificateUser,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::ConfigSaveBehavior` is exhaustive.
fn match_config_save_behavior(it: &squall_config::ConfigSaveBehavior) {
    match *it {
        squall_config::ConfigSaveBehavior::Sync { .. } => {}
        squall_config::ConfigSaveBehavior::BestEffort { .. } => {}
    }
}

fn variants_of_config_save_behavior(it: &squall_config::ConfigSaveBehavior) {
    let _: squall_config::ConfigSaveBehavior = squall_config::ConfigSaveBehavior::Sync;
    let _: squall_config::ConfigSaveBehavior = squall_config::ConfigSaveBehavior::BestEffort;
}

fn traits_of_config_save_behavior(
    it: squall_config::ConfigSaveBehavior,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::DisklessLoad` is exhaustive.
fn match_diskless_load(it: &squall_config::DisklessLoad) {
    match *it {
        squall_config::DisklessLoad::Disabled { .. } => {}
        squall_config::DisklessLoad::OnEmptyDb { .. } => {}
        squall_config::DisklessLoad::SwapDb { .. } => {}
        squall_config::DisklessLoad::FlushBeforeLoad { .. } => {}
    }
}

fn variants_of_diskless_load(it: &squall_config::DisklessLoad) {
    let _: squall_config::DisklessLoad = squall_config::DisklessLoad::Disabled;
    let _: squall_config::DisklessLoad = squall_config::DisklessLoad::OnEmptyDb;
    let _: squall_config::DisklessLoad = squall_config::DisklessLoad::SwapDb;
    let _: squall_config::DisklessLoad = squall_config::DisklessLoad::FlushBeforeLoad;
}

fn traits_of_diskless_load(
    it: squall_config::DisklessLoad,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::EvictionPolicy` is exhaustive.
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
    }
}

fn variants_of_eviction_policy(it: &squall_config::EvictionPolicy) {
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::VolatileLru;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::VolatileLfu;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::VolatileLrm;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::VolatileRandom;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::VolatileTtl;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::AllKeysLru;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::AllKeysLfu;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::AllKeysLrm;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::AllKeysRandom;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::NoEviction;
    let _: squall_config::EvictionPolicy = squall_config::EvictionPolicy::AllKeysAdaptive;
}

fn traits_of_eviction_policy(
    it: squall_config::EvictionPolicy,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn eviction_policy_is_volatile(this: squall_config::EvictionPolicy) -> bool {
    squall_config::EvictionPolicy::is_volatile(this)
}

/// `squall_config::LogFormat` is exhaustive.
fn match_log_format(it: &squall_config::LogFormat) {
    match *it {
        squall_config::LogFormat::Legacy { .. } => {}
        squall_config::LogFormat::Logfmt { .. } => {}
        squall_config::LogFormat::Json { .. } => {}
    }
}

fn variants_of_log_format(it: &squall_config::LogFormat) {
    let _: squall_config::LogFormat = squall_config::LogFormat::Legacy;
    let _: squall_config::LogFormat = squall_config::LogFormat::Logfmt;
    let _: squall_config::LogFormat = squall_config::LogFormat::Json;
}

fn traits_of_log_format(
    it: squall_config::LogFormat,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::LogTimestampFormat` is exhaustive.
fn match_log_timestamp_format(it: &squall_config::LogTimestampFormat) {
    match *it {
        squall_config::LogTimestampFormat::Legacy { .. } => {}
        squall_config::LogTimestampFormat::Iso8601 { .. } => {}
        squall_config::LogTimestampFormat::Milliseconds { .. } => {}
    }
}

fn variants_of_log_timestamp_format(it: &squall_config::LogTimestampFormat) {
    let _: squall_config::LogTimestampFormat = squall_config::LogTimestampFormat::Legacy;
    let _: squall_config::LogTimestampFormat = squall_config::LogTimestampFormat::Iso8601;
    let _: squall_config::LogTimestampFormat = squall_config::LogTimestampFormat::Milliseconds;
}

fn traits_of_log_timestamp_format(
    it: squall_config::LogTimestampFormat,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::PreferredEndpoint` is exhaustive.
fn match_preferred_endpoint(it: &squall_config::PreferredEndpoint) {
    match *it {
        squall_config::PreferredEndpoint::Ip { .. } => {}
        squall_config::PreferredEndpoint::Hostname { .. } => {}
        squall_config::PreferredEndpoint::Unknown { .. } => {}
    }
}

fn variants_of_preferred_endpoint(it: &squall_config::PreferredEndpoint) {
    let _: squall_config::PreferredEndpoint = squall_config::PreferredEndpoint::Ip;
    let _: squall_config::PreferredEndpoint = squall_config::PreferredEndpoint::Hostname;
    let _: squall_config::PreferredEndpoint = squall_config::PreferredEndpoint::Unknown;
}

fn traits_of_preferred_endpoint(
    it: squall_config::PreferredEndpoint,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::Protection` is exhaustive.
fn match_protection(it: &squall_config::Protection) {
    match *it {
        squall_config::Protection::No { .. } => {}
        squall_config::Protection::Yes { .. } => {}
        squall_config::Protection::Local { .. } => {}
    }
}

fn variants_of_protection(it: &squall_config::Protection) {
    let _: squall_config::Protection = squall_config::Protection::No;
    let _: squall_config::Protection = squall_config::Protection::Yes;
    let _: squall_config::Protection = squall_config::Protection::Local;
}

fn traits_of_protection(
    it: squall_config::Protection,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::choices::PubSubDefault` is exhaustive.
fn match_pub_sub_default(it: &squall_config::choices::PubSubDefault) {
    match *it {
        squall_config::choices::PubSubDefault::AllChannels { .. } => {}
        squall_config::choices::PubSubDefault::ResetChannels { .. } => {}
    }
}

fn variants_of_pub_sub_default(it: &squall_config::choices::PubSubDefault) {
    let _: squall_config::choices::PubSubDefault = squall_config::choices::PubSubDefault::AllChannels;
    let _: squall_config::choices::PubSubDefault = squall_config::choices::PubSubDefault::ResetChannels;
}

fn traits_of_pub_sub_default(
    it: squall_config::choices::PubSubDefault,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::SearchOnTimeout` is exhaustive.
fn match_search_on_timeout(it: &squall_config::SearchOnTimeout) {
    match *it {
        squall_config::SearchOnTimeout::Return { .. } => {}
        squall_config::SearchOnTimeout::Fail { .. } => {}
        squall_config::SearchOnTimeout::ReturnStrict { .. } => {}
    }
}

fn variants_of_search_on_timeout(it: &squall_config::SearchOnTimeout) {
    let _: squall_config::SearchOnTimeout = squall_config::SearchOnTimeout::Return;
    let _: squall_config::SearchOnTimeout = squall_config::SearchOnTimeout::Fail;
    let _: squall_config::SearchOnTimeout = squall_config::SearchOnTimeout::ReturnStrict;
}

fn traits_of_search_on_timeout(
    it: squall_config::SearchOnTimeout,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::SearchScorer` is exhaustive.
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
    }
}

fn variants_of_search_scorer(it: &squall_config::SearchScorer) {
    let _: squall_config::SearchScorer = squall_config::SearchScorer::Bm25Std;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::Bm25StdTanh;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::Bm25StdNorm;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::Tfidf;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::TfidfDocNorm;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::Bm25;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::DisMax;
    let _: squall_config::SearchScorer = squall_config::SearchScorer::DocScore;
}

fn traits_of_search_scorer(
    it: squall_config::SearchScorer,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::SeriesEncoding` is exhaustive.
fn match_series_encoding(it: &squall_config::SeriesEncoding) {
    match *it {
        squall_config::SeriesEncoding::Compressed { .. } => {}
        squall_config::SeriesEncoding::Uncompressed { .. } => {}
    }
}

fn variants_of_series_encoding(it: &squall_config::SeriesEncoding) {
    let _: squall_config::SeriesEncoding = squall_config::SeriesEncoding::Compressed;
    let _: squall_config::SeriesEncoding = squall_config::SeriesEncoding::Uncompressed;
}

fn traits_of_series_encoding(
    it: squall_config::SeriesEncoding,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::choices::Supervision` is exhaustive.
fn match_supervision(it: &squall_config::choices::Supervision) {
    match *it {
        squall_config::choices::Supervision::Upstart { .. } => {}
        squall_config::choices::Supervision::Systemd { .. } => {}
        squall_config::choices::Supervision::Auto { .. } => {}
        squall_config::choices::Supervision::No { .. } => {}
    }
}

fn variants_of_supervision(it: &squall_config::choices::Supervision) {
    let _: squall_config::choices::Supervision = squall_config::choices::Supervision::Upstart;
    let _: squall_config::choices::Supervision = squall_config::choices::Supervision::Systemd;
    let _: squall_config::choices::Supervision = squall_config::choices::Supervision::Auto;
    let _: squall_config::choices::Supervision = squall_config::choices::Supervision::No;
}

fn traits_of_supervision(
    it: squall_config::choices::Supervision,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::choices::SyslogFacility` is exhaustive.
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
    }
}

fn variants_of_syslog_facility(it: &squall_config::choices::SyslogFacility) {
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::User;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local0;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local1;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local2;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local3;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local4;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local5;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local6;
    let _: squall_config::choices::SyslogFacility = squall_config::choices::SyslogFacility::Local7;
}

fn traits_of_syslog_facility(
    it: squall_config::choices::SyslogFacility,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::TlsAuthClients` is exhaustive.
fn match_tls_auth_clients(it: &squall_config::TlsAuthClients) {
    match *it {
        squall_config::TlsAuthClients::No { .. } => {}
        squall_config::TlsAuthClients::Yes { .. } => {}
        squall_config::TlsAuthClients::Optional { .. } => {}
    }
}

fn variants_of_tls_auth_clients(it: &squall_config::TlsAuthClients) {
    let _: squall_config::TlsAuthClients = squall_config::TlsAuthClients::No;
    let _: squall_config::TlsAuthClients = squall_config::TlsAuthClients::Yes;
    let _: squall_config::TlsAuthClients = squall_config::TlsAuthClients::Optional;
}

fn traits_of_tls_auth_clients(
    it: squall_config::TlsAuthClients,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_config::EventClass` is exhaustive.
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
    }
}

fn variants_of_event_class(it: &squall_config::EventClass) {
    let _: squall_config::EventClass = squall_config::EventClass::Generic;
    let _: squall_config::EventClass = squall_config::EventClass::String;
    let _: squall_config::EventClass = squall_config::EventClass::List;
    let _: squall_config::EventClass = squall_config::EventClass::Set;
    let _: squall_config::EventClass = squall_config::EventClass::Hash;
    let _: squall_config::EventClass = squall_config::EventClass::ZSet;
    let _: squall_config::EventClass = squall_config::EventClass::Expired;
    let _: squall_config::EventClass = squall_config::EventClass::Evicted;
    let _: squall_config::EventClass = squall_config::EventClass::Stream;
    let _: squall_config::EventClass = squall_config::EventClass::Module;
    let _: squall_config::EventClass = squall_config::EventClass::Array;
    let _: squall_config::EventClass = squall_config::EventClass::Keyspace;
    let _: squall_config::EventClass = squall_config::EventClass::Keyevent;
    let _: squall_config::EventClass = squall_config::EventClass::KeyMiss;
    let _: squall_config::EventClass = squall_config::EventClass::New;
    let _: squall_config::EventClass = squall_config::EventClass::Overwritten;
    let _: squall_config::EventClass = squall_config::EventClass::TypeChanged;
    let _: squall_config::EventClass = squall_config::EventClass::SubkeySpace;
    let _: squall_config::EventClass = squall_config::EventClass::SubkeyEvent;
    let _: squall_config::EventClass = squall_config::EventClass::SubkeySpaceItem;
    let _: squall_config::EventClass = squall_config::EventClass::SubkeySpaceEvent;
}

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

/// `squall_config::CommandChecks` is exhaustive.
fn fields_of_command_checks(it: &squall_config::CommandChecks) {
    let _: squall_config::CommandChecks = squall_config::CommandChecks {
        is_command: any::<fn(&str) -> bool>(),
        check_users: any::<fn(&squall_server::Config) -> Result<(), String>>(),
    };
}

fn traits_of_command_checks(it: squall_config::CommandChecks) -> impl Clone + Copy + Send + Sync + Unpin {
    it
}

/// `squall_config::ConfigError` is exhaustive.
fn fields_of_config_error(it: &squall_config::ConfigError) {
    let _: squall_config::ConfigError = squall_config::ConfigError {
        file: any::<String>(),
        line_number: any::<usize>(),
        line: any::<String>(),
        message: any::<String>(),
        suggestion: any::<Option<&'static str>>(),
    };
}

fn traits_of_config_error(
    it: squall_config::ConfigError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display
{
    it
}

/// `squall_config::ConfigReader` is exhaustive.
fn fields_of_config_reader(it: &squall_config::ConfigReader) {
    let _: squall_config::ConfigReader =
        squall_config::ConfigReader { commands: any::<Option<squall_config::CommandChecks>>() };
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
