//! The reachable items that `squall-store` defines.

fn fields_of_defrag(it: &squall_server::Defrag) {
    let _: squall_store::Moves = it.moves;
}

fn traits_of_defrag(it: squall_server::Defrag) -> impl Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn defrag_of(classes: squall_store::SizeClasses) -> squall_server::Defrag {
    squall_server::Defrag::of(classes)
}

fn defrag_grant(this: &mut squall_server::Defrag, work: usize) {
    squall_server::Defrag::grant(this, work)
}

fn defrag_has_work_left(this: &squall_server::Defrag) -> bool {
    squall_server::Defrag::has_work_left(this)
}

fn defrag_resume(this: &mut squall_server::Defrag, visit: impl FnOnce(&mut squall_server::Defrag)) -> bool {
    squall_server::Defrag::resume(this, visit)
}

fn defrag_each<I: IntoIterator<IntoIter: std::iter::ExactSizeIterator>>(
    this: &mut squall_server::Defrag,
    parts: I,
    visit: impl FnMut(I::Item, &mut squall_server::Defrag),
) {
    squall_server::Defrag::each::<I>(this, parts, visit)
}

fn defrag_wants(this: &mut squall_server::Defrag, bytes: usize) -> bool {
    squall_server::Defrag::wants(this, bytes)
}

fn defrag_vec<T>(this: &mut squall_server::Defrag, buffer: &mut Vec<T>) {
    squall_server::Defrag::vec::<T>(this, buffer)
}

fn defrag_deque<T>(this: &mut squall_server::Defrag, buffer: &mut std::collections::VecDeque<T>) {
    squall_server::Defrag::deque::<T>(this, buffer)
}

fn defrag_string(this: &mut squall_server::Defrag, text: &mut String) {
    squall_server::Defrag::string(this, text)
}

fn defrag_boxed_slice<T>(this: &mut squall_server::Defrag, slice: &mut Box<[T]>) {
    squall_server::Defrag::boxed_slice::<T>(this, slice)
}

fn defrag_bytes(this: &mut squall_server::Defrag, bytes: &mut bytes::Bytes) {
    squall_server::Defrag::bytes(this, bytes)
}

fn defrag_arc_slice<T: Clone>(this: &mut squall_server::Defrag, slice: &mut std::sync::Arc<[T]>) {
    squall_server::Defrag::arc_slice::<T>(this, slice)
}

fn defrag_boxed<T>(this: &mut squall_server::Defrag, boxed: &mut Box<T>) {
    squall_server::Defrag::boxed::<T>(this, boxed)
}

fn defrag_arc<'a, T>(this: &mut squall_server::Defrag, arc: &'a mut std::sync::Arc<T>) -> Option<&'a mut T> {
    squall_server::Defrag::arc::<T>(this, arc)
}

fn defrag_btree<K: Ord, V>(
    this: &mut squall_server::Defrag,
    map: &mut std::collections::BTreeMap<K, V>,
    key: impl FnMut(&mut K, &mut squall_server::Defrag),
) {
    squall_server::Defrag::btree::<K, V>(this, map, key)
}

fn defrag_shared<T>(
    this: &mut squall_server::Defrag,
    arc: &mut std::sync::Arc<T>,
    content: impl FnOnce(&mut T, &mut squall_server::Defrag),
) {
    squall_server::Defrag::shared::<T>(this, arc, content)
}

fn fields_of_moves(it: &squall_store::Moves) {
    let _: u64 = it.hits;
    let _: u64 = it.misses;
    let _: u64 = it.key_hits;
    let _: u64 = it.key_misses;
}

fn traits_of_moves(
    it: squall_store::Moves,
) -> impl Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn moves_add(this: &mut squall_store::Moves, more: squall_store::Moves) {
    squall_store::Moves::add(this, more)
}

