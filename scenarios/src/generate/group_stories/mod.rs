//! The stories that two fifths of the families of `group-swarm` tell in place of random faults. Each brings about a
//! situation in which one rule of the protocol decides, and each has the default persistence. They need servers outside
//! the group, or an operator who goes step by step, which the templates of that swarm do not have.

mod commands;
mod founding;
mod machines;
mod meetings;
mod moves;
mod reads;
mod story;

use squall_scenario_format::file::Scenario;

use self::story::Story;
use super::swarm::family_of;

/// The families take these in turn, so that each story is told within seventy seeds.
const STORIES: [fn(&mut Story); 28] = [
    commands::amid_faults,
    meetings::majority_runs,
    moves::one_member,
    reads::doomed_deletion,
    founding::founders_are_emptied,
    commands::with_an_end,
    machines::wrong_password,
    moves::clone_beside_a_lagging_member,
    meetings::majority_was_off,
    reads::inherited_write,
    commands::with_a_lost_minority,
    machines::suspended_primary,
    founding::only_copy_is_silent,
    moves::most_members,
    meetings::follower_has_restarted,
    reads::doomed_flush,
    commands::with_a_recovery,
    machines::full_disks,
    moves::clone_completes_the_seats,
    meetings::straggler_returns,
    reads::subscribers_on_the_losing_side,
    commands::amid_faults,
    founding::line_names_a_removed_member,
    machines::slow_primary_loses_power,
    moves::empty_server_takes_the_address,
    meetings::members_restart_after_the_meeting,
    reads::doomed_change,
    machines::rotated_password,
];

/// Returns the scenario of this seed, if its family tells a story.
pub(crate) fn draw(seed: u64) -> Option<Scenario> {
    let family = family_of(seed);
    let turn = family / 5 * 2 + [1, 3].iter().position(|place| *place == family % 5)? as u64;
    let mut story = Story::begin(seed);
    STORIES[turn as usize % STORIES.len()](&mut story);
    Some(story.into_scenario())
}
