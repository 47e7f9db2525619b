/* The object and the Namespace are written in one transaction, so no controller observes the object
 * in a trusted namespace. */
#include "api/admission/plugins/site/hub_tenants.h"

#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "api/auth/rbac.h"
#include "api/auth/site_agent.h"
#include "base/clock.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/site/tenants.h"

#define TENANTS_SINCE "site.tutti.dev/tenants-since"
enum { QUOTA_WAIT_MS = 5000 };

/* Reports whether `ns` can have tenants and has no value for the annotation. */
static bool is_unmarked(const struct tt_admission *admission, struct tt_str ns)
{
    return ns.len > 0 && !tt_namespace_is_system(ns) &&
           tt_namespace_annotation(admission->version, ns, TT_STR(TT_TENANTS_ANNOTATION)).len == 0;
}

static bool may_create_pods(struct tt_admission *admission, struct tt_str ns)
{
    const struct tt_object_ref pods = {TT_STR(""), TT_STR("pods"), ns, TT_STR("")};
    return admission_allows_verb(admission, "create", &pods);
}

/* Reports whether the write of `object` marks its namespace. */
static bool adds_tenants(struct tt_admission *admission, const struct tt_object *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    if (admission->subject == NULL ||
        !yyjson_mut_equals_str(yyjson_mut_obj_get(annotations, TT_HUB_TENANTS_ANNOTATION),
                               "true")) {
        return false;
    }
    struct tt_str ns = tt_object_namespace(object);
    /* A Delivery's annotation describes the source namespace, not its own. */
    bool is_delivery = tt_str_eq_c(object->kind->group, "site.tutti.dev") &&
                       tt_str_eq_c(object->kind->plural, "deliveries");
    return !is_delivery && is_unmarked(admission, ns) &&
           (tt_auth_is_site_agent(admission->subject->user) || may_create_pods(admission, ns));
}

/* Adds the annotation of the Namespace to the write. */
static int mark_namespace(struct tt_admission *admission, struct tt_str name, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = name};
    struct tt_txn_op put = {
        .kind = TT_OP_PUT, .key = admission_key(admission, &ref), .value.codec = TT_CODEC_JSON};
    const struct tt_item *item =
        put.key.len > 0 ? tt_version_get(admission->version, put.key) : NULL;
    if (item == NULL) {
        return TT_OK; /* another check rejects a missing namespace */
    }
    const struct tt_kind *kind = tt_kinds_kind(admission->kinds, TT_STR("v1"), TT_STR("Namespace"));
    struct tt_object ns;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    int r = tt_object_stored(kind, admission->arena, item->value.bytes, 0, &ns, err);
    if (r == TT_OK) {
        r = tt_object_annotate(&ns, TT_STR(TT_TENANTS_ANNOTATION), TT_STR("true"), err);
    }
    if (r == TT_OK) {
        char now[TT_TIME_TEXT_SIZE];
        r = tt_object_annotate(&ns, TT_STR(TENANTS_SINCE),
                               tt_str(now, tt_time_format(admission->now_ms, now)), err);
    }
    if (r == TT_OK) {
        r = tt_object_encode(&ns, &text, &put.value.splice, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const char *copy = tt_arena_strndup(admission->arena, text.ptr, text.len);
    if (copy == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    put.value.bytes = tt_str(copy, text.len);
    return tt_admission_add_op(admission, &put, err);
}

/* Returns TT_EUNAVAILABLE for a new pod whose namespace was just marked, until the default quota is
 * enforced. The delay is limited to a few seconds, because the namespace may get no such quota. */
static int await_default_quota(const struct tt_admission *admission, const struct tt_object *object,
                               struct tt_err *err)
{
    if (object->kind->group.len > 0 || !tt_str_eq_c(object->kind->plural, "pods")) {
        return TT_OK;
    }
    const struct tt_object_ref ref = {.resource = TT_STR("resourcequotas"),
                                      .ns = tt_object_namespace(object),
                                      .name = TT_STR(TT_DEFAULT_QUOTA_NAME)};
    struct tt_str since =
        tt_namespace_annotation(admission->version, ref.ns, TT_STR(TENANTS_SINCE));
    uint64_t since_ms = 0;
    if (!tt_time_parse(since, &since_ms) || admission->now_ms > since_ms + QUOTA_WAIT_MS ||
        since_ms > admission->now_ms + QUOTA_WAIT_MS) {
        return TT_OK;
    }
    struct tt_str key = admission_key(admission, &ref);
    const struct tt_item *quota = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    yyjson_doc *doc = NULL;
    if (quota != NULL && tt_json_read(admission->arena, quota->value.bytes, &doc, NULL) == TT_OK &&
        yyjson_obj_size(tt_json_get(yyjson_doc_get_root(doc), "status.used")) > 0) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EUNAVAILABLE,
                   "the default quota of the namespace %.*s is not ready; retry in a few seconds",
                   TT_STR_ARG(ref.ns));
}

int tt_admit_hub_tenants(struct tt_admission *admission, const struct tt_object_ref *ref,
                         struct tt_err *err)
{
    bool is_needed = is_unmarked(admission, ref->ns);
    if (may_create_pods(admission, ref->ns) ||
        ((!is_needed || tt_auth_is_site_agent(admission->subject->user)) &&
         admission_allows_verb(admission, "update", ref))) {
        return is_needed ? mark_namespace(admission, ref->ns, err) : TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "setting " TT_TENANTS_ANNOTATION
                   " on the Namespace requires permission to create pods in it");
}

bool admission_has_tenants(struct tt_admission *admission, const struct tt_object *object)
{
    return tt_capacity_has_tenants(admission->version, tt_object_namespace(object)) ||
           adds_tenants(admission, object);
}

static int mark_for_object(struct tt_admission *admission, const struct tt_object *object,
                           struct tt_err *err)
{
    return adds_tenants(admission, object)
               ? mark_namespace(admission, tt_object_namespace(object), err)
               : TT_OK;
}

static int hub_tenants_create(struct tt_admission *admission, struct tt_object *object,
                              struct tt_err *err)
{
    int r = mark_for_object(admission, object, err);
    return r != TT_OK ? r : await_default_quota(admission, object, err);
}

static int hub_tenants_update(struct tt_admission *admission, struct tt_object *object,
                              const struct tt_object *old, struct tt_err *err)
{
    (void)old; /* an unchanged annotation also marks the namespace */
    return mark_for_object(admission, object, err);
}

const struct tt_admission_plugin admission_hub_tenants_plugin = {
    .name = "HubTenants",
    .is_global = true,
    .on_create = hub_tenants_create,
    .on_update = hub_tenants_update,
};
