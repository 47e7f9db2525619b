/* Converts provider values between JSON (for users and the store) and MessagePack (on the wire).
 *
 * An unknown value is a special marker in the document (tf_is_unknown), serialized as "(known after
 * apply)". Numbers keep every digit. Sets are kept sorted, so equal values have equal documents.
 * Sources: the MessagePack specification and Terraform's object-wire-format.md.
 *
 * Ownership: values belong to the document that they are created in.
 * Thread: one per document.
 * Errors: TT_EPROTO if the bytes are not a value of the type; TT_ETOOLARGE. */
#ifndef RECONCILER_TERRAFORM_VALUE_H
#define RECONCILER_TERRAFORM_VALUE_H

#include "reconciler/terraform/type.h"

enum { TF_VALUE_SIZE_MAX = 4 << 20 };

/* Creates the marker for a Terraform value that is known only after apply. Returns NULL if the
 * arena is full. */
yyjson_mut_val *tf_unknown(yyjson_mut_doc *doc);
bool tf_is_unknown(yyjson_mut_val *value);
/* Replaces, in place and recursively, every string in `value` that contains TT_UNKNOWN with the
 * tf_unknown marker. A Stack's plan inserts that text for a reference that it cannot resolve yet
 * (model/stack/interpolate.h). */
void tf_mark_unknown(yyjson_mut_val *value);

/* Returns a new array with the elements of the Terraform set `set`, sorted by their JSON text, or
 * NULL if the arena is full. The elements are moved, not copied, so do not use `set` afterwards. */
yyjson_mut_val *tf_set_sorted(yyjson_mut_doc *doc, yyjson_mut_val *set);

/* Decodes `bytes`, a Terraform MessagePack value of `type`, into a JSON value in `doc`. */
int tf_value_read(yyjson_mut_doc *doc, const struct tf_type *type, struct tt_str bytes,
                  yyjson_mut_val **ret_value, struct tt_err *err) TT_MUST_USE;
/* Appends `value`, which comes from tf_value_read or tf_settings, to `buf` as Terraform
 * MessagePack. Marks the buffer as failed if the value is too large or does not match the type. */
void tf_value_write(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *value);

#endif
