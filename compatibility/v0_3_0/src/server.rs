//! The reachable items that `squall-server` defines.

fn traits_of_embedded(it: squall_server::Embedded) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn embedded_start() -> std::io::Result<squall_server::Embedded> {
    squall_server::Embedded::start()
}

fn embedded_start_with<S: Into<String>>(
    options: impl IntoIterator<Item = S>,
) -> std::io::Result<squall_server::Embedded> {
    squall_server::Embedded::start_with::<S>(options)
}

fn embedded_url(this: &squall_server::Embedded) -> String {
    squall_server::Embedded::url(this)
}

fn embedded_address(this: &squall_server::Embedded) -> std::net::SocketAddr {
    squall_server::Embedded::address(this)
}
