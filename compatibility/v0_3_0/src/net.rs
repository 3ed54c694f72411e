//! The reachable items that `squall-net` defines.

use crate::any;

/// `squall_net::Endpoint` is exhaustive.
fn match_endpoint(it: &squall_net::Endpoint) {
    match *it {
        squall_net::Endpoint::Tcp { .. } => {}
        squall_net::Endpoint::Tls { .. } => {}
        squall_net::Endpoint::MutualTls { .. } => {}
        squall_net::Endpoint::Unix { .. } => {}
    }
}

fn variants_of_endpoint(it: &squall_net::Endpoint) {
    let _: squall_net::Endpoint = squall_net::Endpoint::Tcp(any::<squall_net::Address>());
    let _: squall_net::Endpoint = squall_net::Endpoint::Tls(any::<squall_net::Address>());
    let _: squall_net::Endpoint = squall_net::Endpoint::MutualTls(any::<squall_net::Address>());
    let _: squall_net::Endpoint = squall_net::Endpoint::Unix {
        path: any::<std::path::PathBuf>(),
        mode: any::<u32>(),
        group: any::<String>(),
    };
}

fn traits_of_endpoint(
    it: squall_net::Endpoint,
) -> impl Clone
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash {
    it
}

fn traits_of_detached_stream(it: squall_net::DetachedStream) -> impl Send + Unpin {
    it
}

fn detached_stream_new(content: impl std::any::Any + Send) -> squall_net::DetachedStream {
    squall_net::DetachedStream::new(content)
}

fn detached_stream_into_content<T: std::any::Any>(this: squall_net::DetachedStream) -> std::io::Result<T> {
    squall_net::DetachedStream::into_content::<T>(this)
}

fn bounds_of_disk<This: squall_net::Disk>(it: This) -> impl Sized + Clone + 'static {
    it
}

fn disk_file<This: squall_net::Disk>(
    it: <This as squall_net::Disk>::File,
) -> impl Sized + squall_net::DiskFile {
    it
}

fn disk_open<This: squall_net::Disk>(
    this: &This,
    path: &str,
    mode: squall_net::OpenMode,
) -> impl Future<Output = std::io::Result<This::File>> + 'static {
    <This as squall_net::Disk>::open(this, path, mode)
}

fn disk_rename<This: squall_net::Disk>(
    this: &This,
    from: &str,
    to: &str,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::Disk>::rename(this, from, to)
}

fn disk_remove<This: squall_net::Disk>(
    this: &This,
    path: &str,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::Disk>::remove(this, path)
}

fn disk_create_dir<This: squall_net::Disk>(
    this: &This,
    path: &str,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::Disk>::create_dir(this, path)
}

fn disk_list<This: squall_net::Disk>(
    this: &This,
    path: &str,
) -> impl Future<Output = std::io::Result<Vec<String>>> + 'static {
    <This as squall_net::Disk>::list(this, path)
}

fn disk_sync_dir<This: squall_net::Disk>(
    this: &This,
    path: &str,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::Disk>::sync_dir(this, path)
}

fn bounds_of_disk_file<This: squall_net::DiskFile>(it: This) -> impl Sized + Clone + 'static {
    it
}

fn disk_file_len<This: squall_net::DiskFile>(
    this: &This,
) -> impl Future<Output = std::io::Result<u64>> + 'static {
    <This as squall_net::DiskFile>::len(this)
}

fn disk_file_read<This: squall_net::DiskFile>(
    this: &This,
    offset: u64,
    len: usize,
) -> impl Future<Output = std::io::Result<bytes::Bytes>> + 'static {
    <This as squall_net::DiskFile>::read(this, offset, len)
}

fn disk_file_append<This: squall_net::DiskFile>(
    this: &This,
    data: bytes::Bytes,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::DiskFile>::append(this, data)
}

fn disk_file_truncate<This: squall_net::DiskFile>(
    this: &This,
    len: u64,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::DiskFile>::truncate(this, len)
}

fn disk_file_sync<This: squall_net::DiskFile>(
    this: &This,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::DiskFile>::sync(this)
}

fn bounds_of_host<This: squall_net::Host>(it: This) -> impl Sized + Clone + 'static {
    it
}

