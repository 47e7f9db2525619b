/* Creates the objects that every cluster has: the system Namespaces, the default roles and bindings
 * (api/auth/roles.h), the default StorageClass and the system PriorityClasses. The leader proposes
 * the missing ones, and compares make a retry harmless.
 *
 * A new cluster also records the feature level of the executable that created it. It is raised to
 * that level as soon as every member reports support, because there is no older version to roll
 * back to. An existing cluster is raised only on request (finalize_upgrade.h).
 *
 * A later release may add rules to a default role. As in Kubernetes, an existing role gains the
 * missing rules and keeps those that users added. */
#include <stdio.h>
#include <string.h>

#include "api/admission/object.h"
#include "api/auth/roles.h"
#include "api/compliance/baseline.h"
#include "api/routes/aggregation/front_proxy.h"
#include "api/routes/features.h"
#include "api/routes/finalize_upgrade.h"
#include "api/serve/worker.h"
#include "base/networks.h"
#include "base/rng.h"
#include "model/kinds/core/pod_account.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/network/virtual_host.h"
#include "model/kinds/storage/volume.h"

static const char *const namespaces[] = {"default", "kube-system", "kube-public",
                                         "kube-node-lease"};
/* Setting this annotation to "false" stops updates of a default role. */
#define AUTOUPDATE_ANNOTATION "rbac.authorization.kubernetes.io/autoupdate"
enum { NAMESPACE_COUNT = sizeof namespaces / sizeof namespaces[0], ROWS_MAX = 96 };

struct bootstrap {
    const struct tt_api *api;             /* borrowed */
    const struct tt_kinds *kinds;         /* borrowed */
    struct tt_version *version;           /* borrowed; current state */
    struct tt_arena *arena;               /* holds the keys and values of ops */
    struct tt_compare compares[ROWS_MAX]; /* each row is absent, or unchanged since it was read */
    struct tt_txn_op ops[ROWS_MAX];       /* parallel to compares */
    size_t count;                         /* objects to create or update */
};

static int build_object(struct bootstrap *b, const struct tt_kind *kind, const char *json,
                        struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_issues issues;
    tt_issues_init(&issues, b->arena);
    int r = tt_object_decode(kind, tt_str_c(json), TT_FIELDS_STRICT, &issues, ret_object, err);
    if (r) {
        return r;
    }
    char uid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uid);
    struct tt_object_create params = {
        .now_ms = tt_clock_wall_ms(b->api->config.clock), .uid = uid, .name_suffix = ""};
    if (kind->namespaced) { /* admission would reject it, because its namespace may be new too */
        params.ns = TT_STR(TT_SYSTEM_NAMESPACE);
        return tt_object_prepare_create(ret_object, &params, err);
    }
    struct tt_admission admission = {
        .version = b->version, .arena = b->arena, .causes = &issues, .now_ms = params.now_ms};
    return tt_admit_create(&admission, ret_object, &params, err);
}

/* Adds a put of the object, conditional on the row being at `mod_revision` (0 means absent). */
static int put(struct bootstrap *b, struct tt_str row, uint64_t mod_revision,
               const struct tt_object *object, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    uint32_t splice = 0;
    tt_buf_init(&buf, TT_OBJECT_GROWN_MAX);
    int r = tt_object_encode(object, &buf, &splice, err);
    if (r) {
        return r;
    }
    struct tt_str key = tt_str(tt_arena_strndup(b->arena, row.ptr, row.len), row.len);
    struct tt_str text = tt_str(tt_arena_strndup(b->arena, buf.ptr, buf.len), buf.len);
    if (!key.ptr || !text.ptr) {
        return TT_FAIL(err, TT_ETOOLARGE, "the arena is full");
    }
    TT_ASSERT(b->count < ROWS_MAX);
    b->compares[b->count] = (struct tt_compare){key, mod_revision};
    b->ops[b->count++] =
        (struct tt_txn_op){.kind = TT_OP_PUT,
                           .key = key,
                           .value = {.codec = TT_CODEC_JSON, .splice = splice, .bytes = text}};
    return TT_OK;
}

/* Looks up an object by name and appends its key to `key`. Sets *ret_item to NULL if it is
 * absent. */
static int find(const struct bootstrap *b, const struct tt_kind *kind, const char *name,
                struct tt_buf *key, const struct tt_item **ret_item, struct tt_err *err)
{
    struct tt_str ns = kind->namespaced ? TT_STR(TT_SYSTEM_NAMESPACE) : TT_STR("");
    struct tt_object_ref ref = {kind->group, kind->plural, ns, tt_str_c(name)};
    int r = tt_key_object(key, &ref, err);
    *ret_item = r == TT_OK ? tt_version_get(b->version, tt_buf_view(key)) : NULL;
    return r;
}

