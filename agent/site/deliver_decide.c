/* The desired and live objects are merged as in `tuttictl apply`: fields that the hub sets win,
 * fields that it no longer sets are removed, and all others belong to the site's controllers and
 * users.
 *
 * Site-owned fields are included only on creation. They are stripped from both the desired and the
 * last-applied state, so later merges leave them unchanged.
 *
 * The hub owns the data of ConfigMaps and Secrets as a whole, so they have no last-applied
 * annotation, which would duplicate the data and expose them to `kubectl apply --prune`. Two other
 * annotations list the keys of the hub's labels and annotations.
 *
 * The hub authorizes a Stack by evaluating its expressions, so their inputs must reach the site
 * exactly (ADR 0846). */
#include "agent/site/deliver_decide.h"

#include <stdio.h>

#include "base/map.h"
#include "lib/json/members.h"
#include "model/kinds/core/normalize.h"
#include "model/kinds/infra/executables.h"
#include "model/kinds/infra/takeover.h"
#include "model/kinds/network/service_address.h"
#include "model/kinds/site/generation.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/site/retention.h"
#include "model/kinds/site/tenants.h"
#include "model/kinds/storage/stateful.h"
#include "model/object/autoscaled.h"
#include "model/object/condition.h"
#include "model/object/decode.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "model/stack/policy/data_loss.h"

static const char *const data_fields[] = {"data", "binaryData"};
enum { DATA_FIELDS = sizeof data_fields / sizeof data_fields[0] };
/* The annotations that list the hub's keys in a field, separated by commas. */
static const struct {
    const char *field, *annotation;
} managed_keys[] = {
    {"metadata.annotations", "site.tutti.dev/managed-annotations"},
    {"metadata.labels", "site.tutti.dev/managed-labels"},
};
enum { MANAGED_KEYS = sizeof managed_keys / sizeof managed_keys[0], KEY_LIST_SIZE_MAX = 256 << 10 };
/* Each field costs a search of the object. A Placement's spec.local and a resource's ignoreChanges
 * have at most 64 each, and the hub lists a renamed field under both names. */
enum { LOCAL_FIELDS_MAX = 256 };
enum { SCRATCH_CHUNK = 32 << 10, SCRATCH_MAX = 32 << 20 };

static bool is_data(const struct tt_kind *kind)
{
    return kind != NULL && tt_type_field(kind->type, tt_str_c(data_fields[0])) != NULL;
}

static bool is_stack(const struct deliver_input *input)
{
    return input->kind != NULL && tt_str_eq_c(input->kind->group, "infra.tutti.dev") &&
           tt_str_eq_c(input->kind->kind, "Stack");
}

static bool is_service(const struct deliver_input *input)
{
    return input->kind != NULL && input->kind->group.len == 0 &&
           tt_str_eq_c(input->kind->kind, "Service");
}

static bool mark(yyjson_mut_doc *doc, yyjson_mut_val *object, const char *field, const char *name,
                 struct tt_str value)
{
    yyjson_mut_val *marks = tt_json_mut_get(object, field);
    if (marks == NULL) {
        marks = yyjson_mut_obj(doc);
        if (marks == NULL || !tt_json_set(doc, object, field, marks)) {
            return false;
        }
    }
    return tt_json_put_str(doc, marks, tt_str_c(name), value);
}

/* Reports whether the site may own the field. A path with a trailing dot could be removed from the
 * manifest but not read, so the object would be created without that field. */
static bool may_be_local(const struct deliver_input *input, yyjson_val *field)
{
    struct tt_str path = tt_json_str_of(field);
    return tt_placed_may_be_local(tt_json_get_str(input->desired, "kind"), path) &&
           !tt_str_ends(path, TT_STR("."));
}

static void strip_local_fields(const struct deliver_input *input, yyjson_mut_val *object)
{
    yyjson_val *field;
    size_t index, count;
    yyjson_arr_foreach(input->local_fields, index, count, field)
    {
        if (may_be_local(input, field)) {
            (void)tt_json_remove_path(object, yyjson_get_str(field)); /* may be absent */
        }
    }
}

