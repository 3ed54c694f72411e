//! The server as a library: [`start`] runs it on any `squall_net::Host`. The code is that of `squall-driver`, which the
//! simulator uses without building backups and object stores.
#![forbid(unsafe_code)]

pub use squall_driver::*;
