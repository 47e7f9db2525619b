/* The Provider controller reads a provider's schemas (effect class "terraform") and creates a
 * CustomResourceDefinition for each type in spec.resources.
 *
 *   no result, a stale one, a new spec, or missing kinds → effect "run": describe
 *   definitions in the result → created, or updated if the executable has changed
 *
 * A definition belongs to the Provider in its annotation until that Provider is deleted; other
 * Providers of the same executable share it. This controller never deletes a definition, because
 * that would delete its objects and their external resources.
 *
 * Failure: the provider's error appears in the Ready condition and in an Event. Retries back off
 * from RETRY_MS. */
#include "lib/json/build.h"
#include "model/crd/crd.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/terraform.h"

enum {
    LOOK_AGAIN_MS = 600000,
    RETRY_MS = 10000,
    TIMEOUT_MS = 180000,
    SOON_MS = 50, /* until new definitions are visible */
};
#define GROUP     "infra.tutti.dev"
#define FINALIZER "infra.tutti.dev/provider"
#define RUN       "run"
/* Annotations of a definition: its owning Provider and its source. Increment SOURCE_FORMAT when the
 * same schema yields a different definition. */
#define OWNER         "terraform.tutti.dev/provider"
#define SOURCE        "terraform.tutti.dev/source"
#define SOURCE_FORMAT "3."

struct provider_plan {
    struct tt_pass *pass;     /* borrowed */
    struct tt_view view;      /* the Provider */
    struct tt_object object;  /* mutable copy, for the status */
    struct tt_effect_row run; /* latest run */
    yyjson_mut_val *missing;  /* types whose definition is missing or outdated */
};

/* ---- definitions ---- */

static int find_definition(struct provider_plan *plan, struct tt_str name, struct tt_view *ret,
                           struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR(TT_DEFINITION_GROUP),
                                      .resource = TT_STR(TT_DEFINITION_RESOURCE),
                                      .name = name};
    return tt_pass_get(plan->pass, &ref, ret, err);
}

static struct tt_str annotation(const struct tt_view *view, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), name));
}

static const char *source_of(const struct provider_plan *plan)
{
    return tt_arena_printf(plan->pass->arena, SOURCE_FORMAT "%.*s",
                           TT_STR_ARG(tt_view_str(&plan->view, "spec.sha256")));
}

/* Determines whether this Provider may write the definition and has not written it from this
 * executable yet. */
static int is_due(struct provider_plan *plan, const struct tt_view *definition, bool *ret,
                  struct tt_err *err)
{
    struct tt_view owner = {.item = NULL};
    const struct tt_object_ref ref = {.group = TT_STR(GROUP),
                                      .resource = TT_STR("providers"),
                                      .name = annotation(definition, OWNER)};
    const char *source = source_of(plan);
    int r = source != NULL ? TT_OK : TT_TOO_LARGE(err, "the provider status");
    *ret = true;
    if (r == TT_OK && definition->item != NULL) {
        bool is_ours = tt_str_eq(ref.name, plan->view.ref.name);
        r = ref.name.len > 0 && !is_ours ? tt_pass_get(plan->pass, &ref, &owner, err) : TT_OK;
        *ret = (is_ours || (ref.name.len > 0 && owner.item == NULL)) &&
               !tt_str_eq_c(annotation(definition, SOURCE), source);
    }
    return r;
}

static int find_missing(struct provider_plan *plan, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    struct tt_view definition;
    char name[TF_DEFINITION_NAME_SIZE];
    bool is_missing = false;
    plan->missing = yyjson_mut_arr(plan->object.doc);
    yyjson_arr_foreach(tt_json_get(plan->view.root, "spec.resources"), i, n, item)
    {
        tf_definition_name(tt_json_str_of(item), name);
        int r = find_definition(plan, tt_str_c(name), &definition, err);
        r = r == TT_OK ? is_due(plan, &definition, &is_missing, err) : r;
        if (r != TT_OK) {
            return r;
        }
        if (is_missing &&
            !yyjson_mut_arr_append(plan->missing, yyjson_val_mut_copy(plan->object.doc, item))) {
            return TT_TOO_LARGE(err, "the provider status");
        }
    }
    return TT_OK;
}

