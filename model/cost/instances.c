/* Reads the identity of an instance from a Schedule's status or from a ScalingBound. */
#include "model/cost/instances.h"

bool tt_instance_is_aws(struct tt_str kind)
{
    return tt_str_eq_c(kind, TT_INSTANCE_EC2) || tt_str_eq_c(kind, TT_INSTANCE_RDS);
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
