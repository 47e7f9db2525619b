#include "reconciler/sites/placement_read.h"

#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/sites/dependencies.h"

#define GROUP "site.tutti.dev"

struct collector {
    struct tt_pass *pass;         /* borrowed */
    struct placement_objects *to; /* borrowed; the list being filled */
};

static int collect(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    const struct collector *collector = ctx;
    struct placement_objects *to = collector->to;
    if (view->root == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt %.*s", TT_STR_ARG(view->ref.name));
    }
    if (tt_view_is_deleting(view)) {
        return TT_OK;
    }
    if (to->count == to->capacity) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    int r = tt_pass_view(collector->pass, view->item, &to->views[to->count], err);
    if (r == TT_OK) {
        to->items[to->count] = to->views[to->count].root;
        to->count++;
    }
    return r;
}

static int read_more(struct tt_pass *pass, struct placement_objects *to,
                     const struct tt_object_ref *prefix, struct tt_err *err)
{
    struct collector collector = {pass, to};
    return tt_pass_each(pass, prefix, collect, &collector, err);
}

static bool begin(struct placement_objects *rows, struct tt_arena *lists, size_t capacity)
{
    rows->items = tt_arena_alloc(lists, capacity * sizeof rows->items[0]);
    rows->views = tt_arena_alloc(lists, capacity * sizeof rows->views[0]);
    rows->count = 0;
    rows->capacity = capacity;
    return rows->items != NULL && rows->views != NULL;
}

/* Drops the sites whose namespace does not exist or is being deleted. */
static int drop_without_namespace(struct tt_pass *pass, struct placement_objects *sites,
                                  struct tt_err *err)
{
    size_t kept = 0;
    for (size_t i = 0; i < sites->count; i++) {
        const char *ns = tt_arena_printf(pass->arena, TT_SITE_NAMESPACE "%.*s",
                                         TT_STR_ARG(sites->views[i].ref.name));
        const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = tt_str_c(ns)};
        struct tt_view view;
        int r = ns != NULL ? tt_pass_get(pass, &ref, &view, err)
                           : TT_TOO_LARGE(err, "the namespace's placement data");
        if (r != TT_OK) {
            return r;
        }
        if (view.item != NULL && !tt_view_is_deleting(&view)) {
            sites->views[kept] = sites->views[i];
            sites->items[kept++] = sites->items[i];
        }
    }
    sites->count = kept;
    return TT_OK;
}

static bool is_kind_placed(const struct placement_objects *placements, struct tt_str group,
                           struct tt_str kind)
{
    bool found = false;
    for (size_t i = 0; i < placements->count && !found; i++) {
        found = tt_placement_lists_kind(placements->items[i], group, kind);
    }
    return found;
}

static int read_workloads(struct tt_pass *pass, struct tt_str ns, struct placement_rows *rows,
                          struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < tt_kinds_count(pass->kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(pass->kinds, i);
        const struct tt_object_ref all = {.group = kind->group, .resource = kind->plural, .ns = ns};
        if (kind->namespaced && !kind->is_other_version &&
            is_kind_placed(&rows->placements, kind->group, kind->kind)) {
            r = read_more(pass, &rows->workloads, &all, err);
        }
    }
    for (size_t i = 0; r == TT_OK && rows->workloads.count > 0 && placement_companions[i] != NULL;
         i++) {
        const struct tt_placed *placed = tt_placed_plural(tt_str_c(placement_companions[i]));
        const struct tt_object_ref all = {
            .group = tt_str_c(placed->group), .resource = tt_str_c(placed->plural), .ns = ns};
        r = read_more(pass, &rows->companions, &all, err);
    }
    return r;
}

static int read_functions(struct tt_pass *pass, struct tt_str ns, struct tt_arena *lists,
                          struct placement_rows *rows, struct tt_err *err)
{
    const struct tt_object_ref functions = {
        .group = TT_STR("workflow.tutti.dev"), .resource = TT_STR("functions"), .ns = ns};
    rows->functions = (struct placement_objects){.count = 0};
    if (!is_kind_placed(&rows->placements, functions.group, TT_STR("StateMachine")) &&
        !is_kind_placed(&rows->placements, TT_STR("infra.tutti.dev"), TT_STR("Stack"))) {
        return TT_OK;
    }
    return begin(&rows->functions, lists, PLACEMENT_ROWS_MAX)
               ? read_more(pass, &rows->functions, &functions, err)
               : TT_TOO_LARGE(err, "the namespace's placement data");
}

int placement_read_sites(struct tt_pass *pass, struct tt_arena *lists,
                         struct placement_objects *ret_sites, struct tt_err *err)
{
    const struct tt_object_ref sites = {.group = TT_STR(GROUP), .resource = TT_STR("sites")};
    int r = begin(ret_sites, lists, PLACEMENT_ROWS_MAX)
                ? read_more(pass, ret_sites, &sites, err)
                : TT_TOO_LARGE(err, "the namespace's placement data");
    return r == TT_OK ? drop_without_namespace(pass, ret_sites, err) : r;
}

int placement_read_placements(struct tt_pass *pass, struct tt_str ns, struct tt_arena *lists,
                              struct placement_rows *ret_rows, struct tt_err *err)
{
    const struct tt_object_ref placements = {
        .group = TT_STR(GROUP), .resource = TT_STR("placements"), .ns = ns};
    struct placement_rows *rows = ret_rows;
    bool ok = begin(&rows->placements, lists, PLACEMENT_ROWS_MAX) &&
              begin(&rows->workloads, lists, PLACEMENT_ROWS_MAX) &&
              begin(&rows->companions, lists, PLACEMENT_COMPANIONS_MAX);
    int r = ok ? placement_read_sites(pass, lists, &rows->sites, err)
               : TT_TOO_LARGE(err, "the namespace's placement data");
    return r == TT_OK ? read_more(pass, &rows->placements, &placements, err) : r;
}

int placement_read(struct tt_pass *pass, struct tt_str ns, struct tt_arena *lists,
                   struct placement_rows *ret_rows, struct tt_err *err)
{
    struct placement_rows *rows = ret_rows;
    int r = placement_read_placements(pass, ns, lists, rows, err);
    if (r == TT_OK) {
        r = read_functions(pass, ns, lists, rows, err);
    }
    return r == TT_OK ? read_workloads(pass, ns, rows, err) : r;
}

bool placement_is_same_text(yyjson_val *stored, yyjson_mut_val *desired)
{
    TT_AUTO_BUF struct tt_buf before;
    TT_AUTO_BUF struct tt_buf now;
    tt_buf_init(&before, TT_OBJECT_GROWN_MAX);
    tt_buf_init(&now, TT_OBJECT_GROWN_MAX);
    if (stored == NULL || desired == NULL) {
        return false;
    }
    tt_json_write(&before, stored);
    tt_json_mut_write(&now, desired);
    return tt_buf_ok(&before) && tt_buf_ok(&now) &&
           tt_str_eq(tt_buf_view(&before), tt_buf_view(&now));
}

void placement_audit_copy(struct tt_pass *pass, const struct tt_view *placement,
                          const char *resource, struct tt_str name)
{
    if (strcmp(resource, "secrets") == 0) {
        tt_pass_audit_secret(pass, placement->ref.ns, name,
                             tt_view_str(placement, "status.author.username"));
    }
}