fn traits_of_size_classes(
    it: squall_store::SizeClasses,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn size_classes_all() {
    let _: squall_store::SizeClasses = squall_store::SizeClasses::ALL;
}

fn size_classes_insert(this: &mut squall_store::SizeClasses, bytes: usize) {
    squall_store::SizeClasses::insert(this, bytes)
}

fn size_classes_is_empty(this: squall_store::SizeClasses) -> bool {
    squall_store::SizeClasses::is_empty(this)
}

fn alias_digest(it: squall_store::Digest) -> [u8; 20] {
    it
}

fn match_duplicate_policy(it: &squall_store::time_series::DuplicatePolicy) {
    match *it {
        squall_store::time_series::DuplicatePolicy::Block { .. } => {}
        squall_store::time_series::DuplicatePolicy::Last { .. } => {}
        squall_store::time_series::DuplicatePolicy::First { .. } => {}
        squall_store::time_series::DuplicatePolicy::Min { .. } => {}
        squall_store::time_series::DuplicatePolicy::Max { .. } => {}
        squall_store::time_series::DuplicatePolicy::Sum { .. } => {}
        _ => {}
    }
}

fn variants_of_duplicate_policy(it: &squall_store::time_series::DuplicatePolicy) {}

fn traits_of_duplicate_policy(
    it: squall_store::time_series::DuplicatePolicy,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn duplicate_policy_all() {
    let _: [(squall_store::time_series::DuplicatePolicy, &str); 6] =
        squall_store::time_series::DuplicatePolicy::ALL;
}

fn duplicate_policy_name(this: squall_store::time_series::DuplicatePolicy) -> &'static str {
    squall_store::time_series::DuplicatePolicy::name(this)
}

fn match_aggregation(it: &squall_store::time_series::Aggregation) {
    match *it {
        squall_store::time_series::Aggregation::Min { .. } => {}
        squall_store::time_series::Aggregation::Max { .. } => {}
        squall_store::time_series::Aggregation::Sum { .. } => {}
        squall_store::time_series::Aggregation::Avg { .. } => {}
        squall_store::time_series::Aggregation::Count { .. } => {}
        squall_store::time_series::Aggregation::First { .. } => {}
        squall_store::time_series::Aggregation::Last { .. } => {}
        squall_store::time_series::Aggregation::Range { .. } => {}
        squall_store::time_series::Aggregation::StdP { .. } => {}
        squall_store::time_series::Aggregation::StdS { .. } => {}
        squall_store::time_series::Aggregation::VarP { .. } => {}
        squall_store::time_series::Aggregation::VarS { .. } => {}
        squall_store::time_series::Aggregation::Twa { .. } => {}
        squall_store::time_series::Aggregation::CountNan { .. } => {}
        squall_store::time_series::Aggregation::CountAll { .. } => {}
        _ => {}
    }
}

fn variants_of_aggregation(it: &squall_store::time_series::Aggregation) {}

fn traits_of_aggregation(
    it: squall_store::time_series::Aggregation,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn aggregation_all() {
    let _: [(squall_store::time_series::Aggregation, &str); 15] = squall_store::time_series::Aggregation::ALL;
}

fn aggregation_name(this: squall_store::time_series::Aggregation) -> &'static str {
    squall_store::time_series::Aggregation::name(this)
}

fn aggregation_counts(this: squall_store::time_series::Aggregation, value: f64) -> bool {
    squall_store::time_series::Aggregation::counts(this, value)
}

fn aggregation_by_name(name: &[u8]) -> Option<squall_store::time_series::Aggregation> {
    squall_store::time_series::Aggregation::by_name(name)
}

fn fields_of_buckets(it: &squall_store::time_series::Buckets) {
    let _: u64 = it.duration;
    let _: u64 = it.align;
}

fn traits_of_buckets(
    it: squall_store::time_series::Buckets,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn buckets_start_of(this: squall_store::time_series::Buckets, time: u64) -> u64 {
    squall_store::time_series::Buckets::start_of(this, time)
}

fn buckets_next(this: squall_store::time_series::Buckets, start: u64) -> u64 {
    squall_store::time_series::Buckets::next(this, start)
}
