/* The Provider controller reads a provider's schemas (effect class "terraform") and creates a
 * CustomResourceDefinition for each type in spec.resources.
 *
 *   spec.source without a matching status.lock → effect "run": install → status.lock
 *   no result, a stale one, a new spec, or missing kinds → effect "run": describe
 *   definitions in the result → created, or updated if the executable has changed
 *
 * A definition belongs to the Provider in its annotation until that Provider is deleted; other
 * Providers of the same executable share it. This controller never deletes a definition, because
 * that would delete its objects and their external resources.
 *
 * Failure: the provider's error appears in the Ready condition and in an Event. Retries back off
 * from RETRY_MS. A type that cannot become a kind affects only the KindsReady condition. */
#include "lib/json/build.h"
#include "model/crd/crd.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/terraform.h"

enum {
    RESYNC_MS = 600000,
    RETRY_MS = 10000,
    TIMEOUT_MS = 180000,
    INSTALL_TIMEOUT_MS = 3600000,
    SOON_MS = 50, /* until new definitions are visible */
    MESSAGE_SIZE_MAX = 2 << 10,
};
#define GROUP     "infra.tutti.dev"
#define FINALIZER "infra.tutti.dev/provider"
#define RUN       "run"
/* Annotations of a definition: its owning Provider and its source. Increment SOURCE_FORMAT when the
 * same schema yields a different definition. */
#define OWNER         "terraform.tutti.dev/provider"
#define SOURCE        "terraform.tutti.dev/source"
#define SOURCE_FORMAT "7."

struct provider_pass {
    struct tt_pass *pass;     /* borrowed */
    struct tt_view view;      /* the Provider */
    struct tt_object object;  /* mutable copy, for the status */
    struct tt_effect_row run; /* latest run */
    yyjson_mut_val *missing;  /* types whose definition is missing or outdated */
    struct tt_buf unusable;   /* why types have no kind */
};

/* ---- definitions ---- */

/* Records why a type has no kind. `name` may be empty if `why` names the type. */
static void note_unusable(struct provider_pass *prov, struct tt_str name, struct tt_str why)
{
    if (why.len > 0 && prov->unusable.len < MESSAGE_SIZE_MAX) {
        tt_buf_printf(&prov->unusable, "%s%.*s%s%.*s", prov->unusable.len > 0 ? "; " : "",
                      TT_STR_ARG(name), name.len > 0 ? ": " : "",
                      TT_STR_ARG(tt_utf8_head(why, MESSAGE_SIZE_MAX)));
    }
}

static int find_definition(struct provider_pass *prov, struct tt_str name, struct tt_view *ret,
                           struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR(TT_DEFINITION_GROUP),
                                      .resource = TT_STR(TT_DEFINITION_RESOURCE),
                                      .name = name};
    return tt_pass_get(prov->pass, &ref, ret, err);
}

static struct tt_str annotation(const struct tt_view *view, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), name));
}

static const char *source_of(const struct provider_pass *prov)
{
    struct tt_str sha256 = tt_view_str(&prov->view, "spec.sha256");
    return sha256.len > 0
               ? tt_arena_printf(prov->pass->arena, SOURCE_FORMAT "%.*s", TT_STR_ARG(sha256))
               : tt_arena_printf(prov->pass->arena, SOURCE_FORMAT "%.*s@%.*s",
                                 TT_STR_ARG(tt_view_str(&prov->view, "status.lock.source")),
                                 TT_STR_ARG(tt_view_str(&prov->view, "status.lock.version")));
}

/* Determines whether this Provider may write the definition and has not written it from this
 * executable yet. */
static int needs_write(struct provider_pass *prov, const struct tt_view *definition, bool *ret,
                       struct tt_err *err)
{
    struct tt_view owner = {.item = NULL};
    const struct tt_object_ref ref = {.group = TT_STR(GROUP),
                                      .resource = TT_STR("providers"),
                                      .name = annotation(definition, OWNER)};
    const char *source = source_of(prov);
    int r = source != NULL ? TT_OK : TT_TOO_LARGE(err, "the provider status");
    *ret = true;
    if (r == TT_OK && definition->item != NULL) {
        bool is_owned = tt_str_eq(ref.name, prov->view.ref.name);
        r = ref.name.len > 0 && !is_owned ? tt_pass_get(prov->pass, &ref, &owner, err) : TT_OK;
        *ret = (is_owned || (ref.name.len > 0 && owner.item == NULL)) &&
               !tt_str_eq_c(annotation(definition, SOURCE), source);
    }
    return r;
}

