/* Builds the request that previews a provider's plan for an object that is about to be written. It
 * is a refresh request with the planned arguments and the stored state. */
#include "lib/json/build.h"
#include "model/lookup/item.h"
#include "model/object/renames.h"
#include "reconciler/terraform/claim.h"
#include "reconciler/terraform/definition.h"

static int read_provider(const struct tt_preview_subject *subject, struct tt_arena *arena,
                         struct resource_pass *res, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    struct tt_str text;
    res->provider.ref = (struct tt_object_ref){.group = TT_STR("infra.tutti.dev"),
                                               .resource = TT_STR("providers"),
                                               .name = resource_provider_name(res)};
    const struct tt_item *item = tt_object_item(subject->version, &res->provider.ref);
    if (item == NULL || !tt_item_json(NULL, item, arena, &text)) {
        return TT_OK;
    }
    res->provider.item = item;
    int r = tt_renames_read(arena, text, &doc, err);
    res->provider.root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

/* Reads the last run, which has the state. That state is encrypted for the run's row key. */
static int read_run(const struct tt_preview_subject *subject,
                    struct tt_effect_preview_request *query, struct tt_effect_row *run,
                    struct tt_err *err)
{
    struct tt_str uid = tt_json_get_str(subject->stored, "metadata.uid");
    char *key = uid.len > 0 ? tt_arena_printf(query->arena, "t/" TT_EFFECT_TABLE "/%.*s." TF_RUN,
                                              TT_STR_ARG(uid))
                            : NULL;
    if (uid.len == 0) {
        return TT_OK;
    }
    if (key == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the preview request exceeds the size limit");
    }
    query->key = tt_str_c(key);
    const struct tt_item *item = tt_version_get(subject->version, query->key);
    if (!tt_effect_read(query->arena, item, run)) {
        *run = (struct tt_effect_row){.state = TT_EFFECT_NONE};
    }
    return TT_OK;
}

/* Removes the namespaces from the request's argumentSecrets, so that the audit log names the
 * Secrets that are read. A planned object with unknown values has not been pruned by its schema. */
static void remove_secret_namespaces(yyjson_mut_val *request)
{
    yyjson_mut_val *item;
    size_t i, count;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(request, "argumentSecrets"), i, count, item)
    {
        (void)yyjson_mut_obj_remove_key(item, "namespace"); /* usually absent */
    }
}

/* Parses the planned object into a view, like a stored one. */
static int read_desired(const struct tt_preview_subject *subject, struct tt_arena *arena,
                        struct resource_pass *res, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, subject->desired);
    res->object.doc = tt_json_new(arena);
    int r = tt_buf_ok(&text) && res->object.doc != NULL
                ? tt_json_read(arena, tt_buf_view(&text), &doc, err)
                : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    res->view = (struct tt_view){.root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL,
                                 .ref = *subject->ref};
    return r;
}

/* Returns the kind's Terraform type, such as "time_static", from its schema. */
static struct tt_str type_of(const struct tt_kind *kind)
{
    const struct tt_field *spec = tt_type_field(kind->type, TT_STR("spec"));
    const struct tt_field *type = spec != NULL ? tt_type_field(spec->type, TT_STR("type")) : NULL;
    return type != NULL ? tt_json_str_of(type->default_value) : TT_STR("");
}

/* Adds the state to the request, with the error of a partial create unless an import clears it. */
static bool add_state(const struct resource_pass *res, struct tt_str state, yyjson_mut_val *request)
{
    struct tt_str taint = tt_json_get_str(res->run.request, "flaw");
    bool is_tainted = taint.len > 0 && resource_import(res, "spec.import").len == 0;
    return (state.len == 0 || tt_json_set_str(res->object.doc, request, "state", state)) &&
           (!is_tainted || tt_json_set_str(res->object.doc, request, "flaw", taint));
}

/* Reports whether the Provider allows the namespace, type and import, and has a version. */
static bool is_usable(const struct resource_pass *res, struct tt_str type)
{
    return resource_is_allowed(res) && resource_is_exposed(res, type) &&
           !resource_is_import_denied(res) && !tf_provider_needs_lock(res->provider.root);
}

int resource_preview(struct tt_effector *self, const struct tt_preview_subject *subject,
                     struct tt_effect_preview_request *query, struct tt_err *err)
{
    struct resource_pass res = {.pass = NULL};
    struct tt_str type = type_of(subject->kind);
    (void)self;
    if (type.len == 0 || tt_str_starts(type, TT_STR(TF_DATA_PREFIX))) {
        return TT_OK; /* a data source creates nothing */
    }
    int r = read_desired(subject, query->arena, &res, err);
    if (r == TT_OK) {
        r = read_run(subject, query, &res.run, err);
    }
    if (r == TT_OK) {
        r = read_provider(subject, query->arena, &res, err);
    }
    struct tt_str state = resource_state(&res.run);
    bool has_other_provider = state.len > 0 && !tt_str_eq(tt_json_get_str(res.run.request, "by"),
                                                          resource_provider_name(&res));
    if (r != TT_OK || !is_usable(&res, type) || has_other_provider) {
        return r; /* the object's status will report it */
    }
    yyjson_mut_doc *doc = res.object.doc;
    yyjson_mut_val *request = resource_request(&res, resource_provider(&res));
    bool may_replace = tt_str_eq_c(tt_view_str(&res.view, "spec.replace"), "WhenNeeded");
    bool ok = tt_json_set_str(doc, request, "type", type) &&
              tt_json_set_str(doc, request, "do", TT_STR("preview")) &&
              tt_json_set_str(doc, request, "by", resource_provider_name(&res)) &&
              add_state(&res, state, request) && resource_carry_ownership(&res, request) &&
              tt_json_set(doc, request, "mayReplace", yyjson_mut_bool(doc, may_replace));
    remove_secret_namespaces(request);
    query->request = request;
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the preview request exceeds the size limit");
}
