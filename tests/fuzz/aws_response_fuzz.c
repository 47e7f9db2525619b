/* Fuzzes the AWS protocols. The first byte selects an operation and a style. The rest is read as
 * the body and headers of a response, whose result must be valid JSON, and as parameters. */
#include "lib/aws/aws.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

static const char *const operations[][2] = {
    {"dynamodb", "PutItem"}, {"sns", "Publish"},      {"sts", "AssumeRole"}, {"lambda", "Invoke"},
    {"s3", "PutBucketAcl"},  {"s3", "ListObjectsV2"}, {"s3", "GetObject"},   {"s3", "PutObject"}};

static void send_as_parameters(const struct tt_aws_operation *operation, struct tt_str text)
{
    const struct tt_aws_signer signer = {TT_STR("id"), TT_STR("key"),           TT_STR(""),
                                         TT_STR("r"),  operation->signing_name, 0};
    struct tt_aws_request request;
    yyjson_doc *doc = NULL;
    if (tt_json_read(operation->arena, text, &doc, NULL) == TT_OK &&
        tt_aws_request_build(operation, yyjson_doc_get_root(doc), TT_STR("t"), &request, NULL) ==
            TT_OK) {
        int r = tt_aws_sign(operation->arena, &signer, TT_STR("https://h"), &request, NULL);
        TT_ASSERT(r == TT_OK || r == TT_EINVALID || r == TT_ETOOLARGE);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    TT_AUTO_BUF struct tt_buf out = {0};
    struct tt_aws_operation operation;
    yyjson_mut_val *result = NULL;
    if (size == 0) {
        return 0;
    }
    struct tt_str text = tt_str((const char *)data + 1, size - 1), line = tt_str_head(text, 40);
    const struct tt_aws_header headers[] = {{TT_STR("Last-Modified"), line},
                                            {TT_STR("Content-Length"), line},
                                            {TT_STR("x-amz-meta-a"), line}};
    const struct tt_aws_response response = {data[0] & 8 ? 400 : 200, headers, 3, text};
    const char *const *names = operations[data[0] % 8];
    int r = tt_aws_operation_open(arena, tt_str_c(names[0]), tt_str_c(names[1]), &operation, NULL);
    TT_ASSERT(r == TT_OK);
    operation.style = (enum tt_aws_style)(data[0] / 16 % 3);
    send_as_parameters(&operation, text);
    tt_buf_init(&out, TT_JSON_SIZE_MAX);
    if (tt_aws_response_read(&operation, &response, tt_json_new(arena), &result, NULL) == TT_OK) {
        tt_json_mut_write(&out, result);
        TT_ASSERT(tt_utf8_valid(tt_buf_view(&out)));
    }
    return 0;
}
