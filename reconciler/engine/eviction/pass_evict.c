/* Admission reads a budget from the store, so a pass can charge each budget only once. */
#include "reconciler/engine/eviction/pass_evict.h"

#include "reconciler/engine/deputy.h"

enum { SCRATCH_CHUNK = 16 << 10 };

/* Admits an eviction in `scratch`. Admission parses all budgets of the pod's namespace, which in
 * the pass's arena could fail the pass for the other namespaces on the node. */
static bool admit(struct tt_pass *pass, const struct tt_view *pod, struct tt_arena *scratch,
                  struct tt_admission *ret_admission, struct tt_object *ret_object)
{
    *ret_admission = (struct tt_admission){
        .version = pass->version, .arena = scratch, .kinds = pass->kinds, .now_ms = pass->now_ms};
    bool is_admitted = tt_pass_check_protection(pass, pod, NULL) == TT_OK &&
                       tt_pass_edit(pass, pod, ret_object, NULL) == TT_OK &&
                       tt_admit_eviction(ret_admission, ret_object, NULL) == TT_OK;
    pass->admission_scanned_size += tt_arena_used(scratch);
    return is_admitted;
}

bool tt_pass_may_evict(struct tt_pass *pass, const struct tt_view *pod)
{
    struct tt_admission admission;
    struct tt_object object;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    return admit(pass, pod, scratch, &admission, &object);
}

static bool can_charge(const struct tt_pass *pass, struct tt_str key)
{
    for (size_t i = 0; i < pass->side_write_count; i++) {
        if (tt_str_eq(pass->side_writes[i].key, key)) {
            return false;
        }
    }
    return pass->side_write_count < TT_ADMISSION_EXTRA_OPS_MAX;
}

/* Makes the commit conditional on the budget that admission read. */
static int rely_on_budget(struct tt_pass *pass, const struct tt_admission *admission,
                          struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < admission->compare_count; i++) {
        const struct tt_item *item = tt_version_get(pass->version, admission->compares[i].key);
        struct tt_view budget;
        if (item != NULL) {
            r = tt_pass_view(pass, item, &budget, err);
            if (r == TT_OK) {
                r = tt_pass_rely(pass, &budget, err);
            }
        }
    }
    return r;
}

int tt_pass_evict(struct tt_pass *pass, const struct tt_view *pod, bool *ret_is_evicted,
                  struct tt_err *err)
{
    const struct tt_deletion_options options = {.now_ms = pass->now_ms, .grace_seconds = -1};
    enum tt_deletion deletion = TT_DELETION_UNCHANGED;
    struct tt_admission admission;
    struct tt_object object;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    *ret_is_evicted = false;
    if (!admit(pass, pod, scratch, &admission, &object) ||
        (admission.extra_op_count > 0 && !can_charge(pass, admission.extra_ops[0].key))) {
        return TT_OK;
    }
    int r = rely_on_budget(pass, &admission, err);
    if (r == TT_OK) {
        r = tt_object_prepare_delete(&object, &options, &deletion, err);
    }
    if (r != TT_OK || deletion == TT_DELETION_UNCHANGED) {
        return r;
    }
    struct tt_str *budget = &admission.extra_ops[0].value.bytes; /* it must outlive `scratch` */
    if (admission.extra_op_count > 0 &&
        (budget->ptr = tt_arena_strndup(pass->arena, budget->ptr, budget->len)) == NULL) {
        return TT_TOO_LARGE(err, "the disruption budget");
    }
    r = deletion == TT_DELETION_REMOVE ? tt_pass_remove(pass, pod, err)
                                       : tt_pass_replace(pass, pod, &object, err);
    if (r == TT_OK && admission.extra_op_count > 0) {
        pass->side_writes[pass->side_write_count++] = admission.extra_ops[0];
    }
    *ret_is_evicted = r == TT_OK;
    return r;
}
