//! The reachable items that `squall-replication` defines.

fn fields_of_history(it: &squall_replication::History) {
    let _: squall_replication::ReplId = it.id;
    let _: squall_replication::ReplOffset = it.offset;
    let _: Option<squall_replication::Position> = it.secondary;
}

fn traits_of_history(
    it: squall_replication::History,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn history_new(id: squall_replication::ReplId) -> squall_replication::History {
    squall_replication::History::new(id)
}

fn history_position(this: &squall_replication::History) -> squall_replication::Position {
    squall_replication::History::position(this)
}

fn history_contains(this: &squall_replication::History, wanted: squall_replication::Position) -> bool {
    squall_replication::History::contains(this, wanted)
}

fn history_change_id(this: &mut squall_replication::History, id: squall_replication::ReplId) {
    squall_replication::History::change_id(this, id)
}

fn fields_of_position(it: &squall_replication::Position) {
    let _: squall_replication::ReplId = it.id;
    let _: squall_replication::ReplOffset = it.offset;
}

fn traits_of_position(
    it: squall_replication::Position,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

fn traits_of_repl_id(
    it: squall_replication::ReplId,
) -> impl Clone
+ Copy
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

fn repl_id_from_random(bytes: [u8; 20]) -> squall_replication::ReplId {
    squall_replication::ReplId::from_random(bytes)
}

fn repl_id_parse(text: &[u8]) -> Option<squall_replication::ReplId> {
    squall_replication::ReplId::parse(text)
}

fn repl_id_as_str<'this>(this: &'this squall_replication::ReplId) -> &'this str {
    squall_replication::ReplId::as_str(this)
}

fn fields_of_repl_offset(it: &squall_replication::ReplOffset) {
    let _: u64 = it.0;
}

fn traits_of_repl_offset(
    it: squall_replication::ReplOffset,
) -> impl Clone
+ Copy
+ Default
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

fn repl_offset_next_byte(this: squall_replication::ReplOffset) -> u64 {
    squall_replication::ReplOffset::next_byte(this)
}

fn repl_offset_before_byte(next: i64) -> Option<squall_replication::ReplOffset> {
    squall_replication::ReplOffset::before_byte(next)
}

fn repl_offset_bytes_since(
    this: squall_replication::ReplOffset,
    earlier: squall_replication::ReplOffset,
) -> u64 {
    squall_replication::ReplOffset::bytes_since(this, earlier)
}
