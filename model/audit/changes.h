/* Lists the fields that a write changes, for the audit record of that write.
 *
 * A record cannot be edited and is kept for a long time, and any string may be a credential: an
 * environment variable, an argument, a URL or an annotation. The list therefore has the paths of
 * all changed fields, but only these values: numbers, booleans, labels, and the strings of a fixed
 * set of fields such as `image`. It has no value of an object that is encrypted at rest, nor below
 * a field whose name suggests a credential.
 *
 * Ownership: the texts are borrowed.
 * Thread: any.
 * Errors: none; if the list would be too long, it names the enclosing field instead. */
#ifndef MODEL_AUDIT_CHANGES_H
#define MODEL_AUDIT_CHANGES_H

#include "base/buf.h"

enum {
    TT_CHANGES_SIZE_MAX = 4096,   /* of a list */
    TT_CHANGES_BUFFER_SIZE = 8192 /* that a buffer must have room for while the list is built */
};

struct tt_changes_input {
    struct tt_str before, after; /* objects as the encoder writes them, without whitespace */
    bool hides_values;           /* the kind is encrypted at rest */
    bool includes_status;
};
/* Appends a JSON array of {"path", "op", "before", "after"} to `out`, or nothing if no field has
 * changed. "op" is add, remove or replace. List items are identified by their name if they have one
 * (containers[web]), and otherwise by index. Omits managedFields, the generation, the last-applied
 * annotation and, unless includes_status is set, the status. Takes time proportional to the
 * texts. */
void tt_changes_write(struct tt_buf *out, const struct tt_changes_input *input);

#endif
