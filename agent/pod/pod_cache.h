/* An on-disk cache of this node's Pod objects, so that an agent that starts while the servers are
 * unreachable keeps its pods running.
 *
 * Each pod is stored in ROOT/specs/UID.json with mode 0600. The first list from the servers
 * supersedes the cache. Files are renamed into place without fsync; losing one only means waiting
 * for the servers. UID.checkpoint records why the agent stopped the pod's containers (ADR 0801).
 *
 * Ownership: arguments are borrowed.
 * Thread: the loop thread (the files are small).
 * Errors: logged. */
#ifndef AGENT_POD_POD_CACHE_H
#define AGENT_POD_POD_CACHE_H

#include "base/buf.h"

enum { POD_CHECKPOINT_MAX = 64 << 10 };

void pod_cache_put(const char *root, struct tt_str uid, struct tt_str json);
void pod_cache_put_checkpoint(const char *root, struct tt_str uid, struct tt_str json);
/* Reads the pod's checkpoint, or returns false. The caller always finalizes `ret_json`. */
bool pod_cache_get_checkpoint(const char *root, struct tt_str uid, struct tt_buf *ret_json);
/* Removes the pod and its checkpoint. */
void pod_cache_drop(const char *root, struct tt_str uid);
/* Calls `found` for each readable pod file in the cache, before returning. `json` is not validated.
 * It and `uid` are valid only during the call. */
void pod_cache_load(const char *root,
                    void (*found)(void *ctx, struct tt_str uid, struct tt_str json), void *ctx);

#endif
