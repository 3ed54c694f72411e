//! The reachable items of `squall-resp` that are new in this release.

fn output_buffered_len(this: &squall_resp::Output) -> usize {
    squall_resp::Output::buffered_len(this)
}

fn output_first_slices<'a>(
    this: &'a squall_resp::Output,
    count: usize,
    slices: &mut [std::io::IoSlice<'a>],
) -> usize {
    squall_resp::Output::first_slices(this, count, slices)
}

fn output_move_first_to(this: &mut squall_resp::Output, count: usize, batch: &mut squall_resp::OutputBatch) {
    squall_resp::Output::move_first_to(this, count, batch)
}