fn host_listener<This: squall_net::Host>(
    it: <This as squall_net::Host>::Listener,
) -> impl Sized + squall_net::Listener<Stream = This::Stream> {
    it
}

fn host_stream<This: squall_net::Host>(
    it: <This as squall_net::Host>::Stream,
) -> impl Sized + squall_net::Stream {
    it
}

fn host_disk<This: squall_net::Host>(it: <This as squall_net::Host>::Disk) -> impl Sized + squall_net::Disk {
    it
}

fn host_now<This: squall_net::Host>(this: &This) -> squall_clock::Now {
    <This as squall_net::Host>::now(this)
}

fn host_sleep_until<This: squall_net::Host>(
    this: &This,
    deadline: squall_sim::Mono,
) -> impl Future<Output = ()> + 'static {
    <This as squall_net::Host>::sleep_until(this, deadline)
}

fn host_listen<This: squall_net::Host>(
    this: &This,
    endpoint: &squall_net::Endpoint,
    backlog: u32,
) -> impl Future<Output = std::io::Result<This::Listener>> + 'static {
    <This as squall_net::Host>::listen(this, endpoint, backlog)
}

fn host_connect<This: squall_net::Host>(
    this: &This,
    address: &squall_net::Address,
    source: Option<&str>,
) -> impl Future<Output = std::io::Result<This::Stream>> + 'static {
    <This as squall_net::Host>::connect(this, address, source)
}

fn host_resolve<This: squall_net::Host>(
    this: &This,
    name: &str,
) -> impl Future<Output = std::io::Result<Vec<String>>> + 'static {
    <This as squall_net::Host>::resolve(this, name)
}

fn host_configure_tls<This: squall_net::Host>(
    this: &This,
    settings: squall_net::TlsSettings,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::Host>::configure_tls(this, settings)
}

fn host_certificate_expiry<This: squall_net::Host>(this: &This) -> Option<squall_net::CertificateExpiry> {
    <This as squall_net::Host>::certificate_expiry(this)
}

fn host_connect_tls<This: squall_net::Host>(
    this: &This,
    address: &squall_net::Address,
    source: Option<&str>,
) -> impl Future<Output = std::io::Result<This::Stream>> + 'static {
    <This as squall_net::Host>::connect_tls(this, address, source)
}

fn host_spawn<This: squall_net::Host>(this: &This, task: impl Future<Output = ()> + 'static) {
    <This as squall_net::Host>::spawn(this, task)
}

fn host_yield_now<This: squall_net::Host>(this: &This) -> impl Future<Output = ()> + 'static {
    <This as squall_net::Host>::yield_now(this)
}

fn host_spawn_watchdog<This: squall_net::Host>(
    this: &This,
    look: impl FnMut() -> Option<squall_sim::Nanos> + Send + 'static,
) -> bool {
    <This as squall_net::Host>::spawn_watchdog(this, look)
}

fn host_start_worker<This: squall_net::Host, F: Future<Output = ()> + 'static>(
    this: &This,
    name: &str,
    body: impl FnOnce(This) -> F + Send + 'static,
) -> std::io::Result<()> {
    <This as squall_net::Host>::start_worker::<F>(this, name, body)
}

fn host_adopt<This: squall_net::Host>(
    this: &This,
    stream: squall_net::DetachedStream,
) -> std::io::Result<This::Stream> {
    <This as squall_net::Host>::adopt(this, stream)
}

fn host_offload<This: squall_net::Host, T: Send + 'static>(
    this: &This,
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = std::io::Result<T>> + 'static {
    <This as squall_net::Host>::offload::<T>(this, work)
}

fn host_yield_core<This: squall_net::Host>(this: &This) {
    <This as squall_net::Host>::yield_core(this)
}

fn host_thread_cpu_time<This: squall_net::Host>(this: &This) -> Option<squall_sim::Nanos> {
    <This as squall_net::Host>::thread_cpu_time(this)
}

fn host_secure<This: squall_net::Host>(
    this: &This,
    settings: squall_net::TlsSettings,
) -> impl Future<Output = std::io::Result<()>> + 'static {
    <This as squall_net::Host>::secure(this, settings)
}

fn host_connect_secured<This: squall_net::Host>(
    this: &This,
    address: &squall_net::Address,
    source: Option<&str>,
) -> impl Future<Output = std::io::Result<This::Stream>> + 'static {
    <This as squall_net::Host>::connect_secured(this, address, source)
}

