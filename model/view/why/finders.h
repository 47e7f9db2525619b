/* The functions that implement tt_cause_find for each kind, and their helpers.
 *
 * Ownership: as in cause.h.
 * Thread: one at a time.
 * Errors: none; an object that cannot be read is not reported as missing. */
#ifndef MODEL_VIEW_WHY_FINDERS_H
#define MODEL_VIEW_WHY_FINDERS_H

#include "lib/json/json.h"
#include "model/object/condition.h"
#include "model/view/why/cause.h"

/* A row of a table of kinds. A table ends with a NULL kind. */
struct finder {
    const char *group, *kind;
    /* Implements tt_cause_find. NULL: the kind is not served, as `unserved` explains. */
    void (*find)(yyjson_val *object, const struct cause_lookup *lookup, struct tt_cause *cause);
    const char *unserved;
};
extern const struct finder finders_cluster[], finders_infrastructure[], finders_workflow[];

/* Returns the ID of the object `name` in the namespace of `from`. */
struct tt_object_id finder_sibling(yyjson_val *from, const char *api_version, const char *kind,
                                   struct tt_str name);
/* Returns the ID of a cluster-scoped object. */
struct tt_object_id finder_global(const char *api_version, const char *kind, struct tt_str name);
/* Sets cause->next to `id` and returns true if that object is missing or tt_cause_find reports a
 * problem for it, which includes deletion and suspension. Does not change cause->text. Returns
 * false if `id` has no name or the object cannot be read. */
bool finder_blocked_by(const struct cause_lookup *lookup, struct tt_object_id id,
                       struct tt_cause *cause);
/* Sets cause->next to `id` and returns true if that object is known not to exist. */
bool finder_is_missing(const struct cause_lookup *lookup, struct tt_object_id id,
                       struct tt_cause *cause);
struct finder_list {
    const char *api_version, *plural, *query;
    struct tt_str selector;
};
/* Lists the resource `plural` of `api_version` in the namespace of `from`. `query` is
 * "labelSelector" or "fieldSelector", and an empty `selector` selects all. Returns false if the
 * items are unknown. */
bool finder_list(const struct cause_lookup *lookup, yyjson_val *from,
                 const struct finder_list *list, yyjson_val **ret_items);
/* Lists the objects in the namespace of `owner` that match the field selector `fields`, possibly
 * omitting those that do not mention its UID. Does not check ownership. Returns NULL if they cannot
 * be read. */
yyjson_val *finder_list_related(const struct cause_lookup *lookup, yyjson_val *owner,
                                const char *api_version, const char *plural, struct tt_str fields);
bool finder_is_owned_by(yyjson_val *object, yyjson_val *owner);
/* Sets cause->next to the first Pod of `pods` that is neither ready nor succeeded, if there is one,
 * and cause->more to the number of further ones. */
void finder_pick_pod(yyjson_val *pods, struct tt_cause *cause);
/* Sets cause->next to the first missing or unready object that `object` references: a Software's
 * Server, a LoadBalancerBackend's LoadBalancer, a namespaced object's credentials, TSIG or SSH key
 * Secret, or a Terraform resource's Provider. Otherwise leaves `cause` unchanged. */
void finder_follow_reference(yyjson_val *object, const struct cause_lookup *lookup,
                             struct tt_cause *cause);
/* Appends `before` and "REASON: message" of a condition or status, omitting an empty part. Appends
 * nothing if `of` has neither. */
void finder_write_reason(struct tt_buf *text, const char *before, yyjson_val *of);

#endif
