/* The instances of a Schedule: what its `aws` and `providerField` targets select. They have no
 * status.scaling, so the Schedule lists each in status.instances, with its desired and its actual
 * power state, and its resolved bounds. See ADR 0379 and ADR 0387.
 *
 * Ownership: results borrow from the JSON that they were read from.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_COST_INSTANCES_H
#define MODEL_COST_INSTANCES_H

#include "lib/json/json.h"

#define TT_INSTANCE_PROVIDER_VERSION "terraform.tutti.dev/v1"
#define TT_INSTANCE_EC2              "EC2Instance"
#define TT_INSTANCE_RDS              "RDSInstance"
/* An AWS tag or an annotation with a time until which the instance runs despite its Schedule. */
#define TT_WAKE_UNTIL "cost.tutti.dev/wake-until"

enum { TT_INSTANCES_MAX = 200 }; /* per Schedule */

/* Identifies an instance in a namespace. `region` and `secret`, the name of the credentials, are
 * empty for a provider's resource. */
struct tt_instance_ref {
    struct tt_str kind, name, region, secret;
};
/* Reads an entry of status.instances, or the targetRef of a ScalingBound. */
struct tt_instance_ref tt_instance_ref_read(yyjson_val *value);
bool tt_instance_ref_eq(const struct tt_instance_ref *a, const struct tt_instance_ref *b);
/* Reports whether `kind` is TT_INSTANCE_EC2 or TT_INSTANCE_RDS. */
bool tt_instance_is_aws(struct tt_str kind);
/* Reports whether `value`, which may be NULL, at the dotted `path` of a Terraform resource is a
 * known way to stop a machine, such as desired_status TERMINATED. */
bool tt_instance_is_power_off(const char *path, yyjson_val *value);
/* Returns the element of the Schedule's spec.targets that selected `entry`, an item of
 * status.instances whose `target` is the index (default 0). Returns NULL if it is out of range. */
yyjson_val *tt_instance_target(yyjson_val *schedule, yyjson_val *entry);

#endif
