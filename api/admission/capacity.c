/* A check reads two counters and the annotations of one Namespace. It adds no compare: a limit that
 * changes concurrently takes effect with the next write. */
#include "api/admission/capacity.h"

#include <inttypes.h>

#include "api/admission/deputy.h"
#include "api/admission/seal.h"
#include "lib/json/find.h"
#include "model/kinds/core/pod_slots.h"
#include "model/kinds/core/system_namespace.h"
#include "model/object/pack.h"
#include "model/object/storable.h"
#include "model/schema/quantity.h"

enum {
    MIB = 1 << 20,
    RESERVE_DIVISOR = 10,
    RESERVE_MIN = 2 * MIB, /* the largest transaction */
    HARD_LIMIT_RESERVES = 5,
    CEILING_RESERVES = 7,
    CEILING_STORE_DIVISOR = 5,
    NAMES_SIZE_MAX = 8 * MIB,
    NAMESPACE_KEY_SIZE = 96,
    SHARE_REWRITE_SECONDS = 32,
    WRITE_RATE_MIN = 4 * MIB,
    /* The log keeps every event until a snapshot completes, which can take minutes under load. */
    DISK_FILL_SECONDS = 2048,
};

bool tt_capacity_parse(struct tt_str text, uint64_t *ret_bytes)
{
    struct tt_quantity quantity;
    int64_t bytes;
    if (text.len == 0 || !tt_quantity_parse(text, &quantity) ||
        !tt_quantity_value(&quantity, &bytes) || bytes < MIB) {
        return false;
    }
    *ret_bytes = (uint64_t)bytes;
    return true;
}

struct tt_str tt_namespace_annotation(const struct tt_version *version, struct tt_str ns,
                                      struct tt_str name)
{
    const struct tt_str prefix = TT_STR("o/core/namespaces//");
    char key[NAMESPACE_KEY_SIZE];
    if (ns.len == 0 || prefix.len + ns.len > sizeof key) {
        return TT_STR("");
    }
    memcpy(key, prefix.ptr, prefix.len);
    memcpy(key + prefix.len, ns.ptr, ns.len);
    const struct tt_item *item = tt_version_get(version, tt_str(key, prefix.len + ns.len));
    if (item == NULL || tt_str_find_str(item->value.bytes, name) < 0) {
        return TT_STR("");
    }
    return tt_json_find_str(tt_json_find_value(item->value.bytes, TT_STR("metadata")),
                            TT_STR("annotations"), name);
}

uint64_t tt_capacity_share(const struct tt_version *version, struct tt_str ns)
{
    uint64_t bytes = 0;
    if (ns.len == 0 ||
        tt_capacity_parse(tt_namespace_annotation(version, ns, TT_STR(TT_STORE_LIMIT_ANNOTATION)),
                          &bytes)) {
        return bytes;
    }
    bool is_system = tt_str_eq_c(ns, "kube-system") || tt_str_eq_c(ns, "kube-node-lease");
    return is_system ? 0 : tt_usage_limits(version).per_namespace;
}

bool tt_capacity_has_tenants(const struct tt_version *version, struct tt_str ns)
{
    return tt_str_eq_c(tt_namespace_annotation(version, ns, TT_STR(TT_TENANTS_ANNOTATION)), "true");
}

uint64_t tt_capacity_write_rate(const struct tt_version *version, struct tt_str ns)
{
    return tt_capacity_has_tenants(version, ns)
               ? tt_u64_max(tt_capacity_share(version, ns) / SHARE_REWRITE_SECONDS, WRITE_RATE_MIN)
               : 0;
}

uint64_t tt_capacity_event_rate(const struct tt_version *version, struct tt_str ns)
{
    uint64_t rate = tt_capacity_write_rate(version, ns);
    return rate > 0 ? tt_u64_max(rate, tt_usage_disk_size(version) / DISK_FILL_SECONDS) : 0;
}

static uint64_t reserve_of(uint64_t limit)
{
    return tt_u64_max(limit / RESERVE_DIVISOR, RESERVE_MIN);
}

