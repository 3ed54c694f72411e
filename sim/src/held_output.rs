//! Holds back what a process sends while it computes.
//!
//! A task runs in an instant of simulated time. If its work is to take time, what it writes must leave only at the
//! end of that time, and a crash before then must lose it. The writes use up the send window at once, so the task
//! sees the same short writes and full sockets as without the delay.

use squall_clock::Mono;

use crate::clock::Sleep;
use crate::connection::{ConnectionId, EndState, Side};
use crate::world::{World, WorldState};

/// Operations on sockets that have not taken effect yet. Dropping them loses them, as the end of the process does.
#[doc(hidden)]
#[derive(Default)]
pub struct HeldOutput(Vec<(ConnectionId, Side, SocketOutput)>);

/// An operation on a socket that the peer can observe.
pub(crate) enum SocketOutput {
    Data(Vec<u8>),
    Shutdown,
    Close,
}

impl World {
    /// Runs `act`, and holds back its writes, shutdowns and closes. Calls must not be nested.
    #[doc(hidden)]
    pub fn hold_output<R>(&self, act: impl FnOnce() -> R) -> (R, HeldOutput) {
        self.state().held_output = Some(HeldOutput::default());
        let outcome = act();
        (outcome, self.state().held_output.take().unwrap_or_default())
    }

    /// Lets held operations take effect, in their order.
    #[doc(hidden)]
    pub fn release_output(&self, held: HeldOutput) {
        let mut state = self.state();
        for (id, side, output) in held.0 {
            state.carry_out(id, side, output);
        }
    }

    /// Completes at `end`, like [`World::sleep_until`]. A saturated thread does this so often that it must not count
    /// as a timer that spins.
    #[doc(hidden)]
    pub fn compute_until(&self, end: Mono) -> Sleep {
        Sleep::new(self.clone(), end).uncounted()
    }
}

impl WorldState {
    /// Carries an operation out, or keeps it if output is being held.
    pub(crate) fn put_out(&mut self, id: ConnectionId, side: Side, output: SocketOutput) {
        match &mut self.held_output {
            Some(held) => held.0.push((id, side, output)),
            None => self.carry_out(id, side, output),
        }
    }

    fn carry_out(&mut self, id: ConnectionId, side: Side, output: SocketOutput) {
        match output {
            SocketOutput::Shutdown => self.send_fin(id, side),
            SocketOutput::Close => self.close(id, side),
            SocketOutput::Data(data) => {
                let Some(connection) = self.connections.get_mut(id) else { return };
                connection.pipe(side).held_bytes -= data.len();
                // The connection may have been reset while the process computed.
                if connection.end(side).state == EndState::Open && !connection.pipe(side).fin_sent {
                    self.transmit(id, side, &data);
                }
            }
        }
    }
}