fn host_watch<This: squall_net::Host>(
    this: &This,
    look: impl FnMut() -> Option<squall_sim::Nanos> + Send + 'static,
) -> bool {
    <This as squall_net::Host>::watch(this, look)
}

fn host_entropy<This: squall_net::Host>(this: &This, buffer: &mut [u8]) {
    <This as squall_net::Host>::entropy(this, buffer)
}

fn host_disk_2<'this, This: squall_net::Host>(this: &'this This) -> &'this This::Disk {
    <This as squall_net::Host>::disk(this)
}

fn bounds_of_listener<This: squall_net::Listener>(it: This) -> impl Sized + 'static {
    it
}

fn listener_stream<This: squall_net::Listener>(
    it: <This as squall_net::Listener>::Stream,
) -> impl Sized + squall_net::Stream {
    it
}

fn listener_accept<This: squall_net::Listener>(
    this: &mut This,
) -> impl Future<Output = std::io::Result<This::Stream>> {
    <This as squall_net::Listener>::accept(this)
}

fn listener_endpoint<'this, This: squall_net::Listener>(this: &'this This) -> &'this squall_net::Endpoint {
    <This as squall_net::Listener>::endpoint(this)
}

/// `squall_net::OpenMode` is exhaustive.
fn match_open_mode(it: &squall_net::OpenMode) {
    match *it {
        squall_net::OpenMode::Read { .. } => {}
        squall_net::OpenMode::Append { .. } => {}
        squall_net::OpenMode::Truncate { .. } => {}
    }
}

fn variants_of_open_mode(it: &squall_net::OpenMode) {
    let _: squall_net::OpenMode = squall_net::OpenMode::Read;
    let _: squall_net::OpenMode = squall_net::OpenMode::Append;
    let _: squall_net::OpenMode = squall_net::OpenMode::Truncate;
}

fn traits_of_open_mode(
    it: squall_net::OpenMode,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn dyn_raw_writer(it: &dyn squall_net::RawWriter) {}

fn bounds_of_raw_writer<This: squall_net::RawWriter>(it: This) -> impl Sized + Send {
    it
}

fn raw_writer_try_write<This: squall_net::RawWriter>(this: &This, message: &[u8]) {
    <This as squall_net::RawWriter>::try_write(this, message)
}

fn dyn_stream(it: &dyn squall_net::Stream) {}

fn bounds_of_stream<This: squall_net::Stream>(
    it: This,
) -> impl Sized + tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + 'static {
    it
}

fn stream_peer<This: squall_net::Stream>(this: &This) -> String {
    <This as squall_net::Stream>::peer(this)
}

fn stream_local<This: squall_net::Stream>(this: &This) -> String {
    <This as squall_net::Stream>::local(this)
}

fn stream_raw_writer<This: squall_net::Stream>(this: &This) -> Option<Box<dyn squall_net::RawWriter>> {
    <This as squall_net::Stream>::raw_writer(this)
}

fn stream_detach<This: squall_net::Stream>(this: This) -> std::io::Result<squall_net::DetachedStream>
where
    This: Sized,
{
    <This as squall_net::Stream>::detach(this)
}

fn stream_voice<This: squall_net::Stream>(this: &This) -> Option<Box<dyn squall_net::RawWriter>> {
    <This as squall_net::Stream>::voice(this)
}

fn stream_certified_names<This: squall_net::Stream>(this: &This) -> Option<squall_net::CertifiedNames> {
    <This as squall_net::Stream>::certified_names(this)
}

fn stream_set_keepalive<This: squall_net::Stream>(
    this: &This,
    idle: Option<squall_sim::Nanos>,
) -> std::io::Result<()> {
    <This as squall_net::Stream>::set_keepalive(this, idle)
}

fn dyn_voice(it: &dyn squall_net::Voice) {}

fn bounds_of_voice<This: squall_net::Voice>(it: This) -> impl Sized + squall_net::RawWriter {
    it
}

fn voice_say<This: squall_net::Voice>(this: &This, message: &[u8]) {
    <This as squall_net::Voice>::say(this, message)
}

