//! A function library: its header (`#!lua name=mylib`), its code, and the functions that the code registers
//! when it is loaded.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_base::allocation::{Buffer, allocation_bytes, btree_bytes};
use squall_base::budget::Budget;
use squall_lua::MEMORY_BYTES_MAX;
use squall_resp::{Protocol, split_line};

use super::channel::{EngineResponse, LibraryFunction, LoadingLibrary, ScriptRequest, VmKind};
use super::coroutine::Step;
use super::register::{BAD_NAME, is_name};
use super::vm::{Vm, compiled_bytes};
use crate::{CommandError, CommandResult};

pub(crate) struct Library {
    pub code: Bytes,
    pub functions: BTreeMap<Vec<u8>, LibraryFunction>,
    /// Without the values that its code has made.
    pub heap_bytes: usize,
}

/// Time limit for loading a library, in time slices: half a second.
const LOAD_SLICES_MAX: usize = 500;

impl Library {
    /// Finds a function, ignoring case.
    pub(crate) fn function(&self, name: &[u8]) -> Option<&LibraryFunction> {
        let exact = self.functions.get(name);
        exact.or_else(|| {
            let same = |known: &&Vec<u8>| known.eq_ignore_ascii_case(name);
            self.functions.keys().find(same).map(|known| &self.functions[known])
        })
    }

    /// Parses the first line of `code`. Returns the library's name and the offset of the code after the
    /// header.
    pub fn parse_header(code: &[u8]) -> Result<(Vec<u8>, usize), CommandError> {
        let first = code.strip_prefix(b"#!").ok_or(CommandError::line("ERR Missing library metadata"))?;
        let end = first.iter().position(|&byte| byte == b'\n');
        let end = end.ok_or(CommandError::line("ERR Invalid library metadata"))?;
        let (mut text, mut ranges) = (Vec::new(), Vec::new());
        // Names may be quoted as in redis-cli. The first word is `#!` with the engine, if there is one.
        split_line(&code[..end + 2], &mut text, &mut ranges)
            .map_err(|_| CommandError::line("ERR Invalid library metadata"))?;
        let mut words = ranges.iter().map(|range| &text[range.start as usize..][..range.len as usize]);
        let engine = words.next().and_then(|word| word.strip_prefix(b"#!")).unwrap_or_default();
        let mut name = None;
        for word in words {
            match word.strip_prefix(b"name=") {
                Some(_) if name.is_some() => {
                    return Err(CommandError::line(
                        "ERR Invalid metadata value, name argument was given multiple times",
                    ));
                }
                Some(value) => name = Some(value),
                None => {
                    return Err(CommandError::Bytes([b"ERR Invalid metadata value given: ", word].concat()));
                }
            }
        }
        let name = name.ok_or(CommandError::line("ERR Library name was not given"))?;
        if !is_name(name) {
            return Err(CommandError::line(BAD_NAME));
        }
        if !engine.eq_ignore_ascii_case(b"lua") {
            return Err(CommandError::Bytes([b"ERR Engine '", engine, b"' not found"].concat()));
        }
        Ok((name.to_vec(), 2 + end))
    }

    /// Runs the code of a library, which registers its functions. `code_at` is the offset after the header.
    pub fn load(vm: &mut Vm, code: &Bytes, code_at: usize) -> Result<Library, CommandError> {
        let main = vm.compile_library(&code[code_at..]).map_err(|message| {
            CommandError::Bytes([b"ERR Error compiling function: ", message.as_slice()].concat())
        })?;
        let code_bytes = allocation_bytes(code.len()) + compiled_bytes(&main);
        *vm.channel.loading_library.borrow_mut() = Some(LoadingLibrary::new());
        vm.set_loading(true);
        let mut coroutine = vm.start(main, None, Protocol::Resp2);
        // The same limit on every server: a replica has to load what its primary has.
        coroutine.set_budget(Budget::new(MEMORY_BYTES_MAX, usize::MAX));
        let (mut slices, mut answer) = (0, None);
        let ended = loop {
            match coroutine.resume_without_commands(answer.take()) {
                Step::Ended(ended) => break ended,
                Step::Asks(ScriptRequest::Pause) if slices == LOAD_SLICES_MAX => {
                    answer = Some(EngineResponse::Kill("ERR FUNCTION LOAD timeout"));
                }
                // Log messages are dropped while a library is loaded.
                Step::Asks(_) => {
                    slices += 1;
                    answer = Some(EngineResponse::GoOn);
                }
            }
        };
        vm.retire(coroutine);
        vm.set_loading(false);
        let functions = vm.channel.loading_library.borrow_mut().take().expect("the library is being loaded");
        // All are taken from the VM, also those of a library that has failed.
        let functions: Vec<_> = (functions.into_iter())
            .map(|(name, LibraryFunction { callback, flags, description })| {
                Ok((name, LibraryFunction { callback: callback.take(&vm.lua)?, flags, description }))
            })
            .collect();
        if let Err(failure) = ended {
            return Err(CommandError::Bytes(
                [b"ERR Error registering functions: ", failure.line.as_slice()].concat(),
            ));
        }
        let functions: BTreeMap<_, _> = (functions.into_iter().collect::<mlua::Result<_>>())
            .map_err(|_| CommandError::line("ERR Error registering functions: not enough memory"))?;
        if functions.is_empty() {
            return Err(CommandError::line("ERR No functions registered"));
        }
        let texts = functions.iter().flat_map(|(name, function)| function.description.iter().chain([name]));
        let heap_bytes = code_bytes
            + btree_bytes::<Vec<u8>, LibraryFunction>(functions.len())
            + texts.map(Buffer::buffer_bytes).sum::<usize>();
        Ok(Library { code: code.clone(), functions, heap_bytes })
    }
}

