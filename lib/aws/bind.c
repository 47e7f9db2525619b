/* Checks the parameters of a call against the model and converts them to a tree of values, so that
 * the protocols have no errors to handle. The service checks the constraints, such as which members
 * are required. The depth of the parameters bounds the recursion. */
#include "lib/aws/model.h"

enum { PATH_SIZE_MAX = 1024 };

struct binder {
    const struct tt_aws_operation *operation;
    struct tt_buf path; /* of the current value, for messages */
    struct tt_err *err;
};

static int invalid(const struct binder *binder, const char *problem)
{
    struct tt_str path = tt_str_skip(tt_buf_view(&binder->path), 1);
    return TT_FAIL(binder->err, TT_EINVALID, "%s%.*s%s %s", path.len > 0 ? "the field \"" : "",
                   TT_STR_ARG(path.len > 0 ? path : TT_STR("the input")), path.len > 0 ? "\"" : "",
                   problem);
}

static struct aws_value *new_value(const struct binder *binder, struct aws_shape shape,
                                   struct tt_str name)
{
    struct aws_value *value = tt_arena_alloc(binder->operation->arena, sizeof *value);
    if (value != NULL) {
        *value = (struct aws_value){.shape = shape, .name = name};
    }
    return value;
}

/* Reports whether a value is sent as JSON text even if it is a string. */
static bool is_quoted(const struct binder *binder, struct aws_shape shape)
{
    enum tt_aws_style style = binder->operation->style;
    bool is_body = shape.type == AWS_BLOB && aws_is_in(shape, "payload");
    return shape.type == AWS_DOCUMENT || (is_body && style == TT_AWS_STYLE_JSON_BODY) ||
           (is_body && style == TT_AWS_STYLE_SDK && aws_has_trait(shape, "z"));
}

static int decode_blob(const struct binder *binder, struct aws_value *value)
{
    char *bytes = tt_arena_alloc(binder->operation->arena, value->text.len + 1);
    if (bytes == NULL) {
        return TT_TOO_LARGE(binder->err, "the request");
    }
    ptrdiff_t size = tt_base64_decode(value->text, bytes, value->text.len);
    value->text = tt_str(bytes, size > 0 ? (size_t)size : 0);
    return size >= 0 ? TT_OK : invalid(binder, "must be in base64");
}

/* Accepts a number, also in a string, and the names of the values that JSON lacks. */
static int check_number(const struct binder *binder, struct aws_value *value)
{
    struct tt_arena *arena = binder->operation->arena;
    struct tt_str text = value->text;
    yyjson_doc *doc = NULL;
    int64_t integer;
    yyjson_val *number =
        tt_json_read(arena, text, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    if (value->shape.type == AWS_FLOAT) {
        bool is_valid = yyjson_is_raw(number) || yyjson_is_num(number) ||
                        tt_str_eq_c(text, "NaN") || tt_str_eq_c(text, "Infinity") ||
                        tt_str_eq_c(text, "-Infinity");
        return is_valid ? TT_OK : invalid(binder, "must be a number");
    }
    if (!tt_json_to_i64(number, &integer)) {
        return invalid(binder, "must be an integer");
    }
    value->text = tt_str_c(tt_arena_printf(arena, "%lld", (long long)integer));
    return value->text.ptr != NULL ? TT_OK : TT_TOO_LARGE(binder->err, "the request");
}

static int bind_scalar(const struct binder *binder, yyjson_val *json, struct aws_value *value)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, AWS_TEXT_SIZE_MAX);
    bool is_verbatim = yyjson_is_str(json) && !is_quoted(binder, value->shape);
    if (!is_verbatim) {
        tt_json_write(&text, json);
    }
    value->text = is_verbatim ? tt_json_str_of(json) : aws_keep(binder->operation->arena, &text);
    if (value->text.ptr == NULL) {
        return TT_TOO_LARGE(binder->err, "the request");
    }
    switch (value->shape.type) {
    case AWS_INTEGER:
    case AWS_FLOAT:
        return check_number(binder, value);
    case AWS_BOOLEAN:
        return tt_str_eq_c(value->text, "true") || tt_str_eq_c(value->text, "false")
                   ? TT_OK
                   : invalid(binder, "must be true or false");
    case AWS_TIMESTAMP:
        return aws_time_parse(value->text, &value->time_ms)
                   ? TT_OK
                   : invalid(binder, "must be a timestamp, such as 2026-01-02T03:04:05Z");
    case AWS_BLOB:
        return is_verbatim && binder->operation->style != TT_AWS_STYLE_SDK
                   ? decode_blob(binder, value)
                   : TT_OK;
    default:
        return TT_OK;
    }
}

static int bind_value(struct binder *binder, yyjson_val *json, struct aws_value *value);

/* Binds one child, and appends it to the list that ends at **tail. */
static int bind_child(struct binder *binder, yyjson_val *json, struct aws_shape shape,
                      struct tt_str name, struct aws_value ***tail)
{
    struct aws_value *child = new_value(binder, shape, name);
    size_t path_size = binder->path.len;
    if (child == NULL) {
        return TT_TOO_LARGE(binder->err, "the request");
    }
    **tail = child;
    *tail = &child->next;
    child->is_null = yyjson_is_null(json);
    tt_buf_c(&binder->path, name.ptr != NULL ? "." : "[]");
    tt_buf_str(&binder->path, tt_utf8_head(name, 64));
    int r = child->is_null ? TT_OK : bind_value(binder, json, child);
    binder->path.len = path_size;
    return r;
}

