/* The IdlePolicy controller. See idle.h for its parts and idle_decide.h for the steps. It searches
 * AWS with the effect "scan", and stops or deletes one AWS resource at a time with "change". */
#include "api/admission/plugins/cost/scaling.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "reconciler/cost/cost.h"
#include "reconciler/cost/idle.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/prices.h"

enum {
    EXAMINE_MS = 5 * 60 * 1000,
    SCAN_MS = 3600 * 1000, /* CloudWatch charges for each request */
    RETRY_MS = 10000,
    TIMEOUT_MS = 300000,
};
#define SCAN   "scan"
#define CHANGE "change"

struct idle_controller {
    struct tt_controller base;
    struct tt_rbac *rbac; /* owned; may be NULL */
    struct tt_price_cache prices;
    struct tt_rounds *rounds;        /* owned */
    struct tt_metric_store *metrics; /* borrowed; may be NULL */
};

/* ---- AWS ---- */

/* Returns the time until a finished effect may be repeated. */
static uint64_t left_ms(const struct idle_pass *idle, const struct tt_effect_row *row,
                        uint64_t interval_ms)
{
    uint64_t now_ms = idle->pass->now_ms;
    uint64_t keep_ms = row->code == TT_OK ? interval_ms : tt_effect_backoff_ms(row, RETRY_MS);
    bool is_of_spec = tt_json_get_i64(row->request, "input.generation", -1) ==
                      tt_view_i64(&idle->view, "metadata.generation", 0);
    return row->state == TT_EFFECT_DONE && is_of_spec && now_ms >= row->ended_ms
               ? keep_ms - tt_u64_min(keep_ms, now_ms - row->ended_ms)
               : 0;
}

static int begin(struct idle_pass *idle, const char *name, const char *what, yyjson_val *finding,
                 struct tt_err *err)
{
    const struct tt_view *view = &idle->view;
    yyjson_mut_val *request = TT_JSON_BUILD(
        idle->object.doc,
        "{do: %, region: %, secret: {namespace: %, name: %}, input: {generation: %, tags: %,"
        " hour: %, hours: %, cpuPercent: %, bytesPerHour: %, kind: %?, id: %?, backup: %?,"
        " rds: %?}}",
        TT_IN(what), TT_IN(tt_view_str(view, "spec.aws.region")), TT_IN(view->ref.ns),
        TT_IN(tt_view_str(view, "spec.aws.credentialsSecretRef.name")),
        TT_IN(tt_view_i64(view, "metadata.generation", 0)),
        TT_IN(tt_json_get(view->root, "spec.aws.tags")),
        TT_IN((int64_t)(finding == NULL ? idle->pass->now_ms / TT_USAGE_HOUR_MS : 0)),
        TT_IN(tt_view_i64(view, "spec.idleHours", 0)),
        TT_IN(tt_view_i64(view, "spec.cpuPercent", 0)),
        TT_IN(tt_view_i64(view, "spec.bytesPerSecond", 0) * 3600),
        TT_IN(tt_json_get_str(finding, "kind")), TT_IN(tt_json_get_str(finding, "name")),
        TT_IN(tt_json_get_str(finding, "approval")),
        TT_IN((bool)(finding == NULL && yyjson_is_true(tt_json_get(view->root, "spec.aws.rds")))));
    const struct tt_effect effect = {
        .name = name, .class = "aws", .request = request, .timeout_ms = TIMEOUT_MS};
    return request != NULL ? tt_effect_begin(idle->pass, view, &effect, err)
                           : TT_TOO_LARGE(err, "the AWS request");
}

/* Returns the request that a stored finding needs in AWS, or NULL. */
static const char *change_of(yyjson_val *finding)
{
    struct tt_str kind = tt_json_get_str(finding, "kind");
    bool is_instance = tt_str_eq_c(kind, "EC2Instance");
    if (is_instance && idle_step_of(finding) == IDLE_STOPPED &&
        !yyjson_is_true(yyjson_obj_get(finding, "stopObserved"))) {
        return "stop waste";
    }
    return idle_step_of(finding) == IDLE_DELETING &&
                   (is_instance || tt_str_eq_c(kind, "EBSVolume") || tt_str_eq_c(kind, "ElasticIP"))
               ? "delete waste"
               : NULL;
}

