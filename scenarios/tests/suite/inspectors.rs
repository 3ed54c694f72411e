//! The two ways to read the state of a node.

use squall_clock::Nanos;
use squall_runner::nodes::node_client::{NodeClient, TIMEOUT, query_states};
use squall_runner::nodes::node_state::NodeInspector;
use squall_runner::nodes::sampler::Samples;
use squall_runner::run::operator::run_on_machine;
use squall_runner::run::runner::Runner;
use squall_scenarios::catalog::load;
use squall_sim::checkers::find_divergences;
use squall_sim::{World, WorldOptions, run};

#[test]
fn both_ways_to_read_a_node_agree() {
    for name in ["cluster-failover", "primary-crash"] {
        let scenario = load(name).unwrap().scenario;
        let outcome = run(1, WorldOptions::default(), async move |world: World| {
            let samples = Samples::new(&scenario.observe);
            let _stage = Runner::simulated(world.clone(), &scenario, &samples);
            world.sleep(Nanos::from_secs(15)).await;
            let reader = world.add_machine("asker");
            let output = run_on_machine(&world, reader, move |host| {
                let mut nodes = NodeClient::for_all(&host, &scenario, TIMEOUT);
                async move {
                    let states = query_states(&mut nodes).await;
                    let mut held = Vec::new();
                    for node in &mut nodes {
                        let memory = node.memory().await.expect("the node answers");
                        held.push((node.node.clone(), memory.dataset, memory.replica_output_max));
                    }
                    (states, held)
                }
            })
            .await;
            let (states, held) = output;
            assert!(states.len() > 1);
            assert_eq!(samples.roles.states(), states);
            let seen = samples.memory();
            for (name, dataset, replica_output_max) in held {
                let last = seen.iter().rfind(|sample| sample.node == name).expect("it is watched");
                assert_eq!((last.dataset, last.replica_output_max), (dataset, replica_output_max));
            }
            let data = samples.digests();
            assert!(data.len() >= states.len());
            assert_eq!(find_divergences(&data), []);
        });
        outcome.unwrap();
    }
}
