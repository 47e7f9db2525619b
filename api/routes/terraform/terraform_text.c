/* Scanning and packing a 16 MiB state takes about 0.1 s, which is rare enough to run on the
 * request's thread. States are repetitive and compress about tenfold, so few exceed the packed
 * limit. */
#include "api/routes/terraform/terraform_text.h"

#include <zstd.h>

#include "api/routes/features.h"
#include "lib/json/scan.h"

enum {
    LEVEL = 3,
    TEXT_MAX = 200,             /* a longer lineage or version is truncated */
    STRING_SIZE_MAX = 64 << 10, /* a longer one is ignored */
};

/* Stores the text of the first member names[i] of `object` in values[i], which starts empty. */
static void find_members(struct tt_str object, const char *const names[], size_t count,
                         struct tt_str values[])
{
    for (struct tt_json_scan scan = tt_json_scan_of(object, '{'); tt_json_scan_next(&scan);) {
        for (size_t i = 0; i < count; i++) {
            if (values[i].len == 0 && tt_str_eq_c(scan.key, names[i])) {
                values[i] = scan.value;
            }
        }
    }
}

static int64_t count_instances(struct tt_str resources)
{
    enum { MODE, INSTANCES, COUNT };
    static const char *const names[COUNT] = {"mode", "instances"};
    int64_t count = 0;
    for (struct tt_json_scan scan = tt_json_scan_of(resources, '['); tt_json_scan_next(&scan);) {
        struct tt_str values[COUNT] = {0};
        find_members(scan.value, names, COUNT, values);
        if (tt_str_eq(values[MODE], TT_STR("\"managed\""))) {
            struct tt_json_scan instances = tt_json_scan_of(values[INSTANCES], '[');
            while (tt_json_scan_next(&instances)) {
                count++;
            }
        }
    }
    return count;
}

/* Decodes the JSON string `json`. Any other value yields "". */
static int read_string(struct tt_arena *arena, struct tt_str json, struct tt_str *ret_text,
                       struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    bool is_string = json.len > 0 && json.len <= STRING_SIZE_MAX && json.ptr[0] == '"';
    int r = is_string ? tt_json_read(arena, json, &doc, err) : TT_OK;
    *ret_text =
        doc != NULL ? tt_utf8_head(tt_json_str_of(yyjson_doc_get_root(doc)), TEXT_MAX) : TT_STR("");
    return r;
}

int terraform_head_read(struct tt_arena *arena, struct tt_str state,
                        struct terraform_head *ret_head, struct tt_err *err)
{
    enum { VERSION, ENCRYPTED_DATA, SERIAL, RESOURCES, LINEAGE, TERRAFORM_VERSION, COUNT };
    static const char *const names[COUNT] = {"version",   "encrypted_data", "serial",
                                             "resources", "lineage",        "terraform_version"};
    struct tt_str values[COUNT] = {0};
    if (state.len > TT_API_TERRAFORM_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
    }
    int r = tt_json_scan_validate(state, err);
    if (r) {
        return TT_WRAP(err, r, "not a Terraform state");
    }
    find_members(state, names, COUNT, values);
    /* OpenTofu's encrypted states expose little more than serial and lineage. */
    bool is_encrypted = values[ENCRYPTED_DATA].len > 0;
    if (values[VERSION].len == 0 && !is_encrypted) {
        return TT_FAIL(err, TT_EBADREQUEST, "not a Terraform state: it has no version");
    }
    *ret_head = (struct terraform_head){.resource_count =
                                            is_encrypted ? -1 : count_instances(values[RESOURCES])};
    (void)tt_str_to_i64(values[SERIAL], &ret_head->serial); /* otherwise 0 */
    r = read_string(arena, values[LINEAGE], &ret_head->lineage, err);
    return r ? r : read_string(arena, values[TERRAFORM_VERSION], &ret_head->version, err);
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
