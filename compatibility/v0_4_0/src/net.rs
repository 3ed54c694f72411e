//! The reachable items of `squall-net` that are new in this release.

fn host_tls_warnings<This: squall_net::Host>(this: &This) -> Vec<String> {
    <This as squall_net::Host>::tls_warnings(this)
}

fn host_finish_computing<This: squall_net::Host>(this: &This) -> impl Future<Output = ()> + 'static {
    <This as squall_net::Host>::finish_computing(this)
}