/* Returns the next finding that needs a change, starting after the previous one so that a resource
 * that cannot be changed does not block the others. */
static yyjson_val *next_change(const struct idle_pass *idle, const struct tt_effect_row *change)
{
    size_t i, count;
    yyjson_val *finding, *first = NULL;
    bool is_past = false;
    yyjson_arr_foreach(tt_json_get(idle->view.root, "status.findings"), i, count, finding)
    {
        if (change_of(finding) != NULL && (is_past || first == NULL)) {
            first = finding;
            if (is_past) {
                break;
            }
        }
        is_past |= tt_str_eq(tt_json_get_str(finding, "name"),
                             tt_json_get_str(change->request, "input.id"));
    }
    return first;
}

static bool is_scan_current(const struct idle_pass *idle, const struct tt_effect_row *change)
{
    return left_ms(idle, &idle->scan, SCAN_MS) > 0 &&
           (change->state != TT_EFFECT_DONE || change->code != TT_OK ||
            change->item->mod_revision < idle->scan.item->mod_revision);
}

static int act_in_aws(struct idle_pass *idle, const struct tt_effect_row *change,
                      struct tt_err *err)
{
    if (idle->scan.state == TT_EFFECT_OPEN || change->state == TT_EFFECT_OPEN) {
        return TT_OK; /* its completion enqueues this key */
    }
    if (idle->needs_scan || !is_scan_current(idle, change)) {
        return begin(idle, SCAN, "find waste", NULL, err);
    }
    tt_pass_requeue_after(idle->pass, left_ms(idle, &idle->scan, SCAN_MS));
    yyjson_val *finding = idle->resources != NULL ? next_change(idle, change) : NULL;
    if (finding == NULL) {
        return change->code != TT_OK ? tt_effect_remove(idle->pass, &idle->view, CHANGE, err)
                                     : TT_OK;
    }
    bool is_repeated =
        tt_str_eq(tt_json_get_str(finding, "name"), tt_json_get_str(change->request, "input.id"));
    uint64_t wait_ms = left_ms(idle, change, is_repeated ? RETRY_MS : 0);
    tt_pass_requeue_after(idle->pass, wait_ms);
    return wait_ms == 0 ? begin(idle, CHANGE, change_of(finding), finding, err) : TT_OK;
}

/* ---- the policy ---- */

static struct tt_condition condition_of(const struct idle_pass *idle,
                                        const struct tt_effect_row *change, bool has_aws)
{
    if (has_aws && idle->scan.code != TT_OK) {
        return (struct tt_condition){"Ready", "False", "SearchFailed", idle->scan.message};
    }
    if (has_aws && change->code != TT_OK) {
        return (struct tt_condition){"Ready", "False", "ChangeFailed", change->message};
    }
    if (idle->is_truncated || yyjson_is_true(yyjson_obj_get(idle->scan.result, "truncated"))) {
        return (struct tt_condition){
            "Ready", "True", "Truncated",
            TT_STR("some resources are not reported, because a policy examines 1,000 objects of a "
                   "kind and 100 AWS resources, and has 100 findings; use narrower policies")};
    }
    return (struct tt_condition){"Ready", "True", "Examined",
                                 TT_STR("\"tuttictl cost waste\" lists the findings")};
}

static int write_status(struct idle_pass *idle, const struct tt_condition *ready,
                        struct tt_err *err)
{
    yyjson_mut_doc *doc = idle->object.doc;
    yyjson_mut_val *root = idle->object.root;
    int64_t generation = tt_view_i64(&idle->view, "metadata.generation", 0);
    bool ok = tt_pass_set_condition(idle->pass, &idle->view, &idle->object, ready) &&
              tt_json_set(doc, root, "status.observedGeneration", yyjson_mut_sint(doc, generation));
    if (idle->findings != NULL) {
        ok = ok && tt_json_set(doc, root, "status.findings", idle->findings) &&
             tt_json_set_str(doc, root, "status.currency",
                             tt_str_c(tt_prices_currency(idle->prices)));
    }
    return ok ? tt_pass_update_status(idle->pass, &idle->view, &idle->object, err)
              : TT_TOO_LARGE(err, "the findings");
}

