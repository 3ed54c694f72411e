//! Records what the user's programs send and receive, and finds the harm that they have suffered, such as a lost
//! write. This crate is internal, and runs nothing; `squall-scenarios` supplies what it has observed.
//!
//! # Terms
//!
//! - A **program** is one of the user's unmodified programs, and a **node** is a server that it talks to.
//! - The **traffic** of a program is the record of its connections, commands and replies.
//! - A **checker** looks for one kind of harm. An **anomaly** stands for the cases of that harm in one program.
//! - The **findings** of a run are its anomalies, the figures of each program, and what could not be judged.
//!
//! The modules [`traffic`] and [`anomalies`] define their further terms.
//!
//! # The normal course
//!
//! 1. During a run, the caller passes the bytes of each connection to a [`traffic::connection_log::ConnectionLog`],
//!    which adds them to the program's [`traffic::Traffic`]. The caller also notes the [`datasets`] of the nodes.
//! 2. After the run, the caller lends these records and the faults to an [`observed_run::ObservedRun`].
//! 3. [`anomalies::find`] runs the checkers on it, and returns the findings.
//! 4. The findings may ask for a run of the same seed without faults. The caller then plays that run, and asks again
//!    with both.
#![forbid(unsafe_code)]

pub mod anomalies;
pub mod datasets;
pub mod key_names;
pub mod node_config;
pub mod observed_run;
pub mod outage;
mod scratch_node;
pub mod stored_appends;
pub mod traffic;
