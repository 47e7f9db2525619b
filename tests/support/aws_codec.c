/* Runs lib/aws for tests/integration/aws_codec_test.py, which compares it with botocore.
 *
 * Each line of the input is {service or model, operation, style} with `parameters` or `response`
 * {status, headers, body}. Each output line is the signed request, the result or {error}. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/aws/model.h"
#include "lib/json/build.h"

static int build(const struct tt_aws_operation *operation, yyjson_val *job, yyjson_mut_doc *doc,
                 yyjson_mut_val **ret_result, struct tt_err *err)
{
    struct tt_aws_request request;
    struct tt_aws_signer signer = {TT_STR("AKID"),      TT_STR("secret"),        TT_STR("session"),
                                   TT_STR("eu-west-1"), operation->signing_name, 1767323045000};
    int r = tt_aws_request_build(operation, yyjson_obj_get(job, "parameters"),
                                 tt_json_get_str(job, "token"), &request, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str endpoint = tt_aws_endpoint(operation, &request, &signer.region);
    r = tt_aws_sign(operation->arena, &signer, endpoint, &request, err);
    yyjson_mut_val *headers = yyjson_mut_obj(doc);
    for (size_t i = 0; i < request.header_count; i++) {
        TT_ASSERT(tt_json_put_str(doc, headers, request.headers[i].name, request.headers[i].value));
    }
    *ret_result = TT_JSON_BUILD(
        doc, "{method: %, endpoint: %, region: %, path: %, query: %, headers: %, body: %}",
        TT_IN(request.method), TT_IN(endpoint), TT_IN(signer.region), TT_IN(request.path),
        TT_IN(request.query), TT_IN(headers), TT_IN(request.body));
    return r;
}

static int parse(const struct tt_aws_operation *operation, yyjson_val *given, yyjson_mut_doc *doc,
                 yyjson_mut_val **ret_result, struct tt_err *err)
{
    struct tt_aws_header headers[TT_AWS_HEADERS_MAX];
    struct tt_aws_response response = {(uint32_t)tt_json_get_i64(given, "status", 200), headers, 0,
                                       tt_json_get_str(given, "body")};
    yyjson_val *name, *value;
    size_t i, count;
    yyjson_obj_foreach(yyjson_obj_get(given, "headers"), i, count, name, value)
    {
        TT_ASSERT(i < TT_AWS_HEADERS_MAX);
        headers[response.header_count++] =
            (struct tt_aws_header){tt_json_str_of(name), tt_json_str_of(value)};
    }
    return tt_aws_response_read(operation, &response, doc, ret_result, err);
}

static int run(struct tt_arena *arena, yyjson_val *job, yyjson_mut_doc *doc,
               yyjson_mut_val **ret_result, struct tt_err *err)
{
    struct tt_aws_operation operation;
    struct tt_str model = tt_json_get_str(job, "model"), name = tt_json_get_str(job, "operation");
    yyjson_val *response = yyjson_obj_get(job, "response");
    int r = model.len > 0 ? aws_operation_parse(arena, model, name, &operation, err)
                          : tt_aws_operation_open(arena, tt_json_get_str(job, "service"), name,
                                                  &operation, err);
    if (r != TT_OK) {
        return r;
    }
    operation.style = (enum tt_aws_style)tt_json_get_i64(job, "style", 0);
    return response != NULL ? parse(&operation, response, doc, ret_result, err)
                            : build(&operation, job, doc, ret_result, err);
}

int main(void)
{
    TT_AUTO_FREE char *line = tt_xmalloc(TT_JSON_SIZE_MAX);
    while (fgets(line, TT_JSON_SIZE_MAX, stdin) != NULL) {
        TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
        TT_AUTO_BUF struct tt_buf out;
        yyjson_mut_doc *doc = tt_json_new(arena);
        yyjson_mut_val *result = NULL;
        yyjson_doc *job = NULL;
        struct tt_err err;
        tt_err_init(&err);
        tt_buf_init(&out, 16 << 20);
        if (tt_json_read(arena, tt_str_c(line), &job, &err) != TT_OK ||
            run(arena, yyjson_doc_get_root(job), doc, &result, &err) != TT_OK) {
            result = TT_JSON_BUILD(doc, "{error: %}", TT_IN(tt_err_cause(&err)));
        }
        tt_json_mut_write(&out, result);
        (void)puts(out.ptr);
    }
    return EXIT_SUCCESS;
}
