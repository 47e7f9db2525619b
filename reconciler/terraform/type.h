/* The types of a Terraform provider: what its resources, data sources and own configuration look
 * like, as one tree of blocks, attributes and plain types.
 *
 * Blocks and nested attributes are objects that have rules: their fields say what a user must and
 * may set and what the provider computes. The objects of plain types have none: they are taken as
 * one value.
 * Ownership: all in the arena; texts are copied. Thread: one while building, then read-only.
 * Errors: TT_EPROTO what no schema can be, TT_ETOOLARGE. */
#ifndef RECONCILER_TERRAFORM_TYPE_H
#define RECONCILER_TERRAFORM_TYPE_H

#include "lib/json/json.h"
#include "proto/tfplugin.pb-c.h"

enum tf_kind {
    TF_STRING,
    TF_NUMBER,
    TF_BOOL,
    TF_ANY, /* brings its type along */
    TF_LIST,
    TF_SET,
    TF_TUPLE,
    TF_MAP,
    TF_OBJECT,
};
struct tf_type {
    enum tf_kind kind;             /* which of the others count */
    const struct tf_type *item;    /* of lists, sets and maps */
    const struct tf_field *fields; /* of objects and, without names, of tuples */
    size_t field_count;            /* of fields */
    bool has_rules;                /* objects: see above */
};
struct tf_field {
    struct tt_str name;         /* as Terraform spells it: "instance_type" */
    struct tt_str doc;          /* its description; may be empty */
    const struct tf_type *type; /* never NULL */
    bool is_required;           /* a user must set it */
    bool is_optional;           /* a user may set it */
    bool is_computed;           /* the provider sets it, when no user does */
    bool is_sensitive;          /* shown to nobody */
    bool is_write_only;         /* never part of a state */
    bool is_block;              /* when absent an empty collection, where an attribute is null */
    bool is_group;              /* a single block that is always there, maybe with nothing set */
};

/* The type of a whole resource, data source or configuration. */
int tf_type_new(struct tt_arena *arena, const Tutti__Tfplugin__Block *block,
                const struct tf_type **ret_type, struct tt_err *err) TT_MUST_USE;
/* A plain type from its JSON: "string", ["list", "string"] … */
int tf_type_parse(struct tt_arena *arena, yyjson_val *json, const struct tf_type **ret_type,
                  struct tt_err *err) TT_MUST_USE;
/* What rules it has for its parts: itself, or its items if it is a collection of objects; NULL when
 * it is taken as one value. */
const struct tf_type *tf_type_ruled(const struct tf_type *type);
const struct tf_field *tf_type_field(const struct tf_type *type, struct tt_str name); /* or NULL */

#endif