/* Sets the initial values of the site-owned fields in a new object. */
static bool set_local_fields(const struct deliver_input *input, yyjson_mut_doc *doc)
{
    yyjson_val *field;
    size_t index, count;
    bool ok = true;
    yyjson_arr_foreach(input->local_fields, index, count, field)
    {
        const char *name = yyjson_get_str(field);
        yyjson_val *value = may_be_local(input, field) ? tt_json_get(input->desired, name) : NULL;
        ok = ok && (value == NULL || tt_json_set(doc, yyjson_mut_doc_get_root(doc), name,
                                                 yyjson_val_mut_copy(doc, value)));
    }
    return ok;
}

static void remove_former_owner(yyjson_mut_val *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object, "metadata.annotations");
    (void)tt_json_remove(annotations, TT_STR(TT_PLACED_BY_FORMER)); /* may be absent */
}

static struct tt_str owner_of(yyjson_mut_val *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object, "metadata.annotations");
    yyjson_mut_val *owner = tt_json_member(annotations, TT_STR(TT_PLACED_BY));
    return tt_json_mut_str_of(
        owner != NULL ? owner : tt_json_member(annotations, TT_STR(TT_PLACED_BY_FORMER)));
}

static struct tt_str last_applied_of(yyjson_mut_val *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object, "metadata.annotations");
    return tt_json_mut_str_of(tt_json_member(annotations, TT_STR(TT_LAST_APPLIED)));
}

/* Lists the keys of the object's labels and annotations in the managed_keys annotations. */
static int record_managed_keys(yyjson_mut_doc *doc, yyjson_mut_val *object, struct tt_err *err)
{
    for (size_t i = 0; i < MANAGED_KEYS; i++) {
        yyjson_mut_val *members = tt_json_mut_get(object, managed_keys[i].field), *key, *value;
        size_t index, count;
        TT_AUTO_BUF struct tt_buf list;
        tt_buf_init(&list, KEY_LIST_SIZE_MAX);
        yyjson_mut_obj_foreach(members, index, count, key, value)
        {
            tt_buf_c(&list, index > 0 ? "," : "");
            tt_buf_str(&list, tt_json_mut_str_of(key));
        }
        if (!tt_buf_ok(&list) || !mark(doc, object, "metadata.annotations",
                                       managed_keys[i].annotation, tt_buf_view(&list))) {
            return TT_TOO_LARGE(err, "the object");
        }
    }
    return TT_OK;
}

/* Removes the labels and annotations that the managed_keys annotations of `live` list. */
static void remove_managed_keys(yyjson_mut_val *live, yyjson_mut_val *merged)
{
    yyjson_mut_val *annotations = tt_json_mut_get(live, "metadata.annotations");
    for (size_t i = 0; i < MANAGED_KEYS; i++) {
        yyjson_mut_val *members = tt_json_mut_get(merged, managed_keys[i].field);
        struct tt_str key, list = tt_json_mut_str_of(
                               tt_json_member(annotations, tt_str_c(managed_keys[i].annotation)));
        struct tt_map *listed = tt_map_new(KEY_LIST_SIZE_MAX, NULL);
        while (tt_str_cut(&list, ',', &key)) {
            TT_IGNORE(tt_map_set(listed, key, merged, NULL)); /* a valid list fits */
        }
        yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(members);
        for (yyjson_mut_val *name; (name = yyjson_mut_obj_iter_next(&iter)) != NULL;) {
            if (tt_map_get(listed, tt_json_mut_str_of(name)) != NULL) {
                (void)yyjson_mut_obj_iter_remove(&iter); /* the value is not needed */
            }
        }
        tt_map_free(listed);
    }
}

/* Sets or removes TT_HUB_TENANTS_ANNOTATION in the object to write, regardless of the manifest. The
 * last-applied state omits it, because a change of a hashed manifest resets the site's fields. */
static int mark_tenants(const struct deliver_input *input, yyjson_mut_doc *doc,
                        yyjson_mut_val *object, struct tt_err *err)
{
    return tt_hub_tenants_set(doc, object, input->has_tenants) ? TT_OK
                                                               : TT_TOO_LARGE(err, "the object");
}

static struct tt_str applied_generation_of(yyjson_mut_val *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object, "metadata.annotations");
    return tt_json_mut_str_of(
        tt_json_member(annotations, TT_STR(TT_APPLIED_GENERATION_ANNOTATION)));
}

/* Records the Delivery's generation in an object that can hold data. Like the tenants annotation,
 * it is not part of the last-applied state. */
