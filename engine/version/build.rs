//! Finds the commit: in `SQUALL_COMMIT`, in a packaged crate, or in the checkout.
#![allow(clippy::disallowed_methods, reason = "a build script gets its input from the environment")]

use std::process::Command;
use std::{env, fs};

const DIGITS: usize = 8;

/// The files that the programs are built from, as patterns of git. `:/` is the root of the checkout, and `:/!` excludes.
const SOURCES: &[&str] = &[
    ":/Cargo.*",
    ":/.cargo",
    ":/engine",
    ":/net",
    ":/scenarios",
    ":/sim",
    ":/!*/tests/*",
    ":/!*/examples/*",
    ":/!*.md",
    ":/!scenarios/planted",
];

fn main() {
    println!("cargo::rerun-if-env-changed=SQUALL_COMMIT");
    println!("cargo::rerun-if-env-changed=SQUALL_VERSION");
    if env::var("PROFILE").is_ok_and(|profile| profile == "release")
        && let Some(commit) = env::var("SQUALL_COMMIT").ok().or_else(of_package).or_else(of_checkout)
        && let Some(commit) = commit.get(..DIGITS)
    {
        println!("cargo::rustc-env=SQUALL_COMMIT={commit}");
        // A packager's own `SQUALL_VERSION` reaches the compiler by itself, and must not be replaced.
        if env::var_os("SQUALL_VERSION").is_none() {
            println!("cargo::rustc-env=SQUALL_VERSION={}+{commit}", env!("CARGO_PKG_VERSION"));
        }
    }
}

fn of_package() -> Option<String> {
    let info = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    info.split('"').skip_while(|word| *word != "sha1").nth(2).map(str::to_owned)
}

fn of_checkout() -> Option<String> {
    // Unpacked sources may lie within another project's checkout.
    git(&["rev-parse", "--show-prefix"]).filter(|prefix| prefix == "engine/version/")?;
    let commit = git(&["rev-parse", "HEAD"])?;

    // Whenever this script runs, cargo links the programs again, which takes minutes. So it asks to be run only when the
    // commit that it has found can become untrue.
    let changes = git(&[&["--no-optional-locks", "status", "--porcelain", "--"], SOURCES].concat())?;
    if changes.is_empty() {
        // The commit has exactly these sources, whatever is committed later, until one of them changes.
        for source in git(&[&["ls-files", "--"], SOURCES].concat())?.lines() {
            println!("cargo::rerun-if-changed={source}");
        }
    } else {
        // No commit has these sources yet, but the next one may. Each commit and checkout appends to the reflog.
        println!("cargo::rerun-if-changed={}", git(&["rev-parse", "--git-path", "logs/HEAD"])?);
    }
    Some(commit)
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
