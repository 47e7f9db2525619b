/* The power state of a Server: whether its machine should run, and whether it does.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_INFRA_POWER_H
#define MODEL_KINDS_INFRA_POWER_H

#include "model/object/ready.h"

#define TT_POOL_LABEL "infra.tutti.dev/pool" /* on a pool's objects: the pool's name */

/* Finds the ServerPool that both the controller owner reference and the pool label of the Server
 * `root` name. Returns false if there is none. Any client can write both, so the Server is a member
 * only if a pool with that name and uid exists in its namespace. */
bool tt_server_claimed_pool(yyjson_val *root, struct tt_str *ret_name, struct tt_str *ret_uid);
/* Reports whether the Server `root` is a member of the ServerPool `pool` of the same namespace.
 * `pool` may be NULL. */
bool tt_server_is_member(yyjson_val *root, yyjson_val *pool);
/* Reports whether spec.powerState of the Server `root` is "Stopped". */
bool tt_server_is_off(yyjson_val *root);
/* Reports whether the desired state of the Server `root` is stopped. spec.powerState decides,
 * unless the ScalingBounds in status.scaling force the Server to stop or to run. For a member of
 * `pool`, which may be NULL, only a Safety stop of the Server or of the pool counts. */
bool tt_server_should_stop(yyjson_val *root, yyjson_val *pool);
/* Reports whether the Server `root` is stopped and should be. Trusts its claim to be a member of a
 * pool, so use this only to describe the Server. */
bool tt_server_is_stopped_on_request(yyjson_val *root);
/* Reports whether the observed status.powerState of the Server `root` is "Stopped". */
bool tt_server_is_stopped(yyjson_val *root);
/* Implements tt_object_is_ready for Servers. Requires the Ready condition, except that a Server
 * that should be stopped and is stopped needs only a current status.observedGeneration. Writes the
 * reason to `missing` if it is not ready, and "" otherwise. */
bool infra_server_is_ready(yyjson_val *root, char missing[TT_MISSING_SIZE]);
/* Implements tt_object_is_ready for ServerPools. Requires the Ready condition and, if the pool has
 * status.scaling, that status.serving has reached the effective replicas. A change of bounds does
 * not change the generation, so the condition alone may describe the previous count. */
bool infra_pool_is_ready(yyjson_val *root, char missing[TT_MISSING_SIZE]);

#endif
