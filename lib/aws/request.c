/* Builds the HTTP request of a call: distributes the checked parameters over the host, the path,
 * the query, the headers and the body, as the model and the protocol prescribe. */
#include "lib/aws/model.h"

#include <openssl/evp.h>

enum {
    QUERY_FIELDS_MAX = 512,
    SIGNING_HEADERS = 4, /* tt_aws_sign adds at most this many */
};

struct builder {
    struct tt_arena *arena;
    struct tt_aws_request *request;
    struct tt_aws_header *fields; /* of the query, escaped; QUERY_FIELDS_MAX of them */
    size_t field_count;
    struct tt_buf text; /* scratch */
    bool is_full;
};

/* Returns a copy of the scratch text, and clears it. */
static struct tt_str take_text(struct builder *builder)
{
    struct tt_str text = aws_keep(builder->arena, &builder->text);
    builder->is_full |= text.ptr == NULL;
    tt_buf_reset(&builder->text);
    return text.ptr != NULL ? text : TT_STR("");
}

/* Adds a header unless the request has it already. */
static void add_header(struct builder *builder, struct tt_str name, struct tt_str value)
{
    struct tt_aws_request *request = builder->request;
    if (request->header_count == TT_AWS_HEADERS_MAX - SIGNING_HEADERS) {
        builder->is_full = true;
    } else if (tt_aws_header(request->headers, request->header_count, name).ptr == NULL) {
        request->headers[request->header_count++] = (struct tt_aws_header){name, value};
    }
}

static void add_field(struct builder *builder, struct tt_str name, struct tt_str value)
{
    if (builder->field_count == QUERY_FIELDS_MAX) {
        builder->is_full = true;
        return;
    }
    struct tt_aws_header *field = &builder->fields[builder->field_count++];
    aws_escape(&builder->text, name, "");
    field->name = take_text(builder);
    aws_escape(&builder->text, value, "");
    field->value = take_text(builder);
}

static int begin(struct builder *builder, struct tt_arena *arena, struct tt_aws_request *request,
                 struct tt_err *err)
{
    *request = (struct tt_aws_request){.host_prefix = TT_STR(""), .body = TT_STR("")};
    *builder = (struct builder){
        .arena = arena,
        .request = request,
        .fields = tt_arena_alloc(arena, QUERY_FIELDS_MAX * sizeof *builder->fields)};
    tt_buf_init(&builder->text, AWS_TEXT_SIZE_MAX);
    return builder->fields != NULL ? TT_OK : TT_TOO_LARGE(err, "the request");
}

/* Writes the query and releases the builder. Returns `r` if it is an error. */
static int finish(struct builder *builder, int r, struct tt_err *err)
{
    for (size_t i = 0; i < builder->field_count; i++) {
        tt_buf_printf(&builder->text, "%s%.*s=%.*s", i > 0 ? "&" : "",
                      TT_STR_ARG(builder->fields[i].name), TT_STR_ARG(builder->fields[i].value));
    }
    builder->request->query = take_text(builder);
    tt_buf_fini(&builder->text);
    return r == TT_OK && builder->is_full ? TT_TOO_LARGE(err, "the request") : r;
}

/* ---- labels ---- */

static bool is_host_label(struct tt_str text)
{
    size_t size = 0;
    while (size < text.len && text.ptr[size] != '\0' &&
           (strchr("-0123456789", text.ptr[size]) != NULL ||
            ((text.ptr[size] | 0x20) >= 'a' && (text.ptr[size] | 0x20) <= 'z'))) {
        size++;
    }
    return size == text.len && size <= 63;
}

/* Returns the member that fills the label `name` of the host or the path, or NULL. */
static const struct aws_value *find_label(const struct aws_value *input, struct tt_str name,
                                          bool is_host)
{
    const struct aws_value *member = input->first;
    while (member != NULL &&
           !(is_host ? tt_str_eq(member->name, name)
                     : aws_is_in(member->shape, "uri") &&
                           tt_str_eq(aws_trait(member->shape, "n", member->name), name))) {
        member = member->next;
    }
    return member;
}

