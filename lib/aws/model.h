/* The reduced service models (README.md), and the parts that the protocols share.
 *
 * Ownership: shapes borrow from their operation; values are in its arena.
 * Thread: one per arena.
 * Errors: as in aws.h. */
#ifndef LIB_AWS_MODEL_H
#define LIB_AWS_MODEL_H

#include "lib/aws/aws.h"

enum { AWS_TEXT_SIZE_MAX = 2 << 20 }; /* of a request body, and of any part of a request */

/* One service, as models.py generates it. */
struct aws_packed_model {
    const char *name;
    uint32_t head_size; /* of the line that names the operations, with its newline */
    uint32_t size;      /* of both lines */
    uint32_t packed_size;
    const char *packed; /* in zlib format */
};
extern const struct aws_packed_model aws_models[];
extern const size_t aws_model_count;

/* Opens the operation `name`, ignoring case, from `text`: an unpacked model, which is a line of
 * operation names followed by a line of JSON. The result borrows from `text`. */
int aws_operation_parse(struct tt_arena *arena, struct tt_str text, struct tt_str name,
                        struct tt_aws_operation *ret_operation, struct tt_err *err) TT_MUST_USE;
/* Reports whether the service uses `protocol`, such as "rest-xml". */
bool aws_uses(const struct tt_aws_operation *operation, const char *protocol);

enum {
    AWS_STRING = 's',
    AWS_INTEGER = 'i',
    AWS_FLOAT = 'f',
    AWS_BOOLEAN = 'b',
    AWS_TIMESTAMP = 't',
    AWS_BLOB = 'y',
    AWS_DOCUMENT = 'd',
    AWS_LIST = 'l',
    AWS_MAP = 'm',
    AWS_STRUCTURE = 'S',
};
struct aws_shape {
    char type;
    yyjson_val *traits;  /* may be NULL */
    yyjson_val *members; /* of a structure; may be NULL */
};
/* Returns the shape that a node of the model describes. NULL is a structure without members. */
struct aws_shape aws_shape_of(const struct tt_aws_operation *operation, yyjson_val *node);
/* Returns the shape of a list's items or a map's values ("e"), or of a map's keys ("k"). */
struct aws_shape aws_shape_part(const struct tt_aws_operation *operation, struct aws_shape shape,
                                const char *part);
/* Returns the text of a trait, or `fallback` if the shape lacks it. A trait is an attribute of a
 * shape, with a short key such as "n" for the name on the wire. */
struct tt_str aws_trait(struct aws_shape shape, const char *trait, struct tt_str fallback);
static inline bool aws_has_trait(struct aws_shape shape, const char *trait)
{
    return yyjson_obj_get(shape.traits, trait) != NULL;
}
/* Reports whether a member is bound to `location`, such as "header". "" is the body. */
static inline bool aws_is_in(struct aws_shape shape, const char *location)
{
    return tt_str_eq_c(aws_trait(shape, "l", TT_STR("")), location);
}

/* A parameter that has been checked against its shape. */
struct aws_value {
    struct aws_shape shape;
    struct tt_str name;             /* the member's name in the model, or the key in a map */
    struct tt_str text;             /* a scalar, the bytes of a blob, or a document as JSON */
    int64_t time_ms;                /* a timestamp, in Unix time */
    bool is_null;                   /* only items of lists and maps can be null */
    struct aws_value *first, *next; /* the first child, and the next sibling */
};
/* Converts `parameters`, which may be NULL, to the tree *ret_input, following the operation's input
 * shape. Rejects unknown members and wrong types, omits null structure members, and does not check
 * required members. `token`, unless empty, is the default of the idempotency token. */
int aws_bind(const struct tt_aws_operation *operation, yyjson_val *parameters, struct tt_str token,
             struct aws_value **ret_input, struct tt_err *err) TT_MUST_USE;
/* Returns a string unchanged and any other value as JSON. Returns TT_STR_NONE if the JSON exceeds
 * AWS_TEXT_SIZE_MAX or the arena is full. */
struct tt_str aws_text_of(struct tt_arena *arena, yyjson_val *json);
/* Copies a buffer into the arena. Returns TT_STR_NONE if either has overflowed. */
struct tt_str aws_keep(struct tt_arena *arena, const struct tt_buf *buf);

/* Appends a scalar as unquoted, unescaped text; a blob becomes base64. `format` ("iso8601",
 * "rfc822" or "unixTimestamp") applies to a timestamp whose shape specifies none. */
void aws_write_scalar(struct tt_buf *out, const struct aws_value *value, const char *format);
/* Appends `text`, percent-encoding all but letters, digits, "-._~" and the characters in `kept`. */
void aws_escape(struct tt_buf *out, struct tt_str text, const char *kept);
void aws_write_base64(struct tt_buf *out, struct tt_str bytes);
/* Parses an ISO 8601 or RFC 822 timestamp, or Unix seconds, into Unix milliseconds. A missing zone
 * means UTC, and a number too large for seconds counts as milliseconds. Returns false if `text` is
 * malformed or outside the years 1 to 9999. */
bool aws_time_parse(struct tt_str text, int64_t *ret_ms);
/* Appends a timestamp as "iso8601", "rfc822" or "unixTimestamp". */
void aws_time_write(struct tt_buf *out, int64_t ms, struct tt_str format);

/* Append the body of a request in one protocol. */
void aws_write_json(struct tt_buf *out, const struct aws_value *value);
void aws_write_xml(struct tt_buf *out, const struct aws_value *value, struct tt_str name);
void aws_write_query(struct tt_buf *out, const struct tt_aws_operation *operation,
                     const struct aws_value *input);

#endif
