/* The controller wraps the declared reconcile function in tt_round_begin and tt_round_end.
 *
 * Failure: a pass that fails leaves the round unchanged, and the engine retries its key. */
#include "reconciler/engine/admission/reviewed.h"

#include "api/admission/review.h"
#include "model/patch/three_way.h"

enum {
    DENIALS_MAX = 100, /* per pass; a cheap policy spends too little of the budget to end it */
    POLL_MS = 10000,   /* for a change of the admission configuration */
    CALLS_PER_WEBHOOK_MAX = 32, /* twice the objects that a round reviews in one pass */
};

struct reviewed_controller {
    struct tt_controller base; /* first member */
    struct tt_rounds *rounds;  /* owned; of the keys with a blocked write */
    int (*reconcile_object)(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err);
    bool reconciles_deleting; /* as declared */
};

static int reconcile_in_round(struct tt_controller *base, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct reviewed_controller *self = TT_CONTAINER_OF(base, struct reviewed_controller, base);
    if (view->item == NULL || (tt_view_is_deleting(view) && !self->reconciles_deleting)) {
        tt_round_end(self->rounds, pass, &(struct tt_round){0});
        return TT_OK;
    }
    uint64_t generation = (uint64_t)tt_view_i64(view, "metadata.generation", 0);
    struct tt_round round =
        tt_round_begin(self->rounds, pass, tt_str_hash(tt_view_uid(view)) + generation);
    pass->round = &round;
    int r = self->reconcile_object(base, pass, view, err);
    pass->round = NULL;
    if (r == TT_EBUSY) {
        round.is_full = round.position > 0;
        round.seed++; /* if the commit conflicts, another order may succeed */
    }
    if (r == TT_OK || r == TT_EBUSY) {
        tt_round_end(self->rounds, pass, &round);
        tt_pass_requeue_after(pass, round.position > 0 ? POLL_MS : 0);
    }
    return r;
}

static void reset_reviewed(struct tt_controller *base)
{
    tt_rounds_clear(TT_CONTAINER_OF(base, struct reviewed_controller, base)->rounds);
}

static void free_reviewed(struct tt_controller *base)
{
    struct reviewed_controller *self = TT_CONTAINER_OF(base, struct reviewed_controller, base);
    tt_rounds_free(self->rounds);
    tt_free(self);
}

struct tt_controller *tt_reviewed_controller_new(const struct tt_controller *declaration)
{
    TT_ASSERT(declaration->reconcile_object != NULL && declaration->finalizer == NULL);
    TT_ASSERT(!declaration->reconciles_missing && declaration->reset == NULL &&
              declaration->free == NULL);
    struct reviewed_controller *self = TT_NEW(struct reviewed_controller);
    tt_controller_init(&self->base, declaration);
    self->rounds = tt_rounds_new(TT_ROUND_BACKOFF_MS_MAX);
    self->reconcile_object = declaration->reconcile_object;
    self->reconciles_deleting = declaration->reconciles_deleting;
    self->base.reconcile_object = reconcile_in_round;
    self->base.reconciles_missing = true; /* to discard the round of a deleted object */
    self->base.reconciles_deleting = true;
    self->base.reset = reset_reviewed;
    self->base.free = free_reviewed;
    return &self->base;
}

/* Reports whether the filter's rules match, regardless of its selectors. */
static bool rules_match(const struct tt_pass *pass, struct tt_review_filter filter,
                        const struct tt_review *review)
{
    struct tt_admission admission = {.version = pass->version, .kinds = pass->kinds};
    const struct tt_kind *as = NULL;
    filter.has_selectors = false;
    return tt_filter_match(&filter, &admission, review, &as, NULL) != TT_OK || as != NULL;
}

static bool policies_match(const struct tt_pass *pass, const struct tt_policies *policies,
                           const struct tt_review *review)
{
    const struct tt_policy_binding *binding = policies->bindings;
    while (binding != NULL && !rules_match(pass, binding->policy->filter, review)) {
        binding = binding->next;
    }
    return binding != NULL;
}

