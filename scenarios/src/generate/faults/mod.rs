//! The library of faults, from which `[random_faults]`, hunts of a user's set-up and the swarms all draw.
//!
//! A [`plan`] grows by one episode after the other. It knows the set-up's replica sets, so each episode fits them:
//!
//! - a [`mix`] of kinds and targets gives single faults of any kind, and planned failovers;
//! - [`failovers`], [`outages`], [`permanent`], [`slot_moves`] and [`load`] are longer episodes, each of which leaves the
//!   set-up in a state from which it recovers without further help.
//!
//! [`section`] lays episodes out as `[random_faults]` says, and [`scatter`] does so for a swarm. A story that needs
//! particular faults at particular times is written with [`steps`].

pub(super) mod failovers;
pub(super) mod load;
pub(super) mod mix;
pub(super) mod outages;
pub(super) mod permanent;
pub(super) mod plan;
pub(super) mod scatter;
pub(super) mod section;
pub(super) mod slot_moves;
pub(super) mod steps;
