/* The table of renames that renames.c applies.
 *
 * Ownership: static.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_RENAMES_TABLE_H
#define MODEL_OBJECT_RENAMES_TABLE_H

#include "base/str.h"

enum rename_type {
    RENAME_FIELD,    /* a member of the object at `path` */
    RENAME_VALUE,    /* the string at `path` */
    RENAME_EMBEDDED, /* `path` holds a whole object, which has its own renames */
};
struct rename {
    enum rename_type type;
    const char *path; /* dotted, in the current spelling; "*" matches every item of a list */
    /* Indexed by enum tt_spelling. Field names begin with "f:", as in managedFields. */
    const char *names[2];
};
struct rename_set {
    const char *api_version;
    const char *kind;          /* NULL matches every kind of the API version */
    const struct rename *list; /* a renamed field precedes the renames below it */
    size_t count;
    const char *spec_group;   /* if not NULL, matches only objects with this spec.group */
    bool is_served_as_stored; /* the API serves the former spelling as well */
};

/* Returns the list of renamed fields and values of a kind, or NULL if it has none. */
const struct rename_set *rename_set_find(struct tt_str api_version, struct tt_str kind);

#endif
