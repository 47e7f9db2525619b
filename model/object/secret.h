/* The size limit of a Secret, and the names that Kubernetes defines for token Secrets. A Secret
 * holds up to 1 MiB of data, which base64 makes a third larger in JSON. It still fits the store,
 * because large values are packed before they are encrypted (pack.h).
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_SECRET_H
#define MODEL_OBJECT_SECRET_H

#include "model/object/object.h"

#define TT_TOKEN_SECRET_TYPE            "kubernetes.io/service-account-token"
#define TT_TOKEN_SECRET_NAME_ANNOTATION "kubernetes.io/service-account.name"
#define TT_TOKEN_SECRET_UID_ANNOTATION  "kubernetes.io/service-account.uid"

enum { TT_SECRET_JSON_MAX = 1440 << 10 }; /* bytes; no object's JSON is larger */

/* Returns the maximum size of the JSON of an object of `kind`, in bytes. */
static inline size_t tt_object_json_max(const struct tt_kind *kind)
{
    bool is_secret = kind->group.len == 0 && tt_str_eq(kind->plural, TT_STR("secrets"));
    return is_secret ? (size_t)TT_SECRET_JSON_MAX : (size_t)TT_OBJECT_GROWN_MAX;
}

#endif
