/* Calls any operation of an AWS service, as described by botocore's service models: builds and
 * signs the HTTP request, and converts the response to JSON. It does no I/O.
 *
 *   tt_aws_operation_open → tt_aws_request_build → tt_aws_sign → (HTTP) → tt_aws_response_read
 *
 * Sources: the AWS protocol specifications of Smithy (smithy.io/2.0/aws/protocols), and AWS,
 * "Create a signed AWS API request".
 *
 * Ownership: results are in the operation's arena and borrow from the arguments.
 * Thread: one per arena.
 * Errors: TT_ENOTFOUND for an unknown operation, TT_EINVALID for parameters that do not fit the
 * model, TT_EPROTO for an unreadable response, TT_ETOOLARGE if the arena is full. */
#ifndef LIB_AWS_AWS_H
#define LIB_AWS_AWS_H

#include "lib/json/json.h"

/* How JSON represents parameters and results. Every style matches parameter names without regard to
 * case, and converts other values to JSON text where the model expects a string or a blob. */
enum tt_aws_style {
    /* As in aws-sdk tasks: names such as DbInstanceArn, RFC 3339 timestamps, blobs as text. */
    TT_AWS_STYLE_SDK,
    /* As in optimized integrations: the model's names with a capital first letter, timestamps in
     * Unix milliseconds, blobs in base64. */
    TT_AWS_STYLE_OPTIMIZED,
    /* The same, except that a blob which is the whole HTTP body is a JSON value. */
    TT_AWS_STYLE_JSON_BODY,
};

struct tt_aws_operation {
    struct tt_arena *arena; /* borrowed */
    enum tt_aws_style style;
    struct tt_str name;         /* as in the model: "PutObject" */
    struct tt_str title;        /* of the service, as in error names: "DynamoDb" */
    struct tt_str signing_name; /* of the service */
    /* Private. */
    yyjson_val *service, *model;
    yyjson_val **structures;
    size_t structure_count;
};
/* Reports whether there is a model for `service`, which is named as in an aws-sdk resource. */
bool tt_aws_has_service(struct tt_str service);
/* Reports whether `service` has the operation `name`, ignoring case, without loading its model. */
bool tt_aws_has_operation(struct tt_str service, struct tt_str name);
/* Loads the operation `name`, ignoring case, of `service` (such as "dynamodb") into the arena,
 * which takes up to 8 MiB. The style is TT_AWS_STYLE_SDK until the caller changes it. */
int tt_aws_operation_open(struct tt_arena *arena, struct tt_str service, struct tt_str name,
                          struct tt_aws_operation *ret_operation, struct tt_err *err) TT_MUST_USE;

struct tt_aws_header {
    struct tt_str name, value;
};
enum { TT_AWS_HEADERS_MAX = 64 };

struct tt_aws_request {
    struct tt_str method;
    struct tt_str host_prefix; /* precedes the host of AWS's own endpoint; may be empty */
    struct tt_str path;        /* escaped */
    struct tt_str query;       /* escaped, without '?' */
    struct tt_aws_header headers[TT_AWS_HEADERS_MAX];
    size_t header_count;
    struct tt_str body;
};
/* Builds the unsigned request for `parameters`, a JSON object or NULL. Rejects unknown members and
 * wrong types, but not missing required members, unless the host or path needs them. `token`, which
 * may be empty, is the default of the operation's idempotency token. */
int tt_aws_request_build(const struct tt_aws_operation *operation, yyjson_val *parameters,
                         struct tt_str token, struct tt_aws_request *ret_request,
                         struct tt_err *err) TT_MUST_USE;
/* Builds the unsigned request of an apigateway:invoke task, which has no model, from its Method,
 * Stage, Path, Headers, QueryParameters and RequestBody. Omits the stage "$default" from the path.
 * Does not validate the parameters; fails only with TT_ETOOLARGE. */
int tt_aws_gateway_request(struct tt_arena *arena, yyjson_val *parameters,
                           struct tt_aws_request *ret_request, struct tt_err *err) TT_MUST_USE;
/* Returns "https://HOST" of AWS's own endpoint in *region, including the request's host prefix, or
 * "" if the arena is full. For a global service, replaces *region with its fixed signing region. */
struct tt_str tt_aws_endpoint(const struct tt_aws_operation *operation,
                              const struct tt_aws_request *request, struct tt_str *region);

struct tt_aws_signer {
    struct tt_str key_id, key, session; /* the session token may be empty */
    struct tt_str region, service;      /* the signature's scope */
    uint64_t now_ms;                    /* Unix time */
};
/* Adds the headers of a Signature Version 4 to a request for `endpoint`, "SCHEME://HOST[/PATH]".
 * Returns TT_EINVALID if one of them cannot be added, for example because the request has it. */
int tt_aws_sign(struct tt_arena *arena, const struct tt_aws_signer *signer, struct tt_str endpoint,
                struct tt_aws_request *request, struct tt_err *err) TT_MUST_USE;

struct tt_aws_response {
    uint32_t status;
    const struct tt_aws_header *headers;
    size_t header_count;
    struct tt_str body;
};
/* Converts a response to a value of `doc`: {status, requestId, output} for a success, and {status,
 * requestId, service, code, exception, message} for an error (a status of 300 or more, or an S3
 * <Error> body). Both return TT_OK. `exception` is the name of the error's class, and is absent if
 * the model does not list the code. `output` omits members that the model does not describe. */
int tt_aws_response_read(const struct tt_aws_operation *operation,
                         const struct tt_aws_response *response, yyjson_mut_doc *doc,
                         yyjson_mut_val **ret_result, struct tt_err *err) TT_MUST_USE;
/* Returns the value of the first header called `name`, ignoring case, or TT_STR_NONE. */
struct tt_str tt_aws_header(const struct tt_aws_header *headers, size_t count, struct tt_str name);
/* Converts bytes to a value of `doc`: JSON if `parses` is set and they are valid JSON, else a
 * string with U+FFFD in place of NUL and invalid UTF-8. Returns NULL if the arena is full. */
yyjson_mut_val *tt_aws_bytes_value(struct tt_arena *arena, yyjson_mut_doc *doc, struct tt_str bytes,
                                   bool parses);

#endif
