/* Finds Deliveries by their keys, with one lookup for each Site. */
#include "api/admission/plugins/site/withdrawal.h"

#include <stdio.h>

#include "model/kinds/site/placed.h"
#include "model/kinds/site/retention.h"
#include "model/lookup/item.h"
#include "model/object/renames.h"
#include "model/object/strategy.h"
#include "model/patch/three_way.h"
#include "model/stack/graph.h"

#define SITES                                                                                      \
    ((const struct tt_object_ref){.group = TT_STR("site.tutti.dev"), .resource = TT_STR("sites")})
enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 32 << 20 };

struct delivery_search {
    struct tt_version *version;
    char name[TT_PLACED_NAME_SIZE]; /* of the Delivery */
};

static int find_any(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    (void)ctx;
    (void)item;
    (void)err;
    return TT_EEXISTS;
}

bool admission_is_hub(const struct tt_admission *admission)
{
    return admission_each(admission, &SITES, find_any, NULL, NULL) != TT_OK;
}

/* Returns TT_EEXISTS if the Site `item` has the Delivery. */
static int find_delivery(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct delivery_search *search = ctx;
    struct tt_object_ref ref;
    if (!tt_key_parse(item->key, &ref)) {
        return TT_OK;
    }
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(ref.name));
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    ref = (struct tt_object_ref){ref.group, TT_STR("deliveries"), tt_str_c(ns),
                                 tt_str_c(search->name)};
    int r = tt_key_object(&key, &ref, err);
    return r == TT_OK && tt_version_get(search->version, tt_buf_view(&key)) != NULL ? TT_EEXISTS
                                                                                    : r;
}

bool admission_is_delivered(const struct tt_admission *admission, const struct tt_object *object)
{
    struct delivery_search search = {.version = admission->version};
    char type[TT_PLACED_NAME_SIZE];
    tt_placed_type(object->kind->group, object->kind->plural, type);
    tt_delivery_name(tt_object_namespace(object), type, tt_object_name(object), search.name);
    return admission_each(admission, &SITES, find_delivery, &search, NULL) != TT_OK;
}

/* Returns TT_EEXISTS if the Site `item` has a Delivery whose name starts with search->name. */
static int find_prefix(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct delivery_search *search = ctx;
    struct tt_object_ref ref;
    if (!tt_key_parse(item->key, &ref)) {
        return TT_OK;
    }
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(ref.name));
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
    ref = (struct tt_object_ref){ref.group, TT_STR("deliveries"), tt_str_c(ns), TT_STR("")};
    int r = tt_key_list_prefix(&from, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_c(&from, search->name);
    tt_key_prefix_end(tt_buf_view(&from), &to);
    r = tt_scan_new(search->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    return r == TT_OK && tt_scan_next(scan) != NULL ? TT_EEXISTS : r;
}

bool admission_has_deliveries(const struct tt_admission *admission, struct tt_str ns)
{
    struct delivery_search search = {.version = admission->version};
    (void)snprintf(search.name, sizeof search.name, "%.*s.", TT_STR_ARG(ns)); /* fits */
    return admission_each(admission, &SITES, find_prefix, &search, NULL) != TT_OK;
}

/* Returns TT_EEXISTS if the Placement `item` expands Stacks. */
static int find_expansion(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    tt_arena_reset(ctx);
    int r = tt_renames_read(ctx, item->value.bytes, &doc, err);
    return r == TT_OK && yyjson_is_true(tt_json_get(yyjson_doc_get_root(doc), "spec.expandStacks"))
               ? TT_EEXISTS
               : r;
}

void tt_admission_warn_deliveries(const struct tt_admission *admission,
                                  const struct tt_object *object, struct tt_issues *warnings)
{
    const struct tt_object_ref ref = admission_ref(object);
    if (ref.group.len == 0 && tt_str_eq_c(ref.resource, "namespaces") &&
        tt_object_item(admission->version, &ref) == NULL &&
        admission_has_deliveries(admission, ref.name)) {
        tt_issues_add(warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "sites still have objects of an earlier namespace with this name; before you "
                      "give it to another tenant, confirm any held deletion and wait until "
                      "\"tuttictl get deliveries -A\" lists none of them");
    }
}

bool admission_may_be_placed(const struct tt_admission *admission, const struct tt_object *object)
{
    return object->kind->namespaced &&
           (tt_kind_is_stack(object->kind)
                ? admission_has_deliveries(admission, tt_object_namespace(object))
                : admission_is_delivered(admission, object));
}

bool admission_is_placed(const struct tt_admission *admission, const struct tt_object *object)
{
    const struct tt_object_ref placements = {TT_STR("site.tutti.dev"), TT_STR("placements"),
                                             tt_object_namespace(object), TT_STR("")};
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    return admission_is_delivered(admission, object) ||
           (tt_kind_is_stack(object->kind) &&
            admission_each(admission, &placements, find_expansion, scratch, NULL) != TT_OK);
}

static yyjson_mut_val *deletion_policy_of(const struct tt_object *object)
{
    return yyjson_mut_obj_get(tt_json_mut_get(object->root, "metadata.annotations"),
                              TT_PLACED_DELETION_POLICY);
}

/* Reports whether an update changes the labels, by which Placements select an object, or the
 * object's deletion policy at the sites. */
static bool changes_placement(const struct tt_object *object, const struct tt_object *old)
{
    return !tt_json_equal(tt_json_mut_get(object->root, "metadata.labels"),
                          tt_json_mut_get(old->root, "metadata.labels")) ||
           !tt_json_equal(deletion_policy_of(object), deletion_policy_of(old));
}

/* Reports whether an update turns a later deletion into an orphan deletion, or completes a deletion
 * before the Deliveries have the object's retention settings. */
static bool changes_deletion(const struct tt_object *object, const struct tt_object *old)
{
    const struct tt_str orphan = TT_STR(TT_FINALIZER_ORPHAN);
    const struct tt_str retention = TT_STR(TT_PLACED_RETENTION_FINALIZER);
    return tt_object_is_deleting(old)
               ? tt_object_has_finalizer(old, retention) &&
                     !tt_object_has_finalizer(object, retention)
               : tt_object_has_finalizer(object, orphan) && !tt_object_has_finalizer(old, orphan);
}

int admission_authorize_withdrawal(struct tt_admission *admission, const struct tt_object *object,
                                   admission_deletion_check *check, struct tt_err *err)
{
    int r = admission->subject != NULL ? check(admission, object, err) : TT_OK;
    return r == TT_OK ? r
                      : TT_WRAP(err, r, "this request affects the %.*s's objects at its sites",
                                TT_STR_ARG(object->kind->singular));
}

bool admission_affects_sites(const struct tt_admission *admission, const struct tt_object *object,
                             const struct tt_object *old)
{
    return (changes_placement(object, old) && admission_is_placed(admission, old)) ||
           (changes_deletion(object, old) && admission_may_be_placed(admission, old));
}
