//! Finds the use of a global variable in the text of a Lua program.

/// Whether `code` reads the global variable `name`. Comments, strings, fields and the keys of tables do not count. Scopes are
/// not followed, so nothing counts after a local variable of that name has been declared.
pub(crate) fn reads_global(code: &[u8], name: &[u8]) -> bool {
    let tokens = tokens(code);
    let mut is_in_declaration = false;
    let mut awaits_parameters = false;
    for (at, &token) in tokens.iter().enumerate() {
        let following = |count: usize| tokens.get(at + count).copied().unwrap_or_default();
        let is_field = at > 0 && matches!(tokens[at - 1], b"." | b":");
        if token == name && is_in_declaration {
            // `local name = name` still reads the global.
            return following(1) == b"=" && following(2) == name;
        }
        if token == name && !is_field && following(1) != b"=" {
            return true;
        }
        is_in_declaration = match token {
            b"local" | b"for" => true,
            b"(" => std::mem::take(&mut awaits_parameters),
            b"," => is_in_declaration,
            _ => is_in_declaration && following(1) == b",",
        };
        awaits_parameters |= token == b"function";
    }
    false
}

/// The names, numbers and operators of a program, without its comments and strings.
fn tokens(mut code: &[u8]) -> Vec<&[u8]> {
    let is_of_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let mut tokens = Vec::new();
    while let Some(first) = code.first() {
        let skipped = match code {
            [b'-', b'-', rest @ ..] => {
                let line = || rest.iter().take_while(|byte| **byte != b'\n').count();
                Some(2 + long_bracket_len(rest).unwrap_or_else(line))
            }
            [b'"' | b'\'', ..] => Some(quoted_len(code)),
            _ if first.is_ascii_whitespace() => Some(1),
            _ => long_bracket_len(code),
        };
        let len = skipped.unwrap_or_else(|| match code {
            [b'.', b'.', ..] | [b'=', b'=', ..] => 2,
            _ => code.iter().take_while(|byte| is_of_name(byte)).count().max(1),
        });
        let (token, rest) = code.split_at(len.min(code.len()));
        tokens.extend(skipped.is_none().then_some(token));
        code = rest;
    }
    tokens
}

/// The length of the string in quotes with which `code` begins.
fn quoted_len(code: &[u8]) -> usize {
    let mut at = 1;
    while code.get(at).is_some_and(|byte| *byte != code[0]) {
        at += if code[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// The length of the text such as `[==[ ... ]==]` with which `code` begins, if it does.
fn long_bracket_len(code: &[u8]) -> Option<usize> {
    let level = code.strip_prefix(b"[")?.iter().take_while(|byte| **byte == b'=').count();
    code.get(1 + level).filter(|byte| **byte == b'[')?;
    let end = [b"]", &code[1..][..level], b"]"].concat();
    Some(code.windows(end.len()).position(|text| text == end).map_or(code.len(), |at| at + end.len()))
}
