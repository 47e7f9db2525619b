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
/* Replaces the content of `text` with the CustomResourceDefinition for the provider's type
 * `type_name`, as JSON. Omits descriptions and then deeply nested fields until it fits the buffer's
 * limit. Returns TT_ENOTFOUND, TT_EPROTO or TT_ETOOLARGE, with a message that names the type. */
int tf_definition_write(const struct tf_description *description, struct tt_str type_name,
                        struct tt_buf *text, struct tt_err *err) TT_MUST_USE;

/* Reports whether a Provider has a valid spec.source, but its status.lock is missing, has no
 * hashes, or does not match spec.source and the constraint spec.version. */
bool tf_provider_needs_lock(yyjson_val *provider);
/* Builds the `provider` member of an effect request from a Provider: its executable or package,
 * configuration and secrets. Requests are stored and compared, so renamed fields keep their stored
 * names (model/object/renames.h). Returns NULL if the arena is full. */
yyjson_mut_val *tf_provider_request(yyjson_mut_doc *doc, yyjson_val *provider);

#endif
