/* Each override is authorized like an object whose spec is the override's patch. The check ignores
 * an override's sites, because sites can join or change their labels later. */
#include "api/admission/plugins/infra/overrides.h"

#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/infrastructure.h"
#include "model/kinds/infra/executables.h"
#include "model/kinds/infra/power.h"
#include "model/kinds/site/placed.h"
#include "model/object/renames.h"
#include "model/object/selector.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 };
enum { OVERRIDES_MAX = 4096 }; /* authorized for one write */

/* The written object, or the members of one kind that a ServerPool creates. */
struct target {
    const struct tt_kind *kind;
    struct tt_str name; /* "": any */
    yyjson_mut_val *spec, *labels, *old_labels;
};

struct search {
    struct tt_admission *admission;
    const struct tt_object *object;
    struct tt_arena *scratch; /* holds one Placement */
    struct target targets[3];
    size_t target_count, override_count;
    bool is_creation, keeps_spec;
    bool changes_sites; /* a Placement begins or ceases to select the object */
    bool is_new;        /* the result */
};

static bool applies_to(yyjson_val *override, const struct target *target)
{
    struct tt_str kind = tt_json_get_str(override, "kind");
    struct tt_str name = tt_json_get_str(override, "name");
    return (kind.len == 0 ||
            tt_placement_names_kind(kind, target->kind->group, target->kind->kind)) &&
           (name.len == 0 || target->name.len == 0 || tt_str_eq(name, target->name));
}

/* Copies the playbook of `spec` to a patch that sets only `provider`, which the Infrastructure
 * plugin would otherwise take for a server provider. Returns false if the arena is full. */
static bool add_playbook(yyjson_mut_doc *doc, yyjson_mut_val *patch, yyjson_mut_val *spec)
{
    struct tt_str playbook = tt_json_mut_get_str(spec, "playbook");
    return playbook.len == 0 || tt_json_mut_get_str(patch, "provider").len == 0 ||
           tt_json_mut_get_str(patch, "playbook").len > 0 ||
           tt_json_set_str(doc, patch, "playbook", playbook);
}

static int authorize_override(struct search *search, const struct target *target,
                              yyjson_val *override, bool begins, struct tt_err *err)
{
    struct tt_object patch = {.kind = target->kind, .arena = search->scratch};
    if (++search->override_count > OVERRIDES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "more than %d overrides apply to the object: combine or remove some",
                       OVERRIDES_MAX);
    }
    int r = tt_json_mutable(search->scratch, override, &patch.doc, err);
    if (r != TT_OK) {
        return r;
    }
    patch.root = yyjson_mut_doc_get_root(patch.doc);
    tt_renames_convert_as(patch.kind, patch.root);
    yyjson_mut_val *spec = yyjson_mut_obj_get(patch.root, "spec");
    search->is_new = search->is_new || (begins && tt_names_new_executable(spec, NULL));
    bool ok =
        add_playbook(patch.doc, spec, target->spec) &&
        add_playbook(patch.doc, yyjson_mut_obj_get(spec, "software"),
                     yyjson_mut_obj_get(target->spec, "software")) &&
        tt_json_set_str(patch.doc, patch.root, "metadata.name", tt_object_name(search->object)) &&
        tt_json_set_str(patch.doc, patch.root, "metadata.namespace",
                        tt_object_namespace(search->object));
    return ok ? admission_infrastructure_plugin.on_create(search->admission, &patch, err)
              : TT_TOO_LARGE(err, "the Placement");
}

static int authorize_target(struct search *search, const struct target *target,
                            yyjson_val *placement, struct tt_err *err)
{
    const struct tt_label_selector *selector = NULL;
    if (!tt_placement_lists_kind(placement, target->kind->group, target->kind->kind)) {
        return TT_OK;
    }
    /* An invalid selector must not block the namespace, and it selects nothing. */
    int r = tt_label_selector_ifrom(search->scratch, tt_json_get(placement, "spec.selector"),
                                    &selector, NULL);
    if (r != TT_OK) {
        return r == TT_EBADREQUEST ? TT_OK : TT_TOO_LARGE(err, "the Placement");
    }
    bool selects = tt_label_selector_match(selector, target->labels);
    bool selected = !search->is_creation && tt_label_selector_match(selector, target->old_labels);
    bool is_affected = search->keeps_spec ? selects != selected : selects || selected;
    search->changes_sites = search->changes_sites || selects != selected;
    yyjson_arr_iter all =
        yyjson_arr_iter_with(is_affected ? tt_json_get(placement, "spec.overrides") : NULL);
    for (yyjson_val *one; r == TT_OK && (one = yyjson_arr_iter_next(&all)) != NULL;) {
        r = applies_to(one, target) ? authorize_override(search, target, one, !selected, err) : r;
    }
    return r;
}

