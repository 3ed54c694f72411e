//! The reachable items that `squall-resp` defines.

fn fields_of_loan(it: &squall_resp::Loan) {
    let _: Option<Box<[u8]>> = it.key;
    let _: usize = it.address;
}

fn traits_of_loan(it: squall_resp::Loan) -> impl Send + Sync + Unpin {
    it
}

fn traits_of_output(it: squall_resp::Output) -> impl Default + Send + Sync + Unpin {
    it
}

fn output_new() -> squall_resp::Output {
    squall_resp::Output::new()
}

fn output_len(this: &squall_resp::Output) -> usize {
    squall_resp::Output::len(this)
}

fn output_is_empty(this: &squall_resp::Output) -> bool {
    squall_resp::Output::is_empty(this)
}

fn output_held_bytes(this: &squall_resp::Output) -> usize {
    squall_resp::Output::held_bytes(this)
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

fn output_extend(this: &mut squall_resp::Output, bytes: &[u8]) {
    squall_resp::Output::extend(this, bytes)
}

fn output_push_bytes(this: &mut squall_resp::Output, bytes: bytes::Bytes) {
    squall_resp::Output::push_bytes(this, bytes)
}

fn output_lend(this: &mut squall_resp::Output, bytes: bytes::Bytes, key: Option<&[u8]>) {
    squall_resp::Output::lend(this, bytes, key)
}

fn output_append(this: &mut squall_resp::Output, other: squall_resp::Output) {
    squall_resp::Output::append(this, other)
}

fn output_has_slices(this: &squall_resp::Output) -> bool {
    squall_resp::Output::has_slices(this)
}

fn output_slices<'a>(this: &'a squall_resp::Output, slices: &mut [std::io::IoSlice<'a>]) -> usize {
    squall_resp::Output::slices(this, slices)
}

fn output_contiguous<'this>(this: &'this mut squall_resp::Output) -> &'this [u8] {
    squall_resp::Output::contiguous(this)
}

fn output_copy_to(this: &squall_resp::Output, bytes: &mut Vec<u8>) {
    squall_resp::Output::copy_to(this, bytes)
}

fn output_move_to(this: &mut squall_resp::Output, batch: &mut squall_resp::OutputBatch) -> usize {
    squall_resp::Output::move_to(this, batch)
}

fn output_set_unsent(this: &mut squall_resp::Output, count: usize) {
    squall_resp::Output::set_unsent(this, count)
}

fn output_has_unsent(this: &squall_resp::Output) -> bool {
    squall_resp::Output::has_unsent(this)
}

fn output_advance(this: &mut squall_resp::Output, count: usize) {
    squall_resp::Output::advance(this, count)
}

fn output_clear(this: &mut squall_resp::Output) {
    squall_resp::Output::clear(this)
}

fn output_truncate(this: &mut squall_resp::Output, len: usize) {
    squall_resp::Output::truncate(this, len)
}

fn traits_of_output_batch(it: squall_resp::OutputBatch) -> impl Default + Send + Sync + Unpin {
    it
}

fn output_batch_end(this: &squall_resp::OutputBatch) -> squall_resp::OutputPosition {
    squall_resp::OutputBatch::end(this)
}

fn output_batch_total_bytes(this: &squall_resp::OutputBatch) -> usize {
    squall_resp::OutputBatch::total_bytes(this)
}

fn output_batch_slice<'this>(
    this: &'this squall_resp::OutputBatch,
    range: &std::ops::Range<squall_resp::OutputPosition>,
) -> Option<&'this [u8]> {
    squall_resp::OutputBatch::slice(this, range)
}

fn output_batch_move_to(
    this: &mut squall_resp::OutputBatch,
    range: &std::ops::Range<squall_resp::OutputPosition>,
    output: &mut squall_resp::Output,
) {
    squall_resp::OutputBatch::move_to(this, range, output)
}

fn output_batch_clear(this: &mut squall_resp::OutputBatch) {
    squall_resp::OutputBatch::clear(this)
}

fn traits_of_output_position(
    it: squall_resp::OutputPosition,
) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_value(it: &squall_resp::Value) {
    match *it {
        squall_resp::Value::Simple { .. } => {}
        squall_resp::Value::Error { .. } => {}
        squall_resp::Value::Integer { .. } => {}
        squall_resp::Value::Bulk { .. } => {}
        squall_resp::Value::Null { .. } => {}
        squall_resp::Value::Array { .. } => {}
        squall_resp::Value::Map { .. } => {}
        squall_resp::Value::Set { .. } => {}
        squall_resp::Value::Push { .. } => {}
        squall_resp::Value::Double { .. } => {}
        squall_resp::Value::Boolean { .. } => {}
        squall_resp::Value::BigNumber { .. } => {}
        squall_resp::Value::Verbatim { .. } => {}
        _ => {}
    }
}

fn variants_of_value(it: &squall_resp::Value) {
    if let squall_resp::Value::Simple { 0: field, .. } = it {
        let _: &String = field;
    }
    if let squall_resp::Value::Error { 0: field, .. } = it {
        let _: &String = field;
    }
    if let squall_resp::Value::Integer { 0: field, .. } = it {
        let _: &i64 = field;
    }
    if let squall_resp::Value::Bulk { 0: field, .. } = it {
        let _: &bytes::Bytes = field;
    }
    if let squall_resp::Value::Array { 0: field, .. } = it {
        let _: &Vec<squall_resp::Value> = field;
    }
    if let squall_resp::Value::Map { 0: field, .. } = it {
        let _: &Vec<(squall_resp::Value, squall_resp::Value)> = field;
    }
    if let squall_resp::Value::Set { 0: field, .. } = it {
        let _: &Vec<squall_resp::Value> = field;
    }
    if let squall_resp::Value::Push { 0: field, .. } = it {
        let _: &Vec<squall_resp::Value> = field;
    }
    if let squall_resp::Value::Double { 0: field, .. } = it {
        let _: &f64 = field;
    }
    if let squall_resp::Value::Boolean { 0: field, .. } = it {
        let _: &bool = field;
    }
    if let squall_resp::Value::BigNumber { 0: field, .. } = it {
        let _: &String = field;
    }
    if let squall_resp::Value::Verbatim { format: field, .. } = it {
        let _: &String = field;
    }
    if let squall_resp::Value::Verbatim { text: field, .. } = it {
        let _: &String = field;
    }
}

fn traits_of_value(it: squall_resp::Value) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}
