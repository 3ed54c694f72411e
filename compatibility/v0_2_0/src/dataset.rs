//! The reachable items that `squall-dataset` defines.

use crate::any;

/// `squall_dataset::ClientId` is exhaustive.
fn fields_of_client_id(it: &squall_dataset::ClientId) {
    let _: squall_dataset::ClientId = squall_dataset::ClientId(any::<u64>());
}

fn traits_of_client_id(
    it: squall_dataset::ClientId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}
