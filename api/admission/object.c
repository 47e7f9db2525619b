/* Happy path of a create: what the server sets and the schema's defaults, the kind's hook, the
 * schema's checks, the Namespace's row (read and compared), the grant's demands. Failure: the
 * messages of Kubernetes' own lifecycle admission, since clients show and match them. */
#include "api/admission/object.h"

#include "api/admission/hooks.h"
#include "api/admission/review.h"
#include "base/intmath.h"
#include "model/crd/crd.h"
#include "model/object/strategy.h"

enum { SITE_STATUS_SIZE_MAX = 16 << 10, COMPARES_USUAL = 8 };

/* Most writes rely on a row or two, and one of a saved plan on hundreds. */
static bool make_room(struct tt_admission *admission)
{
    size_t cap = tt_size_min(tt_size_max(2 * admission->compare_cap, COMPARES_USUAL),
                             TT_ADMISSION_COMPARES_MAX);
    struct tt_compare *more = tt_arena_alloc(admission->arena, cap * sizeof *more);
    if (more != NULL && admission->compare_count > 0) {
        memcpy(more, admission->compares, admission->compare_count * sizeof *more);
    }
    if (more != NULL) {
        admission->compares = more;
        admission->compare_cap = cap;
    }
    return more != NULL;
}

int tt_admission_compare(struct tt_admission *admission, struct tt_str key, uint64_t mod_revision,
                         struct tt_err *err)
{
    for (size_t i = 0; i < admission->compare_count; i++) {
        if (tt_str_eq(admission->compares[i].key, key)) {
            return admission->compares[i].mod_revision == mod_revision
                       ? TT_OK
                       : TT_FAIL(err, TT_ECONFLICT, "%.*s changed meanwhile", TT_STR_ARG(key));
        }
    }
    if (admission->compare_count == TT_ADMISSION_COMPARES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the write depends on more than %d other objects",
                       TT_ADMISSION_COMPARES_MAX);
    }
    if (admission->compare_count == admission->compare_cap && !make_room(admission)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    admission->compares[admission->compare_count++] = (struct tt_compare){key, mod_revision};
    return TT_OK;
}

int tt_admission_also(struct tt_admission *admission, const struct tt_txn_op *change,
                      struct tt_err *err)
{
    size_t i = 0;
    while (i < admission->also_count && !tt_str_eq(admission->also[i].key, change->key)) {
        i++;
    }
    if (i == TT_ADMISSION_ALSO_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the write changes more than %d other objects",
                       TT_ADMISSION_ALSO_MAX);
    }
    admission->also[i] = *change;
    admission->also_count += i == admission->also_count;
    const struct tt_item *item = tt_version_get(admission->version, change->key);
    return tt_admission_compare(admission, change->key, item ? item->mod_revision : 0, err);
}

const char *admission_title(const struct tt_object *object, struct tt_arena *arena)
{
    const char *text =
        tt_arena_printf(arena, "%.*s%s%.*s \"%.*s\"", TT_STR_ARG(object->kind->plural),
                        object->kind->group.len > 0 ? "." : "", TT_STR_ARG(object->kind->group),
                        TT_STR_ARG(tt_object_name(object)));
    return text ? text : "the object";
}

struct tt_str admission_key(const struct tt_admission *admission, const struct tt_object_ref *ref)
{
    struct tt_str key = TT_STR_NONE;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_object(&buf, ref, NULL) == TT_OK && tt_buf_ok(&buf)) {
        key.ptr = tt_arena_strndup(admission->arena, buf.ptr, buf.len);
        key.len = key.ptr ? buf.len : 0;
    }
    return key;
}

/* The mark is looked for as bytes first: nearly every Namespace lives, and an annotation may carry
 * the same name. */
static bool is_terminating(const struct tt_admission *admission, struct tt_str stored)
{
    static const char mark[] = "\"deletionTimestamp\"";
    yyjson_doc *doc = NULL;
    if (!memmem(stored.ptr, stored.len, mark, sizeof mark - 1)) {
        return false;
    }
    return tt_json_read(admission->arena, stored, &doc, NULL) != TT_OK ||
           tt_json_get_str(yyjson_doc_get_root(doc), "metadata.deletionTimestamp").len > 0;
}

