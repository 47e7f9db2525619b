/* Deletes the KPI records of namespaces that no longer exist. A pass reads one row of each
 * namespace that does. */
#include "reconciler/kpi/kpi.h"

#include "model/kpi/record.h"
#include "reconciler/engine/engine.h"

#define KEY "cleanup"

static int reconcile(struct tt_controller *controller, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    (void)controller;
    (void)key;
    char prefix[TT_KPI_PREFIX_SIZE + 1];
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(pass->version, TT_KPI_PREFIX, "");
    int r = TT_OK;
    pass->is_essential = true; /* it only frees space */
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(item->key, strlen(TT_KPI_PREFIX)), rest = id, ns;
        tt_str_cut(&rest, ':', &ns);
        if (tt_kpi_prefix(pass->version, ns, prefix) &&
            tt_str_starts(item->key, tt_str_c(prefix))) {
            size_t size = strlen(prefix);
            prefix[size] = '~';
            tt_scan_free(TT_TAKE(scan));
            r = tt_scan_new(pass->version, tt_str(prefix, size + 1), TT_STR(TT_KPI_PREFIX "~"), 0,
                            &scan, err);
        } else {
            r = tt_pass_remove_row(pass, TT_STR(TT_KPI_TABLE), id, err);
        }
    }
    return r;
}

static bool is_deletion(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer)
{
    return !tt_predicate_exists(change, ref, observer);
}

static const struct tt_controller declaration = {
    .name = "kpi-cleanup",
    .watches =
        {{.plural = "namespaces", .enqueue = TT_ENQUEUE_KEY, .key = KEY, .predicate = is_deletion}},
    .always_key = KEY,
    .reconcile = reconcile,
};

struct tt_controller *tt_kpi_cleanup_controller_new(void)
{
    return tt_controller_new(&declaration);
}
