/* Compares the specs of two Stacks, field by field and without secret values.
 *
 * Ownership: the result is allocated in the document.
 * Thread: the document's.
 * Errors: NULL if the document's arena is full. */
#ifndef CTL_STACK_SPEC_DIFF_H
#define CTL_STACK_SPEC_DIFF_H

#include "lib/json/json.h"

/* Returns the differences as a list in the format of a plan's fields: {path, before, after}, or
 * {path, isSecret}. List items that have names are matched by name. */
yyjson_mut_val *ctl_spec_diff(yyjson_mut_doc *doc, yyjson_mut_val *before, yyjson_mut_val *after);

#endif
