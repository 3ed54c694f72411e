/* Fast paths for Lua's interpreter, which patches.rs puts into lvm.c.
 *
 * Each handles a common case in line, and leaves all others to Lua's own code. None allocates or raises an error by
 * itself. Results, the memory in use and the instruction at which a hook runs are those of the unpatched interpreter,
 * and must remain so, because simulated traces depend on them. */

#define INLINE static inline __attribute__((always_inline))
#define LIKELY(condition) __builtin_expect(!!(condition), 1)
#define UNLIKELY(condition) __builtin_expect(!!(condition), 0)

/* Ends an instruction of luaV_execute, and jumps directly to the code of the next one. If the count hook is due, or the
 * VM has other hooks or none, the head of Lua's loop takes over. It counts the instruction itself. */
#define DISPATCH_NEXT {                                   \
    if (UNLIKELY(L->hookmask != LUA_MASKCOUNT)) continue; \
    if (UNLIKELY(L->hookcount == 1)) continue;            \
    L->hookcount--;                                       \
    i = *pc++;                                            \
    ra = RA(i);                                           \
    goto *labels[GET_OPCODE(i)];                          \
}

/* Returns the value under a string, or NULL if it is nil. Strings are interned, so their addresses are compared. */
INLINE TValue *find_by_name(const Table *table, const TString *name) {
    Node *node = gnode(table, lmod(name->tsv.hash, sizenode(table)));
    while (UNLIKELY(!ttisstring(gkey(node)) || rawtsvalue(gkey(node)) != name)) {
        node = gnext(node);
        if (node == NULL) return NULL;
    }
    return UNLIKELY(ttisnil(gval(node))) ? NULL : gval(node);
}

/* Returns a value of the table's array part, or NULL if it is nil or the number is no index of that part. */
INLINE TValue *find_in_array(const Table *table, lua_Number number) {
    /* The conversion to int is undefined for NaN and for large numbers, so the range is checked first. */
    if (!(number >= 1 && number <= table->sizearray)) return NULL;
    int index = (int)number;
    TValue *value = &table->array[index - 1];
    return index == number && !ttisnil(value) ? value : NULL;
}

/* Looks for a name in the table's `__index`, if that is a table. The sandbox's read-only tables, such as the globals
 * and `redis`, have all their content there. */
INLINE TValue *find_inherited(lua_State *L, const Table *table, const TString *name) {
    if (table->metatable == NULL) return NULL;
    const TValue *parent = find_by_name(table->metatable, G(L)->tmname[TM_INDEX]);
    return parent != NULL && ttistable(parent) ? find_by_name(hvalue(parent), name) : NULL;
}

/* `result = object[key]` */
INLINE void get_field(lua_State *L, const TValue *object, TValue *key, StkId result) {
    const TValue *found = NULL;
    if (LIKELY(ttistable(object) && ttisstring(key))) {
        found = find_by_name(hvalue(object), rawtsvalue(key));
        if (found == NULL) found = find_inherited(L, hvalue(object), rawtsvalue(key));
    } else if (ttistable(object) && ttisnumber(key)) {
        found = find_in_array(hvalue(object), nvalue(key));
    }
    if (UNLIKELY(found == NULL)) {
        luaV_gettable(L, object, key, result);
        return;
    }
    setobj2s(L, result, found);
}

/* `object[key] = value`. The fast path only overwrites a value other than nil, to which `__newindex` does not apply.
 * Read-only tables have no such value, so they stay protected. */
INLINE void set_field(lua_State *L, const TValue *object, TValue *key, StkId value) {
    TValue *found = NULL;
    if (LIKELY(ttistable(object) && ttisstring(key))) {
        found = find_by_name(hvalue(object), rawtsvalue(key));
    } else if (ttistable(object) && ttisnumber(key)) {
        found = find_in_array(hvalue(object), nvalue(key));
    }
    if (UNLIKELY(found == NULL)) {
        luaV_settable(L, object, key, value);
        return;
    }
    /* No key is added, so the table's cache of absent metamethods stays true. */
    Table *table = hvalue(object);
    setobj2t(L, found, value);
    /* Without the barrier, a collection that has already visited the table would free the new value. */
    luaC_barriert(L, table, value);
}

INLINE int are_equal(lua_State *L, const TValue *left, const TValue *right) {
    if (ttype(left) != ttype(right)) return 0;
    if (ttisnumber(left)) return nvalue(left) == nvalue(right);
    if (ttisstring(left)) return rawtsvalue(left) == rawtsvalue(right);
    return luaV_equalval(L, left, right);
}

INLINE int is_less(lua_State *L, const TValue *left, const TValue *right) {
    if (LIKELY(ttisnumber(left) && ttisnumber(right))) return nvalue(left) < nvalue(right);
    return luaV_lessthan(L, left, right);
}

/* Baseline x86-64 has no instruction for floor. Truncation gives the same for a positive quotient that fits into an
 * integer. Zero is left out, because truncation would lose its sign. */
INLINE lua_Number modulo(lua_Number dividend, lua_Number divisor) {
    lua_Number quotient = dividend / divisor;
    if (LIKELY(quotient > 0 && quotient < 0x1p63)) return dividend - (lua_Number)(long long)quotient * divisor;
    return luai_nummod(dividend, divisor);
}

/* Lua formats numbers with "%.14g", which prints an integer of up to 14 digits as just those digits. */
static void format_number(char *text, lua_Number number) {
    lua_Number magnitude = fabs(number);
    if (!(magnitude < 1e14 && magnitude == (lua_Number)(long long)magnitude)) {
        lua_number2str(text, number);
        return;
    }
    char reversed[14];
    int length = 0;
    long long rest = (long long)magnitude;
    do {
        reversed[length++] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    /* Negative zero is printed with its sign, too. */
    if (signbit(number)) *text++ = '-';
    while (length > 0) *text++ = reversed[--length];
    *text = '\0';
}
