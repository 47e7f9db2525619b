/* Prepares a copy of each planned object as admission would, and runs the checks that need no
 * network call. Quota usage accumulates over the plan.
 *
 * Failure: a refusal must be certain, because it blocks the apply. A rejection is therefore only a
 * note if a webhook may mutate the object, or if the plan changes what the checks read. */
#include "api/routes/plan_review.h"

#include "api/admission/chain.h"
#include "api/admission/plugin.h"
#include "api/admission/policy/mutating.h"
#include "api/routes/schedule.h"
#include "api/serve/worker.h"
#include "base/elide.h"
#include "model/object/warnings.h"
#include "model/stack/policy/mutated.h"
#include "model/stack/unknown.h"

enum {
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 64 << 20,
    NOTES_SIZE_MAX = 16 << 10,
    COST_MAX = 10000000, /* CEL steps of one plan; 20 times the limit of one write */
};

struct reviewer {
    struct api_request *rq;     /* borrowed */
    struct tt_version *version; /* borrowed */
    struct tt_arena *arena;     /* borrowed; holds one object */
    /* The quotas as charged so far; the values are in quota_texts. */
    struct tt_txn_op quotas[TT_ADMISSION_EXTRA_OPS_MAX];
    struct tt_buf quota_texts[TT_ADMISSION_EXTRA_OPS_MAX];
    size_t quota_count;
    uint64_t cost;          /* CEL steps spent */
    uint64_t scanned_size;  /* bytes read for the savings of Schedules */
    bool has_changed_rules; /* an earlier change may alter the verdicts */
};
/* The review of one change. */
struct attempt {
    struct tt_admission admission;
    struct tt_reviews reviews;
    struct tt_issues causes, warnings;
    struct tt_object object; /* as it would be stored, without unknown values */
    struct tt_review review;
    bool is_mutated; /* the stored object may differ from `object` */
};

static bool is_core(const struct tt_kind *kind, const char *name)
{
    return kind->group.len == 0 && tt_str_eq_c(kind->kind, name);
}

static bool is_parameter(const struct tt_policies *policies, const struct tt_kind *kind,
                         const struct tt_object_ref *ref)
{
    bool is_found = false;
    for (const struct tt_policy_binding *binding = policies->bindings; !is_found && binding != NULL;
         binding = binding->next) {
        is_found =
            tt_str_eq(tt_json_get_str(binding->policy->spec, "paramKind.kind"), kind->kind) &&
            tt_str_eq(tt_json_get_str(binding->spec, "paramRef.name"), ref->name);
    }
    return is_found;
}

/* Reports whether the checks may read the object. */
static bool is_rule(const struct tt_webhooks *webhooks, const struct tt_kind *kind,
                    const struct tt_object_ref *ref)
{
    return tt_review_is_exempt(kind->group) || is_core(kind, "Namespace") ||
           is_core(kind, "ResourceQuota") || is_core(kind, "LimitRange") ||
           is_parameter(&webhooks->policies, kind, ref) ||
           is_parameter(&webhooks->mutating, kind, ref);
}

/* Reports whether a policy may apply to Stacks. */
static bool reviews_stacks(const struct tt_policies *policies)
{
    bool is_found = false;
    for (const struct tt_policy *policy = policies->items; policy; policy = policy->next) {
        yyjson_val *rule, *item;
        size_t i, n, k, count;
        yyjson_arr_foreach(policy->filter.rules, i, n, rule)
        {
            yyjson_arr_foreach(yyjson_obj_get(rule, "resources"), k, count, item)
            {
                struct tt_str name = tt_json_str_of(item);
                is_found |= tt_str_starts(name, TT_STR("*")) ||
                            tt_str_starts(name, TT_STR(TT_STACK_PLURAL));
            }
        }
    }
    return is_found;
}

/* Runs the plugins that fill in fields of built-in kinds, such as a pod's default limits. One that
 * fails may need an object that the plan has yet to create. */
