/* The value is divided exactly and rounded up: 500m of cpu is 1 with divisor 1, and 500 with 1m. */
#include "agent/pod/resource_field.h"

#include <inttypes.h>

#include "model/schema/quantity.h"

#define NANO ((tt_i128)1000000000)

static int container_of(const struct env_context *context, const struct pod_container *own,
                        yyjson_val *reference, const struct pod_container **ret_container,
                        struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(reference, "containerName");
    size_t index = pod_find(context->pod, name);
    if (name.len == 0 && own != NULL) {
        *ret_container = own;
        return TT_OK;
    }
    if (index == context->pod->container_count) {
        return TT_FAIL(err, TT_EBADREQUEST, "resourceFieldRef: the pod has no container \"%.*s\"",
                       TT_STR_ARG(name));
    }
    *ret_container = &context->pod->containers[index];
    return TT_OK;
}

/* Returns the node's allocatable amount of the resource `name`, in nano units. */
static tt_i128 node_allocatable(const struct env_context *context, struct tt_str name)
{
    return tt_str_eq_c(name, "cpu")                 ? context->node_size.cpu_milli * (NANO / 1000)
           : tt_str_eq_c(name, "memory")            ? context->node_size.memory * NANO
           : tt_str_eq_c(name, "ephemeral-storage") ? context->node_storage * NANO
                                                    : 0;
}

/* Reads a resource such as "limits.memory" in nano units. An unset request is 0; an unset limit is
 * the node's allocatable amount. */
static int amount_of(const struct env_context *context, const struct pod_container *container,
                     struct tt_str resource, tt_i128 *ret_nano, struct tt_err *err)
{
    struct tt_str name = resource;
    struct tt_str kind;
    bool has_kind = tt_str_cut(&name, '.', &kind) && name.len > 0;
    bool is_limit = tt_str_eq_c(kind, "limits");
    struct tt_quantity quantity = {.nano = 0};
    if (!has_kind || (!is_limit && !tt_str_eq_c(kind, "requests"))) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "resourceFieldRef: invalid resource \"%.*s\": use e.g. limits.cpu or requests.memory",
            TT_STR_ARG(resource));
    }
    yyjson_val *all = yyjson_obj_get(container->spec, "resources");
    yyjson_val *value =
        yyjson_obj_getn(yyjson_obj_getn(all, kind.ptr, kind.len), name.ptr, name.len);
    if (value != NULL && !tt_quantity_parse(tt_json_str_of(value), &quantity)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "resourceFieldRef: %.*s of container %s is not a valid quantity",
                       TT_STR_ARG(resource), container->name);
    }
    *ret_nano = is_limit && quantity.nano == 0 ? node_allocatable(context, name) : quantity.nano;
    return TT_OK;
}

int resource_field(const struct env_context *context, const struct pod_container *own,
                   yyjson_val *reference, struct tt_arena *arena, const char **ret_value,
                   struct tt_err *err)
{
    const struct pod_container *container = NULL;
    struct tt_quantity divisor = {.nano = NANO};
    struct tt_str given = tt_json_get_str(reference, "divisor");
    tt_i128 nano = 0;
    int r = container_of(context, own, reference, &container, err);
    if (r == TT_OK) {
        r = amount_of(context, container, tt_json_get_str(reference, "resource"), &nano, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (given.len > 0 && (!tt_quantity_parse(given, &divisor) || divisor.nano < 0)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "resourceFieldRef: divisor \"%.*s\" is not a valid quantity",
                       TT_STR_ARG(given));
    }
    tt_i128 by = divisor.nano > 0 ? divisor.nano : NANO; /* Kubernetes writes "0" for unset */
    tt_i128 whole = (nano + by - 1) / by;
    *ret_value = whole <= INT64_MAX ? tt_arena_printf(arena, "%" PRId64, (int64_t)whole) : NULL;
    return *ret_value != NULL
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "resourceFieldRef: the value of %.*s is too large",
                         TT_STR_ARG(tt_json_get_str(reference, "resource")));
}