static bool fits(uint64_t used, uint64_t limit, const struct tt_capacity_request *request)
{
    return limit == 0 ||
           used + (uint64_t)request->growth <= limit + request->priority * reserve_of(limit);
}

/* Returns the usage of `ns` beyond its `share`, or 0 if it has no share or no tenants. */
static uint64_t excess_of(const struct tt_version *version, struct tt_str ns, uint64_t share)
{
    uint64_t usage = share > 0 ? tt_usage_in(version, ns) : 0;
    return usage > share && tt_capacity_has_tenants(version, ns) ? usage - share : 0;
}

/* Returns the distance from `share` to its ceiling. It grows with the store's limit, so that a
 * namespace whose share was lowered rarely reaches the ceiling. */
static uint64_t ceiling_margin(const struct tt_version *version, uint64_t share)
{
    return tt_u64_max(CEILING_RESERVES * reserve_of(share),
                      tt_usage_limits(version).total / CEILING_STORE_DIVISOR);
}

bool tt_capacity_exceeds_hard_limit(const struct tt_version *version, struct tt_str ns)
{
    uint64_t share = tt_capacity_share(version, ns);
    return excess_of(version, ns, share) > HARD_LIMIT_RESERVES * reserve_of(share);
}

int tt_capacity_check_ceiling(const struct tt_version *version, struct tt_str ns,
                              struct tt_err *err)
{
    uint64_t share = tt_capacity_share(version, ns);
    return excess_of(version, ns, share) > ceiling_margin(version, share)
               ? TT_FAIL(err, TT_EFORBIDDEN,
                         "exceeded quota: namespace %.*s is far above its share of %" PRIu64
                         " MiB; delete objects, or ask an administrator to raise the annotation %s",
                         TT_STR_ARG(ns), share / MIB, TT_STORE_LIMIT_ANNOTATION)
               : TT_OK;
}

uint64_t tt_capacity_excess(const struct tt_version *version)
{
    if (tt_usage_total(version) <= tt_usage_limits(version).total / 2) {
        return 0; /* no check depends on it yet */
    }
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, NAMES_SIZE_MAX);
    tt_usage_namespaces(version, &names);
    struct tt_str rest = tt_buf_view(&names), ns;
    uint64_t excess = 0;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &ns)) {
        if (tt_usage_in(version, ns) > MIB) { /* the smallest share */
            excess += excess_of(version, ns, tt_capacity_share(version, ns));
        }
    }
    return tt_u64_min(excess, ceiling_margin(version, 0));
}

/* The messages omit the usage, so that a controller's retries do not change its status. */
int tt_capacity_check(const struct tt_version *version, const struct tt_capacity_request *request,
                      struct tt_err *err)
{
    if (request->growth <= 0) {
        return TT_OK;
    }
    uint64_t share = tt_capacity_share(version, request->ns);
    if (share > 0 && !fits(tt_usage_in(version, request->ns), share, request)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "exceeded quota: namespace %.*s may store %" PRIu64
                       " MiB; delete objects, or ask an administrator to raise the annotation %s",
                       TT_STR_ARG(request->ns), share / MIB, TT_STORE_LIMIT_ANNOTATION);
    }
    uint64_t limit = tt_usage_limits(version).total;
    if (!fits(tt_usage_counted(version), limit, request)) {
        return TT_FAIL(err, TT_ENOSPACE,
                       "the store has reached its limit of %" PRIu64
                       " MiB; delete objects, or add memory to the servers (see --store-limit)",
                       limit / MIB);
    }
    return TT_OK;
}

bool tt_capacity_is_administrator(struct tt_admission *admission)
{
    const struct tt_object_ref quotas = {TT_STR(""), TT_STR("resourcequotas"), TT_STR(""),
                                         TT_STR("")};
    return (admission->subject != NULL || admission->deputy != NULL) &&
           admission_writer_may(admission, "update", &quotas);
}

