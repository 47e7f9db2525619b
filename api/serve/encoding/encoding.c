/* Only Tables and computed documents are compressed. Go clients accept gzip by default, and
 * compressing their objects and lists would cost more CPU time than serving them. */
#include "api/serve/encoding/encoding.h"

#include "lib/http/gzip.h"
#include "lib/yaml/write.h"

enum { GZIP_SIZE_MIN = 32 << 10, BODY_SIZE_MAX = 32 << 20 };

static bool write_yaml(struct tt_buf *out, const struct tt_http_part *parts, size_t part_count)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, API_YAML_SOURCE_SIZE_MAX + (64 << 10));
    for (size_t i = 0; i < part_count; i++) {
        tt_buf_str(&json, parts[i].bytes);
    }
    yyjson_doc *doc =
        tt_buf_ok(&json) ? yyjson_read(json.ptr, json.len, YYJSON_READ_NUMBER_AS_RAW) : NULL;
    if (doc == NULL) {
        return false;
    }
    tt_yaml_write(out, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    return tt_buf_ok(out);
}

static bool is_compressible(const struct api_request *rq, const struct tt_http_part *parts,
                            size_t part_count)
{
    bool is_computed =
        rq->format == API_FORMAT_TABLE || rq->path.route != NULL || rq->path.subresource.len > 0;
    if (!is_computed || rq->http->method != TT_HTTP_GET || !tt_http_accepts_gzip(rq->ex)) {
        return false;
    }
    size_t size = 0;
    for (size_t i = 0; i < part_count; i++) {
        size += parts[i].bytes.len;
    }
    return size >= GZIP_SIZE_MIN && size <= BODY_SIZE_MAX;
}

bool api_encode(struct api_request *rq, const char *content_type, const struct tt_http_part *parts,
                size_t part_count, struct api_encoded *ret_encoded)
{
    bool is_gzip = !rq->is_yaml && is_compressible(rq, parts, part_count);
    if ((!rq->is_yaml && !is_gzip) || strcmp(content_type, "application/json") != 0) {
        return false;
    }
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, BODY_SIZE_MAX);
    bool ok = is_gzip ? tt_http_gzip(&out, parts, part_count) : write_yaml(&out, parts, part_count);
    char *body = ok ? tt_arena_alloc(rq->arena, out.len) : NULL;
    if (body == NULL) {
        return false;
    }
    for (size_t i = 0; i < part_count; i++) {
        if (parts[i].owner != NULL && parts[i].release != NULL) {
            parts[i].release(parts[i].owner);
        }
    }
    *ret_encoded = (struct api_encoded){
        .body = {.bytes = tt_str(memcpy(body, out.ptr, out.len), out.len), .owner = rq->arena},
        .content_type = is_gzip ? content_type : "application/yaml",
        .is_gzip = is_gzip};
    return true;
}
