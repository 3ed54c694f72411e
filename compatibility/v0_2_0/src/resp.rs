//! The reachable items of `squall-resp` that are new in this release.

fn fields_of_loan(it: &squall_resp::Loan) {
    let _: Option<Box<[u8]>> = it.key;
    let _: usize = it.address;
}

fn traits_of_loan(it: squall_resp::Loan) -> impl Send + Sync + Unpin {
    it
}

fn output_lent_bytes(this: &squall_resp::Output) -> usize {
    squall_resp::Output::lent_bytes(this)
}

fn output_review_loans(this: &mut squall_resp::Output, is_free: impl FnMut(&squall_resp::Loan) -> bool) {
    squall_resp::Output::review_loans(this, is_free)
}

fn output_begin_limit(this: &mut squall_resp::Output, bytes: usize) {
    squall_resp::Output::begin_limit(this, bytes)
}

fn output_exceeds_limit(this: &squall_resp::Output) -> bool {
    squall_resp::Output::exceeds_limit(this)
}

fn output_end_limit(this: &mut squall_resp::Output) -> bool {
    squall_resp::Output::end_limit(this)
}

fn output_lend(this: &mut squall_resp::Output, bytes: bytes::Bytes, key: Option<&[u8]>) {
    squall_resp::Output::lend(this, bytes, key)
}