static int authorize_placement(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search *search = ctx;
    yyjson_doc *doc = NULL;
    struct tt_err cause;
    if (!search->keeps_spec && tt_str_find_str(item->value.bytes, TT_STR("\"overrides\"")) < 0) {
        return TT_OK;
    }
    tt_err_init(&cause);
    tt_arena_reset(search->scratch);
    int r = tt_renames_read(search->scratch, item->value.bytes, &doc, &cause);
    yyjson_val *placement = yyjson_doc_get_root(doc);
    for (size_t i = 0; r == TT_OK && i < search->target_count; i++) {
        r = authorize_target(search, &search->targets[i], placement, &cause);
    }
    return r == TT_OK ? TT_OK
                      : TT_FAIL(err, r, "%s, because of the overrides of the Placement %.*s",
                                tt_err_cause(&cause),
                                TT_STR_ARG(tt_json_get_str(placement, "metadata.name")));
}

/* Adds the members of a ServerPool, whose controller writes them without an identity. Returns false
 * if the arena is full. */
static bool add_members(struct search *search)
{
    const struct tt_object *pool = search->object;
    yyjson_mut_val *labels = yyjson_mut_obj(pool->doc);
    static const char *const members[][2] = {{"Server", "spec.server"},
                                             {"Software", "spec.software"}};
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        yyjson_mut_val *spec = tt_json_mut_get(pool->root, members[i][1]);
        if (spec != NULL) {
            search->targets[search->target_count++] =
                (struct target){tt_kinds_kind(search->admission->kinds, pool->kind->api_version,
                                              tt_str_c(members[i][0])),
                                TT_STR(""), spec, labels, labels};
        }
    }
    return labels != NULL &&
           tt_json_put_str(pool->doc, labels, TT_STR(TT_POOL_LABEL), tt_object_name(pool));
}

static yyjson_mut_val *deletion_policy_of(const struct tt_object *object)
{
    return yyjson_mut_obj_get(tt_json_mut_get(object->root, "metadata.annotations"),
                              TT_PLACED_DELETION_POLICY);
}

/* Authorizes a change of the sites that have or keep Software as a use of its playbook, because a
 * site may have another Server of that name. */
static int authorize_delivery(struct tt_admission *admission, const struct tt_object *object,
                              struct tt_err *err)
{
    struct tt_object unchanged = *object;
    return tt_str_eq_c(object->kind->plural, "software")
               ? admission_infrastructure_plugin.on_create(admission, &unchanged, err)
               : TT_OK;
}

int admission_authorize_overrides(struct tt_admission *admission, const struct tt_object *object,
                                  const struct tt_object *old, bool *ret_is_new, struct tt_err *err)
{
    const struct tt_object_ref placements = {TT_STR("site.tutti.dev"), TT_STR("placements"),
                                             tt_object_namespace(object), TT_STR("")};
    const struct target own = {object->kind, tt_object_name(object),
                               yyjson_mut_obj_get(object->root, "spec"),
                               tt_json_mut_get(object->root, "metadata.labels"),
                               old != NULL ? tt_json_mut_get(old->root, "metadata.labels") : NULL};
    bool keeps_spec = old != NULL && admission_keeps_infra_spec(object, old);
    *ret_is_new = false;
    if (admission->subject == NULL && admission->deputy == NULL) {
        return TT_OK;
    }
    int r = old != NULL && !tt_json_equal(deletion_policy_of(object), deletion_policy_of(old))
                ? authorize_delivery(admission, object, err)
                : TT_OK;
    if (r != TT_OK || (keeps_spec && tt_json_equal(own.labels, own.old_labels))) {
        return r;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct search search = {.admission = admission,
                            .object = object,
                            .scratch = scratch,
                            .targets = {own},
                            .target_count = 1,
                            .is_creation = old == NULL,
                            .keeps_spec = keeps_spec};
    if (tt_str_eq_c(object->kind->plural, "serverpools") && !add_members(&search)) {
        return TT_TOO_LARGE(err, "the request");
    }
    r = admission_each(admission, &placements, authorize_placement, &search, err);
    *ret_is_new = search.is_new;
    return r == TT_OK && keeps_spec && search.changes_sites
               ? authorize_delivery(admission, object, err)
               : r;
}
