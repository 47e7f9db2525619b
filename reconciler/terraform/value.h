/* Values of a provider's types: as JSON for people and the store, as MessagePack on the wire.
 *
 * In a document, what the provider will only know later is a mark of its own (tf_is_unknown), which
 * is written as a text that says so. Numbers keep every digit. Sets have no order: they are kept
 * sorted, so that equal values are equal documents.
 * Ownership: values live in the document they are made in. Thread: one per document.
 * Errors: TT_EPROTO bytes that are no value of the type, TT_ETOOLARGE.
 * Source: MessagePack's specification; Terraform's object-wire-format.md. */
#ifndef RECONCILER_TERRAFORM_VALUE_H
#define RECONCILER_TERRAFORM_VALUE_H

#include "reconciler/terraform/type.h"

enum { TF_VALUE_SIZE_MAX = 4 << 20 };

/* NULL when the arena is full. */
yyjson_mut_val *tf_unknown(yyjson_mut_doc *doc);
bool tf_is_unknown(yyjson_mut_val *value);
/* Texts that a plan could not fill in yet (model/stack/interpolate.h), anywhere in it, become unknown. */
void tf_mark_unknown(yyjson_mut_val *value);

/* The same set in the one order that all equal sets have; NULL when the arena is full. */
yyjson_mut_val *tf_set_sorted(yyjson_mut_doc *doc, yyjson_mut_val *set);

int tf_value_read(yyjson_mut_doc *doc, const struct tf_type *type, struct tt_str bytes,
                  yyjson_mut_val **ret_value, struct tt_err *err) TT_MUST_USE;
/* value: as tf_value_read or tf_settings (settings.h) gives it. What does not fit, or does not
 * belong there, fails the buffer. */
void tf_value_write(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *value);

#endif