fn traits_of_real_host(
    it: squall_net::real::RealHost,
) -> impl Clone
+ Unpin
+ squall_net::Host<
    Listener = squall_net::real::RealListener,
    Stream = squall_net::real::RealStream,
    Disk = squall_net::real::RealDisk,
> {
    it
}

fn real_host_run<F, R>(directory: impl Into<std::path::PathBuf>, body: F) -> std::io::Result<R>
where
    F: std::ops::AsyncFnOnce(squall_net::real::RealHost) -> R,
{
    squall_net::real::RealHost::run::<F, R>(directory, body)
}

fn traits_of_real_disk(
    it: squall_net::real::RealDisk,
) -> impl Clone + Send + Sync + Unpin + squall_net::Disk<File = squall_net::real::RealFile> {
    it
}

fn traits_of_real_file(
    it: squall_net::real::RealFile,
) -> impl Clone + Send + Sync + Unpin + squall_net::DiskFile {
    it
}

fn traits_of_real_listener(
    it: squall_net::real::RealListener,
) -> impl Send + Sync + Unpin + squall_net::Listener<Stream = squall_net::real::RealStream> {
    it
}

fn traits_of_real_stream(
    it: squall_net::real::RealStream,
) -> impl Send + Sync + Unpin + squall_net::Stream + tokio::io::AsyncRead + tokio::io::AsyncWrite {
    it
}

fn fields_of_certificate_expiry(it: &squall_net::CertificateExpiry) {
    let _: i64 = it.server;
    let _: Option<i64> = it.client;
    let _: Option<i64> = it.authority;
}

fn traits_of_certificate_expiry(
    it: squall_net::CertificateExpiry,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn certificate_expiry_new(server: i64) -> squall_net::CertificateExpiry {
    squall_net::CertificateExpiry::new(server)
}

/// `squall_net::CertifiedNames` is exhaustive.
fn fields_of_certified_names(it: &squall_net::CertifiedNames) {
    let _: squall_net::CertifiedNames =
        squall_net::CertifiedNames { common_name: any::<Option<String>>(), uris: any::<Vec<String>>() };
}

fn traits_of_certified_names(
    it: squall_net::CertifiedNames,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_net::ClientCertificates` is exhaustive.
fn match_client_certificates(it: &squall_net::ClientCertificates) {
    match *it {
        squall_net::ClientCertificates::Ignored { .. } => {}
        squall_net::ClientCertificates::Optional { .. } => {}
        squall_net::ClientCertificates::Required { .. } => {}
    }
}

fn variants_of_client_certificates(it: &squall_net::ClientCertificates) {
    let _: squall_net::ClientCertificates = squall_net::ClientCertificates::Ignored;
    let _: squall_net::ClientCertificates = squall_net::ClientCertificates::Optional;
    let _: squall_net::ClientCertificates = squall_net::ClientCertificates::Required;
}

fn traits_of_client_certificates(
    it: squall_net::ClientCertificates,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_net::Identity` is exhaustive.
fn fields_of_identity(it: &squall_net::Identity) {
    let _: squall_net::Identity = squall_net::Identity {
        certificate_file: any::<String>(),
        key_file: any::<String>(),
        key_password: any::<String>(),
    };
}

fn traits_of_identity(
    it: squall_net::Identity,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_net::SessionCache` is exhaustive.
fn fields_of_session_cache(it: &squall_net::SessionCache) {
    let _: squall_net::SessionCache =
        squall_net::SessionCache { sessions_max: any::<usize>(), lifetime_seconds: any::<u64>() };
}

fn traits_of_session_cache(
    it: squall_net::SessionCache,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_net::TlsSettings` is exhaustive.
fn fields_of_tls_settings(it: &squall_net::TlsSettings) {
    let _: squall_net::TlsSettings = squall_net::TlsSettings {
        identity: any::<squall_net::Identity>(),
        client_identity: any::<Option<squall_net::Identity>>(),
        authorities_file: any::<String>(),
        authorities_directory: any::<String>(),
        client_certificates: any::<squall_net::ClientCertificates>(),
        dials: any::<bool>(),
        protocols: any::<String>(),
        ciphers: any::<String>(),
        cipher_suites: any::<String>(),
        prefer_own_order: any::<bool>(),
        session_cache: any::<Option<squall_net::SessionCache>>(),
    };
}

fn traits_of_tls_settings(
    it: squall_net::TlsSettings,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}
