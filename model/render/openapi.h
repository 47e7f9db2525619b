/* Generates an OpenAPI v3 document per group version from the schemas, with enough detail for
 * kubectl create, apply and explain.
 * Documents are built on demand; callers may cache them by tt_kinds_generation. The hash changes
 * whenever the document would. If the schemas of a document's custom resources exceed 8 MiB, the
 * largest are published without their fields.
 *
 * Ownership: appends to the caller's buffer.
 * Thread: any.
 * Errors: false for an unknown group version. */
#ifndef MODEL_RENDER_OPENAPI_H
#define MODEL_RENDER_OPENAPI_H

#include "base/buf.h"
#include "model/schema/registry.h"

enum { TT_OPENAPI_HASH_SIZE = 33, TT_OPENAPI_SIZE_MAX = 32 << 20 };

/* Writes the index for GET /openapi/v3:
 * {"paths":{"api/v1":{"serverRelativeURL":"/openapi/v3/api/v1?hash=..."}}}. */
void tt_openapi_index(struct tt_buf *buf, const struct tt_kinds *kinds);
/* Appends the OpenAPI v3 document of the group version at `path`, such as "api/v1" or
 * "apis/apps/v1". Returns false for an unknown group version. */
bool tt_openapi_document(struct tt_buf *buf, const struct tt_kinds *kinds, struct tt_str path);
/* Appends the OpenAPI v2 document with the definitions of all kinds and no paths, for clients that
 * do not support v3. Returns false if it exceeds TT_OPENAPI_SIZE_MAX; `buf` may then hold part of
 * it. The caller checks `buf` for overflow. */
bool tt_openapi_definitions(struct tt_buf *buf, const struct tt_kinds *kinds);
/* Writes to `out` a NUL-terminated hex hash that changes whenever the OpenAPI v3 document at
 * `path`, such as "apis/apps/v1", does. Returns false for an unknown group version. */
bool tt_openapi_hash(const struct tt_kinds *kinds, struct tt_str path,
                     char out[TT_OPENAPI_HASH_SIZE]);

#endif
