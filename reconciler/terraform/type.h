/* The schema types of a Terraform provider's resources, data sources and configuration, as one tree
 * of blocks, attributes and plain types.
 *
 * Blocks and nested attributes are objects with a schema: each field is required, optional or
 * computed. Objects of plain types have no such flags and are treated as a single value.
 *
 * Ownership: everything is in the arena; strings are copied.
 * Thread: one while building, then read-only.
 * Errors: TT_EPROTO for an invalid schema; TT_ETOOLARGE. */
#ifndef RECONCILER_TERRAFORM_TYPE_H
#define RECONCILER_TERRAFORM_TYPE_H

#include "lib/json/json.h"
#include "proto/tfplugin.pb-c.h"

enum tf_kind {
    TF_STRING,
    TF_NUMBER,
    TF_BOOL,
    TF_ANY, /* dynamic: the value carries its type */
    TF_LIST,
    TF_SET,
    TF_TUPLE,
    TF_MAP,
    TF_OBJECT,
};
enum { TF_SEVERITY_ERROR = 1 }; /* of a diagnostic */

struct tf_type {
    enum tf_kind kind;
    const struct tf_type *item;    /* element type of a list, set or map */
    const struct tf_field *fields; /* of an object or, unnamed, of a tuple */
    size_t field_count;
    bool has_schema; /* a block or nested attribute */
};
struct tf_field {
    struct tt_str name;         /* Terraform's spelling, such as "instance_type" */
    struct tt_str doc;          /* description; may be empty */
    const struct tf_type *type; /* never NULL */
    bool is_required;
    bool is_optional;
    bool is_computed;   /* the provider sets it if the user does not */
    bool is_sensitive;  /* never displayed */
    bool is_write_only; /* never stored in the state; implies is_sensitive */
    bool is_deprecated;
    struct tt_str deprecation; /* the provider's advice; may be empty */
    bool is_block;             /* if absent, an empty collection instead of null */
    bool is_group;             /* a single block that is always present */
};

/* Converts the schema block of a Terraform resource, data source or provider configuration to a
 * type tree in the arena, stored in *ret_type. */
int tf_type_new(struct tt_arena *arena, const Tutti__Tfplugin__Block *block,
                const struct tf_type **ret_type, struct tt_err *err) TT_MUST_USE;
/* Parses a plain type from its JSON form, such as "string" or ["list", "string"]. */
int tf_type_parse(struct tt_arena *arena, yyjson_val *json, const struct tf_type **ret_type,
                  struct tt_err *err) TT_MUST_USE;
/* Returns `type` if it is a block or nested attribute (has_schema), or its element type if it is a
 * list, set or map of those. Otherwise returns NULL. */
const struct tf_type *tf_type_nested(const struct tf_type *type);
/* Returns the field of an object type with this name, or NULL. */
const struct tf_field *tf_type_field(const struct tf_type *type, struct tt_str name);

#endif
