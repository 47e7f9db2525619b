/* Rejects the deletion of an AddressPool if a Service would lose its address, because recreating
 * the pool does not restore the assignment (ADR 0601). Also limits the number of pools. */
#include "api/admission/plugin.h"
#include "model/kinds/network/service_address.h"

#define POOLS_KEY "o/network.tutti.dev/addresspools"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 64 << 20 };

struct pool_deletion {
    struct tt_admission *admission;
    struct tt_str name;
    yyjson_val *spec;                         /* of the deleted pool */
    yyjson_val *others[TT_ADDRESS_POOLS_MAX]; /* specs of the pools that remain */
    size_t other_count;
};

static int read_pool(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct pool_deletion *deletion = ctx;
    yyjson_val *pool = NULL;
    int r = admission_read(deletion->admission, item, &pool, err);
    if (tt_str_eq(tt_json_get_str(pool, "metadata.name"), deletion->name)) {
        deletion->spec = yyjson_obj_get(pool, "spec");
    } else if (deletion->other_count < TT_ADDRESS_POOLS_MAX &&
               tt_json_get(pool, "metadata.deletionTimestamp") == NULL) {
        deletion->others[deletion->other_count++] = yyjson_obj_get(pool, "spec");
    }
    return r;
}

static bool provides(yyjson_val *spec, struct tt_str ns, uint32_t address)
{
    return tt_address_pool_contains(spec, address) && tt_address_pool_serves(spec, ns);
}

static int check_service(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct pool_deletion *deletion = ctx;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(scratch, item->value.bytes, &doc, err);
    yyjson_val *service = yyjson_doc_get_root(doc);
    yyjson_val *ingress = yyjson_arr_get_first(tt_json_get(service, "status.loadBalancer.ingress"));
    struct tt_str ns = tt_json_get_str(service, "metadata.namespace");
    struct tt_str ip = tt_json_get_str(ingress, "ip");
    uint32_t address = 0;
    bool is_needed = tt_json_get(service, "spec.loadBalancerClass") == NULL &&
                     yyjson_obj_get(ingress, "ports") == NULL && tt_ipv4_parse(ip, &address) &&
                     provides(deletion->spec, ns, address);
    for (size_t i = 0; is_needed && i < deletion->other_count; i++) {
        is_needed = !provides(deletion->others[i], ns, address);
    }
    return is_needed ? TT_FAIL(err, TT_ECONFLICT,
                               "a Service uses the address %.*s of AddressPool \"%.*s\": first "
                               "delete the Service, add the address to another pool, or remove "
                               "it from this pool",
                               TT_STR_ARG(ip), TT_STR_ARG(deletion->name))
                     : r;
}

static int pool_check_unused(struct tt_admission *admission, const struct tt_object_ref *ref,
                             struct tt_err *err)
{
    const struct tt_object_ref pools = {ref->group, ref->resource, TT_STR(""), TT_STR("")};
    const struct tt_object_ref services = {TT_STR(""), TT_STR("services"), TT_STR(""), TT_STR("")};
    struct pool_deletion deletion = {.admission = admission, .name = ref->name};
    int r = admission_each(admission, &pools, read_pool, &deletion, err);
    return r == TT_OK ? admission_each(admission, &services, check_service, &deletion, err) : r;
}

/* Rejects a pool beyond the controller's limit, which would stop all address assignment. */
static int pool_create(struct tt_admission *admission, struct tt_object *pool, struct tt_err *err)
{
    uint64_t count =
        tt_version_count_range(admission->version, TT_STR(POOLS_KEY "/"), TT_STR(POOLS_KEY "0"));
    return count < TT_ADDRESS_POOLS_MAX
               ? admission_serialize(admission, TT_STR("kube-system"), err)
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: a cluster can have %d AddressPools; add the addresses "
                         "to an existing one",
                         admission_title(pool, admission->arena), TT_ADDRESS_POOLS_MAX);
}

const struct tt_admission_plugin admission_address_pool_plugin = {
    .name = "AddressPool",
    .resources = {ADMISSION_RESOURCE("network.tutti.dev", "addresspools")},
    .on_create = pool_create,
    .check_unused = pool_check_unused,
};
