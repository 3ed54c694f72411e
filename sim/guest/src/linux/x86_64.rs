//! All that knows the registers and instructions of x86-64.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::sys::{self, Tid};

/// The value of `arch` in a seccomp filter.
pub(super) const AUDIT_ARCH: u32 = 0xc000_003e;
/// The instruction `syscall`.
pub(super) const SYSCALL_CODE: u64 = 0x050f;
pub(super) const SYSCALL_BYTES: u64 = 2;
/// Asks `arch_prctl` to make CPUID trap. Not every processor can.
pub(super) const ARCH_SET_CPUID: u64 = 0x1012;
const NO_CALL: u64 = u64::MAX;
/// The code segment of 64-bit programs.
const CODE_SEGMENT: u64 = 0x33;

#[derive(Clone, Copy)]
pub(super) struct Registers(libc::user_regs_struct);

impl Registers {
    /// All zero for a thread that has been killed.
    pub(super) fn of(tid: Tid) -> Registers {
        Registers(sys::registers(tid).unwrap_or_else(sys::no_registers))
    }

    pub(super) fn none() -> Registers {
        Registers(sys::no_registers())
    }

    pub(super) fn store(&self, tid: Tid) {
        sys::set_registers(tid, &self.0);
    }

    /// The number of the call that the thread is in.
    pub(super) fn call(&self) -> Option<u64> {
        Some(self.0.orig_rax).filter(|number| *number != NO_CALL)
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9]
    }

    pub(super) fn result(&self) -> i64 {
        self.0.rax as i64
    }

    pub(super) fn instruction(&self) -> u64 {
        self.0.rip
    }

    pub(super) fn stack(&self) -> u64 {
        self.0.rsp
    }

    pub(super) fn with_stack(mut self, address: u64) -> Registers {
        self.0.rsp = address;
        self
    }

    pub(super) fn is_64_bits(&self) -> bool {
        self.0.cs == CODE_SEGMENT
    }

    /// For a thread at the entry of a call: another call takes its place.
    pub(super) fn replacing_call(mut self, number: u64, arguments: [u64; 6]) -> Registers {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9] = arguments;
        self.0.orig_rax = number;
        self
    }

    /// For a thread anywhere else: it makes a call with the instruction at `address`.
    pub(super) fn making_call(self, address: u64, number: u64, arguments: [u64; 6]) -> Registers {
        let mut registers = self.replacing_call(NO_CALL, arguments);
        (registers.0.rip, registers.0.rax) = (address, number);
        registers
    }

    /// With `skips`, the kernel does not execute the call at whose entry the thread stands.
    pub(super) fn returning(mut self, result: i64, skips: bool) -> Registers {
        self.0.rax = result as u64;
        if skips {
            self.0.orig_rax = NO_CALL;
        }
        self
    }
}

/// Executes the instruction at which a thread has faulted, if that is RDTSC, RDTSCP or CPUID. The counter runs at 1 GHz.
pub(super) fn emulate_instruction(tid: Tid, nanoseconds: u64) -> bool {
    let Registers(mut state) = Registers::of(tid);
    let mut code = [0; 3];
    sys::read_memory(tid, state.rip, &mut code);
    let counter = (nanoseconds & 0xffff_ffff, nanoseconds >> 32);
    match code {
        [0x0f, 0x31, _] => ((state.rax, state.rdx), state.rip) = (counter, state.rip + 2),
        [0x0f, 0x01, 0xf9] => ((state.rax, state.rdx), state.rcx, state.rip) = (counter, 0, state.rip + 3),
        [0x0f, 0xa2, _] => {
            let CpuidResult { eax, ebx, ecx, edx } = cpuid(state.rax as u32, state.rcx as u32);
            [state.rax, state.rbx, state.rcx, state.rdx] = [eax, ebx, ecx, edx].map(u64::from);
            state.rip += 2;
        }
        _ => return false,
    }
    Registers(state).store(tid);
    true
}

/// This processor, without its generators of random numbers, the number of the core, and an invariant time-stamp counter.
fn cpuid(leaf: u32, subleaf: u32) -> CpuidResult {
    /// The instruction is slow in a virtual machine.
    static KNOWN: Mutex<BTreeMap<(u32, u32), CpuidResult>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    // Programs leave any value in the register of the subleaf where the leaf has none.
    let subleaf = if subleaf > 0xff { 0 } else { subleaf };
    let mut result = *known.entry((leaf, subleaf)).or_insert_with(|| __cpuid_count(leaf, subleaf));
    match leaf {
        1 => (result.ecx, result.ebx) = (result.ecx & !(1 << 30), result.ebx & 0x00ff_ffff),
        7 if subleaf == 0 => (result.ebx, result.ecx) = (result.ebx & !(1 << 18), result.ecx & !(1 << 22)),
        0xb | 0x1f | 0x8000_0026 => result.edx = 0,
        // A library that trusts the counter reads it in place of the system's clock. Each RDTSC traps to the tracer,
        // whereas `clock_gettime` stays within the guest.
        0x8000_0007 => result.edx &= !(1 << 8),
        0x8000_001e => (result.eax, result.ebx, result.ecx) = (0, result.ebx & !0xff, 0),
        _ => {}
    }
    result
}