static int find_missing(struct provider_pass *prov, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    struct tt_view definition;
    char name[TF_DEFINITION_NAME_SIZE];
    bool is_missing = false;
    prov->missing = yyjson_mut_arr(prov->object.doc);
    yyjson_arr_foreach(tt_json_get(prov->view.root, "spec.resources"), i, n, item)
    {
        tf_definition_name(tt_json_str_of(item), name);
        int r = find_definition(prov, tt_str_c(name), &definition, err);
        if (r == TT_OK) {
            r = needs_write(prov, &definition, &is_missing, err);
        }
        if (r != TT_OK) {
            return r;
        }
        if (is_missing &&
            !yyjson_mut_arr_append(prov->missing, yyjson_val_mut_copy(prov->object.doc, item))) {
            return TT_TOO_LARGE(err, "the provider status");
        }
    }
    return TT_OK;
}

static int create(struct provider_pass *prov, yyjson_val *text, struct tt_err *err)
{
    const struct tt_kind *kind = tt_kinds_resource(prov->pass->kinds, TT_STR(TT_DEFINITION_GROUP),
                                                   TT_STR("v1"), TT_STR(TT_DEFINITION_RESOURCE));
    yyjson_mut_doc *doc = NULL;
    TT_ASSERT(kind != NULL);
    int r = tt_json_mutable(prov->pass->arena, text, &doc, err);
    yyjson_mut_val *annotations = r == TT_OK ? yyjson_mut_obj(doc) : NULL;
    if (annotations == NULL ||
        !tt_json_put_str(doc, annotations, TT_STR(OWNER), prov->view.ref.name) ||
        !tt_json_put_str(doc, annotations, TT_STR(SOURCE), tt_str_c(source_of(prov))) ||
        !tt_json_set(doc, yyjson_mut_doc_get_root(doc), "metadata.annotations", annotations)) {
        return TT_TOO_LARGE(err, "the provider status");
    }
    return tt_pass_create(prov->pass, kind, TT_STR(""), doc, err);
}

/* Updates a definition's versions and singular name, which depend on the executable. */
static int change(struct provider_pass *prov, const struct tt_view *definition, yyjson_val *text,
                  struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(prov->pass, definition, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object.root, "metadata.annotations");
    yyjson_mut_val *versions = yyjson_val_mut_copy(object.doc, tt_json_get(text, "spec.versions"));
    return tt_json_put_str(object.doc, annotations, TT_STR(OWNER), prov->view.ref.name) &&
                   tt_json_put_str(object.doc, annotations, TT_STR(SOURCE),
                                   tt_str_c(source_of(prov))) &&
                   tt_json_set_str(object.doc, object.root, "spec.names.singular",
                                   tt_json_get_str(text, "spec.names.singular")) &&
                   tt_json_set(object.doc, object.root, "spec.versions", versions)
               ? tt_pass_update_admitted(prov->pass, definition, &object, err)
               : TT_TOO_LARGE(err, "the provider status");
}

/* Reports whether the last result is from the executable in the current spec. */
static bool is_current_program(const struct provider_pass *prov)
{
    yyjson_val *provider = yyjson_obj_get(prov->run.request, "provider");
    struct tt_str source = tt_view_str(&prov->view, "spec.source");
    return tt_str_eq(tt_json_get_str(provider, "sha256"),
                     tt_view_str(&prov->view, "spec.sha256")) &&
           tt_str_eq(tt_json_get_str(provider, "source"), source) &&
           (source.len == 0 || tt_str_eq(tt_json_get_str(provider, "version"),
                                         tt_view_str(&prov->view, "status.lock.version")));
}

/* Creates or updates a definition. One that admission rejects does not block the others. */
static int write_definition(struct provider_pass *prov, const struct tt_view *definition,
                            yyjson_val *text, bool *ret_wrote, struct tt_err *err)
{
    struct tt_err own;
    tt_err_init(&own);
    int r =
        definition->item == NULL ? create(prov, text, &own) : change(prov, definition, text, &own);
    if (r == TT_EINVALID || r == TT_EFORBIDDEN) {
        note_unusable(prov, tt_json_get_str(text, "spec.names.kind"), tt_str_c(tt_err_cause(&own)));
        return TT_OK;
    }
    *ret_wrote = true;
    return r == TT_OK ? TT_OK : TT_FAIL(err, r, "%s", tt_err_cause(&own));
}

