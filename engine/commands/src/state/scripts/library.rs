//! A function library: its header (`#!lua name=mylib`), its code, and the functions that the code registers
//! when it is loaded.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use mlua::RegistryKey;
use squall_base::allocation::{Buffer, allocation_bytes, arc_bytes, btree_bytes};
use squall_base::budget::Budget;
use squall_lua::MEMORY_BYTES_MAX;
use squall_resp::{Protocol, split_line};

use super::channel::{EngineResponse, LibraryFunction, LoadingLibrary, ScriptRequest, VmKind};
use super::coroutine::Step;
use super::globals::reads_global;
use super::register::{BAD_NAME, is_name};
use super::vm::{Vm, compiled_bytes};
use crate::{CommandError, CommandResult};

pub(crate) struct Library {
    pub code: Bytes,
    pub functions: BTreeMap<Vec<u8>, LibraryFunction>,
    /// Without the values that its code has made.
    pub heap_bytes: usize,
    pub uses_server_table: bool,
}

/// Time limit for loading a library, in time slices: half a second.
const LOAD_SLICES_MAX: usize = 500;

impl Library {
    /// Whether the code calls the table `redis` by its other name, which only Valkey has too.
    pub fn uses_server_table(code: &[u8]) -> bool {
        let body = Library::parse_header(code).map_or(code, |(_, code_at)| &code[code_at..]);
        reads_global(body, b"server")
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
        let refusal = |message: Vec<u8>| {
            CommandError::Bytes([b"ERR Error compiling function: ", message.as_slice()].concat())
        };
        let main = vm.compile_library(&code[code_at..]).map_err(refusal)?;
        let code_bytes = allocation_bytes(code.len()) + compiled_bytes(&main);
        let main = vm.store(main).map_err(refusal)?;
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
                let callback = vm.store(callback.take(&vm.lua).ok()?).ok()?;
                Some((name, LibraryFunction { callback, flags, description }))
            })
            .collect();
        if let Err(failure) = ended {
            return Err(CommandError::Bytes(
                [b"ERR Error registering functions: ", failure.line.as_slice()].concat(),
            ));
        }
        let functions: BTreeMap<_, _> = (functions.into_iter().collect::<Option<_>>())
            .ok_or(CommandError::line("ERR Error registering functions: not enough memory"))?;
        if functions.is_empty() {
            return Err(CommandError::line("ERR No functions registered"));
        }
        let texts = functions.iter().flat_map(|(name, function)| function.description.iter().chain([name]));
        // `Libraries::places` has two more copies of each name.
        let place_bytes: usize = functions.keys().map(|name| 2 * allocation_bytes(name.len())).sum();
        let heap_bytes = code_bytes
            + place_bytes
            + functions.len() * arc_bytes(size_of::<RegistryKey>())
            + btree_bytes::<Vec<u8>, LibraryFunction>(functions.len())
            + texts.map(Buffer::buffer_bytes).sum::<usize>();
        Ok(Library {
            code: code.clone(),
            functions,
            heap_bytes,
            uses_server_table: Library::uses_server_table(code),
        })
    }
}

/// All libraries by name, and the Lua VM that their functions run in.
#[derive(Default)]
pub struct Libraries {
    vm: Option<Vm>,
    pub(crate) by_name: BTreeMap<Vec<u8>, Library>,
    /// The functions of all libraries, by their names in lower case.
    places: BTreeMap<Vec<u8>, FunctionPlace>,
    /// The memory of the libraries.
    library_bytes: usize,
}

/// Where a function is.
struct FunctionPlace {
    library: Rc<[u8]>,
    /// As it was registered. A library may have several names that differ only in case; this is the first of them.
    name: Vec<u8>,
}

/// The memory of the two copies of a library's name.
fn name_bytes(name: &[u8]) -> usize {
    allocation_bytes(name.len()) + arc_bytes(name.len())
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
        let place = self.places.get(&name.to_ascii_lowercase())?;
        let functions = &self.by_name[&*place.library].functions;
        functions.get(name).or_else(|| functions.get(&place.name))
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.library_bytes
            + btree_bytes::<Vec<u8>, Library>(self.by_name.len())
            + btree_bytes::<Vec<u8>, FunctionPlace>(self.places.len())
    }

    fn insert(&mut self, name: &[u8], library: Library) {
        self.remove(name);
        // All its functions share one copy of the name, which may be long.
        let shared_name: Rc<[u8]> = name.into();
        for function in library.functions.keys() {
            let place = || FunctionPlace { library: Rc::clone(&shared_name), name: function.clone() };
            self.places.entry(function.to_ascii_lowercase()).or_insert_with(place);
        }
        self.library_bytes += name_bytes(name) + library.heap_bytes;
        self.by_name.insert(name.to_vec(), library);
    }

    pub(crate) fn remove(&mut self, name: &[u8]) -> bool {
        let Some(library) = self.by_name.remove(name) else { return false };
        self.library_bytes -= name_bytes(name) + library.heap_bytes;
        for function in library.functions.into_keys() {
            self.places.remove(&function.to_ascii_lowercase());
        }
        self.vm().release_dropped();
        true
    }

    /// Removes all libraries, and their VM.
    pub(crate) fn clear(&mut self) {
        *self = Libraries::default();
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
        let added = Library::load(self.vm(), code, code_at).and_then(|library| {
            self.refuse_known_functions(&name, &library)?;
            self.insert(&name, library);
            Ok(name)
        });
        // The code that registers functions has run, and a refused library leaves its functions behind.
        self.vm().release_dropped();
        added
    }

    /// Fails if another library has a function with the same name.
    fn refuse_known_functions(&self, name: &[u8], library: &Library) -> CommandResult {
        for function in library.functions.keys() {
            let place = self.places.get(&function.to_ascii_lowercase());
            if place.is_some_and(|place| *place.library != *name) {
                return Err(CommandError::Bytes(
                    [b"ERR Function ", function.as_slice(), b" already exists"].concat(),
                ));
            }
        }
        Ok(())
    }
}
