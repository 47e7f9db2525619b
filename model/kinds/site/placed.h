/* What the hub and its sites agree on about placed objects: which objects a Placement selects, and
 * how their Deliveries are named. Any namespaced kind can be placed. tt_placed lists the kinds that
 * need special handling.
 *
 * Ownership: the list is static and immutable; the functions borrow their arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_PLACED_H
#define MODEL_KINDS_SITE_PLACED_H

#include "lib/json/json.h"

/* Annotation that names the hub that delivered an object. An object without it is local to the
 * site. */
#define TT_PLACED_BY "site.tutti.dev/hub"
/* The former name of TT_PLACED_BY. The site agent accepts it and replaces it. */
#define TT_PLACED_BY_FORMER "site.tutti.dev/home"
/* Annotation that decides whether a site deletes a withdrawn object: Delete or Retain. */
#define TT_PLACED_DELETION_POLICY "site.tutti.dev/deletion-policy"
/* Precedes the checksum in a Delivery's name. Only names that contain it can collide. */
#define TT_DELIVERY_CHECKSUM ".checksum-"

/* Reports whether a hub has delivered the object, and therefore restores it. */
static inline bool tt_is_placed(yyjson_val *object)
{
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations");
    return yyjson_obj_get(annotations, TT_PLACED_BY) != NULL ||
           yyjson_obj_get(annotations, TT_PLACED_BY_FORMER) != NULL;
}

/* Returns the hub that owns the object, or "" if the site does. */
static inline struct tt_str tt_placed_by(yyjson_val *object)
{
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations");
    yyjson_val *hub = yyjson_obj_get(annotations, TT_PLACED_BY);
    return tt_json_str_of(hub != NULL ? hub : yyjson_obj_get(annotations, TT_PLACED_BY_FORMER));
}

/* When a placed object counts as ready at the site. */
enum tt_placed_readiness {
    TT_PLACED_APPLIED, /* data only; ready once applied */
    TT_PLACED_PODS,    /* it has spec.replicas, and all are updated and ready */
    TT_PLACED_READY,   /* tt_object_is_ready; also for kinds that are not listed */
};
struct tt_placed {
    const char *api_version, *kind;       /* as in manifests */
    const char *group, *version, *plural; /* as in API paths */
    enum tt_placed_readiness readiness;   /* what the site waits for */
    bool is_workload;                     /* false: usually delivered as a dependency */
};
enum {
    TT_PLACED_COUNT = 19,
    TT_PLACED_NAME_SIZE = 254, /* of a Delivery's name or its type, with the NUL */
    /* Maximum sites that a Placement may name. Each may be authorized by a binding and a role, and
     * the write depends on all of them (TT_ADMISSION_COMPARES_MAX). */
    TT_PLACED_SITES_MAX = 64,
};
extern const struct tt_placed tt_placed[TT_PLACED_COUNT];
/* Returns the tt_placed entry for an apiVersion and kind, or NULL. */
const struct tt_placed *tt_placed_kind(struct tt_str api_version, struct tt_str kind);
/* Returns the tt_placed entry with this plural, which is also its tt_placed_type, or NULL. */
const struct tt_placed *tt_placed_plural(struct tt_str plural);
/* Returns the tt_placed entry for a group and plural, or NULL. */
const struct tt_placed *tt_placed_resource(struct tt_str group, struct tt_str plural);
/* Returns the group of an apiVersion: "apps" for "apps/v1", and "" for "v1". */
struct tt_str tt_placed_group(struct tt_str api_version);
/* Writes the word that identifies a resource in Delivery names: the plural for core and listed
 * kinds, and otherwise the plural and the group, as in "widgets--example-com". */
void tt_placed_type(struct tt_str group, struct tt_str plural, char ret_type[TT_PLACED_NAME_SIZE]);
/* Writes the name of an object's Delivery, NAMESPACE.TYPE.NAME. If that is too long or invalid, a
 * checksum replaces NAME. */
void tt_delivery_name(struct tt_str ns, const char *type, struct tt_str name,
                      char ret_name[TT_PLACED_NAME_SIZE]);
/* Reports whether an item of a Placement's spec.kinds names the kind. The item is KIND.GROUP, or
 * KIND alone if the group has no dot or ends with ".k8s.io" or ".tutti.dev". */
bool tt_placement_names_kind(struct tt_str item, struct tt_str group, struct tt_str kind);
/* Reports whether the Placement's spec.kinds lists the kind. An empty list means Deployment. */
bool tt_placement_lists_kind(yyjson_val *placement, struct tt_str group, struct tt_str kind);
/* Reports whether a Placement may select the object, regardless of its labels. That requires a
 * listed kind, and excludes the Stack that manages the Placement and tt_placed_is_local objects. */
bool tt_placement_may_select(yyjson_val *placement, yyjson_val *object);
/* Reports whether the object is one that every cluster creates itself: the ServiceAccount "default"
 * or the ConfigMap "kube-root-ca.crt". */
bool tt_placed_is_builtin(struct tt_str kind, struct tt_str name);
/* Reports whether the object is meaningful only in its own cluster: it is tt_placed_is_builtin, an
 * Event, a token or access key Secret, a Pod, ReplicaSet, Job or EndpointSlice that has a
 * controller, or another object that a GitRepository generated. */
bool tt_placed_is_local(yyjson_val *object);
/* Returns the key of an object in a Placement's status.observedObjects, or NULL if the arena is
 * full. */
const char *tt_placement_observed_key(struct tt_arena *arena, yyjson_val *object);
/* Reports whether a site may keep its own value for the dotted `field`, such as "spec.replicas", of
 * a placed object of this kind. Any field below spec qualifies, except in a Stack or StateMachine.
 * The hub authorizes their specs as a whole, so only a fixed list of fields that affect neither
 * identity nor actions qualifies, such as a Stack's spec.suspend. */
bool tt_placed_may_be_local(struct tt_str kind, struct tt_str field);

#endif
