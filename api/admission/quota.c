/* Enforces ResourceQuotas. An object's usage is added to status.used of each quota in the
 * transaction that writes the object, so concurrent writers cannot overcommit a quota.
 *
 *   for each quota in the namespace that covers the object, for each name in spec.hard:
 *     no status.used yet      → reject until the controller has computed it
 *     used + requested > hard → reject
 *     otherwise               → increase used and write the quota too
 *
 * The default quota (ADR 0565) rejects a pod only if it is exceeded: it requires neither requests
 * nor status.used.
 *
 * The controller recomputes usage when resources are released (reconciler/core/quota_controller.c).
 * Failure: 403, with the messages of Kubernetes. */
#include "api/admission/context.h"
#include "api/admission/plugins/core/limits.h"
#include "model/kinds/core/quota_usage.h"

enum { TEXT_SIZE_MAX = 8 << 10 };

struct charge {
    struct tt_admission *admission; /* borrowed */
    const struct tt_object *object; /* borrowed */
    const struct tt_object *old;    /* borrowed; NULL for a create */
    struct tt_quota_object now;     /* immutable copy of object */
    struct tt_quota_object before;  /* immutable copy of old; root is NULL for a create */
    struct tt_buf exceeded[3];      /* requested, used, limited: "pods=1,cpu=2" */
    struct tt_buf unknown;          /* names without status.used */
    bool was_in_scope;              /* the current quota already counts old */
    bool is_default;                /* the current quota is TT_DEFAULT_QUOTA_NAME */
    bool is_charged;                /* the current quota was modified */
};

static void append_amount(struct tt_buf *buf, struct tt_str name, const struct tt_quantity *amount)
{
    char text[TT_QUANTITY_TEXT_SIZE];
    tt_buf_c(buf, buf->len > 0 ? "," : "");
    tt_buf_str(buf, name);
    if (amount != NULL) {
        tt_buf_char(buf, '=');
        tt_buf_append(buf, text, tt_quantity_format(amount, text));
    }
}

/* Computes the increase in usage caused by the write. Zero or less means no charge. */
static void usage_delta(const struct charge *charge, struct tt_str name, struct tt_quantity *ret)
{
    struct tt_quantity before;
    tt_quota_amount(name, &charge->now, ret);
    if (charge->was_in_scope) {
        tt_quota_amount(name, &charge->before, &before);
        (void)tt_quantity_sub(ret, &before); /* cannot overflow: amounts of a single object */
    }
}

/* Charges one resource name in spec.hard. Returns false if the arena is full. */
static bool charge_one(struct charge *charge, struct tt_object *quota, struct tt_str name,
                       struct tt_str hard)
{
    struct tt_quantity limit;
    struct tt_quantity used;
    struct tt_quantity more;
    char text[TT_QUANTITY_TEXT_SIZE];
    yyjson_mut_val *status = tt_json_mut_get(quota->root, "status.used");
    usage_delta(charge, name, &more);
    if (more.nano <= 0) {
        return true;
    }
    if (!tt_quantity_parse(tt_json_mut_str_of(tt_json_member(status, name)), &used) ||
        !tt_quantity_parse(hard, &limit)) {
        if (!charge->is_default) {
            append_amount(&charge->unknown, name, NULL);
        }
        return true;
    }
    struct tt_quantity sum = used;
    tt_quota_add(&sum, &more);
    if (tt_quantity_cmp(&sum, &limit) > 0) {
        append_amount(&charge->exceeded[0], name, &more);
        append_amount(&charge->exceeded[1], name, &used);
        append_amount(&charge->exceeded[2], name, &limit);
        return true;
    }
    charge->is_charged = true;
    return tt_json_put_str(quota->doc, status, name, tt_str(text, tt_quantity_format(&sum, text)));
}

static int reject(const struct charge *charge, struct tt_str quota, struct tt_err *err)
{
    const char *title = admission_title(charge->object, charge->admission->arena);
    if (charge->unknown.len > 0) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: status unknown for quota: %.*s, resources: %.*s", title,
                       TT_STR_ARG(quota), TT_STR_ARG(tt_buf_view(&charge->unknown)));
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: exceeded quota: %.*s, requested: %.*s, used: %.*s, limited: "
                   "%.*s%s",
                   title, TT_STR_ARG(quota), TT_STR_ARG(tt_buf_view(&charge->exceeded[0])),
                   TT_STR_ARG(tt_buf_view(&charge->exceeded[1])),
                   TT_STR_ARG(tt_buf_view(&charge->exceeded[2])),
                   charge->is_default ? "; a namespace can request three quarters of what the "
                                        "others leave free, unless an administrator gives it a "
                                        "ResourceQuota"
                                      : "");
}