/* Adds the object unless one with that name exists. */
static int add(struct bootstrap *b, const struct tt_kind *kind, const char *name, const char *json,
               struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    const struct tt_item *item;
    struct tt_object object;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = find(b, kind, name, &key, &item, err);
    if (r || item != NULL) {
        return r;
    }
    r = build_object(b, kind, json, &object, err);
    r = r ? r : put(b, tt_buf_view(&key), 0, &object, err);
    return r ? TT_WRAP(err, r, "create %.*s %s", TT_STR_ARG(kind->singular), name) : TT_OK;
}

/* Builds the put of the cluster's first token key. The op has no key if one exists or there is no
 * sealer. */
static int first_token_keys(const struct tt_api *api, const struct tt_version *version,
                            struct tt_arena *arena, struct tt_txn_op *ret_op, struct tt_err *err)
{
    TT_AUTO(tt_token_keys) keys = NULL;
    const struct tt_sealer *sealer = api->config.sealer;
    *ret_op = (struct tt_txn_op){.key = TT_STR_NONE};
    if (!sealer || tt_version_get(version, TT_STR(TT_TOKEN_KEYS_ROW))) {
        return TT_OK;
    }
    int r = tt_token_keys_new(TT_STR(TT_TOKEN_ISSUER_DEFAULT), tt_clock_wall_ms(api->config.clock),
                              &keys, err);
    return r ? r : api_token_keys_put(sealer, keys, arena, ret_op, err);
}

static int add_token_keys(struct bootstrap *b, struct tt_err *err)
{
    struct tt_txn_op op;
    int r = first_token_keys(b->api, b->version, b->arena, &op, err);
    if (r == TT_OK && op.key.len > 0) {
        TT_ASSERT(b->count < ROWS_MAX);
        b->compares[b->count] = (struct tt_compare){op.key, 0};
        b->ops[b->count++] = op;
    }
    return r ? TT_WRAP(err, r, "create the first token signing key") : TT_OK;
}

#define FRONT_PROXY_CONFIG_ROW "o/core/configmaps/kube-system/" FRONT_PROXY_CONFIG

static bool has_same_data(struct bootstrap *b, struct tt_str stored, const char *json)
{
    yyjson_doc *have = NULL, *want = NULL;
    return tt_json_read(b->arena, stored, &have, NULL) == TT_OK &&
           tt_json_read(b->arena, tt_str_c(json), &want, NULL) == TT_OK &&
           tt_json_iequal(yyjson_obj_get(yyjson_doc_get_root(have), "data"),
                          yyjson_obj_get(yyjson_doc_get_root(want), "data"));
}

/* Publishes the front-proxy CA, and restores the ConfigMap if it was changed. Deleting the
 * ConfigMap replaces the CA. */
static int add_front_proxy(struct bootstrap *b, struct tt_err *err)
{
    const struct tt_api_config *config = &b->api->config;
    const struct tt_item *published = tt_version_get(b->version, TT_STR(FRONT_PROXY_CONFIG_ROW));
    const struct tt_item *ca = tt_version_get(b->version, TT_STR(FRONT_PROXY_CERT_ROW));
    struct tt_str pem = ca != NULL ? ca->value.bytes : TT_STR("");
    if (config->sealer == NULL || config->webhooks == NULL) {
        return TT_OK;
    }
    if (published == NULL || ca == NULL) {
        TT_ASSERT(b->count + 2 < ROWS_MAX);
        int r = front_proxy_new_ca(config, b->arena, &b->ops[b->count], err);
        if (r != TT_OK) {
            return r;
        }
        pem = b->ops[b->count].value.bytes;
        for (size_t end = b->count + 2; b->count < end; b->count++) {
            const struct tt_item *old = tt_version_get(b->version, b->ops[b->count].key);
            b->compares[b->count] =
                (struct tt_compare){b->ops[b->count].key, old != NULL ? old->mod_revision : 0};
        }
    }
    const char *json = front_proxy_manifest(b->arena, pem);
    if (json == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the arena is full");
    }
    if (published != NULL && has_same_data(b, published->value.bytes, json)) {
        return TT_OK;
    }
    struct tt_object object;
    struct tt_issues issues;
    char uid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uid);
    tt_issues_init(&issues, b->arena);
    const struct tt_object_create params = {TT_STR(TT_SYSTEM_NAMESPACE),
                                            tt_clock_wall_ms(config->clock), uid, ""};
    int r = tt_object_decode(tt_kinds_kind(b->kinds, TT_STR("v1"), TT_STR("ConfigMap")),
                             tt_str_c(json), TT_FIELDS_STRICT, &issues, &object, err);
    if (r == TT_OK) { /* skips admission, because the Namespace may be part of this transaction */
        r = tt_object_prepare_create(&object, &params, err);
    }
    return r != TT_OK ? r
                      : put(b, TT_STR(FRONT_PROXY_CONFIG_ROW),
                            published != NULL ? published->mod_revision : 0, &object, err);
}

