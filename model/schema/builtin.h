/* The schema files as the build embedded them (module.cmake, embed.cmake).
 *
 * Ownership: static, immutable. Thread: any. Errors: as of tt_registry_new. */
#ifndef MODEL_SCHEMA_BUILTIN_H
#define MODEL_SCHEMA_BUILTIN_H

#include <stddef.h>

#include "base/err.h"

struct kinds_builtin {
    const char *file;           /* "pod.json" */
    const unsigned char *bytes; /* JSON as in the file; not NUL-terminated */
    size_t size;                /* of bytes */
};
extern const struct kinds_builtin kinds_builtin[];
extern const size_t kinds_builtin_count;

struct tt_registry;
/* A registry of these files: tt_registry_new gives it those above. */
int kinds_registry_of(const struct kinds_builtin *files, size_t count,
                      struct tt_registry **ret_registry, struct tt_err *err) TT_MUST_USE;

#endif