/// All libraries by name, and the Lua VM that their functions run in.
#[derive(Default)]
pub struct Libraries {
    vm: Option<Vm>,
    pub(crate) by_name: BTreeMap<Vec<u8>, Library>,
    /// The memory of the libraries.
    library_bytes: usize,
}

impl Libraries {
    pub(crate) fn vm(&mut self) -> &mut Vm {
        self.vm.get_or_insert_with(|| Vm::new(VmKind::Functions))
    }

    pub fn vm_bytes(&self) -> usize {
        self.vm.as_ref().map_or(0, Vm::used_bytes)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn functions(&self) -> usize {
        self.by_name.values().map(|library| library.functions.len()).sum()
    }

    pub fn text_bytes(&self) -> usize {
        self.by_name.values().map(|library| library.code.len()).sum()
    }

    /// Finds a function, ignoring case. Function names are unique across libraries.
    pub(crate) fn function(&self, name: &[u8]) -> Option<&LibraryFunction> {
        self.by_name.values().find_map(|library| library.function(name))
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.library_bytes + btree_bytes::<Vec<u8>, Library>(self.by_name.len())
    }

    fn insert(&mut self, name: &[u8], library: Library) {
        self.remove(name);
        self.library_bytes += allocation_bytes(name.len()) + library.heap_bytes;
        self.by_name.insert(name.to_vec(), library);
    }

    pub(crate) fn remove(&mut self, name: &[u8]) -> bool {
        let Some(library) = self.by_name.remove(name) else { return false };
        self.library_bytes -= allocation_bytes(name.len()) + library.heap_bytes;
        true
    }

    /// Removes all libraries, and their VM.
    pub(crate) fn clear(&mut self) {
        self.by_name.clear();
        self.library_bytes = 0;
        self.vm = None;
    }

    /// The code of every library, for snapshots.
    pub fn codes(&self) -> Vec<Bytes> {
        self.by_name.values().map(|library| library.code.clone()).collect()
    }

    pub(crate) fn codes_by_name(&self) -> BTreeMap<Vec<u8>, Bytes> {
        self.by_name.iter().map(|(name, library)| (name.clone(), library.code.clone())).collect()
    }

    /// Replaces all libraries by those of a loaded dataset. Fails if a library cannot be loaded.
    pub(crate) fn replace_all(&mut self, codes: &[Bytes]) -> Result<(), String> {
        self.clear();
        for code in codes {
            self.add(code, true).map_err(|error| String::from_utf8_lossy(&error.text()).into_owned())?;
        }
        Ok(())
    }

    /// Loads a library and returns its name.
    pub(crate) fn add(&mut self, code: &Bytes, replace: bool) -> Result<Vec<u8>, CommandError> {
        let (name, code_at) = Library::parse_header(code)?;
        if !replace && self.by_name.contains_key(&name) {
            return Err(CommandError::Bytes(
                [b"ERR Library '", name.as_slice(), b"' already exists"].concat(),
            ));
        }
        let library = Library::load(self.vm(), code, code_at)?;
        self.refuse_known_functions(&name, &library)?;
        self.insert(&name, library);
        Ok(name)
    }

    /// Fails if another library has a function with the same name.
    fn refuse_known_functions(&self, name: &[u8], library: &Library) -> CommandResult {
        let others = self.by_name.iter().filter(|(other, _)| *other != name);
        for (_, other) in others {
            if let Some(known) = library.functions.keys().find(|known| other.function(known).is_some()) {
                let line = [b"ERR Function ", known.as_slice(), b" already exists"].concat();
                return Err(CommandError::Bytes(line));
            }
        }
        Ok(())
    }
}
