/* ResourceQuotas: status.used is the sum of what there is.
 *
 * What is created is charged by admission in the same transaction (api/admission/quota.c), so a
 * quota is summed up only when it is new or changed, when something of its namespace goes, and now
 * and then. Whoever was admitted a moment before there was a quota is found a few seconds later.
 * Both write the quota's row with a compare: neither overlooks the other. */
#include "model/kinds/core/quota_usage.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/index.h"

enum { QUOTAS_MAX = 1 << 20, GATHER_MS = 100, SOON_MS = 10000, NOW_AND_THEN_MS = 300000 };

struct quotas {
    struct tt_controller base; /* what the engine sees; freed with it */
    struct tt_index *by_ns;    /* owned: from a namespace to the keys of its quotas */
};

/* One name of spec.hard. */
struct sum {
    struct tt_str name;        /* borrowed from the quota */
    struct tt_quantity amount; /* so far */
};
struct quota_plan {
    struct tt_pass *pass;   /* borrowed */
    struct tt_view quota;   /* at hand */
    struct sum *sums;       /* in the arena */
    size_t sum_count;       /* of sums */
    struct tt_str resource; /* whose objects are visited */
};

static int add_object(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct quota_plan *plan = ctx;
    const struct tt_quota_object object = {
        .group = TT_STR(""), .resource = plan->resource, .root = view->root};
    struct tt_object_ref kind;
    (void)err; /* nothing fails */
    if (!tt_quota_covers(plan->quota.root, &object)) {
        return TT_OK;
    }
    for (size_t i = 0; i < plan->sum_count; i++) {
        struct tt_quantity amount;
        if (!tt_quota_counts(plan->sums[i].name, &kind)) {
            tt_quota_amount(plan->sums[i].name, &object, &amount);
            tt_quota_add(&plan->sums[i].amount, &amount);
        }
    }
    return TT_OK;
}

/* Of names that only count, the keys are enough. */
static int count_objects(const struct quota_plan *plan, struct sum *sum, struct tt_err *err)
{
    struct tt_object_ref kind;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    if (!tt_quota_counts(sum->name, &kind)) {
        return TT_OK;
    }
    kind.ns = plan->quota.ref.ns;
    tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &kind, err);
    if (r == TT_OK) {
        tt_key_prefix_end(tt_buf_view(&from), &to);
        sum->amount.nano = (tt_i128)tt_version_count_range(plan->pass->version, tt_buf_view(&from),
                                                           tt_buf_view(&to)) *
                           TT_QUANTITY_ONE;
    }
    return r;
}

static int sum_up(struct quota_plan *plan, struct tt_err *err)
{
    yyjson_val *hard = tt_json_get(plan->quota.root, "spec.hard");
    yyjson_val *key;
    yyjson_val *value;
    size_t i, n;
    int r = TT_OK;
    plan->sums =
        tt_arena_alloc(plan->pass->arena, (yyjson_obj_size(hard) + 1) * sizeof *plan->sums);
    if (plan->sums == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "no room for the sums of a quota");
    }
    yyjson_obj_foreach(hard, i, n, key, value)
    {
        struct sum *sum = &plan->sums[plan->sum_count++];
        *sum = (struct sum){.name = tt_json_str_of(key)};
        r = r == TT_OK ? count_objects(plan, sum, err) : r;
    }
    for (i = 0; r == TT_OK && tt_quota_weighed(i) != NULL; i++) {
        plan->resource = tt_str_c(tt_quota_weighed(i));
        const struct tt_object_ref all = {.resource = plan->resource, .ns = plan->quota.ref.ns};
        r = tt_pass_each(plan->pass, &all, add_object, plan, err);
    }
    return r;
}