static void run_plugins(struct attempt *attempt, const struct tt_stack_change *change)
{
    struct tt_object *object = &attempt->object;
    bool is_needed = tt_webhooks_affect(attempt->reviews.webhooks, object->kind->group)
                         ? object->kind->group.len == 0 || tt_str_eq_c(object->kind->group, "batch")
                         : is_core(object->kind, "Pod");
    struct tt_admission admission = attempt->admission;
    admission.subject = NULL;
    if (is_needed) {
        int r = change->kind == TT_STACK_UPDATE
                    ? admission_chain_update(&admission, object, &change->old, NULL)
                    : admission_chain_create(&admission, object, NULL);
        attempt->is_mutated |= r != TT_OK;
    }
}

/* Builds attempt->object and attempt->review. Fails if the object is invalid without its unknown
 * values, or too large. */
static int prepare(struct attempt *attempt, const struct tt_stack_change *change)
{
    struct tt_object *object = &attempt->object;
    bool is_update = change->kind == TT_STACK_UPDATE;
    const struct tt_object_create params = {.ns = change->resource->ref.ns,
                                            .now_ms = attempt->admission.now_ms,
                                            .uid = "00000000-0000-0000-0000-000000000000",
                                            .name_suffix = "xxxxx"};
    *object = (struct tt_object){.kind = change->resource->kind, .arena = attempt->admission.arena};
    object->doc = tt_json_new(object->arena);
    object->root = object->doc ? tt_json_copy_values(object->doc, change->desired.root) : NULL;
    if (object->root == NULL) {
        return TT_ETOOLARGE;
    }
    yyjson_mut_doc_set_root(object->doc, object->root);
    if (change->unknown_count > 0) {
        tt_unknown_remove(object->root);
    }
    int r = tt_object_adopt(object, TT_FIELDS_IGNORE, &attempt->causes, NULL);
    if (r != TT_OK) {
        return r;
    }
    r = is_update ? tt_object_prepare_update(object, &change->old, TT_PART_MAIN, NULL)
                  : tt_object_prepare_create(object, &params, NULL);
    attempt->review =
        (struct tt_review){.operation = is_update ? TT_REVIEW_UPDATE : TT_REVIEW_CREATE,
                           .kind = object->kind,
                           .ns = params.ns,
                           .name = tt_object_name(object),
                           .doc = object->doc,
                           .object = object->root,
                           .old = is_update ? change->old.root : NULL};
    return r;
}

static bool has_mutating_webhook(struct attempt *attempt)
{
    const struct tt_webhooks *webhooks = attempt->reviews.webhooks;
    const struct tt_kind *as = NULL;
    for (size_t i = 0; as == NULL && i < webhooks->count && webhooks->items[i].is_mutating; i++) {
        if (tt_webhook_match(&webhooks->items[i], &attempt->admission, &attempt->review, &as,
                             NULL) != TT_OK) {
            return true;
        }
    }
    return as != NULL;
}

/* Checks a Pod against its namespace's Pod Security level, and warns about a workload's pods. */
static int check_pod_security(struct attempt *attempt, struct tt_err *err)
{
    struct tt_issues all;
    struct tt_object *object = &attempt->object;
    enum tt_pod_security level = tt_admission_warn_level(&attempt->admission, object);
    tt_issues_init(&all, object->arena);
    if (level != TT_POD_PRIVILEGED) {
        tt_object_warnings(object, level, &all);
    }
    for (size_t i = 0; i < all.count; i++) {
        if (tt_str_starts(all.items[i].message, TT_STR("would violate PodSecurity"))) {
            tt_issues_add(&attempt->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""), "%.*s",
                          TT_STR_ARG(all.items[i].message));
        }
    }
    return is_core(object->kind, "Pod") && attempt->review.old == NULL
               ? admission_pod_security_plugin.on_create(&attempt->admission, object, err)
               : TT_OK;
}

static int check_policies(struct reviewer *reviewer, struct attempt *attempt,
                          const struct tt_stack_change *change, struct tt_err *err)
{
    uint64_t budget = attempt->reviews.budget;
    if (reviewer->cost > COST_MAX) {
        tt_issues_add(&attempt->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "admission policies were not evaluated: the plan exceeds their cost limit");
        return TT_OK;
    }
    int r =
        admission_policies_planned(&attempt->admission, &attempt->review,
                                   change->unknown_count > 0 ? change->desired.root : NULL, err);
    reviewer->cost += budget - attempt->reviews.budget;
    return r;
}

