/* A fast path for small arrays that grow, which patches.rs puts into lmem.c. */

#include <string.h>

#define SMALL_BLOCK_BYTES_MAX 256

/* Does what Lua's allocation function does. An array that doubles cannot stay in its size class, and jemalloc takes
 * longer to find that out than to hand out a new block. */
static inline void *resize_block(global_State *vm, void *block, size_t old_size, size_t new_size) {
    if (old_size > 0 && old_size < new_size && new_size <= SMALL_BLOCK_BYTES_MAX) {
        void *grown = vm->frealloc(vm->ud, NULL, 0, new_size);
        if (grown != NULL) {
            memcpy(grown, block, old_size);
            vm->frealloc(vm->ud, block, old_size, 0);
            return grown;
        }
        /* The memory limit has no room for both blocks. The script must not fail if it has room for the new one alone. */
    }
    return vm->frealloc(vm->ud, block, old_size, new_size);
}
