/* Parses a Terraform state into its resources, and converts their attributes to the arguments of an
 * object. Performs no I/O.
 *
 * Attributes that the kind's schema does not let a user set are omitted. So are empty values, which
 * are what a provider records for unset attributes.
 *
 * Ownership: results are in the arena or borrowed from the state's document.
 * Thread: one at a time.
 * Errors: TT_EBADREQUEST, with a remedy, for an unsupported state; TT_ETOOLARGE. */
#ifndef CTL_STACK_TERRAFORM_STATE_H
#define CTL_STACK_TERRAFORM_STATE_H

#include "lib/json/json.h"

enum { CTL_LABEL_SIZE_MAX = 63 };

/* A provider configuration. `plugin`, `alias` and `full_name` are converted to object names, so the
 * alias us_east_1 becomes us-east-1. */
struct ctl_tf_configuration {
    struct tt_str address;     /* such as module.shop.provider["HOST/hashicorp/aws"].west */
    struct tt_str plugin;      /* such as aws */
    struct tt_str alias;       /* such as west; "" if it has none */
    struct tt_str full_name;   /* module, plugin and alias, such as module-shop-aws-west */
    struct tt_str type_prefix; /* first word of its resource types */
    bool is_in_module;         /* declared in a child module */
};
struct ctl_tf_resource {
    struct tt_str address;      /* such as module.shop.aws_instance.web["a"] */
    struct tt_str base_address; /* address without the key, as in dependencies */
    struct tt_str label;        /* unique resource name in the Stack */
    struct tt_str type;         /* such as aws_instance */
    yyjson_val *instance;       /* the instance's entry in the state */
    yyjson_val *attributes;     /* as reported by the provider */
    yyjson_val *sensitive;      /* paths of the sensitive attributes */
    yyjson_val *depends_on;     /* addresses without keys */
    const char *skip_reason;    /* why it cannot be imported, or NULL */
    /* one of the state's configurations; never NULL */
    const struct ctl_tf_configuration *configuration;
};
struct ctl_tf_state {
    struct ctl_tf_resource *resources; /* managed resources, in file order */
    size_t count;
    struct ctl_tf_configuration *configurations; /* those that resources or data sources use */
    size_t configuration_count;
    size_t data_count; /* data sources, which are not imported */
    size_t output_count;
};
int ctl_tf_read(struct tt_arena *arena, yyjson_val *root, struct ctl_tf_state *ret_state,
                struct tt_err *err) TT_MUST_USE;

/* Converts the attributes of a Terraform state resource to a JSON object in `doc`. Keeps the
 * non-empty attributes that the OpenAPI `schema` defines, with "${" escaped so that a Stack does
 * not interpolate it. Omits `id`, `timeouts` and top-level sensitive attributes, but keeps nested
 * sensitive values. Returns NULL if the arena is full. */
yyjson_mut_val *ctl_tf_arguments(yyjson_mut_doc *doc, const struct ctl_tf_resource *resource,
                                 yyjson_val *schema) TT_MUST_USE;
/* Returns a deep copy of `value` in `doc` with "${" escaped as "$${" in string values, but not in
 * keys, so that a Stack does not interpolate it. Returns NULL if the arena is full. */
yyjson_mut_val *ctl_tf_literal(yyjson_mut_doc *doc, yyjson_val *value) TT_MUST_USE;
/* Returns the name of the top-level attribute that `path`, a sensitive attribute path from a
 * Terraform state, refers to. Returns "" for nested paths and list items. */
struct tt_str ctl_tf_sensitive_name(yyjson_val *path);

#endif