/* Returns false if no policy or webhook can apply to the operation. Does not read the object. */
static bool needs_review(const struct tt_pass *pass, const struct tt_view *view,
                         enum tt_review_operation operation)
{
    const struct tt_webhooks *webhooks = pass->reviews != NULL ? pass->reviews->webhooks : NULL;
    if (webhooks == NULL || !tt_webhooks_affect(webhooks, view->ref.group)) {
        return false;
    }
    const struct tt_review review = {.operation = operation,
                                     .kind = tt_pass_kind(pass, &view->ref),
                                     .ns = view->ref.ns,
                                     .name = view->ref.name};
    /* An object of a kind with a conversion webhook may be reviewed in another version. */
    if (review.kind == NULL || review.kind->conversion != NULL) {
        return true;
    }
    for (size_t i = 0; i < webhooks->count; i++) {
        if (rules_match(pass, webhooks->items[i].filter, &review)) {
            return true;
        }
    }
    return policies_match(pass, &webhooks->policies, &review) ||
           (operation == TT_REVIEW_UPDATE && policies_match(pass, &webhooks->mutating, &review));
}

int tt_reviewed_create(struct tt_pass *pass, const struct tt_view *owner,
                       const struct tt_kind *kind, yyjson_mut_doc *doc, tt_created_check_fn *check,
                       struct tt_err *err)
{
    size_t write_count = pass->write_count, side_write_count = pass->side_write_count;
    struct tt_txn_op side_writes[TT_ADMISSION_EXTRA_OPS_MAX];
    memcpy(side_writes, pass->side_writes, sizeof side_writes);
    yyjson_mut_val *requested =
        yyjson_mut_val_mut_copy(doc, tt_json_mut_get(yyjson_mut_doc_get_root(doc), "metadata"));
    if (requested == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "copy the new object's metadata: memory limit exceeded");
    }
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_pass_create(pass, kind, owner->ref.ns, doc, &why);
    if (r == TT_OK && check != NULL && !pass->is_pending) {
        yyjson_doc *admitted;
        r = tt_json_read(pass->arena, pass->writes[write_count].json, &admitted, &why);
        if (r == TT_OK) {
            r = check(pass, owner, requested, yyjson_doc_get_root(admitted), &why);
        }
        if (r != TT_OK) {
            tt_pass_truncate(pass, write_count);
            pass->side_write_count = side_write_count; /* such as the charge to a quota */
            memcpy(pass->side_writes, side_writes, sizeof side_writes);
        }
    }
    bool is_limit = r == TT_EBUSY || r == TT_ETOOLARGE || r == TT_ENOSPACE;
    return r == TT_OK ? TT_OK
                      : TT_FAIL(err, is_limit ? r : TT_EFORBIDDEN, "%s", tt_err_cause(&why));
}

int tt_reviewed_check_delete(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_round *round = pass->round;
    TT_ASSERT(round != NULL);
    /* A protected object stays even if admission allows the deletion, and would then take the turn
     * of another object in every pass. */
    if (!needs_review(pass, view, TT_REVIEW_DELETE) ||
        tt_pass_check_protection(pass, view, NULL) != TT_OK) {
        return TT_OK;
    }
    round->is_full |= round->position >= round->skip_count + DENIALS_MAX;
    return tt_round_review_delete(round, pass, view, NULL, err);
}

static bool has_conversion(const struct tt_webhook_call *call)
{
    while (call != NULL && !call->is_conversion) {
        call = call->next;
    }
    return call != NULL;
}

bool tt_reviewed_has_excess_calls(const struct tt_pass *pass)
{
    const struct tt_reviews *reviews = pass->reviews;
    bool converts = has_conversion(reviews->pending) || has_conversion(reviews->completed);
    return reviews->count > CALLS_PER_WEBHOOK_MAX * (reviews->webhooks->count + converts);
}