static int mark_generation(const struct deliver_input *input, yyjson_mut_doc *doc,
                           yyjson_mut_val *object, struct tt_err *err)
{
    bool is_tracked = input->delivery_uid.len > 0 &&
                      (tt_object_is_stateful(input->kind, input->desired) ||
                       tt_str_eq_c(tt_json_get_str(input->desired, "kind"), "StatefulSet"));
    const char *text =
        is_tracked
            ? tt_arena_printf(input->arena, "%.*s/%lld/%.*s", TT_STR_ARG(input->delivery_uid),
                              (long long)input->generation, TT_STR_ARG(input->restored))
            : "";
    return text != NULL && tt_delivery_annotate(doc, object, TT_APPLIED_GENERATION_ANNOTATION,
                                                tt_str_c(text))
               ? TT_OK
               : TT_TOO_LARGE(err, "the object");
}

/* Reports whether the hub has no record of the version that the site has applied: a restore has
 * lost that generation, or it came from an earlier Delivery. That remains so whatever the hub
 * writes afterwards, until the site writes the object. */
static bool is_outdated(const struct deliver_input *input, yyjson_mut_val *live)
{
    struct tt_str seen = applied_generation_of(live), restored = input->restored, uid, number,
                  epoch;
    int64_t applied, kept = input->generation;
    if (input->delivery_uid.len == 0 || !tt_str_cut(&seen, '/', &uid) ||
        !tt_str_cut(&seen, '/', &number) || !tt_str_to_i64(number, &applied)) {
        return false;
    }
    if (!tt_str_eq(uid, input->delivery_uid)) {
        return true;
    }
    bool is_new_restore = restored.len > 0 && !tt_str_eq(restored, seen) &&
                          tt_str_cut(&restored, '/', &epoch) && tt_str_to_i64(restored, &kept);
    return applied > input->generation || (is_new_restore && applied > kept);
}

static int prepare(const struct deliver_input *input, yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    if (yyjson_arr_size(input->local_fields) > LOCAL_FIELDS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the object has more than %d site-owned fields: shorten spec.local in the "
                       "Placement",
                       LOCAL_FIELDS_MAX);
    }
    int r = tt_json_mutable(input->arena, input->desired, ret_doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *object = yyjson_mut_doc_get_root(*ret_doc);
    if (!mark(*ret_doc, object, "metadata.annotations", TT_PLACED_BY, input->owner) ||
        !mark(*ret_doc, object, "metadata.labels", DELIVER_LABEL, TT_STR("true"))) {
        return TT_TOO_LARGE(err, "the object");
    }
    remove_former_owner(object);
    (void)tt_json_remove(tt_json_mut_get(object, "metadata.annotations"),
                         TT_STR(TT_REAUTHORIZE_ANNOTATION)); /* applies only to the hub's object */
    strip_local_fields(input, object);
    return is_data(input->kind) ? record_managed_keys(*ret_doc, object, err)
                                : tt_applied_set(*ret_doc, object, err);
}

static int build_new(const struct deliver_input *input, yyjson_mut_doc **ret_doc,
                     struct tt_err *err)
{
    int r = prepare(input, ret_doc, err);
    if (r == TT_OK) {
        r = mark_tenants(input, *ret_doc, yyjson_mut_doc_get_root(*ret_doc), err);
        r = r ? r : mark_generation(input, *ret_doc, yyjson_mut_doc_get_root(*ret_doc), err);
    }
    return r == TT_OK && !set_local_fields(input, *ret_doc) ? TT_TOO_LARGE(err, "the object") : r;
}

/* Keeps a replica count that an autoscaler at the site owns, unless the hub assigns no replicas. */
static int keep_autoscaled(const struct deliver_input *input, yyjson_mut_doc *doc,
                           yyjson_mut_val *merged, struct tt_err *err)
{
    yyjson_doc *live = NULL;
    if (input->kind == NULL || tt_str_find_str(input->live, TT_STR(TT_AUTOSCALER_ANNOTATION)) < 0 ||
        tt_json_get_i64(input->desired, "spec.replicas", 1) == 0) {
        return TT_OK;
    }
    int r = tt_json_read(input->arena, input->live, &live, err);
    return r != TT_OK || tt_autoscaled_keep(input->kind, input->arena, yyjson_doc_get_root(live),
                                            doc, merged)
               ? r
               : TT_TOO_LARGE(err, "the object");
}

