/* Looks up log locations and runtime IDs of this node's pods. The names come from requests and are
 * only compared with those of known pods. */
#include <stdio.h>

#include "agent/pod/sync_internal.h"

/* Finds a pod. `expected_uid` may be empty. It excludes a deleted pod of the same name, which an
 * agent keeps until its watch catches up, and which may have been another tenant's (ADR 0912). */
static const struct sync_pod *find_by_name(const struct sync *sync, struct tt_str ns,
                                           struct tt_str name, struct tt_str expected_uid)
{
    size_t cursor = 0;
    struct tt_str uid;
    void *value;
    while (tt_map_next(sync->pods, &cursor, &uid, &value)) {
        const struct sync_pod *sp = value;
        if (sp->pod != NULL && !sp->is_unlisted && tt_str_eq_c(ns, sp->pod->namespace) &&
            tt_str_eq_c(name, sp->pod->name) &&
            (expected_uid.len == 0 || tt_str_eq(expected_uid, uid))) {
            return sp;
        }
    }
    return NULL;
}

int sync_find_log(const struct sync *sync, const struct sync_log_query *query,
                  struct sync_log *ret_log, struct tt_err *err)
{
    struct tt_str container = query->container;
    const struct sync_pod *found = find_by_name(sync, query->namespace, query->pod, query->uid);
    if (found == NULL || pod_find(found->pod, container) == found->pod->container_count) {
        return TT_FAIL(err, TT_ENOTFOUND, "pod %.*s/%.*s has no container %.*s on this node",
                       TT_STR_ARG(query->namespace), TT_STR_ARG(query->pod), TT_STR_ARG(container));
    }
    struct rt_pod observed = sync_observed(sync, found);
    const struct rt_container *instance = rt_pod_container(&observed, container, query->previous);
    if (instance == NULL && query->previous) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "previous terminated container \"%.*s\" in pod \"%.*s\" not found",
                       TT_STR_ARG(container), TT_STR_ARG(query->pod));
    }
    if (instance == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "container \"%.*s\" in pod \"%.*s\" is %s",
                       TT_STR_ARG(container), TT_STR_ARG(query->pod),
                       found->pod->is_finished ? "terminated, and the node has no log of it"
                                               : "waiting to start");
    }
    ret_log->attempt = instance->attempt;
    ret_log->is_running = instance->state == RT_RUNNING;
    return volumes_log_path(sync->root, found->pod->namespace, found->pod->name, found->uid,
                            ret_log->directory, err);
}

/* Gets the ID of the container's newest instance, which must be running. */
static int find_container(const struct rt_pod *observed, const struct sync_target *target,
                          const char **ret_id, struct tt_err *err)
{
    const struct rt_container *instance = rt_pod_container(observed, target->container, 0);
    if (instance == NULL || instance->state != RT_RUNNING) {
        return TT_FAIL(err, TT_EBADREQUEST, "container %.*s of pod %.*s is not running",
                       TT_STR_ARG(target->container), TT_STR_ARG(target->pod));
    }
    *ret_id = instance->id;
    return TT_OK;
}

static int find_sandbox(const struct rt_pod *observed, const struct sync_target *target,
                        const char **ret_id, struct tt_err *err)
{
    if (observed->sandbox_count == 0 || !observed->sandboxes[0].ready) {
        return TT_FAIL(err, TT_EBADREQUEST, "pod %.*s is not running", TT_STR_ARG(target->pod));
    }
    *ret_id = observed->sandboxes[0].id;
    return TT_OK;
}

int sync_find_running(const struct sync *sync, const struct sync_target *target,
                      struct sync_running *ret_running, struct tt_err *err)
{
    const struct sync_pod *found = find_by_name(sync, target->namespace, target->pod, target->uid);
    size_t index = found != NULL ? pod_find(found->pod, target->container) : 0;
    bool is_container = target->container.len > 0;
    if (found == NULL || (is_container && index == found->pod->container_count)) {
        return TT_FAIL(err, TT_ENOTFOUND, "pod %.*s/%.*s%s%.*s is not on this node",
                       TT_STR_ARG(target->namespace), TT_STR_ARG(target->pod),
                       is_container ? " with a container " : "", TT_STR_ARG(target->container));
    }
    const struct rt_pod observed = sync_observed(sync, found);
    const char *id = NULL;
    int r = is_container ? find_container(&observed, target, &id, err)
                         : find_sandbox(&observed, target, &id, err);
    if (r == TT_OK) {
        const char *own = observed.sandbox_count > 0 ? observed.sandboxes[0].ip : "";
        (void)snprintf(ret_running->id, sizeof ret_running->id, "%s", id);
        (void)snprintf(ret_running->address, sizeof ret_running->address, "%s",
                       found->pod->host_network ? sync->host_ip : own);
        ret_running->has_tty =
            is_container &&
            yyjson_is_true(yyjson_obj_get(found->pod->containers[index].spec, "tty"));
    }
    return r;
}

void sync_each_running(const struct sync *sync,
                       void (*each)(void *ctx, const struct pod *pod,
                                    const struct rt_pod *observed),
                       void *ctx)
{
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *sp = value;
        const struct rt_pod observed = sync_observed(sync, sp);
        if (sp->pod != NULL && observed.sandbox_count > 0 && observed.sandboxes[0].ready) {
            each(ctx, sp->pod, &observed);
        }
    }
}

void sync_write_orphans(const struct sync *sync, struct tt_buf *out)
{
    enum { NAMES_SIZE_MAX = 4096 };
    size_t omitted = 0;
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *sp = value;
        const char *separator = out->len > 0 ? ", " : "";
        bool is_unknown = sp->pod == NULL && !sp->is_deleted && !sp->is_unparsed;
        if (!sp->is_unlisted && !is_unknown) {
            continue;
        }
        if (out->len >= NAMES_SIZE_MAX) {
            omitted++;
        } else if (sp->pod != NULL) {
            tt_buf_printf(out, "%s%s/%s", separator, sp->pod->namespace, sp->pod->name);
        } else {
            tt_buf_printf(out, "%s%s", separator, sp->uid);
        }
    }
    if (omitted > 0) {
        tt_buf_printf(out, " and %zu more", omitted);
    }
}
