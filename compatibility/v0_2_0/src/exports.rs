//! The paths that this release exports for the first time.

use squall_server::LOST_VALUES_FILE as _;
use squall_server::Launcher as _;
use squall_server::Observed as _;
use squall_server::check_layout as _;
use squall_server::start_shards as _;
use squall_sim::AcceptorTap as _;
use squall_sim::ClockChanges as _;
use squall_sim::Datagram as _;
use squall_sim::MEMCACHED_PORT as _;
use squall_sim::is_denial as _;
