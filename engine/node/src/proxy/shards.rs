//! Requests that concern certain shards of this server, by their [`Scope`].

use squall_commands::table::{Flag, Merge, Row, Scope};
use squall_resp::Args;

use super::Surroundings;
use super::queue::{Finish, Gather, Kind, Lane, Target};
use super::requests::{Request, Route, Taken, finish_of, optional_part};

impl<N: Surroundings> Request<'_, N> {
    pub fn place_in_scope(&mut self, row: &'static Row, args: Args<'_>, scope: Scope) -> Taken {
        self.drain()?;
        let (config, routes) = (&self.engine.config, &mut self.node.proxy().0.routes);
        if row.command.flags.has(Flag::Write) {
            // For WAITAOF: each shard logs a change of libraries.
            routes.primaries.keys().for_each(|server| self.client.note_write(*server, routes.version));
        }
        let (servers, finish) = match scope {
            Scope::Unsupported => return self.refuse(row, row.unsupported_with_shards("")),
            Scope::Own => return self.run_here(args),
            Scope::Key => {
                let slot = self.engine.data.slot_of_key(self.session.db, args.at(2));
                return self.forward(row, args, Route::to(Target::Slot(slot), Lane::Shared));
            }
            Scope::First if config.is_first_shard() => return self.run_here(args),
            Scope::First => {
                let first =
                    routes.id_of(&(self.engine.node_status.own_host.clone(), config.port_of_shard(0)));
                (vec![first], Finish::Merge(Merge::First))
            }
            Scope::Each(merge) => (routes.primaries.keys().copied().collect(), finish_of(merge, args)),
        };
        let parts = servers.into_iter().map(|server| optional_part(server, Lane::Blocking, args)).collect();
        self.enqueue(Kind::Gather(Gather::of(parts, finish)), true);
        Ok(())
    }
}
