/* Marks the objects whose replica count belongs to a HorizontalPodAutoscaler, so that Stacks and
 * site agents leave it alone. The autoscaler sets the annotation when it scales the object, and
 * removes it when it is deleted or retargeted. The value is "AUTOSCALER/UID". It contains the
 * object's own uid because annotations are copied to ReplicaSets and to sites.
 *
 * Ownership: results borrow from the arguments or live in the arena.
 * Thread: any.
 * Errors: NULL if the arena is full. */
#ifndef MODEL_OBJECT_AUTOSCALED_H
#define MODEL_OBJECT_AUTOSCALED_H

#include "lib/json/json.h"
#include "model/schema/registry.h"

#define TT_AUTOSCALER_ANNOTATION "tutti.dev/autoscaler"

/* Returns the autoscaler's name from the object's TT_AUTOSCALER_ANNOTATION, or "" if the annotation
 * is absent or malformed or has another object's uid. Does not check that the autoscaler exists. */
struct tt_str tt_autoscaler_of(yyjson_val *object);
/* Returns the scalable, namespaced kind that a scaleTargetRef names, or NULL. As in Kubernetes, the
 * version need not be served. */
const struct tt_kind *tt_scale_target_kind(const struct tt_kinds *kinds, yyjson_val *reference);
/* Returns the dotted path of the kind's desired replica count: the path that its scale subresource
 * declares, or otherwise "spec.replicas". Returns NULL if the arena is full. */
const char *tt_replicas_path(const struct tt_kind *kind, struct tt_arena *arena);
/* Copies the replica count of `stored` to `desired`, a root in `doc`, if an autoscaler owns it.
 * Returns false if the arena is full. */
bool tt_autoscaled_keep(const struct tt_kind *kind, struct tt_arena *arena, yyjson_val *stored,
                        yyjson_mut_doc *doc, yyjson_mut_val *desired) TT_MUST_USE;

#endif
