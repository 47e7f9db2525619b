/* Unpacks the model of a service for each call, which takes less time than the call's TLS
 * handshake and keeps no memory. The models are trusted, because the build generates them. */
#include "lib/aws/model.h"

#define ZLIB_CONST
#include <zlib.h>

static const struct aws_packed_model *find_service(struct tt_str service)
{
    for (size_t i = 0; i < aws_model_count; i++) {
        if (tt_str_eq_c(service, aws_models[i].name)) {
            return &aws_models[i];
        }
    }
    return NULL;
}

/* Decompresses the first `size` bytes of a model. */
static void unpack(const struct aws_packed_model *model, char *out, uint32_t size)
{
    z_stream stream = {.next_in = (const Bytef *)model->packed,
                       .avail_in = model->packed_size,
                       .next_out = (Bytef *)out,
                       .avail_out = size};
    int r = inflateInit(&stream);
    TT_ASSERT(r == Z_OK);
    (void)inflate(&stream, Z_SYNC_FLUSH); /* stops when the output is full */
    TT_ASSERT(stream.avail_out == 0);
    (void)inflateEnd(&stream);
}

/* Returns the position of *name in the list `names`, and corrects its case; or returns -1. */
static ptrdiff_t find_operation(struct tt_str names, struct tt_str *name)
{
    struct tt_str one;
    for (ptrdiff_t i = 0; name->len > 0 && tt_str_cut(&names, ' ', &one); i++) {
        if (tt_str_eq_nocase(one, *name)) {
            *name = one;
            return i;
        }
    }
    return -1;
}

bool tt_aws_has_service(struct tt_str service)
{
    return find_service(service) != NULL;
}

bool tt_aws_has_operation(struct tt_str service, struct tt_str name)
{
    const struct aws_packed_model *model = find_service(service);
    if (model == NULL) {
        return false;
    }
    TT_AUTO_FREE char *head = tt_xmalloc(model->head_size);
    unpack(model, head, model->head_size);
    return find_operation(tt_str(head, model->head_size - 1), &name) >= 0;
}

int aws_operation_parse(struct tt_arena *arena, struct tt_str text, struct tt_str name,
                        struct tt_aws_operation *ret_operation, struct tt_err *err)
{
    struct tt_str names;
    yyjson_doc *doc = NULL;
    (void)tt_str_cut(&text, '\n', &names);
    ptrdiff_t at = find_operation(names, &name);
    if (at < 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "the service has no operation %.*s", TT_STR_ARG(name));
    }
    int r = tt_json_read(arena, text, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *service = yyjson_doc_get_root(doc), *structure;
    yyjson_val *list = yyjson_obj_get(service, "structures");
    size_t i, count;
    yyjson_val **structures = tt_arena_alloc(arena, (yyjson_arr_size(list) + 1) * sizeof list);
    if (structures == NULL) {
        return TT_TOO_LARGE(err, "the service model");
    }
    yyjson_arr_foreach(list, i, count, structure)
    {
        structures[i] = structure;
    }
    *ret_operation = (struct tt_aws_operation){
        .arena = arena,
        .name = name,
        .title = tt_json_get_str(service, "title"),
        .signing_name = tt_json_get_str(service, "signingName"),
        .service = service,
        .model = yyjson_arr_get(yyjson_obj_get(service, "operations"), (size_t)at),
        .structures = structures,
        .structure_count = yyjson_arr_size(list)};
    return TT_OK;
}

int tt_aws_operation_open(struct tt_arena *arena, struct tt_str service, struct tt_str name,
                          struct tt_aws_operation *ret_operation, struct tt_err *err)
{
    const struct aws_packed_model *model = find_service(service);
    if (model == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "unknown AWS service %.*s", TT_STR_ARG(service));
    }
    char *text = tt_arena_alloc(arena, model->size);
    if (text == NULL) {
        return TT_TOO_LARGE(err, "the service model");
    }
    unpack(model, text, model->size);
    return aws_operation_parse(arena, tt_str(text, model->size), name, ret_operation, err);
}

bool aws_uses(const struct tt_aws_operation *operation, const char *protocol)
{
    return tt_str_eq_c(tt_json_get_str(operation->service, "protocol"), protocol);
}

struct aws_shape aws_shape_of(const struct tt_aws_operation *operation, yyjson_val *node)
{
    struct aws_shape shape = {.type = AWS_STRUCTURE, .traits = yyjson_is_obj(node) ? node : NULL};
    yyjson_val *type = shape.traits != NULL ? yyjson_obj_get(node, "t") : node;
    int64_t number = -1;
    if (yyjson_is_str(type)) {
        shape.type = yyjson_get_str(type)[0];
    } else if (tt_json_to_i64(type, &number) && (size_t)number < operation->structure_count) {
        shape.members = operation->structures[number];
    }
    return shape;
}

struct aws_shape aws_shape_part(const struct tt_aws_operation *operation, struct aws_shape shape,
                                const char *part)
{
    return aws_shape_of(operation, yyjson_obj_get(shape.traits, part));
}

struct tt_str aws_trait(struct aws_shape shape, const char *trait, struct tt_str fallback)
{
    yyjson_val *value = yyjson_obj_get(shape.traits, trait);
    return value != NULL ? tt_json_str_of(value) : fallback;
}

struct tt_str tt_aws_endpoint(const struct tt_aws_operation *operation,
                              const struct tt_aws_request *request, struct tt_str *region)
{
    struct tt_str after = tt_json_get_str(operation->service, "host"), before = after;
    struct tt_str fixed = tt_json_get_str(operation->service, "region");
    TT_AUTO_BUF struct tt_buf url;
    tt_buf_init(&url, 1024);
    (void)tt_str_cut(&after, '%', &before); /* a global host has no region */
    tt_buf_c(&url, "https://");
    tt_buf_str(&url, request->host_prefix);
    tt_buf_str(&url, before);
    if (after.ptr != NULL) {
        tt_buf_str(&url, *region);
        tt_buf_str(&url, after);
        tt_buf_c(&url, tt_str_starts(*region, TT_STR("cn-")) ? ".cn" : "");
    }
    *region = fixed.len > 0 ? fixed : *region;
    struct tt_str kept = aws_keep(operation->arena, &url);
    return kept.ptr != NULL ? kept : TT_STR("");
}