static bool is_restriction(struct tt_str key)
{
    static const char *const prefixes[] = {"o/core/resourcequotas/",
                                           "o/core/limitranges/",
                                           "o/cost.tutti.dev/budgets/",
                                           "o/cost.tutti.dev/scalingbounds/",
                                           "o/networking.k8s.io/networkpolicies/",
                                           "o/rbac.authorization.k8s.io/roles/",
                                           "o/rbac.authorization.k8s.io/rolebindings/"};
    bool is_found = false;
    for (size_t i = 0; !is_found && i < sizeof prefixes / sizeof prefixes[0]; i++) {
        is_found = tt_str_starts(key, tt_str_c(prefixes[i]));
    }
    return is_found;
}

int tt_capacity_check_write(struct tt_version *version, const struct tt_admission *writer,
                            struct tt_str key, bool is_edited, struct tt_capacity_request request,
                            struct tt_err *err)
{
    if (tt_capacity_check(version, &request, NULL) == TT_OK) {
        return TT_OK;
    }
    struct tt_admission admission = {.version = version,
                                     .arena = writer->arena,
                                     .subject = writer->subject,
                                     .rbac = writer->rbac,
                                     .deputy = writer->deputy};
    if ((is_restriction(key) || (is_edited && request.growth <= TT_CAPACITY_EDIT_GROWTH_MAX)) &&
        tt_capacity_is_administrator(&admission)) {
        request.ns = TT_STR("");
    }
    return tt_capacity_check(version, &request, err);
}

void tt_capacity_trim_pod_status(const struct tt_version *version, const struct tt_object *pod)
{
    static const char *const lists[] = {"status.containerStatuses", "status.initContainerStatuses",
                                        "status.ephemeralContainerStatuses"};
    static const char *const states[] = {"state.waiting", "state.terminated",
                                         "lastState.terminated"};
    const struct tt_capacity_request request = {.ns = tt_object_namespace(pod),
                                                .priority = TT_WRITE_REPORT};
    if (fits(tt_usage_in(version, request.ns), tt_capacity_share(version, request.ns), &request)) {
        return;
    }
    /* Finished pods occupy no slot on a node, so only the share limits their number. */
    struct tt_str phase = tt_json_mut_get_str(pod->root, "status.phase");
    bool drops_lists = (tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) &&
                       tt_capacity_exceeds_hard_limit(version, request.ns);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        if (drops_lists) {
            (void)tt_json_remove_path(pod->root, lists[i]); /* may be absent */
        }
        yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(tt_json_mut_get(pod->root, lists[i]));
        for (yyjson_mut_val *status; (status = yyjson_mut_arr_iter_next(&iter)) != NULL;) {
            for (size_t k = 0; k < sizeof states / sizeof states[0]; k++) {
                (void)yyjson_mut_obj_remove_key(tt_json_mut_get(status, states[k]), "message");
            }
        }
    }
}

int64_t tt_capacity_growth(const struct tt_version *version, const struct tt_txn_op *op)
{
    const struct tt_item *old = tt_version_get(version, op->key);
    uint64_t before = old != NULL ? tt_usage_of_row(op->key, old->value.bytes.len) : 0;
    uint64_t after = op->kind == TT_OP_PUT ? tt_usage_of_row(op->key, op->value.bytes.len) : 0;
    return (int64_t)after - (int64_t)before;
}

int64_t tt_capacity_charge(const struct tt_version *version, struct tt_txn_op *ops, size_t count,
                           struct tt_str ns)
{
    int64_t growth = 0;
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind == TT_OP_PUT && tt_str_starts(ops[i].key, TT_STR("t/"))) {
            ops[i].value.key_id = ns;
        }
        growth += tt_capacity_growth(version, &ops[i]);
    }
    return growth;
}

bool tt_capacity_is_deleting(struct tt_str json, uint32_t splice)
{
    const struct tt_str name = TT_STR("deletionTimestamp");
    return splice > 0 && tt_json_find_members(json, splice, &name, 1) != 0;
}

/* The headroom up to TT_OBJECT_GROWN_MAX fits the status of a pod with one container, including all
 * messages. Each further container needs up to this many bytes (agent/pod/status.c). */
enum { CONTAINER_STATUS_SIZE = 2560, POD_ARENA_CHUNK = 64 << 10, POD_ARENA_MAX = 64 << 20 };