/* Returns a copy of the object with defaults, or NULL if the arena is full. */
static yyjson_mut_val *with_defaults(const struct deliver_input *input, yyjson_mut_doc *doc,
                                     yyjson_mut_val *object)
{
    yyjson_mut_val *copy = tt_json_copy_values(doc, object);
    bool ok = copy != NULL &&
              (input->kind == NULL || kinds_fill_defaults(doc, input->kind->type, copy, false));
    return ok ? copy : NULL;
}

/* Reports whether the update changes the spec. A list that the merge replaces as a whole lacks the
 * defaults that the server restores. */
static bool changes_spec(const struct deliver_input *input, yyjson_mut_val *merged,
                         yyjson_mut_val *live)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_mut_doc *doc = tt_json_new(scratch);
    yyjson_mut_val *before = with_defaults(input, doc, live);
    yyjson_mut_val *after = with_defaults(input, doc, merged);
    return before == NULL || after == NULL ||
           !tt_json_equal(yyjson_mut_obj_get(before, "spec"), yyjson_mut_obj_get(after, "spec"));
}

/* Returns a copy of the object's spec with defaults, and without the fields that the site owns or
 * that need no permissions. Returns NULL if the arena is full. */
static yyjson_mut_val *authorized_spec(const struct deliver_input *input, yyjson_mut_doc *doc,
                                       yyjson_mut_val *object)
{
    static const char *const operational[] = {TT_OPERATIONAL_FIELDS};
    yyjson_mut_val *copy = with_defaults(input, doc, object);
    if (copy == NULL) {
        return NULL;
    }
    strip_local_fields(input, copy);
    yyjson_mut_val *spec = yyjson_mut_obj_get(copy, "spec");
    for (size_t i = 0; i < sizeof operational / sizeof operational[0]; i++) {
        (void)tt_json_remove(spec, tt_str_c(operational[i])); /* may be absent */
    }
    return spec;
}

/* Reports whether the merged spec may have fields that a user of the site has added. A state
 * machine is authorized only for its definition, which the merge replaces as a whole. */
static bool has_added_fields(const struct deliver_input *input, yyjson_mut_doc *desired,
                             yyjson_mut_val *merged)
{
    if (tt_str_eq_c(tt_json_get_str(input->desired, "kind"), "StateMachine")) {
        return false;
    }
    yyjson_mut_val *spec = authorized_spec(input, desired, yyjson_mut_doc_get_root(desired));
    return spec == NULL || !tt_json_equal(spec, authorized_spec(input, desired, merged));
}

/* Rejects the update of a tenant's Stack that would run as the agent with added fields. Their
 * values can change what the tenant's expressions yield. */
static int check_stack_inputs(const struct deliver_input *input, yyjson_mut_doc *desired,
                              yyjson_mut_val *merged, struct tt_err *err)
{
    if (input->has_tenants && is_stack(input) &&
        tt_json_mut_get_text(merged, "spec.serviceAccountName").len == 0 &&
        has_added_fields(input, desired, merged)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the hub cannot authorize the spec fields that were added at the site: "
                       "remove them, or set spec.serviceAccountName");
    }
    return TT_OK;
}

/* Rejects an update that would pass other values than the hub's to a new playbook, installer or
 * server provider. A tenant of the hub can have delivered them earlier, as site-owned fields. */
static int check_executables(const struct deliver_input *input, yyjson_mut_doc *desired,
                             yyjson_mut_val *merged, yyjson_mut_val *live, struct tt_err *err)
{
    struct tt_str group = tt_placed_group(tt_json_mut_get_text(live, "apiVersion"));
    if (!input->has_tenants ||
        !tt_kind_has_executables(group, tt_json_mut_get_text(live, "kind")) ||
        !tt_names_new_executable(yyjson_mut_obj_get(merged, "spec"),
                                 yyjson_mut_obj_get(live, "spec"))) {
        return TT_OK;
    }
    yyjson_mut_val *whole = yyjson_val_mut_copy(desired, input->desired);
    tt_renames_convert(whole, TT_SPELLING_CURRENT);
    bool ok =
        whole != NULL && (input->kind == NULL || tt_object_normalize(input->kind, desired, whole));
    yyjson_mut_val *specs[] = {
        yyjson_mut_obj_get(ok ? with_defaults(input, desired, whole) : NULL, "spec"),
        yyjson_mut_obj_get(with_defaults(input, desired, merged), "spec")};
    for (size_t i = 0; i < sizeof specs / sizeof specs[0]; i++) {
        (void)tt_json_remove(specs[i], TT_STR("replicas")); /* needs no grant; may be absent */
    }
    return specs[0] != NULL && tt_json_equal(specs[0], specs[1])
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "a new playbook, installer or provider would receive fields that differ "
                         "from the hub's: review the spec, and make this change at the site first");
}

