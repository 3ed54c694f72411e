//! A program's own type that implements all methods of each trait.

use crate::any;

#[derive(Clone)]
struct Complete;

impl tokio::io::AsyncRead for Complete {
    fn poll_read(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
        _: &mut tokio::io::ReadBuf<'_>,
    ) -> std::task::Poll<std::io::Result<()>> {
        any()
    }
}

impl tokio::io::AsyncWrite for Complete {
    fn poll_write(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
        _: &[u8],
    ) -> std::task::Poll<std::io::Result<usize>> {
        any()
    }
    fn poll_flush(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<std::io::Result<()>> {
        any()
    }
    fn poll_shutdown(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<std::io::Result<()>> {
        any()
    }
}

impl squall_net::Disk for Complete {
    type File = Complete;
    fn open(
        &self,
        _: &str,
        _: squall_net::OpenMode,
    ) -> impl Future<Output = std::io::Result<Self::File>> + 'static {
        std::future::pending()
    }
    fn rename(&self, _: &str, _: &str) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn remove(&self, _: &str) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn create_dir(&self, _: &str) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn list(&self, _: &str) -> impl Future<Output = std::io::Result<Vec<String>>> + 'static {
        std::future::pending()
    }
    fn sync_dir(&self, _: &str) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
}

impl squall_net::DiskFile for Complete {
    fn len(&self) -> impl Future<Output = std::io::Result<u64>> + 'static {
        std::future::pending()
    }
    fn read(&self, _: u64, _: usize) -> impl Future<Output = std::io::Result<bytes::Bytes>> + 'static {
        std::future::pending()
    }
    fn append(&self, _: bytes::Bytes) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn truncate(&self, _: u64) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn sync(&self) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
}

impl squall_net::Host for Complete {
    type Listener = Complete;
    type Stream = Complete;
    type Disk = Complete;
    fn now(&self) -> squall_clock::Now {
        any()
    }
    fn sleep_until(&self, _: squall_sim::Mono) -> impl Future<Output = ()> + 'static {
        std::future::pending()
    }
    fn listen(
        &self,
        _: &squall_net::Endpoint,
        _: u32,
    ) -> impl Future<Output = std::io::Result<Self::Listener>> + 'static {
        std::future::pending()
    }
    fn connect(
        &self,
        _: &squall_net::Address,
        _: Option<&str>,
    ) -> impl Future<Output = std::io::Result<Self::Stream>> + 'static {
        std::future::pending()
    }
    fn resolve(&self, _: &str) -> impl Future<Output = std::io::Result<Vec<String>>> + 'static {
        std::future::pending()
    }
    fn configure_tls(
        &self,
        _: squall_net::TlsSettings,
    ) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn certificate_expiry(&self) -> Option<squall_net::CertificateExpiry> {
        any()
    }
    fn tls_warnings(&self) -> Vec<String> {
        any()
    }
    fn connect_tls(
        &self,
        _: &squall_net::Address,
        _: Option<&str>,
    ) -> impl Future<Output = std::io::Result<Self::Stream>> + 'static {
        std::future::pending()
    }
    fn spawn(&self, _: impl Future<Output = ()> + 'static) {
        any()
    }
    fn yield_now(&self) -> impl Future<Output = ()> + 'static {
        std::future::pending()
    }
    fn spawn_watchdog(&self, _: impl FnMut() -> Option<squall_sim::Nanos> + Send + 'static) -> bool {
        any()
    }
    fn start_worker<F: Future<Output = ()> + 'static>(
        &self,
        _: &str,
        _: impl FnOnce(Self) -> F + Send + 'static,
    ) -> std::io::Result<()> {
        any()
    }
    fn adopt(&self, _: squall_net::DetachedStream) -> std::io::Result<Self::Stream> {
        any()
    }
    fn offload<T: Send + 'static>(
        &self,
        _: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = std::io::Result<T>> + 'static {
        std::future::pending()
    }
    fn finish_computing(&self) -> impl Future<Output = ()> + 'static {
        std::future::pending()
    }
    fn yield_core(&self) {
        any()
    }
    fn thread_cpu_time(&self) -> Option<squall_sim::Nanos> {
        any()
    }
    fn secure(&self, _: squall_net::TlsSettings) -> impl Future<Output = std::io::Result<()>> + 'static {
        std::future::pending()
    }
    fn connect_secured(
        &self,
        _: &squall_net::Address,
        _: Option<&str>,
    ) -> impl Future<Output = std::io::Result<Self::Stream>> + 'static {
        std::future::pending()
    }
    fn watch(&self, _: impl FnMut() -> Option<squall_sim::Nanos> + Send + 'static) -> bool {
        any()
    }
    fn entropy(&self, _: &mut [u8]) {
        any()
    }
    fn disk(&self) -> &Self::Disk {
        any()
    }
}

impl squall_net::Listener for Complete {
    type Stream = Complete;
    fn accept(&mut self) -> impl Future<Output = std::io::Result<Self::Stream>> {
        std::future::pending()
    }
    fn endpoint(&self) -> &squall_net::Endpoint {
        any()
    }
}

impl squall_net::RawWriter for Complete {
    fn try_write(&self, _: &[u8]) {
        any()
    }
}

impl squall_net::Stream for Complete {
    fn peer(&self) -> String {
        any()
    }
    fn local(&self) -> String {
        any()
    }
    fn raw_writer(&self) -> Option<Box<dyn squall_net::RawWriter>> {
        any()
    }
    fn detach(self) -> std::io::Result<squall_net::DetachedStream>
    where
        Self: Sized,
    {
        any()
    }
    fn voice(&self) -> Option<Box<dyn squall_net::RawWriter>> {
        any()
    }
    fn certified_names(&self) -> Option<squall_net::CertifiedNames> {
        any()
    }
    fn set_keepalive(&self, _: Option<squall_sim::Nanos>) -> std::io::Result<()> {
        any()
    }
}