static int create(struct provider_plan *plan, yyjson_val *text, struct tt_err *err)
{
    const struct tt_kind *kind = tt_kinds_resource(plan->pass->kinds, TT_STR(TT_DEFINITION_GROUP),
                                                   TT_STR("v1"), TT_STR(TT_DEFINITION_RESOURCE));
    yyjson_mut_doc *doc = NULL;
    TT_ASSERT(kind != NULL);
    int r = tt_json_mutable(plan->pass->arena, text, &doc, err);
    yyjson_mut_val *notes = r == TT_OK ? yyjson_mut_obj(doc) : NULL;
    if (notes == NULL || !tt_json_put_str(doc, notes, TT_STR(OWNER), plan->view.ref.name) ||
        !tt_json_put_str(doc, notes, TT_STR(SOURCE), tt_str_c(source_of(plan))) ||
        !tt_json_set(doc, yyjson_mut_doc_get_root(doc), "metadata.annotations", notes)) {
        return TT_TOO_LARGE(err, "the provider status");
    }
    return tt_pass_create(plan->pass, kind, TT_STR(""), doc, err);
}

/* Updates a definition's versions, the only part that depends on the executable. */
static int change(struct provider_plan *plan, const struct tt_view *definition, yyjson_val *text,
                  struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, definition, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *notes = tt_json_mut_get(object.root, "metadata.annotations");
    yyjson_mut_val *versions = yyjson_val_mut_copy(object.doc, tt_json_get(text, "spec.versions"));
    return tt_json_put_str(object.doc, notes, TT_STR(OWNER), plan->view.ref.name) &&
                   tt_json_put_str(object.doc, notes, TT_STR(SOURCE), tt_str_c(source_of(plan))) &&
                   tt_json_set(object.doc, object.root, "spec.versions", versions)
               ? tt_pass_change(plan->pass, definition, &object, err)
               : TT_TOO_LARGE(err, "the provider status");
}

/* Reports whether the last result is from the executable in the current spec. */
static bool is_of_program(const struct provider_plan *plan)
{
    yyjson_val *provider = yyjson_obj_get(plan->run.request, "provider");
    return tt_str_eq(tt_json_get_str(provider, "sha256"), tt_view_str(&plan->view, "spec.sha256"));
}