/* Requests a takeover if the update restores the hub's spec of an object that accepts one.
 * With added fields, the update is an ordinary edit, which the server rejects if they would gain
 * permissions. The server does not check a change of the ServiceAccount (ADR 0677). */
static int take_over(const struct deliver_input *input, yyjson_mut_doc *desired,
                     yyjson_mut_val *merged, yyjson_mut_val *live, struct tt_err *err)
{
    struct tt_str group = tt_placed_group(tt_json_mut_get_text(live, "apiVersion"));
    struct tt_str account = tt_json_mut_get_text(merged, "spec.serviceAccountName");
    bool changes_account =
        account.len > 0 &&
        !tt_str_eq(account, tt_json_mut_get_text(live, "spec.serviceAccountName"));
    if (!tt_str_ends(group, TT_STR(".tutti.dev")) || !changes_spec(input, merged, live)) {
        return TT_OK;
    }
    if (changes_account && has_added_fields(input, desired, merged)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "spec fields that were added at the site would run as the ServiceAccount "
                       "%.*s: remove them, or set spec.serviceAccountName at the site",
                       TT_STR_ARG(account));
    }
    if (account.len > 0 || tt_json_mut_get(live, "status.author") == NULL ||
        has_added_fields(input, desired, merged)) {
        return TT_OK;
    }
    const char *token = tt_takeover_token(input->arena, live);
    return token != NULL && mark(desired, merged, "metadata.annotations", TT_REAUTHORIZE_ANNOTATION,
                                 tt_str_c(token))
               ? TT_OK
               : TT_TOO_LARGE(err, "the object");
}

/* Removes what the hub owns of a ConfigMap or Secret. The merge restores what is still desired. */
static void remove_hub_content(yyjson_mut_val *live, yyjson_mut_val *merged)
{
    for (size_t i = 0; i < DATA_FIELDS; i++) {
        (void)tt_json_remove(merged, tt_str_c(data_fields[i])); /* may be absent */
    }
    remove_managed_keys(live, merged);
}

/* Returns a copy of `desired` whose objects end with the members that only `merged` has, or NULL if
 * the arena is full. The depth limit of documents bounds the recursion. */
static yyjson_mut_val *exact_copy(yyjson_mut_doc *doc, yyjson_mut_val *desired,
                                  yyjson_mut_val *merged)
{
    if (!yyjson_mut_is_obj(desired) || !yyjson_mut_is_obj(merged)) {
        return tt_json_copy_values(doc, desired);
    }
    struct tt_json_members of_hub = tt_json_members_of(desired), all = tt_json_members_of(merged);
    yyjson_mut_val *copy = yyjson_mut_obj(doc), *key, *value;
    size_t index, count;
    bool ok = copy != NULL;
    yyjson_mut_obj_foreach(desired, index, count, key, value)
    {
        yyjson_mut_val *current = tt_json_members_get(&all, tt_json_mut_str_of(key));
        ok = ok && yyjson_mut_obj_add(copy, tt_json_copy_values(doc, key),
                                      exact_copy(doc, value, current));
    }
    yyjson_mut_obj_foreach(merged, index, count, key, value)
    {
        ok = ok && (tt_json_members_key(&of_hub, tt_json_mut_str_of(key)) != NULL ||
                    yyjson_mut_obj_add(copy, tt_json_copy_values(doc, key),
                                       tt_json_copy_values(doc, value)));
    }
    tt_json_members_fini(&all);
    tt_json_members_fini(&of_hub);
    return ok ? copy : NULL;
}

/* Restores what the merge does not preserve, but a Stack's expressions can observe: nulls, the
 * order of keys, and the notation of equal numbers. The merge copies spec.resources as a whole. */