/* Writes the definitions in the last result that are still missing or outdated. */
static int write_definitions(struct provider_pass *prov, bool *ret_wrote, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *text;
    struct tt_view definition;
    bool is_missing = false;
    yyjson_arr_foreach(yyjson_obj_get(prov->run.result, "definitions"), i, n, text)
    {
        int r = find_definition(prov, tt_json_get_str(text, "metadata.name"), &definition, err);
        if (r == TT_OK) {
            r = needs_write(prov, &definition, &is_missing, err);
        }
        if (r == TT_OK && is_missing) {
            r = write_definition(prov, &definition, text, ret_wrote, err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

/* ---- describing ---- */

/* Starts the next run, which installs the provider if it has no lock and otherwise describes it. */
static int begin_run(struct provider_pass *prov, struct tt_err *err)
{
    bool needs_lock = tf_provider_needs_lock(prov->view.root);
    yyjson_mut_doc *doc = prov->object.doc;
    yyjson_mut_val *request =
        TT_JSON_BUILD(doc, "{do: %, by: %, generation: %, types: %, provider: %}",
                      TT_IN(needs_lock ? "install" : "describe"), TT_IN(prov->view.ref.name),
                      TT_IN(tt_view_i64(&prov->view, "metadata.generation", 0)),
                      TT_IN(prov->missing), TT_IN(tf_provider_request(doc, prov->view.root)));
    const struct tt_effect effect = {.name = RUN,
                                     .class = "terraform",
                                     .request = request,
                                     .timeout_ms = needs_lock ? INSTALL_TIMEOUT_MS : TIMEOUT_MS};
    return request != NULL ? tt_effect_begin(prov->pass, &prov->view, &effect, err)
                           : TT_TOO_LARGE(err, "the provider status");
}

static uint64_t left_ms(const struct provider_pass *prov)
{
    uint64_t now = prov->pass->now_ms;
    bool is_healthy =
        prov->run.code == TT_OK && yyjson_obj_get(prov->run.result, "problem") == NULL;
    uint64_t keep_ms = is_healthy ? RESYNC_MS : tt_effect_backoff_ms(&prov->run, RETRY_MS);
    uint64_t age_ms = now >= prov->run.ended_ms ? now - prov->run.ended_ms : keep_ms;
    return prov->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

/* Reports whether the last run is recent and performed `operation` for the current spec. */
static bool has_run(const struct provider_pass *prov, const char *operation)
{
    return left_ms(prov) > 0 && tt_str_eq_c(tt_json_get_str(prov->run.request, "do"), operation) &&
           tt_json_get_i64(prov->run.request, "generation", 0) ==
               tt_view_i64(&prov->view, "metadata.generation", 0);
}

/* Reports whether the last run is recent, is for the current spec, and either failed or left only
 * unusable types without a definition. */
static bool is_up_to_date(const struct provider_pass *prov)
{
    return has_run(prov, "describe") &&
           (yyjson_mut_arr_size(prov->missing) == 0 || prov->run.code != TT_OK ||
            tt_json_same(prov->missing, yyjson_obj_get(prov->run.request, "types")));
}

/* Sets the KindsReady condition, once the server has loaded the definitions. */
static bool update_kinds_ready(struct provider_pass *prov)
{
    size_t i, n, loaded = yyjson_mut_arr_size(prov->missing);
    yyjson_val *item, *types = tt_json_get(prov->view.root, "spec.resources");
    char name[TF_DEFINITION_NAME_SIZE];
    note_unusable(prov, TT_STR(""), tt_json_get_str(prov->run.result, "unusable"));
    yyjson_arr_foreach(types, i, n, item)
    {
        const char *problem = "";
        tf_definition_name(tt_json_str_of(item), name);
        if (tt_kinds_defined(prov->pass->kinds, tt_str_c(name), &problem)) {
            loaded++;
            note_unusable(prov, tt_json_str_of(item), tt_str_c(problem));
        }
    }
    if (loaded < yyjson_arr_size(types)) {
        prov->pass->requeue_after_ms = SOON_MS;
        return true;
    }
    bool is_ready = prov->unusable.len == 0;
    const struct tt_condition condition = {
        .type = "KindsReady",
        .status = is_ready ? "True" : "False",
        .reason = is_ready ? "Established" : "UnusableTypes",
        .message = is_ready ? TT_STR("every type in spec.resources is a kind")
                            : tt_buf_view(&prov->unusable)};
    return tt_pass_set_condition(prov->pass, &prov->view, &prov->object, &condition);
}

static int update_status(struct provider_pass *prov, struct tt_err *err)
{
    yyjson_mut_doc *doc = prov->object.doc;
    struct tt_str problem =
        prov->run.code != TT_OK ? prov->run.message : tt_json_get_str(prov->run.result, "problem");
    bool is_healthy = prov->run.code == TT_OK && problem.len == 0;
    const struct tt_condition ready = {
        .type = "Ready",
        .status = is_healthy ? "True" : "False",
        .reason = is_healthy                 ? "Running"
                  : prov->run.code == TT_OK  ? "NotConfigured"
                  : has_run(prov, "install") ? "NotInstalled"
                                             : "NotRunning",
        .message = is_healthy ? TT_STR("the provider accepts its configuration") : problem};
    int64_t generation = tt_view_i64(&prov->view, "metadata.generation", 0);
    bool ok = tt_json_set(doc, prov->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation)) &&
              tt_pass_set_condition(prov->pass, &prov->view, &prov->object, &ready);
    if (ok && prov->run.code == TT_OK) {
        int64_t types = tt_json_get_i64(prov->run.result, "types", 0);
        ok = tt_json_set(doc, prov->object.root, "status.types", yyjson_mut_sint(doc, types));
    }
    if (tt_view_str(&prov->view, "spec.source").len == 0) {
        (void)yyjson_mut_obj_remove_key(tt_json_mut_get(prov->object.root, "status"), "lock");
    }
    prov->pass->requeue_after_ms = left_ms(prov);
    ok = ok && (prov->run.code != TT_OK || update_kinds_ready(prov));
    return ok ? tt_pass_update_status(prov->pass, &prov->view, &prov->object, err)
              : TT_TOO_LARGE(err, "the provider status");
}

/* Selects a version of spec.source by installing it, and records it in status.lock. */
static int lock_version(struct provider_pass *prov, struct tt_err *err)
{
    yyjson_mut_doc *doc = prov->object.doc;
    prov->missing = yyjson_mut_arr(doc); /* no type can be described yet */
    if (!has_run(prov, "install")) {
        return begin_run(prov, err);
    }
    if (prov->run.code != TT_OK) {
        return update_status(prov, err);
    }
    prov->pass->requeue_after_ms = SOON_MS;
    return tt_json_set(doc, prov->object.root, "status.lock",
                       yyjson_val_mut_copy(doc, prov->run.result))
               ? tt_pass_update_status(prov->pass, &prov->view, &prov->object, err)
               : TT_TOO_LARGE(err, "the provider status");
}

/* Removes the finalizer and the effect row; there is nothing else to clean up. */
static int release(struct provider_pass *prov, struct tt_err *err)
{
    if (!tt_view_has_finalizer(&prov->view, FINALIZER)) {
        return TT_OK; /* only other finalizers remain */
    }
    int r = tt_pass_remove_finalizer(prov->pass, &prov->view, &prov->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_remove(prov->pass, &prov->view, RUN, err) : r;
}

static int sync_provider(struct provider_pass *prov, struct tt_err *err)
{
    bool wrote = false;
    if (tt_view_is_deleting(&prov->view)) {
        return release(prov, err);
    }
    if (tf_provider_needs_lock(prov->view.root)) {
        return lock_version(prov, err);
    }
    int r = is_current_program(prov) ? write_definitions(prov, &wrote, err) : TT_OK;
    if (r != TT_OK || wrote) {
        prov->pass->requeue_after_ms = SOON_MS;
        return r;
    }
    r = find_missing(prov, err);
    if (r != TT_OK) {
        return r;
    }
    return is_up_to_date(prov) ? update_status(prov, err) : begin_run(prov, err);
}

static int reconcile_provider(struct tt_controller *self, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct provider_pass prov = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, &prov.view, &prov.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &prov.view, RUN, &prov.run, err);
    }
    if (r != TT_OK || prov.run.state == TT_EFFECT_OPEN) {
        return r;
    }
    tt_buf_init(&prov.unusable, 4 * MESSAGE_SIZE_MAX);
    r = sync_provider(&prov, err);
    tt_buf_fini(&prov.unusable);
    return r;
}

static const struct tt_controller declaration = {
    .name = "provider",
    .is_pausable = true,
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