/* Charges the quotas in addition to the earlier changes. An object that is deleted before its
 * replacement is created counts as updated. */
static int charge_quotas(struct reviewer *reviewer, struct attempt *attempt,
                         const struct tt_stack_change *change, struct tt_err *err)
{
    struct tt_admission *admission = &attempt->admission;
    bool is_added = change->kind == TT_STACK_CREATE || change->successor.len > 0;
    memcpy(admission->extra_ops, reviewer->quotas, sizeof reviewer->quotas);
    admission->extra_op_count = reviewer->quota_count;
    int r = tt_admit_quota(admission, &attempt->object, is_added ? NULL : &change->old, err);
    if (r != TT_OK) {
        return r == TT_ETOOLARGE ? TT_OK : r; /* more quotas than one write can track */
    }
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        struct tt_buf *text = &reviewer->quota_texts[i];
        if (admission->extra_ops[i].value.bytes.ptr != text->ptr) {
            tt_buf_reset(text);
            tt_buf_str(text, admission->extra_ops[i].value.bytes);
        }
        reviewer->quotas[i] = admission->extra_ops[i];
        reviewer->quotas[i].value.bytes = tt_buf_view(text);
    }
    reviewer->quota_count = admission->extra_op_count;
    return TT_OK;
}

/* Runs the mutating policies, and shows their effect in change->desired. */
static int run_mutations(struct reviewer *reviewer, struct attempt *attempt,
                         struct tt_stack_change *change, struct tt_err *err)
{
    yyjson_mut_val *before = attempt->object.root, *after = NULL;
    uint64_t budget = attempt->reviews.budget;
    struct tt_mutating mutating = {.admission = &attempt->admission,
                                   .review = &attempt->review,
                                   .object = &attempt->object,
                                   .planned =
                                       change->unknown_count > 0 ? change->desired.root : NULL,
                                   .notes_changes = true};
    int r = tt_mutating_round(&mutating, err);
    if (r == TT_OK) {
        r = tt_mutating_round(&mutating, err);
    }
    reviewer->cost += budget - attempt->reviews.budget;
    attempt->is_mutated |= mutating.is_incomplete;
    if (r != TT_OK || mutating.changes == 0) {
        return r;
    }
    after = tt_json_copy(change->desired.doc, attempt->object.root); /* outlives this review */
    return after != NULL &&
                   tt_mutated_overlay(change->desired.doc, change->desired.root, before, after)
               ? TT_OK
               : TT_TOO_LARGE(err, "the mutated object");
}

/* Serves world->mutate until the plan has exceeded its cost limit. */
static bool mutate(const struct tt_stack_world *world, struct tt_object *object,
                   const struct tt_object *old)
{
    struct reviewer *reviewer = world->mutator;
    struct api_request *rq = reviewer->rq;
    const struct tt_admission context = {.version = reviewer->version,
                                         .subject =
                                             world->stack.name.len == 0 ? &rq->subject : NULL,
                                         .rbac = api_rbac_index(rq->worker),
                                         .kinds = rq->kinds,
                                         .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock)};
    return reviewer->cost <= COST_MAX &&
           tt_mutating_predict(&context, &rq->worker->webhooks, object, old, &reviewer->cost);
}

/* Runs the checks and returns the first rejection. */
static int check(struct reviewer *reviewer, struct attempt *attempt, struct tt_stack_change *change,
                 struct tt_err *err)
{
    if (prepare(attempt, change) != TT_OK) {
        return TT_OK; /* the write decides */
    }
    attempt->is_mutated = has_mutating_webhook(attempt);
    attempt->is_mutated |= reviewer->cost > COST_MAX;
    int r = reviewer->cost <= COST_MAX ? run_mutations(reviewer, attempt, change, err) : TT_OK;
    if (r != TT_OK || (r = check_pod_security(attempt, err)) != TT_OK) {
        return r;
    }
    run_plugins(attempt, change);
    r = check_policies(reviewer, attempt, change, err);
    return r != TT_OK ? r : charge_quotas(reviewer, attempt, change, err);
}