static int restore_stack_inputs(yyjson_mut_doc *doc, yyjson_mut_val *desired,
                                yyjson_mut_val *merged, struct tt_err *err)
{
    static const char *const paths[] = {"spec.parameters", "spec.parameterDefinitions",
                                        "spec.locals", "spec.outputs"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        yyjson_mut_val *value = tt_json_mut_get(desired, paths[i]);
        if (yyjson_mut_is_obj(value) &&
            !tt_json_set(doc, merged, paths[i],
                         exact_copy(doc, value, tt_json_mut_get(merged, paths[i])))) {
            return TT_TOO_LARGE(err, "the object");
        }
    }
    return TT_OK;
}

/* Sets the agent's own annotations. The generation keeps its value, so that it is not taken for a
 * change of the object. */
static int mark_merged(const struct deliver_input *input, yyjson_mut_doc *doc,
                       yyjson_mut_val *merged, yyjson_mut_val *live, struct tt_err *err)
{
    return tt_delivery_annotate(doc, merged, TT_APPLIED_GENERATION_ANNOTATION,
                                applied_generation_of(live))
               ? mark_tenants(input, doc, merged, err)
               : TT_TOO_LARGE(err, "the object");
}

static int merge(const struct deliver_input *input, yyjson_mut_doc *live_doc,
                 yyjson_mut_doc *desired_doc, yyjson_mut_val **ret_merged, struct tt_err *err)
{
    yyjson_mut_val *live = yyjson_mut_doc_get_root(live_doc);
    yyjson_mut_val *desired = yyjson_mut_doc_get_root(desired_doc);
    yyjson_mut_val *last = desired;
    /* A large manifest is recorded as a hash, for which tt_applied_get also returns the fields that
     * the site has set. */
    if (last_applied_of(live).len == 0 ||
        !tt_str_eq(last_applied_of(live), last_applied_of(desired))) {
        tt_applied_get(input->arena, live, &last);
    }
    strip_local_fields(input, last);
    bool ok = input->kind == NULL || (tt_object_normalize(input->kind, live_doc, live) &&
                                      tt_object_normalize(input->kind, live_doc, last) &&
                                      tt_object_normalize(input->kind, desired_doc, desired));
    yyjson_mut_doc *doc = tt_json_new(input->arena);
    yyjson_mut_val *merged = doc != NULL && ok ? tt_json_copy(doc, live) : NULL;
    if (merged == NULL) {
        return TT_TOO_LARGE(err, "the object");
    }
    if (is_data(input->kind)) {
        remove_hub_content(live, merged);
    }
    remove_former_owner(merged);
    *ret_merged = merged;
    int r = tt_applied_merge(input->kind != NULL ? input->kind->type : NULL, doc, merged, last,
                             desired, err);
    if (r == TT_OK && is_stack(input)) {
        r = restore_stack_inputs(doc, desired, merged, err);
    }
    r = r == TT_OK ? mark_merged(input, doc, merged, live, err) : r;
    return r == TT_OK ? keep_autoscaled(input, doc, merged, err) : r;
}

static bool has_deletion_policy(const struct deliver_input *input, yyjson_mut_val *live,
                                const char *policy)
{
    yyjson_val *desired = tt_json_get(input->desired, "metadata.annotations");
    yyjson_mut_val *actual = tt_json_mut_get(live, "metadata.annotations");
    return yyjson_equals_str(yyjson_obj_get(desired, TT_PLACED_DELETION_POLICY), policy) ||
           yyjson_mut_equals_str(yyjson_mut_obj_get(actual, TT_PLACED_DELETION_POLICY), policy);
}

/* Reports whether a withdrawn object stays at the site. A claim does by default, because the hub
 * has no copy of its data. */
static bool is_retained(const struct deliver_input *input, yyjson_mut_val *live)
{
    return has_deletion_policy(input, live, "Retain") ||
           (tt_str_eq_c(tt_json_get_str(input->desired, "kind"), "PersistentVolumeClaim") &&
            !has_deletion_policy(input, live, "Delete"));
}

static bool is_equivalent(const struct deliver_input *input, yyjson_mut_val *a, yyjson_mut_val *b)
{
    return input->kind != NULL ? tt_object_equivalent(input->kind, input->arena, a, b)
                               : tt_json_equal(a, b);
}

/* Reports whether `merged` differs from `live` only in the tenants annotation. Modifies that
 * annotation of `live`. */