/* Writes the definitions in the last result that are still missing or outdated. */
static int write_definitions(struct provider_plan *plan, bool *ret_wrote, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *text;
    struct tt_view definition;
    bool is_missing = false;
    yyjson_arr_foreach(yyjson_obj_get(plan->run.result, "definitions"), i, n, text)
    {
        int r = find_definition(plan, tt_json_get_str(text, "metadata.name"), &definition, err);
        r = r == TT_OK ? is_due(plan, &definition, &is_missing, err) : r;
        if (r == TT_OK && is_missing) {
            *ret_wrote = true;
            r = definition.item == NULL ? create(plan, text, err)
                                        : change(plan, &definition, text, err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

/* ---- describing ---- */

static int describe(struct provider_plan *plan, struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(plan->view.root, "spec");
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *request =
        TT_JSON_BUILD(doc, "{do: %, generation: %, types: %, provider: %}", TT_IN("describe"),
                      TT_IN(tt_view_i64(&plan->view, "metadata.generation", 0)),
                      TT_IN(plan->missing), TT_IN(tf_provider_request(doc, spec)));
    const struct tt_effect effect = {
        .name = RUN, .class = "terraform", .request = request, .timeout_ms = TIMEOUT_MS};
    return request != NULL ? tt_effect_begin(plan->pass, &plan->view, &effect, err)
                           : TT_TOO_LARGE(err, "the provider status");
}

static uint64_t left_ms(const struct provider_plan *plan)
{
    uint64_t now = plan->pass->now_ms;
    bool is_well = plan->run.code == TT_OK && yyjson_obj_get(plan->run.result, "problem") == NULL;
    uint64_t keep_ms = is_well ? LOOK_AGAIN_MS : tt_effect_pause_ms(&plan->run, RETRY_MS);
    uint64_t age_ms = now >= plan->run.ended_ms ? now - plan->run.ended_ms : keep_ms;
    return plan->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

/* Reports whether the last run is recent, is for the current spec, and either failed or left no
 * definition missing. */
static bool is_answered(const struct provider_plan *plan)
{
    bool has_failed =
        plan->run.code != TT_OK || yyjson_obj_get(plan->run.result, "problem") != NULL;
    return left_ms(plan) > 0 &&
           tt_json_get_i64(plan->run.request, "generation", 0) ==
               tt_view_i64(&plan->view, "metadata.generation", 0) &&
           (yyjson_mut_arr_size(plan->missing) == 0 || has_failed);
}

static int tell(struct provider_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    struct tt_str problem =
        plan->run.code != TT_OK ? plan->run.message : tt_json_get_str(plan->run.result, "problem");
    bool is_well = plan->run.code == TT_OK && problem.len == 0;
    const struct tt_condition ready = {
        .type = "Ready",
        .status = is_well ? "True" : "False",
        .reason = is_well                   ? "Running"
                  : plan->run.code == TT_OK ? "NotConfigured"
                                            : "NotRunning",
        .message = is_well ? TT_STR("the provider accepts its configuration") : problem};
    int64_t generation = tt_view_i64(&plan->view, "metadata.generation", 0);
    bool ok = tt_json_set(doc, plan->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation)) &&
              tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready);
    if (ok && plan->run.code == TT_OK) {
        int64_t types = tt_json_get_i64(plan->run.result, "types", 0);
        ok = tt_json_set(doc, plan->object.root, "status.types", yyjson_mut_sint(doc, types));
    }
    plan->pass->requeue_after_ms = left_ms(plan);
    return ok ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err)
              : TT_TOO_LARGE(err, "the provider status");
}

/* Removes the finalizer and the effect row; there is nothing else to clean up. */
static int let_go(struct provider_plan *plan, struct tt_err *err)
{
    if (!tt_view_has_finalizer(&plan->view, FINALIZER)) {
        return TT_OK; /* only other finalizers remain */
    }
    int r = tt_pass_remove_finalizer(plan->pass, &plan->view, &plan->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_forget(plan->pass, &plan->view, RUN, err) : r;
}

static int plan_provider(struct provider_plan *plan, struct tt_err *err)
{
    bool wrote = false;
    if (tt_view_is_deleting(&plan->view)) {
        return let_go(plan, err);
    }
    int r = is_of_program(plan) ? write_definitions(plan, &wrote, err) : TT_OK;
    if (r != TT_OK || wrote) {
        plan->pass->requeue_after_ms = SOON_MS;
        return r;
    }
    r = find_missing(plan, err);
    if (r != TT_OK) {
        return r;
    }
    return is_answered(plan) ? tell(plan, err) : describe(plan, err);
}

static int reconcile_provider(struct tt_controller *self, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct provider_plan plan = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, &plan.view, &plan.object, err);
    r = r == TT_OK ? tt_effect_get(pass, &plan.view, RUN, &plan.run, err) : r;
    return r != TT_OK || plan.run.state == TT_EFFECT_OPEN ? r : plan_provider(&plan, err);
}

static const struct tt_controller declaration = {
    .name = "provider",
    .component = "provider-controller",
    .resource = {.group = GROUP, .plural = "providers", .is_cluster_scoped = true},
    .reconcile_object = reconcile_provider,
    .finalizer = FINALIZER,
    .finalizer_awaits = {RUN},
};

struct tt_controller *tt_provider_controller_new(void)
{
    return tt_controller_new(&declaration);
}
