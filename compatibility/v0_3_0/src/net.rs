//! The reachable items of `squall-net` that are new in this release.

fn host_certificate_expiry<This: squall_net::Host>(this: &This) -> Option<squall_net::CertificateExpiry> {
    <This as squall_net::Host>::certificate_expiry(this)
}

fn host_thread_cpu_time<This: squall_net::Host>(this: &This) -> Option<squall_sim::Nanos> {
    <This as squall_net::Host>::thread_cpu_time(this)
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
