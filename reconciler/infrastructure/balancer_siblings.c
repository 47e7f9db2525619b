#include "reconciler/infrastructure/balancer_siblings.h"

#include "reconciler/engine/effects/effect.h"

enum { NAMESPACES_MAX = 1 << 16, SCRATCH_CHUNK = 64 << 10 };

struct scan {
    struct tt_pass *pass;
    const struct tt_view *view;
    struct tt_arena *scratch; /* holds the observation of one sibling */
    struct balancer_siblings *siblings;
};

static void count_server(struct balancer_siblings *siblings, struct tt_str name)
{
    struct tt_str ns;
    if (!tt_str_cut(&name, '.', &ns) || name.len == 0) {
        return; /* HAProxy reserves sockets for the servers in its configuration file */
    }
    siblings->total++;
    size_t *count = tt_map_get(siblings->by_ns, ns);
    if (count == NULL) {
        count = TT_NEW(size_t);
        if (tt_map_set(siblings->by_ns, ns, count, NULL) != TT_OK) {
            tt_free(count); /* further namespaces count only toward the total */
            return;
        }
    }
    ++*count;
}

static int visit_balancer(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct scan *scan = ctx;
    if (tt_str_eq(view->ref.name, scan->view->ref.name) ||
        !tt_str_eq(tt_view_str(view, "spec.server"), tt_view_str(scan->view, "spec.server"))) {
        return TT_OK;
    }
    struct tt_arena *arena = scan->pass->arena;
    struct tt_effect_row watch;
    scan->pass->arena = scan->scratch;
    int r = tt_effect_get(scan->pass, view, BALANCER_WATCH, &watch, err);
    scan->pass->arena = arena;
    yyjson_val *observed = r == TT_OK ? balancer_observed(&watch) : NULL;
    yyjson_arr_iter all = yyjson_arr_iter_with(yyjson_obj_get(observed, "servers"));
    for (yyjson_val *one; (one = yyjson_arr_iter_next(&all)) != NULL;) {
        count_server(scan->siblings, tt_json_get_str(one, "name"));
    }
    tt_arena_reset(scan->scratch);
    return r;
}

int balancer_count_siblings(struct tt_pass *pass, const struct tt_view *view,
                            struct balancer_siblings *ret_siblings, struct tt_err *err)
{
    *ret_siblings = (struct balancer_siblings){.by_ns = tt_map_new(NAMESPACES_MAX, tt_free)};
    if (tt_view_str(view, "spec.server").len == 0) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    struct scan scan = {pass, view, scratch, ret_siblings};
    const struct tt_object_ref prefix = {.group = view->ref.group, .resource = view->ref.resource};
    return tt_pass_each(pass, &prefix, visit_balancer, &scan, err);
}

void balancer_add_siblings(const struct balancer_siblings *siblings, struct tt_str ns,
                           struct balancer_usage *usage)
{
    const size_t *own = tt_map_get(siblings->by_ns, ns);
    usage->own_count += own != NULL ? *own : 0;
    usage->total_count += siblings->total;
}
