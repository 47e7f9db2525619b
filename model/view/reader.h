/* The source of objects for views. A view is a document that the server computes from several
 * objects, such as the reason why one is not ready. The API's reader enforces the caller's
 * permissions (api/routes/views/view.h); tests provide their own.
 *
 * Ownership: the reader owns the objects, which live as long as it does. They have apiVersion and
 * kind, but no resourceVersion. The values of Secrets are empty.
 * Thread: one at a time.
 * Errors: TT_EFORBIDDEN without permission, TT_ENOTFOUND for a kind that is not served, and
 * TT_ETOOLARGE once the view has read too much or run too long.
 * `err` may be NULL. */
#ifndef MODEL_VIEW_READER_H
#define MODEL_VIEW_READER_H

#include "base/json.h"
#include "lib/json/json.h"
#include "model/schema/registry.h"

struct tt_object_id {
    struct tt_str api_version; /* "": any group that has this kind */
    struct tt_str kind;        /* "": no object */
    struct tt_str ns;          /* ignored for cluster-scoped kinds */
    struct tt_str name;
};
struct tt_view_list {
    struct tt_str api_version, plural;
    struct tt_str ns;             /* "": all namespaces; ignored for cluster-scoped kinds */
    struct tt_str labels, fields; /* selectors; "" selects all */
    /* Optional text that the JSON of every matching object contains, such as its owner's UID. The
     * reader may skip other objects without parsing them. */
    struct tt_str mentions;
};
/* Receives an object that is valid only during the call. An error ends the iteration. */
typedef int (*tt_view_visit)(void *ctx, yyjson_val *object, struct tt_err *err);

struct tt_view_reader {
    /* Reads an object. Sets *ret_object to NULL if it does not exist. */
    int (*get)(void *ctx, const struct tt_object_id *id, yyjson_val **ret_object,
               struct tt_err *err);
    /* Sets *ret_items to an array of the selected objects, ordered by namespace and name. */
    int (*list)(void *ctx, const struct tt_view_list *list, yyjson_val **ret_items,
                struct tt_err *err);
    /* Visits the selected objects without keeping them in memory. */
    int (*each)(void *ctx, const struct tt_view_list *list, tt_view_visit visit, void *visit_ctx,
                struct tt_err *err);
    /* Counts the objects of a list without reading them. Ignores the selectors. */
    int (*count)(void *ctx, const struct tt_view_list *list, uint64_t *ret_count,
                 struct tt_err *err);
    /* Reports whether the view has used its CPU time. Work between reads must check it. */
    bool (*is_exhausted)(void *ctx);
    void *ctx;
    const struct tt_kinds *kinds;
    uint64_t now_ms; /* wall clock */
};

/* Returns the kind of `id`, or NULL if it is not served. Without an API version, id->kind may also
 * be a singular or plural resource name, and a built-in kind takes precedence over a custom one. */
const struct tt_kind *tt_view_kind(const struct tt_kinds *kinds, const struct tt_object_id *id);
/* Returns the kind of the objects of `list`, or NULL if it is not served. */
const struct tt_kind *tt_view_list_kind(const struct tt_kinds *kinds,
                                        const struct tt_view_list *list);
/* Returns the ID of a stored object, which borrows from it. */
struct tt_object_id tt_view_id(yyjson_val *object);
/* Writes the members from which a client builds an object's URL: apiVersion, kind, resource,
 * namespace and name. Omits resource if the kind is not served, and namespace if there is none. */
void tt_view_write_id(struct tt_json_writer *w, const struct tt_kinds *kinds,
                      const struct tt_object_id *id);

#endif
