/* Reads the identity of an instance from a Schedule's status or from a ScalingBound, and recognizes
 * the arguments that stop one. */
#include "model/cost/instances.h"

bool tt_instance_is_aws(struct tt_str kind)
{
    return tt_str_eq_c(kind, TT_INSTANCE_EC2) || tt_str_eq_c(kind, TT_INSTANCE_RDS);
}

bool tt_instance_is_power_off(const char *path, yyjson_val *value)
{
    static const char *const paths[] = {"desired_status", "power_state", "state",   "status",
                                        "vm_state",       "running",     "started", "booted"};
    static const char *const states[] = {"stopped", "terminated", "suspended", "shutoff",
                                         "shelved_offloaded"};
    bool is_power = false, is_off = yyjson_is_false(value);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        is_power = is_power || strcmp(path, paths[i]) == 0;
    }
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        is_off = is_off || tt_str_eq_nocase(tt_json_str_of(value), tt_str_c(states[i]));
    }
    return is_power && is_off;
}

yyjson_val *tt_instance_target(yyjson_val *schedule, yyjson_val *entry)
{
    return yyjson_arr_get(tt_json_get(schedule, "spec.targets"),
                          (size_t)tt_json_get_i64(entry, "target", 0));
}

struct tt_instance_ref tt_instance_ref_read(yyjson_val *value)
{
    return (struct tt_instance_ref){.kind = tt_json_get_str(value, "kind"),
                                    .name = tt_json_get_str(value, "name"),
                                    .region = tt_json_get_str(value, "region"),
                                    .secret = tt_json_get_str(value, "secretName")};
}

bool tt_instance_ref_eq(const struct tt_instance_ref *a, const struct tt_instance_ref *b)
{
    return tt_str_eq(a->name, b->name) && tt_str_eq(a->kind, b->kind) &&
           tt_str_eq(a->region, b->region) && tt_str_eq(a->secret, b->secret);
}