/* Only a new cluster gets a default Pod Security level, default quotas and allowed networks, so
 * that an upgrade disrupts no workloads. */
static int add_namespaces(struct bootstrap *b, bool is_new, struct tt_err *err)
{
    static const char defaults[] =
        ",\"annotations\":{\"" TT_DEFAULT_POD_SECURITY_ANNOTATION "\":\"baseline\","
        "\"" TT_NETWORKS_ANNOTATION "\":\"public\","
        "\"" TT_DEFAULT_QUOTA_ANNOTATION "\":\"enabled\"}";
    const struct tt_kind *kind =
        tt_kinds_resource(b->kinds, TT_STR(""), TT_STR("v1"), TT_STR("namespaces"));
    TT_ASSERT(kind != NULL);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < NAMESPACE_COUNT; i++) {
        char json[512];
        bool has_defaults = is_new && strcmp(namespaces[i], TT_SYSTEM_NAMESPACE) == 0;
        int size = snprintf(json, sizeof json,
                            "{\"apiVersion\":\"v1\",\"kind\":\"Namespace\","
                            "\"metadata\":{\"name\":\"%s\"%s}}",
                            namespaces[i], has_defaults ? defaults : "");
        TT_ASSERT(size > 0 && (size_t)size < sizeof json);
        r = add(b, kind, namespaces[i], json, err);
    }
    return r;
}

static bool has_equal(yyjson_mut_val *array, yyjson_mut_val *desired)
{
    size_t i, count;
    yyjson_mut_val *each;
    yyjson_mut_arr_foreach(array, i, count, each)
    {
        if (tt_json_equal(each, desired)) {
            return true;
        }
    }
    return false;
}

static bool has_all(yyjson_mut_val *array, yyjson_mut_val *desired)
{
    size_t i, count;
    yyjson_mut_val *each;
    yyjson_mut_arr_foreach(desired, i, count, each)
    {
        if (!has_equal(array, each)) {
            return false;
        }
    }
    return true;
}

/* Puts the default rules first and in order, which has_default_rules relies on. */
static int join_rules(const struct tt_object *stored, yyjson_mut_val *old, yyjson_mut_val *rules,
                      struct tt_err *err)
{
    yyjson_mut_val *joined = yyjson_mut_val_mut_copy(stored->doc, rules);
    size_t i, count;
    yyjson_mut_val *each;
    yyjson_mut_arr_foreach(old, i, count, each)
    {
        if (!has_equal(rules, each) &&
            !yyjson_mut_arr_append(joined, yyjson_mut_val_mut_copy(stored->doc, each))) {
            return TT_FAIL(err, TT_ETOOLARGE, "the arena is full");
        }
    }
    return joined != NULL &&
                   yyjson_mut_obj_put(stored->root, yyjson_mut_str(stored->doc, "rules"), joined)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the arena is full");
}

/* Runs every second, so it searches the text without parsing. Default rules are stored verbatim. */
static bool has_default_rules(struct tt_str stored, const char *json)
{
    const char *rules = strstr(json, "\"rules\":[");
    const char *end = strrchr(json, ']');
    if (rules == NULL ||
        tt_str_find_str(stored, TT_STR(AUTOUPDATE_ANNOTATION "\":\"false\"")) >= 0) {
        return true;
    }
    rules += strlen("\"rules\":[");
    return tt_str_find_str(stored, tt_str(rules, (size_t)(end - rules))) >= 0;
}

