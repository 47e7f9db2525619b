/* A storage alias is an API version whose objects are stored as an equivalent kind with different
 * field names: events.k8s.io/v1 as v1 Events, and autoscaling/v1 as autoscaling/v2.
 *   stored ──from_stored──▶ as the client sees it ──to_stored──▶ stored
 * Source: the conversions of these groups in Kubernetes 1.32.
 *
 * Ownership: aliases are static; objects are modified in place.
 * Thread: any.
 * Errors: false if the document's arena is full. */
#ifndef MODEL_OBJECT_STORAGE_ALIAS_H
#define MODEL_OBJECT_STORAGE_ALIAS_H

#include "lib/json/json.h"

struct tt_field_alias {
    const char *alias, *stored; /* a field's name in the alias and in storage */
};
struct tt_storage_alias {
    struct tt_str version;               /* of the alias; kind and plural are the same */
    struct tt_str stored_version;        /* apiVersion of the stored kind */
    const struct tt_field_alias *fields; /* top-level fields; ends with {NULL, NULL} */
    /* The annotations that hold parts of the status. Ends with NULL; may be NULL. */
    const char *const *status_annotations;
    /* Further conversion; may be NULL. */
    bool (*to_stored)(yyjson_mut_doc *doc, yyjson_mut_val *root);
    /* Further conversion; may be NULL. */
    bool (*from_stored)(yyjson_mut_doc *doc, yyjson_mut_val *root);
};
/* Converts the object `root` in place from the alias version to the stored kind, including its
 * apiVersion. Returns false if the arena is full. */
bool tt_storage_alias_to_stored(const struct tt_storage_alias *alias, yyjson_mut_doc *doc,
                                yyjson_mut_val *root) TT_MUST_USE;
/* Converts the stored object `root` in place to the fields of the alias version. The caller sets
 * apiVersion. Returns false if the arena is full. */
bool tt_storage_alias_from_stored(const struct tt_storage_alias *alias, yyjson_mut_doc *doc,
                                  yyjson_mut_val *root) TT_MUST_USE;
/* Translates a dotted field path from an alias API version, such as events.k8s.io/v1, to the path
 * in stored objects by renaming its first segment: "regarding.name" gives "involvedObject.name".
 * Other paths are unchanged. Returns a copy in the arena, or NULL if the arena is full. */
const char *tt_storage_alias_path(const struct tt_storage_alias *alias, struct tt_arena *arena,
                                  struct tt_str path);

#endif