/* Checks that every container in one of the pod's lists specifies `name`, such as "limits.cpu". */
static int check_list(const struct charge *charge, yyjson_val *quota, const char *name,
                      const char *list_path, struct tt_err *err)
{
    struct tt_str text = tt_str_c(name);
    struct tt_str resource = tt_str_skip(text, (size_t)(tt_str_find(text, '.') + 1));
    bool is_limit = tt_str_starts(text, TT_STR("limits"));
    yyjson_val *container;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(charge->now.root, list_path), i, n, container)
    {
        yyjson_val *requests = tt_json_get(container, "resources.requests");
        if (is_limit ? !admission_has_limit(container, resource)
                     : yyjson_obj_getn(requests, resource.ptr, resource.len) == NULL) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: failed quota: %.*s: must specify %s for: %.*s",
                           admission_title(charge->object, charge->admission->arena),
                           TT_STR_ARG(tt_json_get_str(quota, "metadata.name")), name,
                           TT_STR_ARG(tt_json_get_str(container, "name")));
        }
    }
    return TT_OK;
}

/* Rejects a storage limit of 0, which means no limit and evades the default of a LimitRange. An
 * omitted limit is allowed, as in Kubernetes. */
static int check_storage_limit(const struct charge *charge, yyjson_val *quota, struct tt_err *err)
{
    struct tt_quantity limit;
    if (yyjson_obj_get(tt_json_get(quota, "spec.hard"), "limits.ephemeral-storage") == NULL ||
        !tt_pod_amount(yyjson_obj_get(charge->now.root, "spec"), "limits",
                       TT_STR("ephemeral-storage"), &limit) ||
        limit.nano > 0) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: failed quota: %.*s: limits.ephemeral-storage must be above 0",
                   admission_title(charge->object, charge->admission->arena),
                   TT_STR_ARG(tt_json_get_str(quota, "metadata.name")));
}

/* A quota on CPU or memory requires every container to specify that resource. */
static int check_specified(const struct charge *charge, yyjson_val *quota, struct tt_err *err)
{
    static const char *const names[] = {"cpu",        "memory",          "requests.cpu",
                                        "limits.cpu", "requests.memory", "limits.memory"};
    yyjson_val *hard = tt_json_get(quota, "spec.hard");
    int r = check_storage_limit(charge, quota, err);
    for (size_t i = 0; r == TT_OK && i < sizeof names / sizeof names[0]; i++) {
        if (yyjson_obj_get(hard, names[i]) != NULL) {
            r = check_list(charge, quota, names[i], "spec.containers", err);
            if (r == TT_OK) {
                r = check_list(charge, quota, names[i], "spec.initContainers", err);
            }
        }
    }
    return r;
}

/* Returns the quota including pending writes, because an earlier object in the same transaction may
 * have charged it. */
static struct tt_str current_value(const struct tt_admission *admission, const struct tt_item *item)
{
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        if (tt_str_eq(admission->extra_ops[i].key, item->key)) {
            return admission->extra_ops[i].value.bytes;
        }
    }
    return item->value.bytes;
}

static int write_quota(struct tt_admission *admission, const struct tt_item *item,
                       const struct tt_object *quota, struct tt_err *err)
{
    struct tt_txn_op change = {
        .kind = TT_OP_PUT, .key = item->key, .value = {.codec = TT_CODEC_JSON}};
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_GROWN_MAX);
    int r = tt_object_encode(quota, &buf, &change.value.splice, err);
    char *copy = r == TT_OK ? tt_arena_strndup(admission->arena, buf.ptr, buf.len) : NULL;
    if (copy == NULL) {
        return r != TT_OK ? r : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    change.value.bytes = tt_str(copy, buf.len);
    return tt_admission_add_op(admission, &change, err);
}

