//! Asks a server about itself, in a simulated world of its own. The answers are thus the same on every computer that has this
//! server, and no question can touch a real file or port.

use squall_clock::Mono;
use squall_resp::Value;
use squall_scenario_format::file::Scenario;
use squall_sim::{SimHost, World, WorldOptions, run};

use super::operator::run_on_machine;
use super::runner::Runner;
use crate::guests::{GuestSetup, Guests};
use crate::nodes::node_client::{READ_TIMEOUT, client, pipeline_of_words, send_until_accepted};
use crate::nodes::sampler::Samples;
use crate::rules::SquallRules;

const NODE: &str = "a";
const SEED: u64 = 1;

/// Starts `binary`, which is a name as in `binaries`, and returns its replies to these requests.
pub fn interview(binary: &str, requests: Vec<Vec<String>>) -> Result<Vec<Value>, String> {
    let text = format!("node = [{{ name = '{NODE}' }}]");
    let mut scenario = Scenario::read(binary, &text, &SquallRules).map_err(|error| error.to_string())?;
    scenario.binaries = vec![binary.to_owned()];
    let setup = scenario.has_guests().then(|| GuestSetup::find(&scenario, false));
    let setup = setup.transpose().map_err(|halt| halt.text)?;
    let options = WorldOptions { untraced: true, ..WorldOptions::default() };
    let ended = run(SEED, options, async move |world: World| {
        let guests = setup.map(|setup| Guests::new(&world, &scenario, setup));
        let guests = guests.transpose().map_err(|halt| halt.text)?;
        let _runner =
            Runner::with_guests(world.clone(), &scenario, &Samples::new(&scenario.observe), guests.clone());
        let asker = world.add_machine("asker");
        let replies = run_on_machine(&world, asker, move |host| ask(host, requests.clone())).await;
        let record = guests.map(|guests| guests.record()).unwrap_or_default();
        world.machine_ids().into_iter().for_each(|machine| world.crash(machine));
        let cause = record.halt.map(|halt| halt.text).or(record.crash.map(|crash| crash.text));
        cause.map_or(replies, Err)
    });
    ended.map_err(|failure| failure.to_string())?.outcome
}

async fn ask(host: SimHost, requests: Vec<Vec<String>>) -> Result<Vec<Value>, String> {
    // A server answers PING while it is still loading.
    if !send_until_accepted(&host, NODE, &[&["DEL", "key"]], Mono(0) + READ_TIMEOUT).await {
        return Err("the server takes no writes".to_owned());
    }
    pipeline_of_words(&mut client(&host, NODE, READ_TIMEOUT), &requests)
        .await
        .map_err(|error| error.to_string())
}
