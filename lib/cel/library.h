/* The library of global functions that have Terraform's names and semantics. Only
 * tt_cel_compile_with_library offers them. docs/reference/functions.md lists them.
 *
 * cel_library_call converts the arguments to the types that a function declares, as Terraform does,
 * and charges for reading them. A function charges for what it creates by using the builders below.
 * Error messages never contain the value of an argument, which may be a secret.
 *
 * Ownership: results live in the run's arena and may borrow from the arguments.
 * Thread: one per run.
 * Errors: recorded in the run, as with cel_fail. */
#ifndef LIB_CEL_LIBRARY_H
#define LIB_CEL_LIBRARY_H

#include "lib/cel/function.h"

enum { CEL_BYTES_PER_STEP = 16 };

struct cel_library_function {
    const char *name;  /* static; NULL ends a table */
    const char *usage; /* parameter names, for error messages */
    /* One letter per parameter: s string, i integer, n number, b bool, l list, S list of strings, m
     * map with sorted keys, a any value. A final '?' makes the last parameter optional, '+' repeats
     * it at least once, and '*' any number of times. */
    const char *parameters;
    int (*call)(const struct cel_call *call, struct tt_cel_value *ret); /* NULL: try and can */
    int variant; /* distinguishes functions that share `call` */
};
extern const struct cel_library_function cel_collection_functions[], cel_string_functions[],
    cel_encoding_functions[], cel_network_functions[], cel_format_functions[];

/* Returns the function called `name`, or NULL. */
const struct cel_library_function *cel_library_find(struct tt_str name);
/* Reports whether `function` can be called with `count` arguments. */
bool cel_library_accepts(const struct cel_library_function *function, size_t count);
/* Converts the items of the list `args` to the declared types and calls `function`, which must
 * accept their number and must not be try or can. Prefixes TT_EINVALID errors with the function's
 * name, except those from a TT_CEL_FAILED value that try() cannot catch. */
int cel_library_call(struct cel_run *run, const struct cel_library_function *function,
                     const struct tt_cel_value *args, struct tt_cel_value *ret) TT_MUST_USE;

/* Converts *value in place to `type`, a letter of cel_library_function.parameters. Numbers and
 * bools convert to strings, numeric strings to numbers, and "true" and "false" to bools. Returns
 * TT_EINVALID for other mismatches, including null and a fraction for an integer. */
int cel_convert(struct cel_run *run, char type, struct tt_cel_value *value) TT_MUST_USE;
/* Fails with "expected EXPECTED, got TYPE", or raises `value` if it is TT_CEL_FAILED. */
int cel_wrong_type(struct cel_run *run, const char *expected, const struct tt_cel_value *value);
/* Returns `d` as an int if it is a whole number in range, and otherwise as a double. */
struct tt_cel_value cel_number(double d);

/* A list or map under construction. Initialize it with {0}. */
struct cel_list {
    struct tt_cel_value *items; /* in the run's arena */
    size_t count, capacity;
};
int cel_list_add(struct cel_run *run, struct cel_list *list, struct tt_cel_value item) TT_MUST_USE;
int cel_list_add_entry(struct cel_run *run, struct cel_list *list, struct tt_cel_value key,
                       struct tt_cel_value value) TT_MUST_USE;
static inline struct tt_cel_value cel_list_value(const struct cel_list *list, enum tt_cel_type type)
{
    return (struct tt_cel_value){.type = type, .items = list->items, .count = list->count};
}
/* Sorts `list` in ascending order, treating each `width` consecutive items as one element whose key
 * is its first item. The keys must be mutually comparable. The sort is stable. */
int cel_list_sort(struct cel_run *run, struct cel_list *list, size_t width) TT_MUST_USE;
/* Sorts `entries`, which alternates string keys and values, by key and stores it as the map *ret.
 * The last of equal keys wins. Modifies `entries`, whose storage the map shares. */
int cel_list_to_map(struct cel_run *run, struct cel_list *entries,
                    struct tt_cel_value *ret) TT_MUST_USE;

/* Initializes `buf` with the largest size that the run's budget allows, up to TT_JSON_SIZE_MAX. */
void cel_text_begin(const struct cel_run *run, struct tt_buf *buf);
/* Charges the budget for `buf`, even if `r`, the result of filling it, is an error. Copies the text
 * into the string *ret if `r` is TT_OK. Returns TT_ETOOLARGE if the budget runs out, otherwise `r`
 * if it is an error, and TT_ETOOLARGE if `buf` has overflowed. */
int cel_text_end(struct cel_run *run, int r, const struct tt_buf *buf,
                 struct tt_cel_value *ret) TT_MUST_USE;
/* Copies `text` into the string *ret and charges for it. */
int cel_text_copy(struct cel_run *run, struct tt_str text, struct tt_cel_value *ret) TT_MUST_USE;
/* Returns the first `count` code points of `text`. */
struct tt_str cel_text_head(struct tt_str text, size_t count);
/* Appends `value` as Terraform's jsonencode writes it. */
int cel_write_json(struct cel_run *run, struct tt_cel_value value, struct tt_buf *buf) TT_MUST_USE;

#endif