static int charge_all(struct charge *charge, struct tt_object *quota, struct tt_err *err)
{
    yyjson_mut_val *key;
    yyjson_mut_val *hard;
    size_t i, n;
    bool fits = true;
    charge->is_charged = false;
    yyjson_mut_obj_foreach(tt_json_mut_get(quota->root, "spec.hard"), i, n, key, hard)
    {
        fits = fits && charge_one(charge, quota, tt_json_mut_str_of(key), tt_json_mut_str_of(hard));
    }
    if (!fits) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    return charge->unknown.len > 0 || charge->exceeded[0].len > 0
               ? reject(charge, tt_object_name(quota), err)
               : TT_OK;
}

/* Copies the objects lazily, so that namespaces without quotas pay nothing. */
static int read_objects(struct charge *charge, struct tt_err *err)
{
    if (charge->now.root == NULL) {
        charge->now.root = admission_freeze(charge->admission, charge->object->root);
        charge->before.root =
            charge->old != NULL ? admission_freeze(charge->admission, charge->old->root) : NULL;
    }
    return charge->now.root != NULL && (charge->old == NULL || charge->before.root != NULL)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

static int charge_quota(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct charge *charge = ctx;
    struct tt_admission *admission = charge->admission;
    const struct tt_kind *kind =
        tt_kinds_kind(admission->kinds, TT_STR("v1"), TT_STR("ResourceQuota"));
    struct tt_str text = current_value(admission, item);
    yyjson_doc *doc = NULL;
    struct tt_object quota;
    bool is_pod = tt_str_eq_c(charge->now.resource, "pods") && charge->now.group.len == 0;
    charge->is_default = tt_str_ends(item->key, TT_STR("/" TT_DEFAULT_QUOTA_NAME));
    if (charge->is_default && !is_pod) {
        return TT_OK;
    }
    int r = read_objects(charge, err);
    if (r == TT_OK) {
        r = tt_json_read(admission->arena, text, &doc, err);
    }
    if (r != TT_OK || !tt_quota_matches(yyjson_doc_get_root(doc), &charge->now)) {
        return r;
    }
    /* A pod that enters the scope, as by gaining a deadline, is treated like a new pod. */
    charge->was_in_scope =
        charge->old != NULL && tt_quota_matches(yyjson_doc_get_root(doc), &charge->before);
    if (is_pod && !charge->was_in_scope && !charge->is_default) {
        r = check_specified(charge, yyjson_doc_get_root(doc), err);
    }
    if (r == TT_OK) {
        r = tt_object_stored(kind, admission->arena, text, 0, &quota, err);
    }
    if (r == TT_OK) {
        r = charge_all(charge, &quota, err);
    }
    return r == TT_OK && charge->is_charged ? write_quota(admission, item, &quota, err) : r;
}

/* Reports whether an update can increase the object's usage. Most kinds are only counted. */
static bool has_variable_usage(const struct tt_kind *kind)
{
    bool found = false;
    for (size_t i = 0; kind->group.len == 0 && !found && tt_quota_metered_resource(i) != NULL;
         i++) {
        found = tt_str_eq_c(kind->plural, tt_quota_metered_resource(i));
    }
    return found;
}

int tt_admit_quota(struct tt_admission *admission, const struct tt_object *object,
                   const struct tt_object *old, struct tt_err *err)
{
    const struct tt_object_ref quotas = {.resource = TT_STR("resourcequotas"),
                                         .ns = tt_object_namespace(object)};
    const struct tt_kind *kind = tt_kind_stored(object->kind); /* quotas count the storage kind */
    struct charge charge = {.admission = admission,
                            .object = object,
                            .old = old,
                            .now = {.group = kind->group, .resource = kind->plural}};
    if (quotas.ns.len == 0 || (old != NULL && !has_variable_usage(kind))) {
        return TT_OK;
    }
    charge.before = charge.now;
    for (size_t i = 0; i < 3; i++) {
        tt_buf_init(&charge.exceeded[i], TEXT_SIZE_MAX);
    }
    tt_buf_init(&charge.unknown, TEXT_SIZE_MAX);
    int r = admission_each(admission, &quotas, charge_quota, &charge, err);
    for (size_t i = 0; i < 3; i++) {
        tt_buf_fini(&charge.exceeded[i]);
    }
    tt_buf_fini(&charge.unknown);
    return r;
}
