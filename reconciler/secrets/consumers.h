/* Finds and restarts the consumers of a Secret or ConfigMap: the Deployments, StatefulSets,
 * DaemonSets and pods whose volumes or environment refer to it.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_SECRETS_CONSUMERS_H
#define RECONCILER_SECRETS_CONSUMERS_H

#include "reconciler/engine/pass.h"

struct consumer_reference {
    const char *plural; /* "secrets" or "configmaps" */
    struct tt_str name;
    bool is_optional;
};
/* Calls `each` for every Secret and ConfigMap in a pod spec's volumes and in the environment of its
 * containers and init containers; skips imagePullSecrets. Stops at the first non-zero result and
 * returns it. */
int consumer_each_reference(yyjson_val *spec,
                            int (*each)(void *ctx, const struct consumer_reference *reference),
                            void *ctx);
bool consumer_uses_secret(yyjson_val *spec, struct tt_str name);
/* Reports whether a string in `value`, a part of a Stack, has a reference ${secret/NAME:FIELD}. */
bool consumer_references_secret(yyjson_val *value, struct tt_str name);
/* Calls search.each for the Deployments, StatefulSets and DaemonSets of the namespace `ns` whose
 * stored text contains search.needle (see tt_pass_search). Ignores search.prefix. Stops at the
 * first non-zero result and returns it. */
int consumer_search(struct tt_pass *pass, struct tt_str ns, struct tt_pass_search search,
                    struct tt_err *err) TT_MUST_USE;
/* Sets an annotation in the metadata at the dotted path `metadata`. In a pod template, a new value
 * starts a rolling update. Returns false if the arena is full. */
bool consumer_annotate(struct tt_object *workload, const char *metadata, struct tt_str key,
                       struct tt_str value) TT_MUST_USE;

#endif
