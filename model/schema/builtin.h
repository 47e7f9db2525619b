/* The schema files embedded by the build (model/module.cmake).
 *
 * Ownership: static and immutable.
 * Thread: any.
 * Errors: those of tt_registry_new. */
#ifndef MODEL_SCHEMA_BUILTIN_H
#define MODEL_SCHEMA_BUILTIN_H

#include <stddef.h>

#include "base/embed.h"
#include "base/err.h"

extern const struct tt_embedded_file kinds_builtin[];
extern const size_t kinds_builtin_count;

struct tt_registry;
/* Creates a registry of API kinds from `count` embedded schema files. `count` must be at least 1.
 * Returns TT_EINVALID for an invalid schema. The caller frees the registry with
 * tt_registry_free. */
int kinds_registry_of(const struct tt_embedded_file *files, size_t count,
                      struct tt_registry **ret_registry, struct tt_err *err) TT_MUST_USE;

#endif
