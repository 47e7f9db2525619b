/* Writes aggregated and legacy discovery documents from a registry snapshot. Callers cache them by
 * tt_kinds_generation.
 *
 * Ownership: appends to the caller's buffer.
 * Thread: any.
 * Errors: false for an unknown group or version; otherwise those of the buffer. */
#ifndef MODEL_RENDER_DISCOVERY_H
#define MODEL_RENDER_DISCOVERY_H

#include "base/buf.h"
#include "model/schema/registry.h"

/* Writes an apidiscovery.k8s.io APIGroupDiscoveryList for /api (the core group) if core is set,
 * else for /apis (all other groups). version is "v2" or "v2beta1". */
void tt_discovery_aggregated(struct tt_buf *buf, const struct tt_kinds *kinds, bool core,
                             const char *version);
/* Appends the APIVersions discovery document, the response to GET /api. `server_address` is the
 * address that it advertises to all clients. */
void tt_discovery_api_versions(struct tt_buf *buf, struct tt_str server_address);
/* Appends the APIGroupList discovery document, the response to GET /apis. */
void tt_discovery_group_list(struct tt_buf *buf, const struct tt_kinds *kinds);
/* Appends the APIGroup discovery document, the response to GET /apis/GROUP. Returns false, and
 * appends nothing, for an unknown group or the core group (""). */
bool tt_discovery_group(struct tt_buf *buf, const struct tt_kinds *kinds, struct tt_str group);
/* Appends the APIResourceList discovery document, the response to GET /apis/GROUP/VERSION, or to
 * GET /api/VERSION if `group` is "". Returns false, and appends nothing, for an unknown group or
 * version. */
bool tt_discovery_resource_list(struct tt_buf *buf, const struct tt_kinds *kinds,
                                struct tt_str group, struct tt_str version);

#endif