static int examine(struct idle_pass *idle, struct tt_err *err)
{
    bool has_aws = tt_json_get(idle->view.root, "spec.aws") != NULL;
    struct tt_effect_row change = {.item = NULL};
    int r = tt_effect_get(idle->pass, &idle->view, SCAN, &idle->scan, err);
    if (r == TT_OK) {
        r = tt_effect_get(idle->pass, &idle->view, CHANGE, &change, err);
    }
    if (r == TT_OK && has_aws && idle->scan.code == TT_OK && is_scan_current(idle, &change)) {
        idle->resources = yyjson_obj_get(idle->scan.result, "resources");
    }
    idle->findings = yyjson_mut_arr(idle->object.doc);
    if (r == TT_OK) {
        r = idle_find(idle, err);
    }
    const struct tt_condition ready = condition_of(idle, &change, has_aws);
    if (r == TT_OK) {
        r = write_status(idle, &ready, err);
    }
    tt_pass_requeue_after(idle->pass, EXAMINE_MS);
    if (r != TT_OK || idle->pass->write_count > 0) {
        return r;
    }
    r = tt_pass_rely(idle->pass, &idle->view, err);
    if (r == TT_OK && has_aws) {
        r = act_in_aws(idle, &change, err);
    }
    return r == TT_OK ? idle_act(idle, err) : r;
}

static int reconcile_policy(struct tt_controller *base, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct idle_controller *self = TT_CONTAINER_OF(base, struct idle_controller, base);
    if (view->item == NULL) {
        tt_round_end(self->rounds, pass, &(struct tt_round){0});
        return TT_OK;
    }
    struct idle_pass idle = {.pass = pass,
                             .view = *view,
                             .prices = tt_price_cache_get(&self->prices, pass->version),
                             .metrics = self->metrics,
                             .rounds = self->rounds};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_pass_edit(pass, view, &idle.object, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_pass_identity(pass, &self->rbac, view->ref.ns, view->root, &idle.identity, &cause);
    if (r == TT_OK && idle.identity.is_restricted) {
        r = tt_authorize_idle_policy(&idle.identity.admission, view->ref.ns,
                                     tt_view_str(view, "spec.aws.credentialsSecretRef.name"),
                                     &cause);
    }
    if (r == TT_OK) {
        return examine(&idle, err);
    }
    const struct tt_condition paused = {"Ready", "False", TT_REASON_PAUSED,
                                        tt_pass_pause(pass, &idle.identity, &cause)};
    return write_status(&idle, &paused, err);
}

static void free_controller(struct tt_controller *base)
{
    struct idle_controller *self = TT_CONTAINER_OF(base, struct idle_controller, base);
    tt_rbac_unref(self->rbac);
    tt_price_cache_fini(&self->prices);
    tt_rounds_free(self->rounds);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "idlepolicy",
    .component = "idle-controller",
    .is_pausable = true,
    .resource = {.group = TT_COST_GROUP, .plural = "idlepolicies", .kind = "IdlePolicy"},
    .owns = {{.group = TT_COST_GROUP, .plural = TT_SCALING_BOUNDS},
             {.group = IDLE_APPROVAL_GROUP, .plural = "approvals"}},
    .reconcile_object = reconcile_policy,
    .reconciles_missing = true,
    .free = free_controller,
};

struct tt_controller *tt_idle_controller_new(const struct tt_domain_env *env)
{
    struct idle_controller *self = TT_NEW(struct idle_controller);
    tt_controller_init(&self->base, &declaration);
    self->metrics = env->metrics;
    self->rounds = tt_rounds_new(0); /* idle_act delays the retry of a denied deletion */
    return &self->base;
}
