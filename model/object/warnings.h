/* Warns about fields that are stored but not yet supported.
 * Such fields are accepted, because Kubernetes manifests often contain them and most can be ignored
 * safely, but each one produces a Warning header. docs/guides/containers/containers.md lists them
 * for users.
 *
 * Ownership: warnings are allocated in the issues' arena.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_WARNINGS_H
#define MODEL_OBJECT_WARNINGS_H

#include "model/kinds/core/pod_security.h"
#include "model/object/object.h"

/* A field that is accepted but not fully supported. */
struct tt_field_warning {
    /* Dotted path from the root. Descends into lists; "containers" includes initContainers. */
    const char *path;
    /* The value that causes the warning. NULL: any value except null, false, "", [] and {}. */
    const char *value;
    const char *text; /* follows the path in the Warning header */
};
#define TT_WARN_NO_EFFECT "not supported yet: the field is stored but has no effect"
#define TT_WARN_NO_START  "not supported yet: the pod's containers will not start"
#define TT_WARN_NO_LIMIT  "not supported yet: this limit is not enforced"
#define TT_WARN_NO_RWOP   "not supported yet: treated as ReadWriteOnce"

/* Adds to ret_issues the warnings about an object of a built-in kind, including its pod spec or pod
 * template: unsupported fields, suspicious resource quantities such as fractional bytes, the kind's
 * own warnings, and violations of warn_level, the Pod Security level that its namespace warns
 * about. Does nothing for a custom resource. */
void tt_object_warnings(const struct tt_object *object, enum tt_pod_security warn_level,
                        struct tt_issues *ret_issues);

#endif
