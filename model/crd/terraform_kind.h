/* Derives the name of the kind that represents a type of a Terraform provider.
 *
 * Ownership: results are in the caller's buffer.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_CRD_TERRAFORM_KIND_H
#define MODEL_CRD_TERRAFORM_KIND_H

#include "base/str.h"

enum { TT_TERRAFORM_KIND_SIZE = 60 }; /* with the NUL; "List" must still fit into a DNS label */

/* Converts "time_static" to "TimeStatic" and "data.aws_ami" to "DataAwsAmi", and returns the text
 * in `out`. While the name is too long, the words after the provider's name are reduced to their
 * initials, from left to right. Stored objects depend on the result, so it must never change. */
struct tt_str tt_terraform_kind(struct tt_str type, char out[TT_TERRAFORM_KIND_SIZE]);

#endif
