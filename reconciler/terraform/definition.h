/* Generates a CustomResourceDefinition for each type of a Terraform provider.
 *
 * The resource time_static becomes the kind TimeStatic in the group terraform.tutti.dev, and the
 * data source data.aws_ami becomes DataAwsAmi. Arguments keep their Terraform names.
 *
 * Ownership: results are allocated in the document.
 * Thread: one per document.
 * Errors: NULL if the arena is full. */
#ifndef RECONCILER_TERRAFORM_DEFINITION_H
#define RECONCILER_TERRAFORM_DEFINITION_H

#include "reconciler/terraform/schema.h"

#define TF_GROUP "terraform.tutti.dev" /* of the generated kinds */

/* Buffer size for a definition's name, such as "timestatics.terraform.tutti.dev". */
enum { TF_DEFINITION_NAME_SIZE = 256 };
void tf_definition_name(struct tt_str type_name, char out[TF_DEFINITION_NAME_SIZE]);
/* Builds, in `doc`, the CustomResourceDefinition for the Terraform type `type_name`, whose schema
 * is `type`. Returns NULL if the arena is full. */
yyjson_mut_val *tf_definition(yyjson_mut_doc *doc, struct tt_str type_name,
                              const struct tf_type *type);

/* Builds the `provider` member of an effect request from a Provider's spec: its program, sha256,
 * configuration and secrets. Requests are stored and compared, so renamed fields keep their stored
 * names (model/object/renames.h). Returns NULL if the arena is full. */
yyjson_mut_val *tf_provider_request(yyjson_mut_doc *doc, yyjson_val *spec);

#endif
