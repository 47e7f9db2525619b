/* The state of one evaluation, and the values that it computes with.
 *
 * Ownership: everything is allocated in the run's arena. Strings borrow from the inputs.
 * Thread: one.
 * Errors: the first error is recorded in the run. From then on jn_spend returns false, which ends
 * every loop, and results are meaningless but safe to use. */
#ifndef LIB_JSONATA_VALUE_H
#define LIB_JSONATA_VALUE_H

#include "lib/jsonata/jsonata.h"

enum jn_type {
    JN_UNDEFINED,
    JN_NULL,
    JN_BOOLEAN,
    JN_NUMBER,
    JN_STRING,
    JN_ARRAY,
    JN_OBJECT,
    JN_FUNCTION,
    JN_TAIL_CALL, /* a call that jn_apply must still make */
    JN_JSON,      /* an entry of a container that has not been read yet */
};
/* The flags of an array. */
enum {
    JN_SEQUENCE = 1,       /* a result sequence, which collapses if it has fewer than two items */
    JN_KEEP_SINGLETON = 2, /* a sequence that does not collapse to its only item */
    JN_CONSTRUCTED = 4,    /* built by an array constructor in a path, so never flattened */
    JN_WRAPPER = 8,        /* wraps an input that is an array */
    JN_TUPLES = 16,        /* holds objects that bind variables, with the context item as "@" */
};

struct jn_value {
    uint8_t type;  /* enum jn_type */
    uint8_t flags; /* of an array */
    uint32_t size; /* of a string */
    union {
        bool boolean;
        double number;
        const char *text;
        struct jn_container *container;
        struct jn_function *function; /* also for JN_TAIL_CALL */
        yyjson_mut_val *json;
    };
};

struct jn_container {
    struct jn_value *slots; /* items, or names and values in turn */
    size_t count, capacity; /* in slots */
    yyjson_mut_val *source; /* the equal JSON value; NULL: none */
    uint32_t *index;        /* hash table of member positions plus one; NULL: not built */
    size_t index_count;     /* a power of two */
};

struct jn_run {
    struct tt_jsonata_env env; /* with the defaults applied */
    struct tt_arena *arena;
    size_t memory_size; /* allocated so far */
    size_t scanned;     /* bytes that have not been charged yet */
    unsigned depth;     /* nested operations */
    unsigned nesting;   /* other recursion: through values, syntax and built-in functions */
    int code;           /* TT_OK until the first error */
    struct tt_err *err;
};

#define JN_NONE ((struct jn_value){.type = JN_UNDEFINED})

/* Fails the run with TT_EINVALID unless it has already failed. The format `message` starts with a
 * JSONata error code such as "D1001: ". Returns undefined. */
struct jn_value jn_fail(struct jn_run *run, const char *message, ...) TT_PRINTF(2, 3);
void jn_exceed(struct jn_run *run, const char *limit);
/* Charges `steps` to the budget. Returns false if the run has failed. */
bool jn_spend(struct jn_run *run, size_t steps);
/* Charges one step per 32 bytes of `size` to the budget, and carries the remainder over to the next
 * call. Returns false if the run has failed. */
bool jn_scan(struct jn_run *run, size_t size);
/* Enters a level of recursion and charges a step. More than 256 levels fail the run. Returns false
 * if the run has failed; otherwise the caller must call jn_leave. */
bool jn_enter(struct jn_run *run);
static inline void jn_leave(struct jn_run *run)
{
    run->nesting--;
}
/* Allocates zeroed memory of a small, fixed size. If that exceeds the memory limit, fails the run
 * but still returns the memory. */
void *jn_new(struct jn_run *run, size_t size) __attribute__((returns_nonnull));
/* Allocates uninitialized memory. Returns NULL if the run has failed. */
void *jn_alloc(struct jn_run *run, size_t size);

static inline struct jn_value jn_boolean(bool boolean)
{
    return (struct jn_value){.type = JN_BOOLEAN, .boolean = boolean};
}
static inline struct jn_value jn_number(double number)
{
    return (struct jn_value){.type = JN_NUMBER, .number = number};
}
static inline struct jn_value jn_string(struct tt_str text)
{
    return (struct jn_value){
        .type = JN_STRING, .size = (uint32_t)text.len, .text = text.len > 0 ? text.ptr : ""};
}
static inline bool jn_is_defined(struct jn_value value)
{
    return value.type != JN_UNDEFINED;
}
/* Returns the text of a string, or "" for other values. */
static inline struct tt_str jn_text(struct jn_value value)
{
    return value.type == JN_STRING ? tt_str(value.text, value.size) : TT_STR("");
}
static inline double jn_number_or(struct jn_value value, double fallback)
{
    return value.type == JN_NUMBER ? value.number : fallback;
}
/* Truncates `number` to the range from 0 to `max`. NaN becomes 0. */
static inline size_t jn_clamp(double number, size_t max)
{
    return number >= (double)max ? max : number > 0 ? (size_t)number : 0;
}
/* Reports whether `value` is a finite number. An infinite number also fails the run. */
bool jn_is_numeric(struct jn_run *run, struct jn_value value);
bool jn_is_true(struct jn_run *run, struct jn_value value);
bool jn_equal(struct jn_run *run, struct jn_value a, struct jn_value b);
/* Orders two numbers or two strings. Returns a negative, zero or positive value. */
int jn_compare(struct jn_run *run, struct jn_value a, struct jn_value b);

