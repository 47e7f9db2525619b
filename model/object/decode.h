/* Type-checks, normalizes, defaults and validates a JSON tree against a schema type.
 *
 * Ownership: modifies the tree in place.
 * Thread: the arena's.
 * Errors: TT_EBADREQUEST, naming the field, for a value of the wrong type. */
#ifndef MODEL_OBJECT_DECODE_H
#define MODEL_OBJECT_DECODE_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct decode {
    yyjson_mut_doc *doc;      /* owns the tree and new values */
    struct tt_arena *arena;   /* the document's; also holds field paths */
    struct tt_issues *issues; /* receives unknown fields; NULL: drop silently */
    struct tt_err *err;       /* borrowed */
    bool ignores_type_errors; /* keeps a value of the wrong type, and continues */
};
/* Checks the JSON value against the schema type and, in place, removes unknown and null fields
 * unless the schema preserves them, and normalizes quantities and times. Reports unknown fields in
 * ctx->issues, if set. Stops at the first value of the wrong type and returns TT_EBADREQUEST.
 * Scalar types of custom resources are left to schema_value_check. */
int kinds_decode(struct decode *ctx, const struct tt_type *type, yyjson_mut_val *val) TT_MUST_USE;

/* Reports whether the name of a top-level member is anything other than kind, apiVersion, metadata
 * or status. Such a "spec member" (spec, data, rules, ...) counts for the generation, and status
 * writes leave it unchanged. */
bool kinds_is_spec(struct tt_str member);

/* Reports whether `type` is one of Kubernetes' own types, judged by its name (io.k8s.api* or
 * io.k8s.kube-aggregator.*). Their values are stored in a "normal form": without the optional
 * members that Go omits when they are empty. */
bool kinds_has_normal_form(const struct tt_type *type);

/* Sets the unset fields of `root` to their schema defaults and runs each type's defaulting
 * functions, top-down. "" and 0 count as unset unless the field is a pointer in Go. With is_status,
 * descends only into metadata and status. For a Kubernetes type (kinds_has_normal_form), also
 * removes the empty members that Go omits. Returns false if the arena is full. */
bool kinds_fill_defaults(yyjson_mut_doc *doc, const struct tt_type *type, yyjson_mut_val *root,
                         bool is_status) TT_MUST_USE;
/* Returns a lower bound of the bytes that the schema's defaults would add to the JSON of `root`,
 * which is 0 only if no field lacks its default. Allocates nothing. */
size_t kinds_missing_defaults_size(const struct tt_type *type, yyjson_mut_val *root);

/* Validates `root` against its schema type (required fields, enums, limits, formats and validation
 * functions) and adds a cause for each error. old is the stored object or NULL; it lets newer
 * checks exempt existing values. With is_status, spec members are skipped. Does not run the update
 * checks (kinds_validate_update). */
void kinds_validate(struct tt_issues *causes, const struct tt_type *type, yyjson_mut_val *root,
                    yyjson_mut_val *old, bool is_status);
/* Runs only the update checks of the root type, which compare `root` with the stored object `old`,
 * and adds a cause for each error. */
void kinds_validate_update(struct tt_issues *causes, const struct tt_type *type,
                           yyjson_mut_val *root, yyjson_mut_val *old);

#endif
