/* A Terraform state as data: the resources in it, and what of them becomes arguments of an object.
 *
 * Pure: the file's text and a kind's schema go in. What a schema does not let a user set is left
 * out, as are empty values: they are what a provider has when nothing is set.
 * Ownership: results live in the arena or borrow from the state's document. Thread: one.
 * Errors: TT_EBADREQUEST for a state that this cannot read, with the way out; TT_ETOOLARGE. */
#ifndef CTL_STACK_TERRAFORM_STATE_H
#define CTL_STACK_TERRAFORM_STATE_H

#include "lib/json/json.h"

enum { CTL_LABEL_SIZE_MAX = 63 };

struct ctl_tf_resource {
    struct tt_str address;  /* module.shop.aws_instance.web["a"], as Terraform calls it */
    struct tt_str whole;    /* the same without the key: what dependencies name */
    struct tt_str label;    /* its name in a Stack; no other one's */
    struct tt_str type;     /* aws_instance */
    struct tt_str alias;    /* of the provider's configuration; "": the default one */
    yyjson_val *instance;   /* all that the file says of it */
    yyjson_val *attributes; /* as the provider said them */
    yyjson_val *sensitive;  /* paths of those that are secret */
    yyjson_val *depends_on; /* addresses without keys */
    const char *unfit;      /* why it is not to be adopted; NULL: nothing against it */
};
struct ctl_tf_state {
    struct ctl_tf_resource *resources; /* managed ones, in the order of the file */
    size_t count;                      /* of resources */
    size_t data_count;                 /* data sources: there is nothing to adopt */
    size_t output_count;               /* outputs */
};
int ctl_tf_read(struct tt_arena *arena, yyjson_val *root, struct ctl_tf_state *ret_state,
                struct tt_err *err) TT_MUST_USE;

/* The attributes that the schema (an OpenAPI one) has, without those that are secret; texts with
 * ${ as Stacks want them. NULL: the arena is full. */
yyjson_mut_val *ctl_tf_arguments(yyjson_mut_doc *doc, const struct ctl_tf_resource *resource,
                                 yyjson_val *schema) TT_MUST_USE;
/* A copy of any value with such texts. */
yyjson_mut_val *ctl_tf_literal(yyjson_mut_doc *doc, yyjson_val *value) TT_MUST_USE;
/* Is the path only this attribute? Deeper ones, and items of lists, are not found so. */
struct tt_str ctl_tf_sensitive_name(yyjson_val *path);

#endif
