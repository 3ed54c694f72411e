//! The I/O interface of Squall's server. [`Host`] stands for one machine: its network, clocks, disk, random numbers
//! and tasks. The server is generic over it. [`real::RealHost`] implements it with tokio; `squall_sim::SimHost`
//! implements it in a simulated world.
//!
//! A host moves bytes and tells the time. It makes no decision that a client could notice.
//!
//! ```
//! use squall_clock::Nanos;
//! use squall_net::Host;
//! use squall_net::real::RealHost;
//!
//! // Code that is generic over the host also runs in the simulator, where the time is simulated.
//! async fn rest(host: impl Host) -> Nanos {
//!     let start = host.now().mono;
//!     host.sleep_until(start + Nanos::from_millis(5)).await;
//!     host.now().mono.since(start)
//! }
//!
//! let rested = RealHost::run(".", |host| rest(host))?;
//! assert!(rested >= Nanos::from_millis(5));
//! # std::io::Result::Ok(())
//! ```
#![deny(unsafe_code)]
#![warn(missing_docs)]

mod address;
mod host;
pub mod real;
mod tls;

pub use address::{Address, Endpoint};
pub use host::{
    DetachedStream, Disk, DiskFile, FileLock, Host, Listener, LockFile, OpenMode, RawWriter, Stream,
};
pub use squall_base::FileIdentity;
pub use tls::{CertificateExpiry, CertifiedNames, ClientCertificates, Identity, SessionCache, TlsSettings};