int tt_admit_namespace(struct tt_admission *admission, const struct tt_object *object,
                       struct tt_str ns, struct tt_err *err)
{
    if (ns.len == 0) {
        return TT_OK;
    }
    struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), ns};
    struct tt_str key = admission_key(admission, &ref);
    const struct tt_item *item = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    if (!item) {
        admission->missing_ns = ns;
        return TT_FAIL(err, TT_ENOTFOUND, "namespaces \"%.*s\" not found", TT_STR_ARG(ns));
    }
    if (is_terminating(admission, item->value.bytes)) {
        admission->ns_is_ending = true;
        if (admission->causes != NULL) {
            tt_issues_add(admission->causes, TT_ISSUE_TERMINATING, TT_STR("metadata.namespace"),
                          "namespace %.*s is being terminated", TT_STR_ARG(ns));
        }
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: unable to create new content in namespace %.*s because "
                       "it is being terminated",
                       admission_title(object, admission->arena), TT_STR_ARG(ns));
    }
    return tt_admission_compare(admission, key, item->mod_revision, err);
}

/* Of a kind that users define: its definition is there and stays. */
static int admit_definition(struct tt_admission *admission, const struct tt_kind *kind,
                            struct tt_err *err)
{
    char *name = tt_arena_printf(admission->arena, "%.*s.%.*s", TT_STR_ARG(kind->plural),
                                 TT_STR_ARG(kind->group));
    const struct tt_object_ref ref = {TT_STR(TT_DEFINITION_GROUP), TT_STR(TT_DEFINITION_RESOURCE),
                                      TT_STR(""), tt_str_c(name ? name : "")};
    struct tt_str key = name ? admission_key(admission, &ref) : TT_STR("");
    const struct tt_item *item = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    if (!item) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
    }
    if (item->mod_revision != kind->defined_at && is_terminating(admission, item->value.bytes)) {
        return TT_FAIL(err, TT_EMETHOD,
                       "create not allowed while custom resource definition is terminating");
    }
    return tt_admission_compare(admission, key, item->mod_revision, err);
}

int tt_admit_grant(const struct tt_admission *admission, const struct tt_object *object,
                   struct tt_err *err)
{
    struct tt_str only_name = admission->grant.only_name;
    if (only_name.len > 0 && !tt_str_eq(tt_object_name(object), only_name)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s is forbidden: node \"%.*s\" may only write its own",
                       admission_title(object, admission->arena), TT_STR_ARG(only_name));
    }
    return tt_admit_own_event(admission, object, err);
}

typedef int (*create_hook)(struct tt_admission *admission, struct tt_object *object,
                           struct tt_err *err);
typedef int (*update_hook)(struct tt_admission *admission, struct tt_object *object,
                           const struct tt_object *old, struct tt_err *err);
