//! A program's own type that implements only the required methods of each trait.

use crate::any;

#[derive(Clone)]
struct Minimal;

impl tokio::io::AsyncRead for Minimal {
    fn poll_read(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
        _: &mut tokio::io::ReadBuf<'_>,
    ) -> std::task::Poll<std::io::Result<()>> {
        any()
    }
}

impl tokio::io::AsyncWrite for Minimal {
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

impl squall_net::Disk for Minimal {
    type File = Minimal;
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

impl squall_net::DiskFile for Minimal {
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

impl squall_net::Host for Minimal {
    type Listener = Minimal;
    type Stream = Minimal;
    type Disk = Minimal;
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
    fn spawn(&self, _: impl Future<Output = ()> + 'static) {
        any()
    }
    fn entropy(&self, _: &mut [u8]) {
        any()
    }
    fn disk(&self) -> &Self::Disk {
        any()
    }
}

impl squall_net::Listener for Minimal {
    type Stream = Minimal;
    fn accept(&mut self) -> impl Future<Output = std::io::Result<Self::Stream>> {
        std::future::pending()
    }
    fn endpoint(&self) -> &squall_net::Endpoint {
        any()
    }
}

impl squall_net::RawWriter for Minimal {
    fn try_write(&self, _: &[u8]) {
        any()
    }
}

impl squall_net::Stream for Minimal {
    fn peer(&self) -> String {
        any()
    }
    fn local(&self) -> String {
        any()
    }
    fn set_keepalive(&self, _: Option<squall_sim::Nanos>) -> std::io::Result<()> {
        any()
    }
}

impl squall_sim::AcceptorTap for Minimal {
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

impl squall_sim::Testbed for Minimal {
    type Host = Minimal;
    fn seed(&self) -> u64 {
        any()
    }
    fn now(&self) -> squall_sim::Mono {
        any()
    }
    fn sleep_until(&self, _: squall_sim::Mono) -> impl Future<Output = ()> + 'static {
        std::future::pending()
    }
    fn schedule(&self, _: squall_sim::Mono, _: impl FnOnce(&Self) + 'static) {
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

impl squall_sim::TestbedHost for Minimal {
    type Testbed = Minimal;
    fn world(&self) -> &Self::Testbed {
        any()
    }
    fn machine(&self) -> squall_sim::MachineId {
        any()
    }
}
