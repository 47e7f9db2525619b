/* Builds JSON values from a template with placeholders:
 *   TT_JSON_BUILD(doc, "{metadata: {name: %, labels: %?}, replicas: %}",
 *                 TT_IN(name), TT_IN(labels), TT_IN(replicas))
 * Names are unquoted. All values except `true` come from placeholders, in order. An argument's C
 * type determines the JSON value: a string, an integer, a boolean, a value of the same document
 * (attached) or a parsed value (copied). A "%?" placeholder is omitted, with its name, if the
 * argument is "", 0, false or a NULL parsed value.
 *
 * Ownership: strings are copied into the document; the template must be a literal.
 * Thread: one per arena.
 * Errors: NULL if the arena is exhausted or a value of the same document is NULL, so builds can
 * nest with one check at the end. */
#ifndef LIB_JSON_BUILD_H
#define LIB_JSON_BUILD_H

#include "lib/json/json.h"

enum tt_json_in_type {
    TT_JSON_IN_TEXT,
    TT_JSON_IN_NUMBER,
    TT_JSON_IN_BOOL,
    TT_JSON_IN_OWN,
    TT_JSON_IN_COPY,
};
struct tt_json_in {
    enum tt_json_in_type type; /* selects the member below */
    struct tt_str text;        /* copied */
    int64_t number;            /* also BOOL: 0 or 1 */
    yyjson_mut_val *own;       /* unattached value of the same document */
    yyjson_val *copy;          /* NULL: none */
};
static inline struct tt_json_in tt_json_in_text(struct tt_str text)
{
    return (struct tt_json_in){.type = TT_JSON_IN_TEXT, .text = text};
}
static inline struct tt_json_in tt_json_in_c(const char *text)
{
    return tt_json_in_text(tt_str_c(text));
}
static inline struct tt_json_in tt_json_in_number(int64_t number)
{
    return (struct tt_json_in){.type = TT_JSON_IN_NUMBER, .number = number};
}
static inline struct tt_json_in tt_json_in_bool(bool boolean)
{
    return (struct tt_json_in){.type = TT_JSON_IN_BOOL, .number = boolean};
}
static inline struct tt_json_in tt_json_in_own(yyjson_mut_val *own)
{
    return (struct tt_json_in){.type = TT_JSON_IN_OWN, .own = own};
}
static inline struct tt_json_in tt_json_in_copy(yyjson_val *copy)
{
    return (struct tt_json_in){.type = TT_JSON_IN_COPY, .copy = copy};
}
#ifdef __cppcheck__
/* cppcheck cannot parse _Generic inside a condition and would skip the whole file. */
#define TT_IN(value) tt_json_in_any(value)
#else
#define TT_IN(value)                                                                               \
    _Generic((value), struct tt_str                                                                \
             : tt_json_in_text, const char *                                                       \
             : tt_json_in_c, char *                                                                \
             : tt_json_in_c, int                                                                   \
             : tt_json_in_number, int64_t                                                          \
             : tt_json_in_number, bool                                                             \
             : tt_json_in_bool, yyjson_mut_val *                                                   \
             : tt_json_in_own, yyjson_val *                                                        \
             : tt_json_in_copy)(value)
#endif

/* Builds a value from `template`. `doc` may be NULL after an earlier allocation failure, which
 * yields NULL. */
#define TT_JSON_BUILD(doc, template, ...)                                                          \
    tt_json_build_from((doc), (template), (const struct tt_json_in[]){__VA_ARGS__},                \
                       sizeof((const struct tt_json_in[]){__VA_ARGS__}) /                          \
                           sizeof(struct tt_json_in))
yyjson_mut_val *tt_json_build_from(yyjson_mut_doc *doc, const char *template,
                                   const struct tt_json_in *in, size_t count) TT_MUST_USE;

#endif