/* Of the kinds with more to them than a schema says. */
static const struct {
    create_hook create; /* before the schema's checks; NULL: nothing */
    update_hook update; /* of the main part, likewise; NULL: nothing */
    update_hook status; /* of the status, by clients; NULL: nothing */
} hooks[TT_ADMIT_COUNT] = {
    [TT_ADMIT_NAMESPACE] = {.create = admission_namespace_create,
                            .update = admission_namespace_update},
    [TT_ADMIT_POD] = {.create = admission_pod_create, .update = admission_pod_update},
    [TT_ADMIT_NODE] = {.create = admission_node_create, .update = admission_node_update},
    [TT_ADMIT_RIGHTS] = {.create = admission_rights_create, .update = admission_rights_update},
    [TT_ADMIT_STACK] = {.create = admission_stack_create, .update = admission_stack_update},
    [TT_ADMIT_DEFINITION] = {.create = admission_definition_create},
    [TT_ADMIT_SECRET] = {.create = admission_secret_create},
    [TT_ADMIT_PROVIDER] = {.create = admission_provider_create,
                           .update = admission_provider_update},
    [TT_ADMIT_MACHINE] = {.create = admission_machine_create, .update = admission_machine_update},
    [TT_ADMIT_VERSION] = {.create = admission_version_create, .update = admission_stay_owned},
    [TT_ADMIT_ALIAS] = {.create = admission_alias_create, .update = admission_alias_update},
    [TT_ADMIT_EXECUTION] = {.create = admission_execution_create,
                            .update = admission_execution_update,
                            .status = admission_execution_status},
    [TT_ADMIT_APPROVAL] = {.status = admission_approval_status},
    [TT_ADMIT_SERVICE] = {.create = admission_service_create, .update = admission_service_update},
    [TT_ADMIT_JOB] = {.create = admission_job_create},
    [TT_ADMIT_INGRESS] = {.create = admission_ingress_create},
    [TT_ADMIT_CLAIM] = {.create = admission_claim_create},
    [TT_ADMIT_VOLUME] = {.create = admission_volume_create},
    [TT_ADMIT_SIGNING] = {.create = admission_signing_create, .status = admission_signing_status},
    [TT_ADMIT_WEBHOOKS] = {.create = admission_webhooks_create,
                           .update = admission_webhooks_update},
    [TT_ADMIT_DELIVERY] = {.status = admission_delivery_status},
    [TT_ADMIT_PLACEMENT] = {.create = admission_placement_create,
                            .update = admission_placement_update},
};

/* What webhooks make of a new object is prepared once more: nothing that they write passes by what
 * all objects pass. */
static int create_prepared(struct tt_admission *admission, struct tt_object *object,
                           const struct tt_object_create *params, struct tt_err *err)
{
    bool is_changed = false;
    int r = tt_object_prepare_create(object, params, err);
    struct tt_review review = {.operation = TT_REVIEW_CREATE,
                               .kind = object->kind,
                               .ns = params->ns,
                               .name = tt_object_name(object)};
    r = r ? r : tt_review_mutate(admission, &review, object, &is_changed, err);
    return r || !is_changed ? r : tt_object_prepare_create(object, params, err);
}

/* What can be said only of an object that the schema has nothing against. */
static int check_valid(const struct tt_admission *admission, const struct tt_object *object,
                       struct tt_err *err)
{
    return tt_kind_behaviour(object->kind)->admission == TT_ADMIT_WEBHOOKS
               ? admission_webhooks_try(admission, object, err)
               : TT_OK;
}

static int review_create(struct tt_admission *admission, const struct tt_object *object,
                         const struct tt_object_create *params, struct tt_err *err)
{
    const struct tt_review review = {.operation = TT_REVIEW_CREATE,
                                     .kind = object->kind,
                                     .ns = params->ns,
                                     .name = tt_object_name(object),
                                     .doc = object->doc,
                                     .object = object->root};
    int r = check_valid(admission, object, err);
    return r ? r : tt_review_validate(admission, &review, err);
}

int tt_admit_create(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object_create *params, struct tt_err *err)
{
    TT_ASSERT(admission->causes != NULL);
    const struct tt_behaviour *behaviour = tt_kind_behaviour(object->kind);
    admission->missing_ns = TT_STR("");
    admission->ns_is_ending = false;
    int r = create_prepared(admission, object, params, err);
    if (r == TT_OK && hooks[behaviour->admission].create != NULL) {
        r = hooks[behaviour->admission].create(admission, object, err);
    }
    if (r == TT_OK) {
        r = tt_object_validate(object, admission->causes, err);
    }
    if (r == TT_OK) {
        r = tt_admit_namespace(admission, object, params->ns, err);
    }
    if (r == TT_OK && object->kind->schema != NULL) {
        r = admit_definition(admission, object->kind, err);
    }
    if (r == TT_OK) {
        r = tt_admit_grant(admission, object, err);
    }
    if (r == TT_OK) {
        r = tt_admit_own_event_create(admission, object, err);
    }
    if (r == TT_OK) {
        r = review_create(admission, object, params, err);
    }
    return r ? r : tt_admit_quota(admission, object, NULL, err);
}

/* ---- updates ---- */

