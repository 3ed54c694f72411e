//! The paths that this release exports for the first time.

use squall_sim::Backoff as _;
use squall_sim::Dispatch as _;
use squall_sim::PipelinePlace as _;
use squall_sim::checkers::MessageOrder as _;
use squall_sim::checkers::check_pubsub_with as _;
use squall_sim::checkers::reordered_requests as _;
