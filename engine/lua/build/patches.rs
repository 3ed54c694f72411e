//! The changes to the sources of Lua 5.1.5. The build fails if a text to replace is missing.

/// A text of Lua's sources, and what replaces it wherever it occurs in its file.
type Patch = (&'static str, &'static str);

const STRINGS: &[Patch] = &[
    // As released, Lua hashes at most 32 bytes of a string. Names that differ in few places then collide, and a script
    // that holds many of them takes quadratic time.
    ("step = (l>>5)+1;", "step = 1;"),
    ("#include \"lstring.h\"", "#include \"lstring.h\"\n#include \"long_strings.h\""),
    ("for (l1=l; l1>=step;", "for (l1=hash_long_end(str, l, &h); l1>=step;"),
    // Different hashes spare the comparison of the bytes.
    ("if (ts->tsv.len == l &&", "if (ts->tsv.hash == h && ts->tsv.len == l &&"),
];

/// These make the interpreter use `common_cases.h`.
const INTERPRETER: &[Patch] = &[
    ("#include \"lvm.h\"", "#include \"lvm.h\"\n#include \"common_cases.h\""),
    ("Protect(luaV_gettable(", "Protect(get_field("),
    ("Protect(luaV_settable(", "Protect(set_field("),
    ("if (equalobj(", "if (are_equal("),
    ("if (luaV_lessthan(", "if (is_less("),
    ("arith_op(luai_nummod,", "arith_op(modulo,"),
    ("if (ttisnumber(rb) && ttisnumber(rc))", "if (LIKELY(ttisnumber(rb) && ttisnumber(rc)))"),
    ("lua_number2str(", "format_number("),
    // In this file, `continue` occurs only at the end of an instruction.
    ("continue;", "DISPATCH_NEXT"),
];

/// These put the beginning and the end of a call into the interpreter. The sandbox wraps many of Lua's functions, so
/// scripts make several calls for each of their own.
const CALLS: &[Patch] = &[
    ("int luaD_precall (", "inline __attribute__((always_inline)) int luaD_precall ("),
    ("int luaD_poscall (", "inline __attribute__((always_inline)) int luaD_poscall ("),
];

/// These make allocations use `small_blocks.h`.
const MEMORY: &[Patch] = &[
    ("#include \"lstate.h\"", "#include \"lstate.h\"\n#include \"small_blocks.h\""),
    ("(*g->frealloc)(g->ud,", "resize_block(g,"),
];

/// Returns the text of a source file with its changes, if it has any.
pub(crate) fn apply(file: &str, text: String) -> Result<String, String> {
    match file {
        "ldo.c" => replace(text, CALLS),
        "lmem.c" => replace(text, MEMORY),
        "lstring.c" => replace(text, STRINGS),
        "lvm.c" => label_instructions(&replace(text, INTERPRETER)?),
        _ => Ok(text),
    }
}

fn replace(mut text: String, patches: &[(&str, &str)]) -> Result<String, String> {
    for (old, new) in patches {
        if !text.contains(old) {
            return Err(format!("this version of lua-src cannot be patched: it lacks `{old}`"));
        }
        text = text.replace(old, new);
    }
    Ok(text)
}

/// Gives each case of the interpreter's `switch` a label, and declares the table of labels for `DISPATCH_NEXT`.
fn label_instructions(text: &str) -> Result<String, String> {
    let mut lines = Vec::new();
    let mut entries = Vec::new();
    for line in text.lines() {
        let case = line.trim_start().strip_prefix("case OP_");
        if let Some((opcode, _)) = case.and_then(|rest| rest.split_once(':')) {
            lines.push(format!("run_{opcode}:"));
            entries.push(format!("[OP_{opcode}] = &&run_{opcode}"));
        }
        lines.push(line.to_owned());
    }
    // The instruction `i` is no longer constant, because `DISPATCH_NEXT` assigns the next one to it.
    let declarations =
        format!("static const void *const labels[] = {{{}}};\nInstruction i =", entries.join(", "));
    replace(lines.join("\n"), &[("const Instruction i =", &declarations)])
}
