//! The reachable items that `squall-dataset` defines.

fn fields_of_client_id(it: &squall_dataset::ClientId) {
    let _: u64 = it.0;
}

fn traits_of_client_id(
    it: squall_dataset::ClientId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}
