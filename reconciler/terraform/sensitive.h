/* Keeps secret values out of what an operation reports: attributes and error messages.
 *
 * A provider marks only some attributes as sensitive, and may repeat any input in another attribute
 * or in an error. The values themselves are therefore searched for (ADR 0359).
 *
 * Ownership: everything is allocated in the document, whose arena must hold secrets.
 * Thread: the document's.
 * Errors: once `is_full` is set, no attribute or message is reported. */
#ifndef RECONCILER_TERRAFORM_SENSITIVE_H
#define RECONCILER_TERRAFORM_SENSITIVE_H

#include "reconciler/terraform/settings.h"

enum tf_origin {
    TF_FROM_ARGUMENT, /* a Secret in spec.argumentSecrets */
    TF_FROM_PROVIDER, /* a Secret in the Provider's spec.secrets */
    TF_FROM_RESULT,   /* an attribute that the provider marks as sensitive */
    TF_ORIGIN_COUNT,
};
struct tf_secrets {
    yyjson_mut_doc *doc;                     /* borrowed */
    yyjson_mut_val *values[TF_ORIGIN_COUNT]; /* lists of strings, with their encodings, or NULL */
    size_t restored_count; /* the first TF_FROM_ARGUMENT values, which were retained */
    size_t searched_size;  /* the work of all searches so far */
    bool has_user_input;   /* messages may quote text that the resource's author chose */
    bool is_full;          /* a value could not be recorded or searched for */
};

/* Records a copy of `value`, without surrounding whitespace, as a secret. If that has at least 4
 * bytes, also records the URL-encoded, JSON-escaped and base64 forms. Sets secrets->is_full if the
 * arena is full. */
void tf_secrets_add(struct tf_secrets *secrets, enum tf_origin origin, struct tt_str value);
/* Records, as TF_FROM_RESULT, every string in the attributes of `state` that `type` marks as
 * sensitive. Ignores numbers and booleans. `state` may be NULL. */
void tf_secrets_add_results(struct tf_secrets *secrets, const struct tf_type *type,
                            yyjson_mut_val *state);
/* Returns the list of the values from spec.argumentSecrets that occur in `state` or are unsigned
 * integers, each truncated to 2 KiB. They are stored with the encrypted state, so that they stay
 * hidden after their Secret changes. Returns NULL if the arena is full. */
yyjson_mut_val *tf_secrets_retained(struct tf_secrets *secrets, yyjson_mut_val *state);
/* Records the values in a list that tf_secrets_retained returned. Call it before adding any
 * TF_FROM_ARGUMENT value. */
void tf_secrets_restore(struct tf_secrets *secrets, yyjson_val *retained);
/* Appends up to 256 KiB of `message` to `buf`, with "(sensitive value)" in place of each secret
 * value and of each part of one that has at least 8 bytes. Shorter values match only as whole
 * words. With secrets->has_user_input, a part of a Provider's or a restored value is certain to be
 * replaced only if it has at least 31 bytes. Appends a fixed error message instead if
 * secrets->is_full is set or the search is too expensive. */
void tf_secrets_redact(const struct tf_secrets *secrets, struct tt_str message, struct tt_buf *buf);

struct tf_attributes {
    yyjson_mut_val *visible;   /* for status.attributes */
    yyjson_mut_val *sensitive; /* the top-level attributes that have sensitive parts, complete */
};
/* Splits `state` into its visible and its sensitive attributes. Neither has the arguments that
 * `argument_secrets` lists, or any value that contains the value of a Secret. A value that repeats
 * a sensitive attribute is sensitive too. Those attributes and the Provider's Secrets are searched
 * for only if they have at least 16 bytes. Call tf_secrets_add_results first. Returns false if the
 * arena is full or secrets->is_full is set. */
bool tf_secrets_split(struct tf_secrets *secrets, const struct tf_type *type, yyjson_mut_val *state,
                      yyjson_val *argument_secrets, struct tf_attributes *ret) TT_MUST_USE;
/* Returns the name of a member of `arguments` that contains the value of a Secret, or "". Ignores
 * values of the Provider's Secrets that have fewer than 16 bytes. */
struct tt_str tf_secrets_find(struct tf_secrets *secrets, yyjson_mut_val *arguments);

/* Sets the argument at `path`, such as "user[0].password" or "tags[example.com/key]", to `value`,
 * and creates the blocks, lists and maps on the way. An index may be the length of its list, which
 * appends an item. The index of a list with one block may be omitted. Sets nothing inside a value
 * that is known only after apply. Returns TT_EINVALID if the path cannot be set. */
int tf_argument_set(yyjson_mut_doc *doc, yyjson_mut_val *arguments, struct tt_str path,
                    struct tt_str value, struct tt_err *err) TT_MUST_USE;

#endif
