/* What a plain YAML scalar means: only where the readers of YAML 1.1 and 1.2 agree, kubectl's among
 * them, is it taken. One manifest must not make two objects.
 *
 * Ownership: borrows. Thread: any. Errors: none; what readers disagree about has a value of its
 * own.
 */
#ifndef LIB_YAML_SCALAR_H
#define LIB_YAML_SCALAR_H

#include "base/str.h"

enum yaml_scalar {
    YAML_SCALAR_TEXT,
    YAML_SCALAR_NULL,
    YAML_SCALAR_BOOL,        /* true or false, by its first letter */
    YAML_SCALAR_JSON_NUMBER, /* a number as it is written */
    YAML_SCALAR_NUMBER,      /* one that JSON writes differently: 0644, .5, +1 */
    YAML_SCALAR_DISPUTED,    /* yes, y, 1_000, 0b1, -017: readers disagree */
    YAML_SCALAR_ENDLESS,     /* .inf, .nan */
};
enum { YAML_SCALAR_NUMBER_SIZE = 64 };

/* ret_number is written for YAML_SCALAR_NUMBER only, NUL-terminated. */
enum yaml_scalar yaml_scalar_read(struct tt_str text, char ret_number[YAML_SCALAR_NUMBER_SIZE]);
/* Whether it is one of the words (yes, off …) that are booleans to some. */
bool yaml_scalar_is_word(struct tt_str text);
/* Whether all readers make the same key of it: readers turn a key into a value and that into text,
 * which makes "true" of yes and "8" of 010. */
bool yaml_scalar_is_key(struct tt_str text);

#endif
