//! Requests that concern certain shards of this server, by their [`Scope`].

use squall_commands::table::{Merge, Scope};
use squall_resp::Args;

use super::Surroundings;
use super::queue::{Finish, Gather, Kind, Lane};
use super::requests::{Request, Taken, optional_part};

impl<N: Surroundings> Request<'_, N> {
    pub fn place_in_scope(&mut self, args: Args<'_>, scope: Scope) -> Taken {
        self.drain()?;
        let config = &self.engine.config;
        if scope == Scope::Own || config.is_first_shard() {
            return self.run_here(args);
        }
        let address = (self.engine.node_status.own_host.clone(), config.port_of_shard(0));
        let first = self.node.proxy().0.routes.id_of(&address);
        let parts = vec![optional_part(first, Lane::Blocking, args)];
        self.enqueue(Kind::Gather(Gather::of(parts, Finish::Merge(Merge::First))), true);
        Ok(())
    }
}