/* ---- arrays: readers treat undefined as no items, and other values as one item ---- */

struct jn_value jn_array(struct jn_run *run, unsigned flags);
static inline size_t jn_count(struct jn_value value)
{
    return value.type == JN_ARRAY ? value.container->count : jn_is_defined(value);
}
/* Returns the item at `index`, or undefined if there is none. */
struct jn_value jn_item(struct jn_run *run, struct jn_value array, size_t index);
/* Makes room for `count` more items. Returns false if the run has failed. */
bool jn_reserve(struct jn_run *run, struct jn_value array, size_t count);
/* Appends `item`, even if it is undefined. */
void jn_push(struct jn_run *run, struct jn_value array, struct jn_value item);
/* Appends the items of `items`. */
void jn_extend(struct jn_run *run, struct jn_value array, struct jn_value items);
/* Returns a new array with the items of `items`. */
struct jn_value jn_array_of(struct jn_run *run, struct jn_value items, unsigned flags);
/* Appends the items of `value` and of the arrays within it, at any depth. */
void jn_flatten(struct jn_run *run, struct jn_value array, struct jn_value value);
/* Reports whether all items of `array` have the given type. Returns true if it has no items. */
bool jn_all(struct jn_run *run, struct jn_value array, enum jn_type type);
/* Sorts `array` in place, stably. `is_after` reports whether `a` belongs after `b`. */
void jn_sort(struct jn_run *run, struct jn_value array,
             bool (*is_after)(void *context, struct jn_value a, struct jn_value b), void *context);

/* ---- objects: other values have no members, and ignore changes ---- */

struct jn_value jn_object(struct jn_run *run);
static inline size_t jn_member_count(struct jn_value value)
{
    return value.type == JN_OBJECT ? value.container->count / 2 : 0;
}
struct tt_str jn_name_at(struct jn_value object, size_t index);
struct jn_value jn_value_at(struct jn_run *run, struct jn_value object, size_t index);
struct jn_value jn_get(struct jn_run *run, struct jn_value object, struct tt_str name);
/* Adds or replaces a member, and borrows `name`. Does nothing if `value` is undefined. */
void jn_put(struct jn_run *run, struct jn_value object, struct tt_str name, struct jn_value value);
void jn_put_all(struct jn_run *run, struct jn_value object, struct jn_value from);
/* Returns the member `name` of `object` without checking its type. If there is none, adds and
 * returns an empty array. */
struct jn_value jn_list_in(struct jn_run *run, struct jn_value object, struct tt_str name);
void jn_remove(struct jn_run *run, struct jn_value object, struct tt_str name);
/* Returns the member `name` of an object, or undefined. For an array, returns a sequence, possibly
 * empty, of the results for its items at any depth; a member that is an array adds its items. */
struct jn_value jn_lookup(struct jn_run *run, struct jn_value value, struct tt_str name);

/* ---- text.c ---- */

#define JN_BUF(run, name)                                                                          \
    TT_AUTO_BUF struct tt_buf name;                                                                \
    tt_buf_init(&(name), (run)->env.memory_size_max / 4)
/* Appends `text` and charges for it. Returns false if the run has failed. */
bool jn_write(struct jn_run *run, struct tt_buf *buf, struct tt_str text);
struct jn_value jn_string_copy(struct jn_run *run, struct tt_str text);
/* Returns the contents of `buf` as a string. An overflow of the buffer is an error. */
struct jn_value jn_string_of(struct jn_run *run, const struct tt_buf *buf);
void jn_write_character(struct tt_buf *buf, uint32_t character);
/* Removes the first code point from *text, which must not be empty, and returns it. */
uint32_t jn_take_character(struct tt_str *text);
/* Removes `prefix` from *text, and reports whether it was there. */
bool jn_take(struct tt_str *text, const char *prefix);
/* Removes the leading ASCII digits from *text and returns them. */
struct tt_str jn_take_digits(struct tt_str *text);
/* Returns the size of the first `count` code points of `text`. */
size_t jn_offset(struct tt_str text, size_t count);
/* Reports whether `character` is one of the ASCII characters in `set`. */
bool jn_is_one_of(uint32_t character, const char *set);
double jn_parse_number(struct jn_run *run, struct tt_str text);

enum { JN_NUMBER_SIZE = 40 };
/* Formats a number as ECMAScript does, with at most `digits_max` (15 to 17) significant digits.
 * Returns "null" for infinity and NaN. */
struct tt_str jn_format_number(struct jn_run *run, double number, int digits_max,
                               char out[JN_NUMBER_SIZE]);

/* ---- json.c ---- */

/* Converts a JSON value; NULL is undefined. The entries of a container are converted on demand. */
struct jn_value jn_from_json(struct jn_run *run, yyjson_mut_val *json);
/* Converts a value to JSON in run->env.doc; undefined becomes null. Returns NULL if the run has
 * failed. A function, a non-finite number, or a string with NUL or invalid UTF-8 fails the run. */
yyjson_mut_val *jn_to_json(struct jn_run *run, struct jn_value value);
/* Returns a string unchanged, "" for undefined or a function, and other values as JSON text. A
 * non-finite number fails the run, except that NaN inside a container is written as null. */
struct jn_value jn_stringify(struct jn_run *run, struct jn_value value, bool is_indented);
struct jn_value jn_clone(struct jn_run *run, struct jn_value value);

#endif
