/* Kinds whose objects are stored as those of another kind, which says the same in other words:
 * events.k8s.io/v1 is another dialect of v1 Events, autoscaling/v1 of autoscaling/v2.
 *
 *   stored ─tt_home_leave─▶ as the client knows it ─tt_home_enter─▶ stored
 *
 * Ownership: static; objects are changed in place. Thread: any. Errors: false: the document's arena
 * is full. Source: Kubernetes 1.32, conversions of these groups. */
#ifndef MODEL_OBJECT_STORAGE_ALIAS_H
#define MODEL_OBJECT_STORAGE_ALIAS_H

#include "lib/json/json.h"

struct tt_home_word {
    const char *here, *stored; /* names of the same member */
};
struct tt_home {
    struct tt_str version;        /* of the alias; the stored kind has the same kind and plural */
    struct tt_str stored_version; /* apiVersion of what is stored */
    const struct tt_home_word *words; /* members of the object; the last is {NULL, NULL} */
    bool (*enter)(yyjson_mut_doc *doc, yyjson_mut_val *root); /* what else differs; NULL: nothing */
    bool (*leave)(yyjson_mut_doc *doc, yyjson_mut_val *root); /* likewise */
};
bool tt_home_enter(const struct tt_home *home, yyjson_mut_doc *doc,
                   yyjson_mut_val *root) TT_MUST_USE;
bool tt_home_leave(const struct tt_home *home, yyjson_mut_doc *doc,
                   yyjson_mut_val *root) TT_MUST_USE;
/* A dotted path of the dialect, as it is in stored objects; in the arena; NULL: it is full. */
const char *tt_home_path(const struct tt_home *home, struct tt_arena *arena, struct tt_str path);

#endif
