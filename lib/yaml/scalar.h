/* Resolves the type of a plain YAML scalar. A scalar is accepted only if YAML 1.1 and 1.2 parsers,
 * including kubectl's, agree on it, so that a manifest means the same object to all of them.
 *
 * Ownership: borrows its input.
 * Thread: any.
 * Errors: none; ambiguous scalars yield YAML_SCALAR_AMBIGUOUS. */
#ifndef LIB_YAML_SCALAR_H
#define LIB_YAML_SCALAR_H

#include "base/str.h"

enum yaml_scalar {
    YAML_SCALAR_TEXT,
    YAML_SCALAR_NULL,
    YAML_SCALAR_BOOL,        /* true or false; the first letter decides */
    YAML_SCALAR_JSON_NUMBER, /* already a valid JSON number */
    YAML_SCALAR_NUMBER,      /* needs conversion for JSON: 0644, .5, +1 */
    YAML_SCALAR_AMBIGUOUS,   /* yes, y, 1_000, 0b1, -017: parsers disagree */
    YAML_SCALAR_NON_FINITE,  /* .inf, .nan */
};
enum { YAML_SCALAR_NUMBER_SIZE = 64 };

/* Returns the type of the unquoted YAML scalar `text`. For YAML_SCALAR_NUMBER, also writes its
 * NUL-terminated JSON form to `ret_number`. */
enum yaml_scalar yaml_scalar_read(struct tt_str text, char ret_number[YAML_SCALAR_NUMBER_SIZE]);
/* Reports whether `text` is yes, no, on, off, y or n, in lower case, capitalized or upper case.
 * YAML 1.1 reads these as booleans and YAML 1.2 as strings. */
bool yaml_scalar_is_bool_word(struct tt_str text);
/* Reports whether the unquoted `text` is safe as a mapping key: plain text, true, false or a short
 * canonical decimal number. Parsers resolve a key to a value and convert that back to a string,
 * which turns yes into "true" and 010 into "8". */
bool yaml_scalar_is_key(struct tt_str text);
/* Resolves a scalar for which yaml_scalar_read returned YAML_SCALAR_AMBIGUOUS as Kubernetes does.
 * Writes the boolean or number as NUL-terminated JSON to `ret_json`, or returns false for text. */
bool yaml_scalar_resolve(struct tt_str text, char ret_json[YAML_SCALAR_NUMBER_SIZE]);

#endif
