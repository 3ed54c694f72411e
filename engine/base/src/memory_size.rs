//! Reads the sizes of `redis.conf`.

/// Parses `123`, `10mb` or `1G`. As in Redis, `1k` is 1,000 bytes and `1kb` 1,024.
pub fn parse_memory(word: impl AsRef<[u8]>) -> Option<u64> {
    let word = word.as_ref();
    let digits = word.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let number: u64 = std::str::from_utf8(&word[..digits]).ok()?.parse().ok()?;
    let unit: u64 = match word[digits..].to_ascii_lowercase().as_slice() {
        b"" | b"b" => 1,
        b"k" => 1000,
        b"kb" => 1 << 10,
        b"m" => 1_000_000,
        b"mb" => 1 << 20,
        b"g" => 1_000_000_000,
        b"gb" => 1 << 30,
        _ => return None,
    };
    number.checked_mul(unit)
}