static bool changes_only_tenants(const struct deliver_input *input, yyjson_mut_doc *live,
                                 yyjson_mut_val *merged)
{
    yyjson_mut_val *object = yyjson_mut_doc_get_root(live);
    yyjson_mut_val *value = yyjson_mut_obj_get(tt_json_mut_get(object, "metadata.annotations"),
                                               TT_HUB_TENANTS_ANNOTATION);
    bool is_current = input->has_tenants ? yyjson_mut_equals_str(value, "true") : value == NULL;
    return !is_current && tt_hub_tenants_set(live, object, input->has_tenants) &&
           is_equivalent(input, merged, object);
}

static enum deliver_action update_action(const struct deliver_input *input, yyjson_mut_doc *live,
                                         yyjson_mut_val *merged)
{
    if (is_equivalent(input, merged, yyjson_mut_doc_get_root(live))) {
        return DELIVER_NOTHING;
    }
    return changes_only_tenants(input, live, merged) ? DELIVER_ANNOTATE : DELIVER_REPLACE;
}

bool deliver_removal_needs_spec(struct tt_arena *arena, yyjson_val *desired)
{
    yyjson_mut_doc *doc = NULL;
    if (tt_json_mutable(arena, desired, &doc, NULL) != TT_OK) {
        return true;
    }
    yyjson_mut_val *object = yyjson_mut_doc_get_root(doc);
    (void)tt_json_remove(object, TT_STR("metadata")); /* the annotation counts in the manifest */
    return tt_placed_has_retention(object);
}

/* Chooses the action for a withdrawn object of the hub. Returns DELIVER_REPLACE if the object lacks
 * a retention setting of the manifest, which the site has to apply before the deletion. */