/* Removes the role's retired rules from `rules`. Returns whether any was present. */
static bool remove_retired(struct bootstrap *b, const struct tt_default_role *role,
                           const struct tt_object *stored, yyjson_mut_val *rules)
{
    yyjson_doc *doc = NULL;
    if (role->retired_rules == NULL ||
        tt_json_read(b->arena, tt_str_c(role->retired_rules), &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_mut_val *retired = yyjson_val_mut_copy(stored->doc, yyjson_doc_get_root(doc));
    size_t count = yyjson_mut_arr_size(rules);
    for (size_t i = count; i > 0; i--) {
        if (has_equal(retired, yyjson_mut_arr_get(rules, i - 1))) {
            (void)yyjson_mut_arr_remove(rules, i - 1); /* the index is valid */
        }
    }
    return yyjson_mut_arr_size(rules) < count;
}

/* Adds the missing default rules to an existing role and removes its retired rules. */
static int reconcile_role(struct bootstrap *b, const struct tt_kind *kind,
                          const struct tt_default_role *role, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    const struct tt_item *item;
    struct tt_object shipped;
    struct tt_object stored;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = find(b, kind, role->name, &key, &item, err);
    if (r || item == NULL || has_default_rules(item->value.bytes, role->json)) {
        return r;
    }
    r = build_object(b, kind, role->json, &shipped, err);
    r = r ? r : tt_object_stored(kind, b->arena, item->value.bytes, 0, &stored, err);
    if (r == TT_OK) {
        yyjson_mut_val *old = yyjson_mut_obj_get(stored.root, "rules");
        yyjson_mut_val *rules = yyjson_mut_obj_get(shipped.root, "rules");
        if (!remove_retired(b, role, &stored, old) && has_all(old, rules)) {
            return TT_OK;
        }
        r = join_rules(&stored, old, rules, err);
    }
    r = r ? r : put(b, tt_buf_view(&key), item->mod_revision, &stored, err);
    return r ? TT_WRAP(err, r, "add rules to %s", role->name) : TT_OK;
}

static int add_roles(struct bootstrap *b, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < tt_default_role_count(); i++) {
        const struct tt_default_role role = tt_default_role_get(i);
        const struct tt_kind *kind = tt_kinds_resource(b->kinds, TT_STR(TT_RBAC_GROUP),
                                                       TT_STR("v1"), tt_str_c(role.resource));
        TT_ASSERT(kind != NULL);
        r = add(b, kind, role.name, role.json, err);
        r = r ? r : reconcile_role(b, kind, &role, err);
    }
    return r;
}

static int add_storage_class(struct bootstrap *b, struct tt_err *err)
{
    static const char json[] =
        "{\"apiVersion\":\"storage.k8s.io/v1\",\"kind\":\"StorageClass\",\"metadata\":{"
        "\"name\":\"local\",\"annotations\":{"
        "\"storageclass.kubernetes.io/is-default-class\":\"true\"}},"
        "\"provisioner\":\"" TT_VOLUME_PROVISIONER "\",\"reclaimPolicy\":\"Delete\","
        "\"volumeBindingMode\":\"WaitForFirstConsumer\"}";
    const struct tt_kind *kind = tt_kinds_resource(b->kinds, TT_STR("storage.k8s.io"), TT_STR("v1"),
                                                   TT_STR("storageclasses"));
    TT_ASSERT(kind != NULL);
    return add(b, kind, "local", json, err);
}

/* Only a new cluster gets the class, so that an administrator can delete it and an upgrade takes
 * neither Ingresses nor ports from another controller. */
static int add_ingress_class(struct bootstrap *b, struct tt_err *err)
{
    static const char json[] = "{\"metadata\":{\"name\":\"tutti\",\"annotations\":{"
                               "\"ingressclass.kubernetes.io/is-default-class\":\"true\"}},"
                               "\"spec\":{\"controller\":\"" TT_INGRESS_CONTROLLER "\"}}";
    const struct tt_kind *kind = tt_kinds_resource(b->kinds, TT_STR("networking.k8s.io"),
                                                   TT_STR("v1"), TT_STR("ingressclasses"));
    TT_ASSERT(kind != NULL);
    return add(b, kind, "tutti", json, err);
}

static int add_priority_classes(struct bootstrap *b, struct tt_err *err)
{
    static const struct {
        const char *name, *value, *description;
    } classes[] = {
        {"system-cluster-critical", "2000000000",
         "Used for system critical pods that must run in "
         "the cluster, but can be moved to another node "
         "if necessary."},
        {"system-node-critical", "2000001000",
         "Used for system critical pods that must not be "
         "moved from their current node."},
    };
    const struct tt_kind *kind = tt_kinds_resource(b->kinds, TT_STR("scheduling.k8s.io"),
                                                   TT_STR("v1"), TT_STR("priorityclasses"));
    TT_ASSERT(kind != NULL);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof classes / sizeof classes[0]; i++) {
        const char *json = tt_arena_printf(
            b->arena, "{\"metadata\":{\"name\":\"%s\"},\"value\":%s,\"description\":\"%s\"}",
            classes[i].name, classes[i].value, classes[i].description);
        r = json != NULL ? add(b, kind, classes[i].name, json, err)
                         : TT_FAIL(err, TT_ETOOLARGE, "the arena is full");
    }
    return r;
}

