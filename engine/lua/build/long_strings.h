/* Hashes long strings a word at a time. Lua's own loop takes about a nanosecond for each byte. */

#include <stdint.h>
#include <string.h>

#define HASHED_LANES 4
#define HASHED_BLOCK_BYTES (HASHED_LANES * sizeof(uint64_t))
/* Shorter strings keep Lua's hash, and with it their place in the order of `pairs`. */
#define LONG_STRING_BYTES 128

static inline uint64_t mix_word(uint64_t state, uint64_t word) {
    uint64_t product = (state ^ word) * 0x9e3779b97f4a7c15u;
    return product ^ (product >> 32);
}

/* Adds the whole blocks at the end of a long string to `hash`. Returns how many bytes are left before them. */
static inline size_t hash_long_end(const char *text, size_t len, unsigned int *hash) {
    if (len < LONG_STRING_BYTES) return len;
    uint64_t lanes[HASHED_LANES] = {1, 2, 3, 4};
    for (; len >= HASHED_BLOCK_BYTES; len -= HASHED_BLOCK_BYTES) {
        uint64_t words[HASHED_LANES];
        memcpy(words, text + len - HASHED_BLOCK_BYTES, HASHED_BLOCK_BYTES);
        for (int lane = 0; lane < HASHED_LANES; lane++) lanes[lane] = mix_word(lanes[lane], words[lane]);
    }
    uint64_t state = *hash;
    for (int lane = 0; lane < HASHED_LANES; lane++) state = mix_word(state, lanes[lane]);
    *hash = (unsigned int)state;
    return len;
}