/* Reports whether the parameter `key` means the member `name`. Java reserves the word "null". */
static bool is_member(struct tt_str key, struct tt_str name)
{
    return tt_str_eq_nocase(key, name) || (tt_str_eq_c(key, "Nul") && tt_str_eq_c(name, "NULL"));
}

/* Returns the name of the member that the parameter `key` means, or NULL. */
static yyjson_val *find_member(yyjson_val *members, struct tt_str key)
{
    yyjson_val *name, *node, *found = NULL;
    size_t i, count;
    yyjson_obj_foreach(members, i, count, name, node)
    {
        struct tt_str text = tt_json_str_of(name);
        if (is_member(key, text) && (found == NULL || tt_str_eq(key, text))) {
            found = name;
        }
    }
    return found;
}

/* Binds the members in the order of the model, which XML schemas require. */
static int bind_structure(struct binder *binder, yyjson_val *json, struct aws_value *value)
{
    yyjson_val *members = value->shape.members, *key, *item, *name, *node;
    struct aws_value **tail = &value->first;
    size_t i, count, given_count = 0;
    TT_AUTO_FREE yyjson_val **given = tt_xcalloc(2 * yyjson_obj_size(json) + 1, sizeof json);
    yyjson_obj_foreach(json, i, count, key, item)
    {
        given[given_count++] = find_member(members, tt_json_str_of(key));
        given[given_count++] = item;
        if (given[given_count - 2] == NULL || i == yyjson_obj_size(members)) {
            tt_buf_char(&binder->path, '.');
            tt_buf_str(&binder->path, tt_utf8_head(tt_json_str_of(key), 64));
            return invalid(binder, "is not supported by the operation");
        }
    }
    yyjson_obj_foreach(members, i, count, name, node)
    {
        size_t at = 0;
        while (at < given_count && (given[at] != name || yyjson_is_null(given[at + 1]))) {
            at += 2;
        }
        int r = at < given_count
                    ? bind_child(binder, given[at + 1], aws_shape_of(binder->operation, node),
                                 tt_json_str_of(name), &tail)
                    : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int bind_items(struct binder *binder, yyjson_val *json, struct aws_value *value)
{
    struct aws_shape shape = aws_shape_part(binder->operation, value->shape, "e");
    struct aws_value **tail = &value->first;
    yyjson_val *key, *item;
    size_t i, count;
    int r = TT_OK;
    if (yyjson_is_arr(json)) {
        yyjson_arr_iter items = yyjson_arr_iter_with(json);
        while (r == TT_OK && (item = yyjson_arr_iter_next(&items)) != NULL) {
            r = bind_child(binder, item, shape, TT_STR_NONE, &tail);
        }
        return r;
    }
    yyjson_obj_foreach(json, i, count, key, item)
    {
        r = bind_child(binder, item, shape, tt_json_str_of(key), &tail);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int bind_value(struct binder *binder, yyjson_val *json, struct aws_value *value)
{
    switch (value->shape.type) {
    case AWS_STRUCTURE:
        return yyjson_is_obj(json) ? bind_structure(binder, json, value)
                                   : invalid(binder, "must be an object");
    case AWS_MAP:
        return yyjson_is_obj(json) ? bind_items(binder, json, value)
                                   : invalid(binder, "must be an object");
    case AWS_LIST:
        return yyjson_is_arr(json) ? bind_items(binder, json, value)
                                   : invalid(binder, "must be an array");
    default:
        return bind_scalar(binder, json, value);
    }
}

/* Sets the members that are idempotency tokens and have no value. */
static int add_tokens(const struct binder *binder, struct tt_str token, struct aws_value *input)
{
    yyjson_val *name, *node;
    size_t i, count;
    yyjson_obj_foreach(input->shape.members, i, count, name, node)
    {
        struct aws_shape shape = aws_shape_of(binder->operation, node);
        struct aws_value **at = &input->first;
        while (*at != NULL && !tt_str_eq((*at)->name, tt_json_str_of(name))) {
            at = &(*at)->next;
        }
        if (*at != NULL || !aws_has_trait(shape, "i") || shape.type != AWS_STRING) {
            continue;
        }
        *at = new_value(binder, shape, tt_json_str_of(name));
        if (*at == NULL) {
            return TT_TOO_LARGE(binder->err, "the request");
        }
        (*at)->text = token;
    }
    return TT_OK;
}

int aws_bind(const struct tt_aws_operation *operation, yyjson_val *parameters, struct tt_str token,
             struct aws_value **ret_input, struct tt_err *err)
{
    struct binder binder = {.operation = operation, .err = err};
    struct aws_shape shape = aws_shape_of(operation, yyjson_obj_get(operation->model, "i"));
    *ret_input = new_value(&binder, shape, TT_STR(""));
    if (*ret_input == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    tt_buf_init(&binder.path, PATH_SIZE_MAX);
    int r = parameters != NULL ? bind_value(&binder, parameters, *ret_input) : TT_OK;
    tt_buf_fini(&binder.path);
    return r == TT_OK && token.len > 0 ? add_tokens(&binder, token, *ret_input) : r;
}
