/* How the types of a provider become kinds: each as a CustomResourceDefinition, like those that
 * users write.
 *
 * A resource such as time_static becomes the kind TimeStatic of group terraform.tutti.dev; a data
 * source, named data.aws_ami, the kind DataAwsAmi. Arguments keep the names that Terraform's
 * documentation has for them.
 * Ownership: results live in the document. Thread: one per document. Errors: NULL, the arena is
 * full. */
#ifndef RECONCILER_TERRAFORM_DEFINITION_H
#define RECONCILER_TERRAFORM_DEFINITION_H

#include "reconciler/terraform/schema.h"

#define TF_GROUP "terraform.tutti.dev" /* of these kinds */

/* Name of its definition: "timestatics.terraform.tutti.dev". */
enum { TF_DEFINITION_NAME_SIZE = 256 };
void tf_definition_name(struct tt_str type_name, char out[TF_DEFINITION_NAME_SIZE]);
yyjson_mut_val *tf_definition(yyjson_mut_doc *doc, struct tt_str type_name,
                              const struct tf_type *type);

/* Builds the `provider` member of an effect request from a Provider's spec. Requests are stored
 * and compared, so they use the stored spelling (model/object/renames.h). */
yyjson_mut_val *tf_provider_request(yyjson_mut_doc *doc, yyjson_val *spec);

#endif
