//! The conventions of the workspace that a test can check: where files are, how they begin, forbidden names, and
//! the dependencies between crates and modules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cargo_metadata::{DependencyKind, Metadata, MetadataCommand};

/// Everything that may be in the root directory of the repository.
const TOP: &[&str] = &[
    ".cargo",
    ".ci",
    ".github",
    ".gitignore",
    ".gitattributes",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "SECURITY.md",
    "bench",
    "clippy.toml",
    "deny.toml",
    "docs",
    "engine",
    "examples",
    "net",
    "packaging",
    "rust-toolchain.toml",
    "rustfmt.toml",
    "scenarios",
    "sim",
    "tests",
];

/// Words without meaning for a reader.
const BANNED: &[&str] =
    &["util", "utils", "helper", "helpers", "manager", "misc", "impl", "v2", "new", "fast", "optimized"];

struct Source {
    path: String,
    text: String,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is above its crates")
}

/// All Rust files of the workspace.
#[allow(clippy::disallowed_methods, reason = "the sources lie on a real disk")]
fn sources() -> Vec<Source> {
    let mut found = Vec::new();
    let mut folders: Vec<PathBuf> = vec![root().to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("a folder can be read").flatten() {
            let path = entry.path();
            let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
            // A module may be called `target` too, but has no manifest beside it.
            let is_build = path.ends_with("target") && folder.join("Cargo.toml").exists();
            if is_hidden || is_build {
                continue;
            }
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = String::from_utf8(std::fs::read(&path).expect("a source can be read"));
                let path = path.strip_prefix(root()).expect("it lies below the root").display().to_string();
                found.push(Source { path, text: text.expect("sources are UTF-8") });
            }
        }
    }
    found.sort_by(|one, other| one.path.cmp(&other.path));
    assert!(found.len() > 30, "the sources were not found");
    found
}

fn workspace() -> Metadata {
    MetadataCommand::new()
        .manifest_path(root().join("Cargo.toml"))
        .no_deps()
        .other_options(["--offline".to_owned()])
        .exec()
        .expect("cargo can describe the workspace")
}

