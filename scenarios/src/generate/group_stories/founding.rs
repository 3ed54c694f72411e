//! Members lose their directories, and start with a `group-members` line that is no longer, or not only, about empty
//! servers. They have to return to the group, and must not found another one.

use squall_scenario_format::file::{Condition, Order};

use super::story::{FIVE, GOES_ON_WITHIN_MS, PRIMARY, Story, TEMPTATION_MS, THREE, address, password};

/// The group has grown to five, and all three servers of the line start empty. Only a call of the others tells them of
/// the data, and that comes a moment after their start. At first they also lack the password, so they cannot follow the call.
pub(super) fn founders_are_emptied(story: &mut Story) {
    story.set_up(&THREE, &["d", "e"]);
    story.scenario.server.extend(password("secret"));
    story.make_members(&FIVE);
    let [first, second, last] = story.shuffled(THREE);
    story.stop(first);
    story.stop(second);
    // The newcomers now take part in each commit.
    story.wait(GOES_ON_WITHIN_MS);
    story.stop(last);
    let silence_ms = story.between(1, 700);
    for newcomer in ["d", "e"] {
        story.interrupt(newcomer, silence_ms, false);
    }
    for founder in THREE {
        story.order(Order::Start { node: founder.to_owned(), empty: true, config: Some(password("")) });
    }
    story.wait(TEMPTATION_MS);
    for founder in THREE {
        story.order(Order::Restart { node: founder.to_owned(), config: password("secret") });
    }
}

/// Two members start empty while the third is down. One of them is `a`, which would be the founder.
pub(super) fn only_copy_is_silent(story: &mut Story) {
    story.set_up(&THREE, &[]);
    let [holder, emptied] = story.shuffled(["b", "c"]);
    let [first, second] = story.shuffled(["a", emptied]);
    story.stop(first);
    story.wait(GOES_ON_WITHIN_MS);
    story.stop(second);
    story.stop(holder);
    story.start_empty(first);
    story.start_empty(second);
    story.wait(TEMPTATION_MS);
    story.start(holder);
}

/// A newcomer's line names only itself and a member that has been removed since. It returns empty all the same.
pub(super) fn line_names_a_removed_member(story: &mut Story) {
    story.set_up(&THREE, &["d"]);
    let [removed, kept] = story.shuffled(["b", "c"]);
    story.make_members(&["a", "b", "c", "d"]);
    story.send(PRIMARY, &["GROUP", "REMOVE", &address(removed)]);
    story.stop(removed);
    story.stop("d");
    story.start_with_line("d", &[removed, "d"], true);
    story.await_state("d", Condition::Linked);
    story.make_members(&["a", kept, "d"]);
    story.retire(removed, kept);
}
