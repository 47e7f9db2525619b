/* Builds the request that previews a provider's plan for an object that is about to be written. It
 * is a refresh request with the planned arguments and the stored state. */
#include "lib/json/build.h"
#include "model/object/renames.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/resource.h"

/* Returns the stored item of an object, or NULL. */
static const struct tt_item *find(const struct tt_forecast_subject *about,
                                  const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return tt_key_object(&key, ref, NULL) == TT_OK
               ? tt_version_get(about->version, tt_buf_view(&key))
               : NULL;
}

static int read_provider(const struct tt_forecast_subject *about, struct tt_arena *arena,
                         struct resource_plan *plan, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    struct tt_str text;
    plan->provider.ref = (struct tt_object_ref){.group = TT_STR("infra.tutti.dev"),
                                                .resource = TT_STR("providers"),
                                                .name = resource_provider_name(plan)};
    const struct tt_item *item = find(about, &plan->provider.ref);
    if (item == NULL || !tt_item_json(NULL, item, arena, &text)) {
        return TT_OK;
    }
    plan->provider.item = item;
    int r = tt_renames_read(arena, text, &doc, err);
    plan->provider.root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

/* Reads the last run, which has the state. That state is encrypted for the run's row key. */
static int read_run(const struct tt_forecast_subject *about, struct tt_effect_question *question,
                    struct tt_effect_row *run, struct tt_err *err)
{
    struct tt_str uid = tt_json_get_str(about->stored, "metadata.uid");
    char *key = uid.len > 0 ? tt_arena_printf(question->arena, "t/" TT_EFFECT_TABLE "/%.*s." TF_RUN,
                                              TT_STR_ARG(uid))
                            : NULL;
    if (uid.len == 0) {
        return TT_OK;
    }
    if (key == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the preview request exceeds the size limit");
    }
    question->key = tt_str_c(key);
    const struct tt_item *item = tt_version_get(about->version, question->key);
    if (!tt_effect_read(question->arena, item, run)) {
        *run = (struct tt_effect_row){.state = TT_EFFECT_NONE};
    }
    return TT_OK;
}

/* Parses the planned object into a view, like a stored one. */
static int read_wanted(const struct tt_forecast_subject *about, struct tt_arena *arena,
                       struct resource_plan *plan, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, about->wanted);
    plan->object.doc = tt_json_new(arena);
    int r = tt_buf_ok(&text) && plan->object.doc != NULL
                ? tt_json_read(arena, tt_buf_view(&text), &doc, err)
                : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    plan->view =
        (struct tt_view){.root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL, .ref = *about->ref};
    return r;
}

/* Returns the kind's Terraform type, such as "time_static", from its schema. */
static struct tt_str type_of(const struct tt_kind *kind)
{
    const struct tt_field *spec = tt_type_field(kind->type, TT_STR("spec"));
    const struct tt_field *type = spec != NULL ? tt_type_field(spec->type, TT_STR("type")) : NULL;
    return type != NULL ? tt_json_str_of(type->default_value) : TT_STR("");
}

int resource_foresee(struct tt_effector *self, const struct tt_forecast_subject *about,
                     struct tt_effect_question *question, struct tt_err *err)
{
    struct resource_plan plan = {.pass = NULL};
    struct tt_str type = type_of(about->kind);
    (void)self;
    if (type.len == 0 || tt_str_starts(type, TT_STR(TF_DATA_PREFIX))) {
        return TT_OK; /* a data source creates nothing */
    }
    int r = read_wanted(about, question->arena, &plan, err);
    r = r == TT_OK ? read_run(about, question, &plan.run, err) : r;
    r = r == TT_OK ? read_provider(about, question->arena, &plan, err) : r;
    struct tt_str state = resource_state(&plan.run);
    bool is_others = state.len > 0 && !tt_str_eq(tt_json_get_str(plan.run.request, "by"),
                                                 resource_provider_name(&plan));
    if (r != TT_OK || plan.provider.root == NULL || !resource_is_allowed(&plan) || is_others) {
        return r; /* the object's status will report it */
    }
    yyjson_mut_doc *doc = plan.object.doc;
    yyjson_mut_val *wish = resource_wish(&plan, resource_provider(&plan));
    bool may_replace = tt_str_eq_c(tt_view_str(&plan.view, "spec.replace"), "WhenNeeded");
    bool ok = tt_json_set_str(doc, wish, "type", type) &&
              tt_json_set_str(doc, wish, "do", TT_STR("foresee")) &&
              (state.len == 0 || tt_json_set_str(doc, wish, "state", state)) &&
              tt_json_set(doc, wish, "mayReplace", yyjson_mut_bool(doc, may_replace));
    question->request = wish;
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the preview request exceeds the size limit");
}