fn complain(faults: Vec<String>) {
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
#[ignore = "needs a checkout of git"]
fn the_root_directory_contains_only_listed_entries() {
    // Only tracked files count, since editors and servers leave files of their own in a checkout.
    let listing = std::process::Command::new("git").arg("ls-files").current_dir(root()).output();
    let listing = listing.ok().filter(|it| it.status.success()).expect("the sources are a checkout of git");
    let paths = String::from_utf8_lossy(&listing.stdout);
    let names: BTreeSet<&str> = paths.lines().filter_map(|path| path.split('/').next()).collect();
    let unlisted = names.into_iter().filter(|name| !TOP.contains(name));
    complain(unlisted.map(|name| format!("{name}: has no place")).collect());
}

#[test]
fn every_file_begins_with_its_description() {
    let bare = |source: &&Source| !source.text.starts_with("//! ");
    complain(
        sources().iter().filter(bare).map(|source| format!("{}: no `//!` header", source.path)).collect(),
    );
}

#[test]
fn no_name_contains_a_banned_word() {
    let mut faults = Vec::new();
    for source in sources() {
        let path = Path::new(&source.path);
        for part in path.components().map(|part| part.as_os_str().to_string_lossy().into_owned()) {
            let stem = part.trim_end_matches(".rs").to_owned();
            if stem.split(['_', '-']).any(|word| BANNED.contains(&word)) {
                faults.push(format!("{}: {part} is no name", source.path));
            }
        }
        for (number, line) in source.text.lines().enumerate() {
            if let Some(name) = type_defined_in(line)
                && words_of(name).iter().any(|word| BANNED.contains(&word.as_str()))
            {
                faults.push(format!("{}:{}: {name} is no name", source.path, number + 1));
            }
        }
    }
    complain(faults);
}

#[test]
fn no_unfinished_notes_remain() {
    // Concatenated here, so that this file does not match itself.
    let unfinished = ["TO".to_owned() + "DO", "FIX".to_owned() + "ME", "todo".to_owned() + "!("];
    let unfinished =
        unfinished.into_iter().chain(["unimplemented".to_owned() + "!(", "#[ig".to_owned() + "nore]"]);
    let words: Vec<String> = unfinished.chain(["/wo".to_owned() + "rk/"]).collect();
    let mut faults = Vec::new();
    for source in sources() {
        for (number, line) in source.text.lines().enumerate() {
            faults.extend(
                words
                    .iter()
                    .filter(|word| line.contains(*word))
                    .map(|word| format!("{}:{}: {word}", source.path, number + 1)),
            );
        }
    }
    complain(faults);
}

/// The crates that may have `unsafe` anywhere, and the files that may have it in the others.
const UNSAFE_CRATES: [&str; 2] = ["engine/lua/", "engine/store/"];
const UNSAFE_FILES: [&str; 5] = [
    "engine/server/src/bin/squall-server/allocator.rs",
    "net/src/real/platform/cpu_time.rs",
    "net/src/real/tls/context.rs",
    "scenarios/runner/src/tls/fixed_randomness.rs",
    "sim/guest/src/linux/sys.rs",
];

#[test]
fn unsafe_code_lives_only_in_the_listed_places() {
    let mut faults = Vec::new();
    for Source { path, text } in sources() {
        if !path.contains("/src/") || UNSAFE_CRATES.iter().any(|folder| path.starts_with(folder)) {
            continue;
        }
        let is_root = path.ends_with("/lib.rs") || path.ends_with("/main.rs");
        // The folder `bin` holds programs, which are no part of the library beside it.
        let has_unsafe_file = |folder| {
            UNSAFE_FILES
                .iter()
                .filter_map(|file| file.strip_prefix(folder))
                .any(|rest| !rest.starts_with("bin/"))
        };
        let folder = path.strip_suffix("lib.rs").or(path.strip_suffix("main.rs"));
        let level = if folder.is_some_and(has_unsafe_file) { "deny" } else { "forbid" };
        if is_root && !text.contains(&format!("#![{level}(unsafe_code)]")) {
            faults.push(format!("{path}: no `#![{level}(unsafe_code)]`"));
        }
        if text.contains("allow(unsafe_code") && !UNSAFE_FILES.contains(&path.as_str()) {
            faults.push(format!("{path}: may not allow unsafe code"));
        }
    }
    complain(faults);
}

/// The development build turns debug assertions off in most crates, where one would never be checked.
#[test]
fn crates_without_debug_assertions_have_none() {
    let manifest: toml::Table = include_str!("../../../Cargo.toml").parse().expect("the manifest is TOML");
    let overrides = &manifest["profile"]["dev"]["package"];
    let sources = sources();
    let mut faults = Vec::new();
    for package in &workspace().packages {
        let setting = overrides.get(package.name.as_str()).and_then(|it| it.get("debug-assertions"));
        if setting.and_then(toml::Value::as_bool) == Some(true) {
            continue;
        }
        let folder = package.manifest_path.with_file_name("");
        let own = sources.iter().filter(|source| root().join(&source.path).starts_with(folder.join("src")));
        let asserting = own.filter(|source| source.text.contains("debug_assert"));
        faults.extend(asserting.map(|source| format!("{}: use `assert!`", source.path)));
    }
    complain(faults);
}

const PLATFORM: &str = "net/src/real/platform/";
/// Paths, calls and flags that macOS lacks.
const LINUX_ONLY: &str = r#""/proc "/sys "/dev/log "/dev/shm target_os os::linux libc:: rustix::thread rustix::event
    sysinfo fadvise fallocate sync_file_range pipe_size TMPFILE NOSIGNAL memfd eventfd timerfd inotify prctl
    quickack tcp_cork user_timeout bind_device Boottime MonotonicCoarse RealtimeCoarse"#;

#[test]
fn what_only_linux_has_is_in_one_module_with_a_fallback() {
    let sources = sources();
    let is_of_server =
        |path: &str| (path.starts_with("engine/") || path.starts_with("net/")) && path.contains("/src/");
    let mut faults = Vec::new();
    for source in sources.iter().filter(|it| is_of_server(&it.path) && !it.path.starts_with(PLATFORM)) {
        let found = LINUX_ONLY.split_whitespace().filter(|word| source.text.contains(word));
        faults.extend(found.map(|word| format!("{}: {word} belongs in {PLATFORM}", source.path)));
    }
    complain(faults);
    let items = |file: &str| -> Vec<_> {
        let source = sources.iter().find(|it| it.path == format!("{PLATFORM}{file}")).expect("it exists");
        source.text.lines().filter_map(|line| line.strip_prefix("pub ")?.split(['(', ':']).next()).collect()
    };
    assert_eq!(items("linux.rs"), items("portable.rs"));
}

/// The simulator, and the crates that may use it.
const SIMULATED: &[&str] = &[
    "sim",
    "guest",
    "suite",
    "scenario-format",
    "analysis",
    "http-load",
    "runner",
    "scenarios",
    "manual",
    "crate-tests",
];

/// The crates that each crate may use, as the table of `docs/architecture.md` has them.
fn allowed_crates() -> BTreeMap<&'static str, Vec<&'static str>> {
    let page = include_str!("../../../docs/architecture.md");
    let (_, table) = page.split_once("| crate | uses |").expect("the page has the table");
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let cells = rows.map(|row| row.split('|').map(str::trim).collect::<Vec<_>>());
    cells.map(|cells| (cells[1].trim_matches('`'), cells[2].split(", ").collect())).collect()
}

#[test]
fn crates_use_only_the_allowed_crates() {
    let metadata = workspace();
    let arrows = allowed_crates();
    let mut faults = Vec::new();
    for package in &metadata.packages {
        let name = package.name.trim_start_matches("squall-").to_owned();
        let Some(allowed) = arrows.get(name.as_str()) else {
            faults.push(format!("{name}: is missing from the table of docs/architecture.md"));
            continue;
        };
        let simulated = SIMULATED.contains(&name.as_str());
        for dependency in &package.dependencies {
            let target = dependency.name.trim_start_matches("squall-");
            let ours = dependency.name.starts_with("squall-");
            let drawn = allowed.contains(&target) || dependency.kind != DependencyKind::Normal;
            if ours && !drawn {
                faults.push(format!(
                    "{name} uses {target}: the table of docs/architecture.md does not allow it"
                ));
            }
            // Not even as a dev-dependency or an optional one: Cargo unifies features, so the server would link it.
            if !simulated && (SIMULATED.contains(&target) || target == "madsim") {
                faults.push(format!("{name} -> {target}: production code knows no simulator"));
            }
        }
    }
    complain(faults);
}

const COMMANDS: &str = "engine/commands/src/";
/// They count as one module with `engine`: it holds handlers and tasks, and these take the engine and the node.
const PARTS_OF_ENGINE: &[&str] = &["context", "node_control", "tasks"];

/// The modules of these crates can be read one after the other, as no two of them depend on each other.
#[test]
fn the_modules_of_commands_node_and_scenarios_form_no_circle() {
    for folder in [
        COMMANDS,
        "engine/node/src/",
        "scenarios/src/",
        "scenarios/format/src/",
        "scenarios/analysis/src/",
        "scenarios/runner/src/",
    ] {
        let modules = modules_in_circles(imports_by_module(folder));
        assert!(modules.is_empty(), "these modules depend on each other: {modules:?}");
    }
}

#[test]
fn the_layers_of_commands_import_only_from_below() {
    let imports = imports_by_module(COMMANDS);
    let is_low = |module: &String| module.starts_with("state") || module == "table";
    let is_family =
        |module: &String| imports["registry"].contains(module) && !is_low(module) && module != "engine";
    for (module, used) in &imports {
        let is_above = |other: &&String| match module.as_str() {
            "engine" | "admission" | "dispatch" => is_family(other),
            _ => is_low(module) && !is_low(other),
        };
        let above: Vec<_> = used.iter().filter(|it| imports.contains_key(*it)).filter(is_above).collect();
        assert!(above.is_empty(), "{module} imports {above:?}");
    }
}

/// The paths at the start of `text`. `a::{b, c::d}` has two.
fn paths_at(text: &str) -> Vec<String> {
    let end = text.find(|c: char| !c.is_alphanumeric() && !"_:".contains(c)).unwrap_or(text.len());
    let (start, rest) = text.split_at(end);
    match rest.strip_prefix('{').and_then(|rest| rest.split_once(';')) {
        Some((list, _)) => {
            list.split(',').flat_map(|it| paths_at(it.trim())).map(|it| format!("{start}{it}")).collect()
        }
        None => vec![start.to_owned()],
    }
}

/// The modules that each module of a crate names, also through what `lib.rs` exports.
fn imports_by_module(folder: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let name = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    // In these folders, each file is a module of its own.
    let module = |path: &str| match path.split_once(['/', ':']) {
        Some((group @ ("nodes" | "run" | "measures" | "report" | "state"), rest)) => {
            let inner = name(rest.trim_start_matches(':'));
            let is_file = ["", ".rs"].map(|end| root().join(format!("{folder}{group}/{inner}{end}")));
            let is_module = !["", "mod"].contains(&inner.as_str()) && is_file.iter().any(|it| it.exists());
            if is_module { format!("{group}::{inner}") } else { group.to_owned() }
        }
        _ if folder == COMMANDS && PARTS_OF_ENGINE.contains(&name(path).as_str()) => "engine".to_owned(),
        _ => name(path),
    };
    let sources = sources();
    let lib = sources.iter().find(|source| source.path == format!("{folder}lib.rs")).expect("a library");
    let exports: Vec<_> = lib.text.split("pub use ").skip(1).flat_map(paths_at).collect();
    let origin = |path: String| {
        let end = format!("::{}", name(&path));
        module(exports.iter().find(|export| export.ends_with(&end)).unwrap_or(&path))
    };
    for source in &sources {
        let Some(path) = source.path.strip_prefix(folder) else { continue };
        if !path.starts_with("bin/") && path != "lib.rs" {
            let code: String = source.text.lines().filter(|line| !line.trim().starts_with("//")).collect();
            let is_state = Path::new(path).parent() == Some(Path::new("state"));
            let code = if is_state { code.replace("super::", "crate::state::") } else { code };
            uses.entry(module(path))
                .or_default()
                .extend(code.split("crate::").skip(1).flat_map(paths_at).map(origin));
        }
    }
    uses
}

/// The modules that depend on each other, and those that use them.
fn modules_in_circles(mut uses: BTreeMap<String, BTreeSet<String>>) -> BTreeSet<String> {
    let is_free = |uses: &BTreeMap<String, BTreeSet<String>>, module: &String| {
        uses[module].iter().all(|used| used == module || !uses.contains_key(used))
    };
    while let Some(module) = uses.keys().find(|module| is_free(&uses, module)).cloned() {
        uses.remove(&module);
    }
    uses.into_keys().collect()
}

/// Cargo would never run them.
#[test]
fn targets_that_are_not_tested_have_no_unit_tests() {
    let sources = sources();
    let mut faults = Vec::new();
    for target in workspace().packages.iter().flat_map(|package| &package.targets).filter(|one| !one.test) {
        let Ok(main) = target.src_path.strip_prefix(root()) else { continue };
        let folder = format!("{}/", main.parent().expect("it lies in a folder"));
        let is_other = |path: &str| target.is_lib() && path.starts_with(&format!("{folder}bin/"));
        let of_target = sources.iter().filter(|source| match target.is_lib() || target.is_bin() {
            true => source.path.starts_with(&folder) && !is_other(&source.path),
            false => source.path == *main,
        });
        let tested = of_target.filter(|source| source.text.contains("#[test]"));
        faults.extend(tested.map(|source| format!("{}: `test = false`, so they never run", source.path)));
    }
    complain(faults);
}

#[test]
fn the_catalogue_lists_exactly_the_scenario_files() {
    let files: BTreeSet<String> = std::fs::read_dir(root().join("scenarios/files"))
        .expect("the scenarios can be listed")
        .flatten()
        .map(|entry| entry.file_name().to_string_lossy().trim_end_matches(".toml").to_owned())
        .collect();
    let entries =
        squall_scenarios::catalog::BUILTIN_SCENARIOS.iter().map(|entry| entry.name.to_owned()).collect();
    assert_eq!(files, entries);
}

/// The name of the type that a line defines.
fn type_defined_in(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace().skip_while(|word| word.starts_with("pub"));
    ["struct", "enum", "trait", "type"].contains(&words.next()?).then_some(())?;
    let name = words.next()?;
    Some(&name[..name.find(|c: char| !c.is_alphanumeric()).unwrap_or(name.len())])
}

/// Splits `FastTable` into `fast` and `table`.
fn words_of(name: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for letter in name.chars() {
        if letter.is_uppercase() || words.is_empty() {
            words.push(String::new());
        }
        words.last_mut().expect("a word was begun").extend(letter.to_lowercase());
    }
    words
}

#[test]
fn the_functions_of_these_tests_work() {
    assert_eq!(paths_at("a::{b, c::d}; e"), ["a::b", "a::c::d"]);
    assert_eq!(words_of("FastTable"), ["fast", "table"]);
    assert_eq!(type_defined_in("pub(crate) struct LinkManager<T> {"), Some("LinkManager"));
    assert_eq!(type_defined_in("    let structure = 1;"), None);
}