/* Appends the value of one label. A name that ends in '+' may span several path segments. */
static int write_label(struct builder *builder, const struct aws_value *input, struct tt_str name,
                       bool is_host, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    bool is_greedy = tt_str_ends(name, TT_STR("+"));
    name.len -= is_greedy;
    const struct aws_value *member = find_label(input, name, is_host);
    tt_buf_init(&buf, AWS_TEXT_SIZE_MAX);
    if (member != NULL) {
        aws_write_scalar(&buf, member, "iso8601");
    }
    struct tt_str text = tt_buf_view(&buf);
    if (text.len == 0) { /* the request would address another resource */
        return TT_FAIL(err, TT_EINVALID, "the field \"%.*s\" is required and must not be empty",
                       TT_STR_ARG(name));
    }
    if (is_host ? !is_host_label(text)
                : !is_greedy && (tt_str_eq_c(text, ".") || tt_str_eq_c(text, ".."))) {
        return TT_FAIL(err, TT_EINVALID, "the field \"%.*s\" is not valid in a URL",
                       TT_STR_ARG(name));
    }
    aws_escape(&builder->text, text, is_greedy ? "/" : "");
    return TT_OK;
}

/* Replaces each {label} in `template`. */
static int expand(struct builder *builder, const struct aws_value *input, struct tt_str template,
                  bool is_host, struct tt_str *ret_text, struct tt_err *err)
{
    struct tt_str part;
    int r = TT_OK;
    while (r == TT_OK && tt_str_cut(&template, '{', &part)) {
        tt_buf_str(&builder->text, part);
        if (tt_str_cut(&template, '}', &part)) {
            r = write_label(builder, input, part, is_host, err);
        }
    }
    *ret_text = take_text(builder);
    return r;
}

/* Removes the prefix with which Route 53 returns IDs, because its paths do not accept it. */
static void trim_route53_ids(struct aws_value *input)
{
    for (struct aws_value *member = input->first; member != NULL; member = member->next) {
        if (aws_is_in(member->shape, "uri") && tt_str_starts(member->text, TT_STR("/"))) {
            struct tt_str rest = tt_str_skip(member->text, 1);
            member->text = tt_str_skip(rest, (size_t)(tt_str_find(rest, '/') + 1));
        }
    }
}

/* ---- the query and the headers ---- */

static void bind_field(struct builder *builder, struct tt_str name, const struct aws_value *value)
{
    bool is_list = value->shape.type == AWS_LIST;
    for (const struct aws_value *item = is_list ? value->first : value; item != NULL;
         item = is_list ? item->next : NULL) {
        if (!item->is_null) {
            aws_write_scalar(&builder->text, item, "iso8601");
            add_field(builder, name, take_text(builder));
        }
    }
}

/* Appends an item of a list in a header, in quotes if it contains a separator. */
static void write_header_item(struct tt_buf *out, const struct aws_value *item)
{
    bool is_quoted = item->shape.type == AWS_STRING &&
                     (tt_str_find(item->text, ',') >= 0 || tt_str_find(item->text, '"') >= 0);
    if (!is_quoted) {
        aws_write_scalar(out, item, "rfc822");
        return;
    }
    tt_buf_char(out, '"');
    for (size_t i = 0; i < item->text.len; i++) {
        tt_buf_c(out, item->text.ptr[i] == '"' || item->text.ptr[i] == '\\' ? "\\" : "");
        tt_buf_char(out, item->text.ptr[i]);
    }
    tt_buf_char(out, '"');
}

static void bind_header(struct builder *builder, struct tt_str name, const struct aws_value *value)
{
    if (tt_str_eq_nocase(name, TT_STR("content-length")) || value->is_null) {
        return; /* the HTTP client sets the length */
    }
    if (aws_has_trait(value->shape, "j")) {
        aws_write_base64(&builder->text, value->text);
    } else if (value->shape.type != AWS_LIST) {
        aws_write_scalar(&builder->text, value, "rfc822");
    }
    for (const struct aws_value *item = value->first; item != NULL; item = item->next) {
        write_header_item(&builder->text, item);
        tt_buf_c(&builder->text, item->next != NULL ? ", " : "");
    }
    if (value->shape.type != AWS_LIST || value->first != NULL) {
        add_header(builder, name, take_text(builder));
    }
}

/* Binds the entries of a map to the query, or to the headers that start with `prefix`. Members
 * with the same name take precedence. */
static void bind_map(struct builder *builder, const struct aws_value *map, struct tt_str prefix)
{
    size_t named_count = builder->field_count;
    for (const struct aws_value *entry = map->first; entry != NULL; entry = entry->next) {
        if (aws_is_in(map->shape, "headers")) {
            tt_buf_str(&builder->text, prefix);
            tt_buf_str(&builder->text, entry->name);
            bind_header(builder, take_text(builder), entry);
        } else if (tt_aws_header(builder->fields, named_count, entry->name).ptr == NULL) {
            bind_field(builder, entry->name, entry);
        }
    }
}

/* Binds the members that are not in the body and removes them from `input`. Returns the member that
 * is the whole body, or NULL. */
