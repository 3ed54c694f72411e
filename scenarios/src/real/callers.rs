//! Finds which of the user's programs has opened a connection. All of them call from 127.0.0.1, and learn the same
//! addresses from sentinels and clusters, so only the kernel knows: it lists each socket, and the sockets of each process.

#![allow(clippy::disallowed_methods, reason = "the kernel's tables are real files")]

use std::collections::BTreeMap;
use std::fs::{read_dir, read_link, read_to_string};
use std::net::SocketAddr;

use squall_analysis::traffic::SharedTraffic;
use squall_sim::MachineId;

/// The machines on which the user's programs run.
#[derive(Default)]
pub(super) struct GuestMachines {
    commands: BTreeMap<MachineId, SharedTraffic>,
    /// By the ID of each program's first process, which leads its group.
    started: BTreeMap<u32, MachineId>,
    has_warned: bool,
}

impl GuestMachines {
    /// Keeps the commands of this machine from now on.
    pub(super) fn add(&mut self, machine: MachineId) -> SharedTraffic {
        self.commands.entry(machine).or_default().clone()
    }

    pub(super) fn started(&mut self, machine: MachineId, process: u32) {
        self.started.insert(process, machine);
    }

    pub(super) fn commands_of(&self, machine: MachineId) -> Option<SharedTraffic> {
        self.commands.get(&machine).cloned()
    }

    pub(super) fn caller(&mut self, caller: SocketAddr, called: SocketAddr) -> Option<MachineId> {
        if self.commands.len() < 2 {
            return self.commands.keys().next().copied();
        }
        let owner = owner_of(caller, called, &self.started.keys().copied().collect::<Vec<_>>());
        if owner.is_none() && !std::mem::replace(&mut self.has_warned, true) {
            eprintln!(
                "squall: warning: no process of your programs holds the connection from {caller}, so it is in none of their zones"
            );
        }
        owner.map(|process| self.started[&process])
    }
}

/// The one of `programs`, by process ID, that holds the connection from `caller` to `called`, or whose descendant does.
fn owner_of(caller: SocketAddr, called: SocketAddr, programs: &[u32]) -> Option<u32> {
    let socket = format!("socket:[{}]", inode_of(caller, called)?);
    let holds = |process: u32| {
        let mut files = read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        files.any(|file| read_link(file.path()).is_ok_and(|target| target.as_os_str() == socket.as_str()))
    };
    let relatives = parents_and_groups();
    relatives.keys().find_map(|process| {
        // A process whose parent has ended is still in the program's group.
        let line = std::iter::successors(relatives.get(process), |(parent, _)| relatives.get(parent));
        let mut groups = line.take(relatives.len()).map(|(_, group)| *group);
        groups.find(|group| programs.contains(group)).filter(|_| holds(*process))
    })
}

fn inode_of(caller: SocketAddr, called: SocketAddr) -> Option<String> {
    let written = |address| match address {
        SocketAddr::V4(address) => {
            Some(format!("{:08X}:{:04X}", u32::from_ne_bytes(address.ip().octets()), address.port()))
        }
        SocketAddr::V6(_) => None,
    };
    let (local, remote) = (written(caller)?, written(called)?);
    // Java calls IPv4 addresses from IPv6 sockets.
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().find_map(|table| {
        read_to_string(table).ok()?.lines().find_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let inode = fields.get(9)?;
            (fields[1].ends_with(&local) && fields[2].ends_with(&remote)).then(|| (*inode).to_owned())
        })
    })
}

fn parents_and_groups() -> BTreeMap<u32, (u32, u32)> {
    let entries = read_dir("/proc").into_iter().flatten().flatten();
    let relatives = entries.filter_map(|entry| {
        let process = entry.file_name().to_str()?.parse().ok()?;
        // `ID (NAME) STATE PARENT GROUP ...`, where the name may contain anything.
        let status = read_to_string(entry.path().join("stat")).ok()?;
        let mut fields = status.rsplit_once(')')?.1.split_whitespace().skip(1);
        Some((process, (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?)))
    });
    relatives.collect()
}