static void report_denial(struct tt_pass *pass, const struct tt_view *owner,
                          const struct tt_view *view, bool is_deletion, const struct tt_err *why)
{
    tt_pass_event(pass, owner, TT_EVENT_WARNING, is_deletion ? "FailedDelete" : "FailedUpdate",
                  "Error %s %.*s/%.*s: %s", is_deletion ? "deleting" : "updating",
                  TT_STR_ARG(view->ref.resource), TT_STR_ARG(view->ref.name), tt_err_cause(why));
}

int tt_reviewed_delete(struct tt_pass *pass, const struct tt_view *owner,
                       const struct tt_view *view, bool *ret_is_blocked, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_reviewed_check_delete(pass, view, &why);
    *ret_is_blocked = r != TT_OK;
    if (r == TT_OK) {
        return tt_pass_delete(pass, view, -1, err);
    }
    if (r == TT_ECONFLICT) {
        report_denial(pass, owner, view, true, &why);
    }
    return r == TT_ECONFLICT || r == TT_EPENDING ? TT_OK
                                                 : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

/* Reverts a change to the Stack annotation of a protected object, because a deletion finds the
 * object's protection through it. A Deployment copies its annotations to the sets it adopts. */
static int keep_protection(struct tt_pass *pass, const struct tt_view *owner,
                           const struct tt_view *view, struct tt_object *object, struct tt_err *err)
{
    struct tt_str stack = tt_json_str_of(
        yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), TT_STACK_ANNOTATION));
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    if (stack.len == 0 ||
        tt_str_eq(stack,
                  tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_STACK_ANNOTATION))) ||
        tt_pass_check_protection(pass, view, NULL) == TT_OK) {
        return TT_OK;
    }
    tt_pass_event(
        pass, owner, TT_EVENT_WARNING, "DeletionProtected",
        "%.*s/%.*s is protected by the Stack %.*s, so it keeps its annotation " TT_STACK_ANNOTATION,
        TT_STR_ARG(view->ref.resource), TT_STR_ARG(view->ref.name), TT_STR_ARG(stack));
    return tt_json_put_str(object->doc, annotations, TT_STR(TT_STACK_ANNOTATION), stack)
               ? TT_OK
               : TT_TOO_LARGE(err, "the annotations");
}

int tt_reviewed_update(struct tt_pass *pass, const struct tt_view *owner,
                       const struct tt_view *view, struct tt_object *object, bool *ret_is_blocked,
                       struct tt_err *err)
{
    struct tt_round *round = pass->round;
    size_t before = pass->write_count;
    TT_ASSERT(round != NULL);
    *ret_is_blocked = false;
    int r = keep_protection(pass, owner, view, object, err);
    if (r != TT_OK) {
        return r;
    }
    /* An update that changes nothing must not take a turn in the round. */
    r = tt_pass_update(pass, view, object, TT_PART_MAIN, err);
    if (r != TT_OK || pass->write_count == before || !needs_review(pass, view, TT_REVIEW_UPDATE)) {
        return r;
    }
    tt_pass_truncate(pass, before);
    *ret_is_blocked = true;
    if (tt_round_defer(round, pass)) {
        return TT_OK;
    }
    round->webhook_count++; /* for policies too, because admission uses the pass's arena */
    struct tt_err why;
    tt_err_init(&why);
    r = tt_pass_update_admitted(pass, view, object, &why);
    if (r == TT_EBUSY || r == TT_ETOOLARGE) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    if (r != TT_OK) {
        tt_pass_truncate(pass, before);
        report_denial(pass, owner, view, false, &why);
    }
    *ret_is_blocked = pass->write_count == before;
    round->position -= !*ret_is_blocked; /* the next pass does not offer an updated object */
    return TT_OK;
}