static const struct aws_value *bind_members(struct builder *builder, struct aws_value *input)
{
    const struct aws_value *payload = NULL, *member;
    for (member = input->first; member != NULL; member = member->next) {
        struct tt_str name = aws_trait(member->shape, "n", member->name);
        if (aws_is_in(member->shape, "payload")) {
            payload = member;
        } else if (aws_is_in(member->shape, "header")) {
            bind_header(builder, name, member);
        } else if (aws_is_in(member->shape, "querystring") && member->shape.type != AWS_MAP) {
            bind_field(builder, name, member);
        }
    }
    for (struct aws_value **at = &input->first; *at != NULL;) {
        member = *at;
        if (member->shape.type == AWS_MAP && !aws_is_in(member->shape, "") && member != payload) {
            bind_map(builder, member, aws_trait(member->shape, "n", TT_STR("")));
        }
        if (aws_is_in(member->shape, "")) {
            at = &(*at)->next;
        } else {
            *at = member->next;
        }
    }
    return payload;
}

/* ---- the body ---- */

/* Reports whether a REST-JSON request has an object as its body even if no member is set. */
static bool needs_object(const struct tt_aws_operation *operation, struct aws_shape input)
{
    yyjson_val *name, *node;
    size_t i, count;
    yyjson_obj_foreach(input.members, i, count, name, node)
    {
        struct aws_shape shape = aws_shape_of(operation, node);
        if (aws_is_in(shape, "") || (aws_is_in(shape, "payload") && shape.type == AWS_STRUCTURE)) {
            return true;
        }
    }
    return false;
}

static void write_rest_body(struct builder *builder, const struct tt_aws_operation *operation,
                            const struct aws_value *input, const struct aws_value *payload)
{
    const struct aws_value *body = payload != NULL ? payload : input;
    const char *type = NULL;
    if (body->shape.type == AWS_BLOB || body->shape.type == AWS_STRING) {
        tt_buf_str(&builder->text, body->text);
        type = body->shape.type == AWS_STRING               ? "text/plain"
               : operation->style == TT_AWS_STYLE_JSON_BODY ? "application/json"
                                                            : "application/octet-stream";
    } else if (aws_uses(operation, "rest-xml") && (payload != NULL || input->first != NULL)) {
        aws_write_xml(&builder->text, body, aws_trait(body->shape, "n", body->name));
        type = "application/xml";
    } else if (aws_uses(operation, "rest-json") &&
               (payload != NULL || needs_object(operation, input->shape))) {
        aws_write_json(&builder->text, body);
        type = "application/json";
    }
    builder->request->body = take_text(builder);
    if (type != NULL) {
        add_header(builder, TT_STR("Content-Type"), tt_str_c(type));
    }
}

/* Adds the headers that some operations and services require although no member describes them. */
static void add_implied_headers(struct builder *builder, const struct tt_aws_operation *operation)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    struct tt_str body = builder->request->body;
    if (yyjson_obj_get(operation->model, "c") != NULL &&
        EVP_Digest(body.ptr, body.len, digest, &size, EVP_md5(), NULL) == 1) {
        aws_write_base64(&builder->text, tt_str((const char *)digest, size));
        add_header(builder, TT_STR("Content-MD5"), take_text(builder));
    }
    if (tt_str_eq_c(operation->title, "ApiGateway")) {
        add_header(builder, TT_STR("Accept"), TT_STR("application/json"));
    } else if (tt_str_eq_c(operation->title, "Glacier")) {
        add_header(builder, TT_STR("X-Amz-Glacier-Version"),
                   tt_json_get_str(operation->service, "version"));
    }
}

static int build_rest(struct builder *builder, const struct tt_aws_operation *operation,
                      struct aws_value *input, struct tt_err *err)
{
    struct tt_str query = tt_json_get_str(operation->model, "u"), path = TT_STR("/"), field, name;
    if (tt_str_eq_c(operation->title, "Route53")) {
        trim_route53_ids(input);
    }
    (void)tt_str_cut(&query, '?', &path); /* "/" is omitted from the model */
    int r = expand(builder, input, path, false, &builder->request->path, err);
    while (tt_str_cut(&query, '&', &field) && tt_str_cut(&field, '=', &name)) {
        add_field(builder, name, field);
    }
    write_rest_body(builder, operation, input, bind_members(builder, input));
    add_implied_headers(builder, operation);
    return r;
}

