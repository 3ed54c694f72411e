//! The table of parts and decisions outside this process. In the replication stream and the append-only file, a record is
//! the argument of a PING, which Redis and Valkey execute without an effect. Snapshots have the records as auxiliary fields.

use bytes::Bytes;
use squall_commit::{Claim, Record};
use squall_resp::{Args, Limits, OwnedArgs, Parsed, RequestParser};

use crate::admission::add_claims;
use crate::table::Call;
use crate::{CommandError, CommandResult, Engine, database_selected_by};

/// The encoded record that a command of the stream carries, if any.
#[inline]
pub fn record_in(args: Args<'_>) -> Option<&[u8]> {
    args.get(1).filter(|text| Record::is_encoded_in(text) && args.len() == 2 && args.at(0) == b"PING")
}

/// The command that carries an encoded record.
pub fn record_command(encoded: &[u8]) -> [&[u8]; 2] {
    [b"PING", encoded]
}

impl Engine {
    /// Applies a record of this server's primary or files.
    pub(crate) fn apply_record(&mut self, encoded: &[u8]) -> CommandResult {
        let record = Record::decode(encoded)
            .ok_or(CommandError::line("ERR This record of a request across shards cannot be read"))?;
        let claims = self.claims_of(&self.parse_part(record.commands())).0;
        self.data.cross_shard.apply(record, claims, self.data.now.mono);
        Ok(())
    }

    /// The encoded records of the whole table.
    pub fn cross_shard_records(&self) -> Vec<Bytes> {
        self.data.cross_shard.records().map(|record| record.encode().into()).collect()
    }

    /// The commands of a part, each with its database.
    pub(super) fn parse_part(&self, mut encoded: &[u8]) -> Vec<(usize, OwnedArgs)> {
        let (mut parser, mut db, mut commands) = (RequestParser::new(), 0, Vec::new());
        while let Ok(Parsed::Command { consumed }) = parser.parse(encoded, &Limits::OF_SERVERS) {
            let args = parser.args(encoded);
            match database_selected_by(&self.data, args) {
                Some(selected) => db = selected,
                None => commands.push((db, OwnedArgs::from_args(args))),
            }
            encoded = &encoded[consumed..];
        }
        commands
    }

    /// The claims of these commands, and for each command the number of claims up to its end.
    pub(super) fn claims_of(&self, commands: &[(usize, OwnedArgs)]) -> (Vec<Claim>, Vec<usize>) {
        let (mut claims, mut ends) = (Vec::new(), Vec::new());
        for (db, command) in commands {
            if let Some(call) = Call::find(self.table, command.as_args()) {
                add_claims(&self.data, &call, *db, &mut claims);
            }
            ends.push(claims.len());
        }
        (claims, ends)
    }
}