static struct tt_review update_of(const struct tt_object *object, const struct tt_object *old,
                                  enum tt_object_part part)
{
    static const char *const subresources[] = {[TT_PART_MAIN] = "",
                                               [TT_PART_STATUS] = "status",
                                               [TT_PART_EPHEMERAL] = "ephemeralcontainers"};
    return (struct tt_review){.operation = TT_REVIEW_UPDATE,
                              .kind = object->kind,
                              .subresource = tt_str_c(subresources[part]),
                              .ns = tt_object_namespace(old),
                              .name = tt_object_name(old),
                              .doc = object->doc,
                              .object = object->root,
                              .old = old->root};
}

int tt_admit_prepare(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_object *old, enum tt_object_part part, struct tt_err *err)
{
    bool is_changed = false;
    int r = tt_object_prepare_update(object, old, part, err);
    struct tt_review review = update_of(object, old, part);
    r = r ? r : tt_review_mutate(admission, &review, object, &is_changed, err);
    return r || !is_changed ? r : tt_object_prepare_update(object, old, part, err);
}

int tt_admit_reviewed(struct tt_admission *admission, const struct tt_object *object,
                      const struct tt_object *old, enum tt_object_part part, struct tt_err *err)
{
    const struct tt_review review = update_of(object, old, part);
    int r = part == TT_PART_MAIN ? check_valid(admission, object, err) : TT_OK;
    return r ? r : tt_review_validate(admission, &review, err);
}

/* Another cluster writes the status of each of its Deliveries: what it says must not fill every
 * server here. */
static int check_report(const struct tt_object *object, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_mut_val *status = yyjson_mut_obj_get(object->root, "status");
    tt_buf_init(&text, SITE_STATUS_SIZE_MAX);
    if (status != NULL) {
        tt_json_mut_write(&text, status);
    }
    return tt_buf_ok(&text)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "a site may say at most %d bytes of %s",
                         (int)SITE_STATUS_SIZE_MAX, admission_title(object, object->arena));
}

int tt_admit_status(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err)
{
    update_hook status = hooks[tt_kind_behaviour(object->kind)->admission].status;
    bool is_site = admission->subject != NULL && admission->subject->kind == TT_SUBJECT_SITE;
    int r = is_site ? check_report(object, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    return status != NULL ? status(admission, object, old, err) : TT_OK;
}

static bool has_string(yyjson_mut_val *array, struct tt_str text)
{
    yyjson_mut_val *element;
    yyjson_mut_arr_iter iter;
    yyjson_mut_arr_iter_init(array, &iter);
    while ((element = yyjson_mut_arr_iter_next(&iter))) {
        if (tt_str_eq(tt_json_mut_str_of(element), text)) {
            return true;
        }
    }
    return false;
}

static int check_finalizers(const struct tt_object *object, const struct tt_object *old,
                            struct tt_err *err)
{
    yyjson_mut_val *before = tt_json_mut_get(old->root, "metadata.finalizers");
    yyjson_mut_val *element;
    yyjson_mut_arr_iter iter;
    yyjson_mut_arr_iter_init(tt_json_mut_get(object->root, "metadata.finalizers"), &iter);
    while ((element = yyjson_mut_arr_iter_next(&iter))) {
        struct tt_str name = tt_json_mut_str_of(element);
        if (!has_string(before, name)) {
            return TT_FAIL(err, TT_EINVALID,
                           "%.*s \"%.*s\" is invalid: metadata.finalizers: Forbidden: no new "
                           "finalizers can be added if the object is being deleted, found new "
                           "finalizers \"%.*s\"",
                           TT_STR_ARG(object->kind->kind), TT_STR_ARG(tt_object_name(object)),
                           TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

int tt_admit_update(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err)
{
    const struct tt_behaviour *behaviour = tt_kind_behaviour(object->kind);
    int r = TT_OK;
    if (hooks[behaviour->admission].update != NULL) {
        r = hooks[behaviour->admission].update(admission, object, old, err);
    }
    if (r == TT_OK) {
        r = tt_admit_own_event_update(admission, old, err);
    }
    if (r == TT_OK) {
        r = tt_admit_quota(admission, object, old, err);
    }
    return r || !tt_object_is_deleting(old) ? r : check_finalizers(object, old, err);
}
