//! The paths that this release exports for the first time.

use squall_net::CertificateExpiry as _;
use squall_sim::LOST_PROLONGED_KEY as _;
use squall_sim::ListAccess as _;
use squall_sim::WRONG_RESULT as _;
use squall_sim::WorkKind as _;
use squall_sim::WorkSpec as _;
use squall_sim::checkers::AnomalyKind as _;
use squall_sim::checkers::DELIVERY_TIME_MAX as _;
use squall_sim::checkers::MEMORY_SLACK_BYTES as _;
use squall_sim::checkers::TransactionAnomaly as _;
use squall_sim::checkers::TransactionOrder as _;
use squall_sim::checkers::TransactionReport as _;
use squall_sim::checkers::check_transactions as _;
use squall_sim::junit::NamedCase as _;
use squall_sim::junit::Status as _;
use squall_sim::junit::render_named as _;
use squall_sim::net::CertificateExpiry as _;
