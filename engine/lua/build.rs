//! Builds Lua 5.1 so that it hashes every byte of a string. As released it hashes at most 32, so names that differ in few
//! places collide, and a script that holds many of them takes quadratic time.
//!
//! This build is linked whole and before the one that `mlua` vendors, so the linker takes nothing from that. Turning the
//! vendored one off would break programs that embed the server and use `mlua` too: its features exclude each other.
#![allow(clippy::disallowed_methods, reason = "a build script runs on the real machine")]

/// `lua-src` cannot patch its sources, so the preprocessor renames `step` by its line. In line 80 of `lstring.c` it is the
/// distance between hashed bytes. The other lines are a variable of `lvm.c`. Sources with other lines do not compile.
const MACROS: [&str; 6] = [
    "step=STEP_AT(__LINE__)",
    "STEP_AT(line)=STEP_NAMED(line)",
    "STEP_NAMED(line)=step_##line",
    "step_80=1",
    "step_656=step_655",
    "step_658=step_655",
];

/// Lua computes `a % b` as `a - floor(a / b) * b`. On ARM, compilers would fuse the last two steps and round only once, so
/// that `1 % 0.1` would be negative there and 0 on x86-64.
const NO_FUSED_ARITHMETIC: &str = "-ffp-contract=off";

fn main() -> std::io::Result<()> {
    let given_flags = std::env::var("CFLAGS").unwrap_or_default();
    let flags = format!("{given_flags} {NO_FUSED_ARITHMETIC} -D{}", MACROS.join(" -D"));
    // SAFETY: there is no other thread yet.
    unsafe { std::env::set_var("CFLAGS", flags) };
    // Lua's own functions do not pass the checks of a debug build: a `pcall` with many results would abort.
    let lua = lua_src::Build::new().debug(false).opt_level("3").build(lua_src::Lua51);
    let folder = lua.lib_dir();
    std::fs::rename(folder.join("liblua5.1.a"), folder.join("liblua_full_hash.a"))?;
    println!("cargo::rustc-link-search=native={}", folder.display());
    println!("cargo::rustc-link-lib=static:+whole-archive=lua_full_hash");
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}
