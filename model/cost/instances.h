/* The instances of a Schedule: what its `aws` and `providerField` targets select. They have no
 * status.scaling, so the Schedule lists each in status.instances, with its desired and its actual
 * power state. See ADR 0379.
 *
 * Ownership: constants only.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_COST_INSTANCES_H
#define MODEL_COST_INSTANCES_H

#define TT_INSTANCE_EC2 "EC2Instance"
#define TT_INSTANCE_RDS "RDSInstance"
/* An AWS tag or an annotation with a time until which the instance runs despite its Schedule. */
#define TT_WAKE_UNTIL "cost.tutti.dev/wake-until"

enum { TT_INSTANCES_MAX = 200 }; /* per Schedule */

#endif