/* Only a new cluster gets the baseline, so that an administrator can delete it and an upgrade adds
 * no policy that the previous version cannot load. */
static int add_baseline(struct bootstrap *b, struct tt_err *err)
{
    yyjson_mut_val *list = NULL;
    int r = tt_baseline_read(b->arena, &list, err);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *item; r == TT_OK && (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        const struct tt_kind *kind = tt_kinds_kind(
            b->kinds, tt_json_mut_get_str(item, "apiVersion"), tt_json_mut_get_str(item, "kind"));
        TT_AUTO_FREE char *name = tt_str_xdup(tt_json_mut_get_str(item, "metadata.name"));
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, TT_OBJECT_GROWN_MAX);
        tt_json_mut_write(&json, item);
        tt_buf_char(&json, '\0');
        TT_ASSERT(kind != NULL && tt_buf_ok(&json));
        r = add(b, kind, name, json.ptr, err);
    }
    return r;
}

/* Holds the feature level that the cluster was created with, as a number. */
#define INITIAL_LEVEL_ROW "t/cluster/founded-level"
/* This Namespace cannot be deleted, so a cluster without it is new, whatever else it contains. */
#define DEFAULT_NAMESPACE_ROW "o/core/namespaces//default"

static void add_initial_level(struct bootstrap *b)
{
    uint32_t level = b->api->config.initial_level;
    char *text = tt_arena_printf(b->arena, "%u", level > 0 ? level : TT_FEATURE_LEVEL_MAX);
    if (text != NULL) {
        TT_ASSERT(b->count < ROWS_MAX);
        b->compares[b->count] = (struct tt_compare){TT_STR(INITIAL_LEVEL_ROW), 0};
        b->ops[b->count++] =
            (struct tt_txn_op){.kind = TT_OP_PUT,
                               .key = TT_STR(INITIAL_LEVEL_ROW),
                               .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(text)}};
    }
}

/* Returns the command that raises a new cluster to its initial level, or NULL if it has that level
 * or a member is unreachable. */
static struct tt_bytes *initial_level_command(const struct tt_api *api,
                                              const struct tt_version *version)
{
    uint32_t level = tt_version_feature_level(version), common = 0;
    const struct tt_item *initial =
        level < TT_FEATURE_LEVEL_MAX ? tt_version_get(version, TT_STR(INITIAL_LEVEL_ROW)) : NULL;
    uint64_t desired;
    if (initial == NULL || !tt_str_to_u64(initial->value.bytes, &desired) || desired <= level) {
        return NULL;
    }
    struct tt_cluster_status status;
    api->config.cluster->status(api->config.cluster, &status);
    if (api_upgrade_level(&status, &common, NULL) != TT_OK) {
        return NULL;
    }
    common = desired < common ? (uint32_t)desired : common;
    return common > level ? tt_command_feature_level(common) : NULL;
}

int tt_api_bootstrap_command(const struct tt_api *api, struct tt_version *version,
                             struct tt_bytes **ret_command, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(api->config.registry);
    struct bootstrap b = {.api = api, .kinds = kinds, .version = version, .arena = arena};
    bool is_new = tt_version_get(version, TT_STR(DEFAULT_NAMESPACE_ROW)) == NULL;
    int r = add_namespaces(&b, is_new, err);
    r = r ? r : add_roles(&b, err);
    r = r ? r : add_storage_class(&b, err);
    r = r ? r : add_priority_classes(&b, err);
    if (r == TT_OK && is_new) {
        r = add_baseline(&b, err);
    }
    if (r == TT_OK && is_new) {
        r = add_ingress_class(&b, err);
    }
    *ret_command = NULL;
    r = r ? r : add_token_keys(&b, err);
    r = r ? r : add_front_proxy(&b, err);
    if (r == TT_OK && b.count == 0) {
        *ret_command = initial_level_command(api, version);
    }
    if (r || b.count == 0) {
        return r;
    }
    if (is_new) {
        add_initial_level(&b);
    }
    struct tt_txn txn = {.compares = b.compares,
                         .compare_count = b.count,
                         .ops = b.ops,
                         .op_count = b.count,
                         .actor = TT_STR("tutti:bootstrap"),
                         .verb = TT_STR("create")};
    return tt_txn_encode(&txn, ret_command, err);
}
