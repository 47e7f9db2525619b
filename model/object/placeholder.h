/* Recognizes the placeholder that lists and watches contain for an object that the server cannot
 * decrypt (api/watch/undecryptable.h).
 *
 * Ownership: borrows its input.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_PLACEHOLDER_H
#define MODEL_OBJECT_PLACEHOLDER_H

#include "lib/json/json.h"

/* The annotation of every placeholder, and the type of a Secret's. */
#define TT_UNDECRYPTABLE "tutti.dev/undecryptable"

/* Reports whether `root` is a placeholder. A user can set the annotation, but cannot store an
 * object without a UID. */
static inline bool tt_is_placeholder(yyjson_val *root)
{
    return tt_json_get(root, "metadata.uid") == NULL &&
           yyjson_obj_get(tt_json_get(root, "metadata.annotations"), TT_UNDECRYPTABLE) != NULL;
}

#endif