/* Appends the warnings, and `rejection` unless it is NULL, to change->why. */
static int add_notes(const struct tt_stack_world *world, struct tt_stack_change *change,
                     const struct tt_issues *warnings, const char *rejection, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    if (warnings->count == 0 && rejection == NULL) {
        return TT_OK;
    }
    tt_buf_init(&text, NOTES_SIZE_MAX);
    tt_buf_c(&text, change->why != NULL ? change->why : "");
    if (rejection != NULL) {
        tt_buf_printf(&text, "%smay be rejected: %s", text.len > 0 ? "; " : "", rejection);
    }
    for (size_t i = 0; i < warnings->count; i++) {
        tt_buf_printf(&text, "%s%.*s", text.len > 0 ? "; " : "",
                      TT_STR_ARG(warnings->items[i].message));
    }
    change->why = tt_arena_printf(world->arena, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
    return change->why != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
}

static int review(void *ctx, const struct tt_stack_world *world, struct tt_stack_change *change,
                  struct tt_err *err)
{
    struct reviewer *reviewer = ctx;
    struct api_request *rq = reviewer->rq;
    struct attempt attempt = {.reviews = {.warnings = &attempt.warnings}};
    struct tt_err cause;
    tt_err_init(&cause);
    tt_arena_reset(reviewer->arena);
    tt_arena_hold_secret(reviewer->arena);
    tt_issues_init(&attempt.causes, reviewer->arena);
    tt_issues_init(&attempt.warnings, reviewer->arena);
    tt_reviews_begin(&attempt.reviews, &rq->worker->webhooks);
    /* The Stack controller writes a Stack's objects, and policies see its user name. */
    attempt.admission =
        (struct tt_admission){.version = reviewer->version,
                              .arena = reviewer->arena,
                              .subject = world->stack.name.len == 0 ? &rq->subject : NULL,
                              .rbac = api_rbac_index(rq->worker),
                              .kinds = rq->kinds,
                              .reviews = &attempt.reviews,
                              .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock),
                              .causes = &attempt.causes};
    int verdict = check(reviewer, &attempt, change, &cause);
    tt_reviews_fini(&attempt.reviews);
    TT_AUTO_FREE char *rejection = verdict != TT_OK ? tt_err_text(&cause) : NULL;
    if (rejection != NULL && !attempt.is_mutated && !reviewer->has_changed_rules) {
        change->kind = TT_STACK_REJECTED;
        change->successor = TT_STR("");
        change->why = tt_arena_printf(world->arena, "%s", rejection);
        return change->why != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
    }
    reviewer->has_changed_rules |=
        is_rule(&rq->worker->webhooks, change->resource->kind, &change->resource->ref);
    attempt.admission.scanned_size = &reviewer->scanned_size;
    struct tt_str saving = tt_json_mut_get_str(
        api_schedule_saving(rq, &attempt.admission, &change->desired), "summary");
    if (saving.len > 0) {
        tt_issues_add(&attempt.warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""), "saves %.*s",
                      TT_STR_ARG(saving));
    }
    return add_notes(world, change, &attempt.warnings, rejection, err);
}

int api_plan_reviewed(struct api_request *rq, const struct tt_plan_source *source,
                      yyjson_mut_doc *doc, yyjson_mut_val **ret_plan, struct tt_err *err)
{
    int r = tt_webhooks_refresh(&rq->worker->webhooks, source->version, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct reviewer reviewer = {.rq = rq, .version = source->version, .arena = arena};
    struct tt_plan_source reviewed = *source;
    reviewed.review = review;
    reviewed.checks_policies = true;
    reviewed.reviewer = &reviewer;
    reviewed.needs_full_stacks = reviews_stacks(&rq->worker->webhooks.policies) ||
                                 reviews_stacks(&rq->worker->webhooks.mutating);
    reviewed.mutate = rq->worker->webhooks.mutating.binding_count > 0 ? mutate : NULL;
    for (size_t i = 0; i < TT_ADMISSION_EXTRA_OPS_MAX; i++) {
        tt_buf_init(&reviewer.quota_texts[i], TT_OBJECT_GROWN_MAX);
    }
    r = tt_plan_create(&reviewed, doc, ret_plan, err);
    for (size_t i = 0; i < TT_ADMISSION_EXTRA_OPS_MAX; i++) {
        tt_buf_fini(&reviewer.quota_texts[i]);
    }
    return r;
}