static void build_rpc(struct builder *builder, const struct tt_aws_operation *operation,
                      const struct aws_value *input)
{
    struct tt_str path = tt_json_get_str(operation->model, "u");
    builder->request->path = path.len > 0 ? path : TT_STR("/");
    if (aws_uses(operation, "json")) {
        tt_buf_c(&builder->text, "application/x-amz-json-");
        tt_buf_str(&builder->text, tt_json_get_str(operation->service, "json"));
        add_header(builder, TT_STR("Content-Type"), take_text(builder));
        tt_buf_str(&builder->text, tt_json_get_str(operation->service, "target"));
        tt_buf_printf(&builder->text, ".%.*s", TT_STR_ARG(operation->name));
        add_header(builder, TT_STR("X-Amz-Target"), take_text(builder));
        if (yyjson_is_true(yyjson_obj_get(operation->service, "wasQuery"))) {
            add_header(builder, TT_STR("X-Amzn-Query-Mode"), TT_STR("true"));
        }
        aws_write_json(&builder->text, input);
    } else {
        add_header(builder, TT_STR("Content-Type"),
                   TT_STR("application/x-www-form-urlencoded; charset=utf-8"));
        aws_write_query(&builder->text, operation, input);
    }
    builder->request->body = take_text(builder);
}

int tt_aws_request_build(const struct tt_aws_operation *operation, yyjson_val *parameters,
                         struct tt_str token, struct tt_aws_request *ret_request,
                         struct tt_err *err)
{
    struct builder builder;
    struct aws_value *input = NULL;
    struct tt_str method = tt_json_get_str(operation->model, "m");
    int r = aws_bind(operation, parameters, token, &input, err);
    if (r == TT_OK) {
        r = begin(&builder, operation->arena, ret_request, err);
    }
    if (r != TT_OK) {
        return r;
    }
    ret_request->method = method.len > 0 ? method : TT_STR("POST");
    r = expand(&builder, input, tt_json_get_str(operation->model, "h"), true,
               &ret_request->host_prefix, err);
    if (r == TT_OK && (aws_uses(operation, "rest-json") || aws_uses(operation, "rest-xml"))) {
        r = build_rest(&builder, operation, input, err);
    } else if (r == TT_OK) {
        build_rpc(&builder, operation, input);
    }
    return finish(&builder, r, err);
}

/* ---- API Gateway ---- */

/* Adds each entry of `map`, whose values are scalars or lists, to the query or the headers. */
static void add_gateway_entries(struct builder *builder, yyjson_val *map, bool is_query)
{
    yyjson_val *key, *value;
    size_t i, count;
    yyjson_obj_foreach(map, i, count, key, value)
    {
        size_t item_count = yyjson_is_arr(value) ? yyjson_arr_size(value) : 1;
        for (size_t n = 0; n < item_count && !builder->is_full; n++) {
            yyjson_val *item = yyjson_is_arr(value) ? yyjson_arr_get(value, n) : value;
            struct tt_str text = aws_text_of(builder->arena, item);
            builder->is_full |= text.ptr == NULL || n == QUERY_FIELDS_MAX;
            if (is_query) {
                add_field(builder, tt_json_str_of(key), text);
            } else {
                tt_buf_c(&builder->text, n > 0 ? "," : "");
                tt_buf_str(&builder->text, text);
            }
        }
        if (!is_query) {
            add_header(builder, tt_json_str_of(key), take_text(builder));
        }
    }
}

int tt_aws_gateway_request(struct tt_arena *arena, yyjson_val *parameters,
                           struct tt_aws_request *ret_request, struct tt_err *err)
{
    struct builder builder;
    struct tt_str stage = tt_json_get_str(parameters, "Stage");
    struct tt_str path = tt_json_get_str(parameters, "Path");
    yyjson_val *body = yyjson_obj_get(parameters, "RequestBody");
    int r = begin(&builder, arena, ret_request, err);
    if (r != TT_OK) {
        return r;
    }
    ret_request->method = tt_json_get_str(parameters, "Method");
    if (stage.len > 0 && !tt_str_eq_c(stage, "$default")) {
        tt_buf_char(&builder.text, '/');
        aws_escape(&builder.text, stage, "");
    }
    tt_buf_c(&builder.text, tt_str_starts(path, TT_STR("/")) ? "" : "/");
    aws_escape(&builder.text, path, "/%");
    ret_request->path = take_text(&builder);
    add_gateway_entries(&builder, yyjson_obj_get(parameters, "QueryParameters"), true);
    add_gateway_entries(&builder, yyjson_obj_get(parameters, "Headers"), false);
    if (body != NULL) {
        ret_request->body = aws_text_of(arena, body);
        builder.is_full |= ret_request->body.ptr == NULL;
        add_header(&builder, TT_STR("Content-Type"), TT_STR("application/json"));
    }
    return finish(&builder, TT_OK, err);
}
