/* Compares each container's hourly average usage with its request and books the excess. */
#include "reconciler/cost/ledger_usage.h"

#include "model/schema/quantity.h"
#include "reconciler/engine/pass_usage.h"

enum { HOURS = 2 };

/* Returns the cost of the part of `used`, in millicores or bytes, that exceeds the request. */
static int64_t excess_cost(const struct tt_prices *prices, yyjson_val *container, const char *name,
                           uint64_t used, const struct tt_usage_hour *hour)
{
    bool is_cpu = strcmp(name, "cpu") == 0;
    yyjson_val *request = yyjson_obj_get(tt_json_get(container, "resources.requests"), name);
    yyjson_val *limit = yyjson_obj_get(tt_json_get(container, "resources.limits"), name);
    struct tt_quantity quantity;
    int64_t requested = 0, rate;
    if (tt_quantity_parse(tt_json_str_of(request != NULL ? request : limit), &quantity) &&
        !(is_cpu ? tt_quantity_milli : tt_quantity_value)(&quantity, &requested)) {
        return 0;
    }
    int64_t excess = tt_money_add((int64_t)tt_u64_min(used, INT64_MAX), -requested);
    if (excess <= 0 || !tt_price_resources(prices, is_cpu ? excess : 0, is_cpu ? 0 : excess,
                                           hour->hour * TT_HOUR_MS, &rate)) {
        return 0;
    }
    return tt_money_scale(rate, (int64_t)tt_u64_min(hour->replica_s, INT64_MAX), 3600);
}

/* Returns the container or init container called `name`, or NULL if the pod spec has none. */
static yyjson_val *find_container(yyjson_val *spec, const char *name)
{
    static const char *const lists[] = {"containers", "initContainers"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        yyjson_arr_iter containers = yyjson_arr_iter_with(yyjson_obj_get(spec, lists[i]));
        for (yyjson_val *container; (container = yyjson_arr_iter_next(&containers)) != NULL;) {
            if (tt_str_eq_c(tt_json_get_str(container, "name"), name)) {
                return container;
            }
        }
    }
    return NULL;
}

int ledger_usage_charge(struct tt_pass *pass, const struct tt_prices *prices,
                        const struct tt_ledger_target *target, yyjson_val *object,
                        struct tt_err *err)
{
    TT_AUTO_FREE struct tt_usage_hour *hours = tt_xmalloc(TT_USAGE_HOURS_MAX * sizeof *hours);
    struct tt_usage_query query = {
        .workload = {.ns = target->ns, .kind = target->kind, .name = target->name},
        .container = TT_STR(TT_USAGE_ALL_CONTAINERS),
        .from_hour = pass->now_ms / TT_HOUR_MS - HOURS};
    int64_t costs[HOURS] = {0};
    size_t count;
    int r = tt_pass_usage(pass, &query, hours, &count, err);
    if (r != TT_OK) {
        return r;
    }
    for (const struct tt_usage_hour *h = hours;
         h < hours + count && h->hour - query.from_hour < HOURS; h++) {
        yyjson_val *container = find_container(tt_price_pod_spec(object), h->container);
        int64_t *cost = &costs[h->hour - query.from_hour];
        *cost = tt_money_add(
            *cost, excess_cost(prices, container, "cpu", h->cpu_average_nanocores / 1000000, h));
        *cost = tt_money_add(*cost,
                             excess_cost(prices, container, "memory", h->memory_average_bytes, h));
    }
    return costs[0] > 0 || costs[1] > 0
               ? tt_pass_ledger_charge(pass, target, query.from_hour, costs, HOURS, err)
               : TT_OK;
}