static int removal_action(const struct deliver_input *input, yyjson_mut_val *live,
                          enum deliver_action *ret_action, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    *ret_action = is_retained(input, live) ? DELIVER_REMOVED : DELIVER_DELETE;
    if (*ret_action == DELIVER_DELETE && is_outdated(input, live)) {
        *ret_action = DELIVER_HOLD;
    }
    if (*ret_action != DELIVER_DELETE || input->desired == NULL ||
        yyjson_mut_obj_get(live, "spec") == NULL) {
        return TT_OK;
    }
    int r = tt_json_mutable(input->arena, input->desired, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    strip_local_fields(input, yyjson_mut_doc_get_root(doc));
    if (tt_placed_adds_retention(yyjson_mut_doc_get_root(doc), live)) {
        *ret_action = DELIVER_REPLACE;
    }
    return TT_OK;
}

/* Reports whether the object has a generation annotation that mark_generation has changed. */
static bool has_new_generation(yyjson_mut_val *live, yyjson_mut_val *merged)
{
    struct tt_str applied = applied_generation_of(live);
    return applied.len > 0 && !tt_str_eq(applied, applied_generation_of(merged));
}

/* Turns *action, a DELIVER_REPLACE for an outdated Delivery, into DELIVER_HOLD if it may delete
 * data. */
static int check_outdated(const struct deliver_input *input, yyjson_mut_val *live,
                          yyjson_mut_val *merged, enum deliver_action *action, struct tt_err *err)
{
    if (last_applied_of(live).len > 0 &&
        tt_str_eq(last_applied_of(live), last_applied_of(merged))) {
        return TT_OK; /* the manifest is the one that the site has applied */
    }
    yyjson_alc alc;
    tt_json_alc(input->arena, &alc);
    yyjson_val *before = yyjson_doc_get_root(yyjson_mut_val_imut_copy(live, &alc));
    if (before == NULL) {
        return TT_TOO_LARGE(err, "the object");
    }
    *action =
        tt_manifest_changes_data(input->kinds, before, merged) ? DELIVER_HOLD : DELIVER_REPLACE;
    return TT_OK;
}

/* Chooses the action for an object of the hub that has to match the manifest. */
static int decide_update(const struct deliver_input *input, yyjson_mut_doc *live,
                         enum deliver_action *ret_action, yyjson_mut_val **ret_body,
                         struct tt_err *err)
{
    yyjson_mut_doc *desired = NULL;
    yyjson_mut_val *merged = NULL;
    int r = prepare(input, &desired, err);
    if (r == TT_OK) {
        r = merge(input, live, desired, &merged, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (is_service(input)) { /* the site may own the type or the traffic policy */
        tt_service_drop_unused_ports(yyjson_mut_obj_get(merged, "spec"));
    }
    *ret_action = update_action(input, live, merged);
    *ret_body = merged;
    r = mark_generation(input, desired, merged, err);
    if (*ret_action == DELIVER_NOTHING &&
        has_new_generation(yyjson_mut_doc_get_root(live), merged)) {
        *ret_action = DELIVER_ANNOTATE; /* a skipped generation may have been destructive */
    }
    if (r == TT_OK && *ret_action == DELIVER_REPLACE &&
        is_outdated(input, yyjson_mut_doc_get_root(live))) {
        r = check_outdated(input, yyjson_mut_doc_get_root(live), merged, ret_action, err);
    }
    if (r != TT_OK || *ret_action != DELIVER_REPLACE) {
        return r;
    }
    r = check_stack_inputs(input, desired, merged, err);
    if (r == TT_OK) {
        r = check_executables(input, desired, merged, yyjson_mut_doc_get_root(live), err);
    }
    return r != TT_OK ? r : take_over(input, desired, merged, yyjson_mut_doc_get_root(live), err);
}

int deliver_decide(const struct deliver_input *input, enum deliver_action *ret_action,
                   yyjson_mut_val **ret_body, struct tt_err *err)
{
    yyjson_mut_doc *desired = NULL, *live = NULL;
    if (input->live.len == 0) {
        int r = input->is_removal ? TT_OK : build_new(input, &desired, err);
        if (r == TT_OK) {
            *ret_action = input->is_removal ? DELIVER_REMOVED : DELIVER_CREATE;
            *ret_body = desired != NULL ? yyjson_mut_doc_get_root(desired) : NULL;
        }
        return r;
    }
    int r = tt_json_parse(input->arena, input->live, TT_JSON_DUPLICATES_REJECT, NULL, &live, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *object = yyjson_mut_doc_get_root(live);
    tt_renames_convert(object, TT_SPELLING_CURRENT);
    if (!tt_str_eq(owner_of(object), input->owner)) {
        *ret_action = input->is_removal ? DELIVER_REMOVED : DELIVER_NOT_OWNED;
        return TT_OK;
    }
    if (input->is_removal) {
        r = removal_action(input, object, ret_action, err);
        if (r != TT_OK || *ret_action != DELIVER_REPLACE) {
            return r;
        }
    }
    return decide_update(input, live, ret_action, ret_body, err);
}

/* Returns why the object is not ready by the conventions of kstatus, which Flux and kpt use, or
 * NULL. */
static const char *find_lag(yyjson_val *object)
{
    int64_t generation = tt_json_get_i64(object, "metadata.generation", 0);
    yyjson_val *ready = tt_condition_find(object, "Ready");
    if (tt_json_get(object, "metadata.deletionTimestamp") != NULL) {
        return "is being deleted";
    }
    if (tt_json_get_i64(object, "status.observedGeneration", generation) < generation ||
        tt_json_get_i64(ready, "observedGeneration", generation) < generation) {
        return "the latest change has not been observed yet";
    }
    return tt_condition_is_true(object, "Stalled")       ? "is stalled"
           : tt_condition_is_true(object, "Reconciling") ? "is being reconciled"
                                                         : NULL;
}

bool deliver_is_ready(yyjson_val *object, char ret_missing[TT_MISSING_SIZE])
{
    struct tt_str group = tt_placed_group(tt_json_get_str(object, "apiVersion"));
    struct tt_str kind = tt_json_get_str(object, "kind");
    if (group.len == 0 && tt_str_eq_c(kind, "Pod")) {
        bool is_done = tt_str_eq_c(tt_json_get_str(object, "status.phase"), "Succeeded");
        ret_missing[0] = '\0';
        return is_done || ready_by_condition(true, object, ret_missing);
    }
    if (!tt_object_is_ready(group, kind, object, ret_missing)) {
        return false;
    }
    const char *lag = find_lag(object);
    (void)snprintf(ret_missing, TT_MISSING_SIZE, "%s", lag != NULL ? lag : ""); /* fits */
    return lag == NULL;
}

struct tt_str deliver_redact_rejection(int status, struct tt_str message)
{
    static const char *const denials[] = {" denied the request", " denied request"};
    if (status == 400 || status == 422) {
        return TT_STR("the site rejects the Secret as invalid, or as immutable");
    }
    for (size_t i = 0; i < sizeof denials / sizeof denials[0]; i++) {
        ptrdiff_t at = tt_str_find_str(message, tt_str_c(denials[i]));
        message = at >= 0 ? tt_str_head(message, (size_t)at + strlen(denials[i])) : message;
    }
    return message;
}