impl squall_sim::AcceptorTap for Complete {
    fn read(&self, _: squall_sim::Mono, _: &[u8]) {
        any()
    }
    fn wrote(&self, _: squall_sim::Mono, _: &[u8]) {
        any()
    }
    fn closed(&self, _: squall_sim::Mono) {
        any()
    }
}

impl squall_sim::Testbed for Complete {
    type Host = Complete;
    fn seed(&self) -> u64 {
        any()
    }
    fn now(&self) -> squall_sim::Mono {
        any()
    }
    fn sleep_until(&self, _: squall_sim::Mono) -> impl Future<Output = ()> + 'static {
        std::future::pending()
    }
    fn sleep(&self, _: squall_sim::Nanos) -> impl Future<Output = ()> + 'static {
        std::future::pending()
    }
    fn schedule(&self, _: squall_sim::Mono, _: impl FnOnce(&Self) + 'static) {
        any()
    }
    fn watch(&self, _: squall_sim::Nanos, _: impl FnMut(squall_sim::Mono) -> bool + 'static) {
        any()
    }
    fn trace(&self, _: &str, _: std::fmt::Arguments<'_>) {
        any()
    }
    fn annotate(&self, _: &str, _: std::fmt::Arguments<'_>) {
        any()
    }
    fn add_machine(&self, _: &str) -> squall_sim::MachineId {
        any()
    }
    fn start(&self, _: squall_sim::MachineId, _: squall_sim::Program<Self::Host>) {
        any()
    }
    fn machine_name(&self, _: squall_sim::MachineId) -> String {
        any()
    }
    fn machine_by_name(&self, _: &str) -> Option<squall_sim::MachineId> {
        any()
    }
    fn machine_ids(&self) -> Vec<squall_sim::MachineId> {
        any()
    }
    fn start_count(&self, _: squall_sim::MachineId) -> u32 {
        any()
    }
    fn address_of(&self, _: &str) -> squall_net::Address {
        any()
    }
    fn login(&self) -> Option<String> {
        any()
    }
    fn ip_of(&self, _: &str) -> String {
        any()
    }
    fn bus_port_of(&self, _: &str) -> u16 {
        any()
    }
    fn machine_name_at(&self, _: &str) -> Option<String> {
        any()
    }
    fn cut(&self, _: squall_sim::MachineId, _: squall_sim::MachineId) {
        any()
    }
    fn heal(&self, _: squall_sim::MachineId, _: squall_sim::MachineId) {
        any()
    }
    fn change_link(
        &self,
        _: squall_sim::MachineId,
        _: squall_sim::MachineId,
        _: &squall_sim::LinkChange,
    ) -> u64 {
        any()
    }
    fn undo_link_change(&self, _: squall_sim::MachineId, _: squall_sim::MachineId, _: u64) {
        any()
    }
    fn connections(
        &self,
        _: squall_sim::MachineId,
        _: squall_sim::MachineId,
    ) -> Vec<squall_sim::ConnectionId> {
        any()
    }
    fn reset_connection(&self, _: squall_sim::ConnectionId) {
        any()
    }
    fn blackhole_connection(&self, _: squall_sim::ConnectionId, _: bool) {
        any()
    }
    fn add_source_nat(&self, _: squall_sim::MachineId, _: squall_sim::MachineId) {
        any()
    }
    fn remove_source_nat(&self, _: squall_sim::MachineId, _: squall_sim::MachineId) {
        any()
    }
    fn add_bus_fault(
        &self,
        _: squall_sim::MachineId,
        _: squall_sim::MachineId,
        _: &[squall_sim::BusMessage],
        _: squall_sim::BusFault,
    ) -> u64 {
        any()
    }
    fn remove_bus_fault(&self, _: u64) {
        any()
    }
    fn votes(&self) -> Vec<squall_sim::Vote> {
        any()
    }
    fn crash(&self, _: squall_sim::MachineId) {
        any()
    }
    fn restart(&self, _: squall_sim::MachineId) {
        any()
    }
    fn pause(&self, _: squall_sim::MachineId) {
        any()
    }
    fn resume(&self, _: squall_sim::MachineId) {
        any()
    }
    fn lose_power(&self, _: squall_sim::MachineId) {
        any()
    }
    fn replace_disk(&self, _: squall_sim::MachineId) {
        any()
    }
    fn change_address(&self, _: squall_sim::MachineId) {
        any()
    }
    fn set_disk_fault(&self, _: squall_sim::MachineId, _: squall_sim::DiskFault) {
        any()
    }
    fn flip_bit(&self, _: squall_sim::MachineId, _: &str, _: u64) -> std::io::Result<()> {
        any()
    }
    fn jump_clock(&self, _: squall_sim::MachineId, _: i64) {
        any()
    }
    fn set_clock_drift(&self, _: squall_sim::MachineId, _: i64) {
        any()
    }
}

impl squall_sim::TestbedHost for Complete {
    type Testbed = Complete;
    fn world(&self) -> &Self::Testbed {
        any()
    }
    fn machine(&self) -> squall_sim::MachineId {
        any()
    }
    fn name(&self) -> String {
        any()
    }
    fn connect_without_limit(
        &self,
        _: &squall_net::Address,
    ) -> impl Future<Output = std::io::Result<Self::Stream>> {
        std::future::pending()
    }
}
