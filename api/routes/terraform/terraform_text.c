/* Parsing and packing a 16 MiB state takes about 50 ms, which is rare enough to run on the
 * request's thread. States are repetitive and compress about tenfold, so few exceed the packed
 * limit. */
#include "api/routes/terraform/terraform_text.h"

#include <zstd.h>

#include "api/routes/features.h"
#include "lib/json/json.h"

enum {
    LEVEL = 3,
    ARENA_CHUNK = 1 << 20,
    ARENA_MAX = 128 << 20, /* fits a parsed state without whitespace */
    TEXT_MAX = 200,        /* a longer lineage or version is truncated */
};

static int64_t count_instances(yyjson_val *resources)
{
    int64_t count = 0;
    size_t i, n;
    yyjson_val *resource;
    yyjson_arr_foreach(resources, i, n, resource)
    {
        if (tt_str_eq_c(tt_json_get_str(resource, "mode"), "managed")) {
            count += (int64_t)yyjson_arr_size(yyjson_obj_get(resource, "instances"));
        }
    }
    return count;
}

static bool copy_str(struct tt_arena *arena, struct tt_str text, struct tt_str *ret_text)
{
    text = tt_utf8_head(text, TEXT_MAX);
    const char *copy = tt_arena_strndup(arena, text.len > 0 ? text.ptr : "", text.len);
    *ret_text = tt_str(copy, copy ? text.len : 0);
    return copy != NULL;
}

int terraform_head_read(struct tt_arena *arena, struct tt_str state,
                        struct terraform_head *ret_head, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(scratch);
    int r = tt_json_read_large(scratch, state, TT_API_TERRAFORM_SIZE_MAX, &doc, err);
    if (r) {
        return TT_WRAP(err, r, "not a Terraform state");
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    /* OpenTofu's encrypted states expose little more than serial and lineage. */
    bool is_encrypted = yyjson_obj_get(root, "encrypted_data") != NULL;
    if (!yyjson_is_obj(root) || (!yyjson_obj_get(root, "version") && !is_encrypted)) {
        return TT_FAIL(err, TT_EBADREQUEST, "not a Terraform state: it has no version");
    }
    struct terraform_head head = {
        .serial = tt_json_get_i64(root, "serial", 0),
        .resource_count = is_encrypted ? -1 : count_instances(yyjson_obj_get(root, "resources")),
    };
    if (!copy_str(arena, tt_json_get_str(root, "lineage"), &head.lineage) ||
        !copy_str(arena, tt_json_get_str(root, "terraform_version"), &head.version)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
    }
    *ret_head = head;
    return TT_OK;
}

int terraform_pack(struct tt_arena *arena, struct tt_str state, struct tt_str *ret_packed,
                   struct tt_err *err)
{
    size_t capacity = ZSTD_compressBound(state.len);
    TT_AUTO_FREE char *bytes =
        tt_try_malloc(capacity, ZSTD_COMPRESSBOUND(TT_API_TERRAFORM_SIZE_MAX));
    if (!bytes) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
    }
    size_t size = ZSTD_compress(bytes, capacity, state.ptr, state.len, LEVEL);
    if (ZSTD_isError(size)) {
        return TT_FAIL(err, TT_EINTERNAL, "zstd: %s", ZSTD_getErrorName(size));
    }
    size_t text_size = tt_base64_encoded_size(size);
    if (text_size > TERRAFORM_PACKED_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the state has %zu bytes (%zu compressed), but the compressed limit is %d: "
                       "split the project, or remove large values from its resources",
                       state.len, text_size, (int)TERRAFORM_PACKED_SIZE_MAX);
    }
    char *text = tt_arena_alloc(arena, text_size + 1);
    if (!text) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
    }
    *ret_packed = tt_str(text, tt_base64_encode(bytes, size, text));
    return TT_OK;
}

static int corrupt(struct tt_err *err)
{
    return TT_FAIL(err, TT_ECORRUPT, "the stored state cannot be unpacked");
}

int terraform_unpack(struct tt_arena *arena, struct tt_str packed, struct tt_str *ret_state,
                     struct tt_err *err)
{
    TT_AUTO_FREE char *bytes = tt_try_malloc(packed.len + 1, TERRAFORM_PACKED_SIZE_MAX + 1);
    ptrdiff_t size = bytes ? tt_base64_decode(packed, bytes, packed.len) : -1;
    unsigned long long state_size =
        size < 0 ? ZSTD_CONTENTSIZE_ERROR : ZSTD_getFrameContentSize(bytes, (size_t)size);
    /* The unknown and error values are larger still. */
    if (state_size > TT_API_TERRAFORM_SIZE_MAX) {
        return corrupt(err);
    }
    char *state = tt_arena_alloc(arena, (size_t)state_size + 1);
    if (!state) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large for this request");
    }
    size_t done = ZSTD_decompress(state, (size_t)state_size, bytes, (size_t)size);
    if (done != state_size) {
        return corrupt(err);
    }
    *ret_state = tt_str(state, done);
    return TT_OK;
}