/* Returns the size of a pod with the room for its status in place of the current status, or the
 * size of `text` if it cannot be parsed. */
static size_t pod_size(struct tt_str text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(POD_ARENA_CHUNK, POD_ARENA_MAX);
    TT_AUTO_BUF struct tt_buf status;
    yyjson_doc *doc = NULL;
    tt_buf_init(&status, text.len);
    if (tt_json_read(arena, text, &doc, NULL) != TT_OK) {
        return text.len;
    }
    yyjson_val *pod = yyjson_doc_get_root(doc);
    size_t count = yyjson_arr_size(tt_json_get(pod, "spec.containers")) +
                   yyjson_arr_size(tt_json_get(pod, "spec.initContainers")) +
                   yyjson_arr_size(tt_json_get(pod, "spec.ephemeralContainers"));
    if (yyjson_obj_get(pod, "status") != NULL) {
        tt_json_write(&status, yyjson_obj_get(pod, "status"));
    }
    return text.len - status.len + (count > 0 ? count - 1 : 0) * CONTAINER_STATUS_SIZE;
}

int tt_capacity_check_pod(const struct tt_version *version, struct tt_str key, struct tt_str text,
                          struct tt_err *err)
{
    if (text.len <= TT_OBJECT_SIZE_MAX - TT_POD_CONTAINERS_MAX * CONTAINER_STATUS_SIZE ||
        !tt_str_starts(key, TT_STR("o/core/pods/"))) {
        return TT_OK;
    }
    const struct tt_item *old = tt_version_get(version, key);
    size_t size = pod_size(text);
    if (size <= TT_OBJECT_SIZE_MAX || (old != NULL && size <= pod_size(old->value.bytes))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_ETOOLARGE,
                   "the pod leaves no room for the status of its containers; reduce its size by "
                   "%zu bytes",
                   size - TT_OBJECT_SIZE_MAX);
}

static size_t size_without_status(struct tt_str text)
{
    return text.len - tt_json_find_value(text, TT_STR("status")).len;
}

/* Reports whether `text` takes over room from the status of `old`. A controller restores the
 * status, so repeating that would use up the reserve. */
static bool displaces_status(const struct tt_item *old, struct tt_str text)
{
    return old->value.codec == TT_CODEC_JSON &&
           size_without_status(text) >
               tt_u64_max(TT_OBJECT_SIZE_MAX, size_without_status(old->value.bytes));
}

int tt_capacity_check_object(const struct tt_admission *writer, struct tt_str key,
                             struct tt_str text, struct tt_err *err)
{
    if (text.len / 2 < TT_OBJECT_VALUES_MAX) { /* each value takes at least two bytes */
        return TT_OK;
    }
    const struct tt_item *old = tt_version_get(writer->version, key);
    /* A Secret may have 1 MiB of data and its metadata. */
    bool is_packed = text.len > TT_OBJECT_SIZE_MAX && tt_str_starts(key, TT_STR("o/core/secrets/"));
    size_t size = is_packed ? tt_pack_size(text) : text.len;
    size_t size_max = is_packed ? TT_OBJECT_GROWN_MAX : TT_OBJECT_SIZE_MAX;
    if (size > size_max &&
        (old == NULL || size > old->value.bytes.len || displaces_status(old, text))) {
        return TT_FAIL(err, TT_ETOOLARGE, "a client may not grow an object beyond %zu bytes",
                       size_max);
    }
    size_t count = tt_json_find_count(text);
    struct tt_str before;
    if (count <= TT_OBJECT_VALUES_MAX ||
        (old != NULL && tt_item_text(old, writer->sealer, writer->arena, &before, NULL) == TT_OK &&
         tt_json_find_count(before) >= count)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_ETOOLARGE,
                   "a client may not grow an object beyond %d JSON values and keys",
                   TT_OBJECT_VALUES_MAX);
}

uint64_t tt_object_count(const struct tt_version *version, const struct tt_object_ref *list)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_list_prefix(&from, list, NULL) != TT_OK) {
        return 0;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    return tt_version_count_range(version, tt_buf_view(&from), tt_buf_view(&to));
}