static int write_sums(struct quota_plan *plan, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, &plan->quota, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *used = yyjson_mut_obj(object.doc);
    yyjson_mut_val *hard = tt_json_mut_get(object.root, "spec.hard");
    yyjson_mut_val *copy =
        hard != NULL ? tt_json_copy(object.doc, hard) : yyjson_mut_obj(object.doc);
    bool ok = used != NULL && copy != NULL;
    for (size_t i = 0; ok && i < plan->sum_count; i++) {
        char text[TT_QUANTITY_TEXT_SIZE];
        size_t size = tt_quantity_format(&plan->sums[i].amount, text);
        ok = tt_json_put_str(object.doc, used, plan->sums[i].name, tt_str(text, size));
    }
    if (!ok || !tt_json_set(object.doc, object.root, "status.hard", copy) ||
        !tt_json_set(object.doc, object.root, "status.used", used)) {
        return TT_FAIL(err, TT_ETOOLARGE, "no room for the status of a quota");
    }
    return tt_pass_update_status(plan->pass, &plan->quota, &object, err);
}

static int plan_quota(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                      struct tt_err *err)
{
    struct quota_plan plan = {.pass = pass};
    struct tt_object_ref ref = {.resource = TT_STR("resourcequotas")};
    (void)base; /* the sums are read from the version */
    bool split = tt_object_key_split(key, &ref.ns, &ref.name);
    TT_ASSERT(split);
    int r = tt_pass_get(pass, &ref, &plan.quota, err);
    if (r != TT_OK || plan.quota.item == NULL || tt_view_is_deleting(&plan.quota)) {
        return r;
    }
    r = sum_up(&plan, err);
    if (r == TT_OK) {
        r = write_sums(&plan, err);
    }
    pass->recheck_ms = pass->write_count > 0 ? SOON_MS : NOW_AND_THEN_MS;
    return r;
}

/* Changes of the status alone are admission's, or ours. */
static bool is_other_quota(const struct tt_change *change, struct tt_observer *observer)
{
    struct tt_view view;
    if (change->prev == NULL || !tt_observe_view(observer, change->prev, &view)) {
        return true;
    }
    int64_t before = tt_view_i64(&view, "metadata.generation", 0);
    return !tt_observe_view(observer, change->item, &view) ||
           tt_view_i64(&view, "metadata.generation", 0) != before;
}

static void observe_own(struct quotas *self, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&key, "%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    if (change->item == NULL) {
        tt_index_remove(self->by_ns, ref->ns, tt_buf_view(&key));
        return;
    }
    tt_index_add(self->by_ns, ref->ns, tt_buf_view(&key));
    if (is_other_quota(change, observer)) {
        tt_observe_add(observer, tt_buf_view(&key), 0);
    }
}

/* Did it give something back? A pod does when it has ended, a Service when it changes. */
static bool gives_back(const struct tt_change *change, const struct tt_object_ref *ref,
                       struct tt_observer *observer)
{
    if (change->item == NULL) {
        return true;
    }
    if (change->prev == NULL || ref->group.len > 0) {
        return false;
    }
    if (!tt_str_eq_c(ref->resource, "pods")) {
        return tt_str_eq_c(ref->resource, "services");
    }
    struct tt_str phase =
        tt_observe_text(observer, change->item, TT_STR("status"), TT_STR("phase"));
    return tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
}

static void wake(void *ctx, struct tt_str key)
{
    tt_observe_add(ctx, key, GATHER_MS);
}

static void observe_quota(struct tt_controller *base, const struct tt_change *change,
                          const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct quotas *self = TT_CONTAINER_OF(base, struct quotas, base);
    if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "resourcequotas")) {
        observe_own(self, change, ref, observer);
    }
    if (!tt_index_empty(self->by_ns) && ref->ns.len > 0 && gives_back(change, ref, observer)) {
        tt_index_each(self->by_ns, ref->ns, wake, observer);
    }
}

static void reset_quota(struct tt_controller *base)
{
    struct quotas *self = TT_CONTAINER_OF(base, struct quotas, base);
    tt_index_free(self->by_ns);
    self->by_ns = tt_index_new("quotas", QUOTAS_MAX);
}

static void free_quota(struct tt_controller *base)
{
    struct quotas *self = TT_CONTAINER_OF(base, struct quotas, base);
    tt_index_free(self->by_ns);
    tt_free(self);
}

struct tt_controller *tt_quota_controller_new(void)
{
    struct quotas *self = TT_NEW(struct quotas);
    self->base.name = "quota";
    self->base.reset = reset_quota;
    self->base.observe = observe_quota;
    self->base.plan = plan_quota;
    self->base.free = free_quota;
    reset_quota(&self->base);
    return &self->base;
}
