#include "reconciler/core/deletion.h"

#include "lib/json/find.h"
#include "model/cost/scaling.h"
#include "model/kinds/infra/power.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/time/downtime.h"

/* Reports whether one of the admission policies of the resource `policies` has this paramKind. */
static bool has_policy(struct tt_pass *pass, const char *policies, const struct tt_object_ref *ref)
{
    TT_AUTO_FREE char *from = tt_xasprintf("o/admissionregistration.k8s.io/%s/", policies);
    TT_AUTO_FREE char *to = tt_xasprintf("o/admissionregistration.k8s.io/%s0", policies);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(pass->version, tt_str_c(from), tt_str_c(to), 0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str spec = tt_json_find_value(item->value.bytes, TT_STR("spec"));
        const struct tt_kind *kind = tt_kinds_kind(
            pass->kinds, tt_json_find_str(spec, TT_STR("paramKind"), TT_STR("apiVersion")),
            tt_json_find_str(spec, TT_STR("paramKind"), TT_STR("kind")));
        if (kind != NULL && tt_str_eq(kind->group, ref->group) &&
            tt_str_eq(kind->plural, ref->resource)) {
            return true;
        }
    }
    return false;
}

bool deletion_has_pods(const struct tt_version *version, struct tt_str ns)
{
    TT_AUTO_FREE char *from = tt_xasprintf("o/core/pods/%.*s/", TT_STR_ARG(ns));
    TT_AUTO_FREE char *to = tt_xasprintf("o/core/pods/%.*s0", TT_STR_ARG(ns));
    return tt_version_count_range(version, tt_str_c(from), tt_str_c(to)) > 0;
}

bool deletion_awaits_pods(struct tt_pass *pass, const struct tt_object_ref *ref)
{
    return !tt_str_eq_c(ref->resource, "pods") && deletion_has_pods(pass->version, ref->ns) &&
           (has_policy(pass, "validatingadmissionpolicies", ref) ||
            has_policy(pass, "mutatingadmissionpolicies", ref));
}

/* Reports whether a node has or had the Server's name (api/serve/names.h), or a restore may have
 * lost that record. */
static bool may_be_node(const struct tt_pass *pass, const struct tt_view *server)
{
    struct tt_str name = server->ref.name;
    TT_AUTO_FREE char *node = tt_xasprintf("o/core/nodes//%.*s", TT_STR_ARG(name));
    TT_AUTO_FREE char *identity = tt_xasprintf("t/identities/agent.%.*s", TT_STR_ARG(name));
    return tt_version_get(pass->version, tt_str_c(node)) != NULL ||
           tt_version_get(pass->version, tt_str_c(identity)) != NULL ||
           tt_version_is_paused(pass->version) ||
           server->item->create_revision < tt_pass_last_resume(pass).revision;
}

/* The check does not read the pool, which may be missing, or too large to read for each Server. */
int deletion_check_cascade(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_str pool, uid;
    if (tt_str_eq_c(view->ref.resource, "servers") &&
        tt_str_eq_c(view->ref.group, "infra.tutti.dev") && !tt_view_is_deleting(view) &&
        tt_server_claimed_pool(view->root, &pool, &uid) && may_be_node(pass, view)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "Server \"%.*s\" may store persistent volumes: unless its pool deletes it, "
                       "copy the data and delete the Server",
                       TT_STR_ARG(view->ref.name));
    }
    return tt_pass_check_protection(pass, view, err);
}

bool deletion_is_derived_bound(const struct tt_view *dependent, const struct tt_view *owner)
{
    struct tt_str kind, name, uid;
    bool is_stack = tt_str_eq_c(owner->ref.group, "infra.tutti.dev") &&
                    tt_str_eq_c(owner->ref.resource, "stacks");
    return (is_stack || tt_str_eq_c(owner->ref.group, TT_COST_GROUP)) &&
           tt_str_eq_c(dependent->ref.group, TT_COST_GROUP) &&
           tt_str_eq_c(dependent->ref.resource, TT_SCALING_BOUNDS) &&
           tt_str_eq(dependent->ref.ns, owner->ref.ns) &&
           tt_view_controller(dependent, &kind, &name, &uid) &&
           tt_str_eq(uid, tt_view_uid(owner)) &&
           !tt_str_eq_c(tt_view_str(dependent, "spec.source"),
                        tt_scaling_sources[TT_SOURCE_SAFETY]);
}
