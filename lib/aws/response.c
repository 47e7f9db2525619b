/* Converts an HTTP response to JSON, following the operation's output shape. Whatever the model
 * does not describe, or describes with another type, is left out. The depth limits of the JSON and
 * XML parsers bound the recursion. */
#include "lib/aws/model.h"

#include "lib/json/build.h"
#include "lib/xml/xml.h"

enum { ERROR_TEXT_SIZE_MAX = 8 << 10, ERROR_CODE_SIZE_MAX = 200 };

struct reader {
    const struct tt_aws_operation *operation;
    const struct tt_aws_response *response;
    yyjson_mut_doc *doc;
    yyjson_val *json;           /* the parsed body, or NULL */
    const struct xml_node *xml; /* the parsed body, or NULL */
    bool is_full;
};

static yyjson_mut_val *checked(struct reader *in, yyjson_mut_val *value)
{
    in->is_full |= value == NULL;
    return value;
}

static yyjson_mut_val *text_value(struct reader *in, struct tt_str text)
{
    return checked(in, tt_aws_bytes_value(in->operation->arena, in->doc, text, false));
}

static bool is_upper(char c)
{
    return c >= 'A' && c <= 'Z';
}

/* Returns the name of a member in the result. The AWS SDK for Java, whose names aws-sdk tasks use,
 * lowers a leading acronym: DBInstance becomes DbInstance, and ARN becomes Arn. */
static yyjson_mut_val *result_name(struct reader *in, struct tt_str name)
{
    bool is_sdk = in->operation->style == TT_AWS_STYLE_SDK;
    name = is_sdk && tt_str_eq_c(name, "NULL") ? TT_STR("Nul") : name;
    char *text = tt_arena_strndup(in->operation->arena, name.ptr, name.len);
    if (text == NULL) {
        return checked(in, NULL);
    }
    text[0] = text[0] >= 'a' && text[0] <= 'z' ? (char)(text[0] - 'a' + 'A') : text[0];
    for (size_t i = 1; is_sdk && is_upper(text[i]) && !(text[i + 1] >= 'a'); i++) {
        text[i] = (char)(text[i] | 0x20);
    }
    return checked(in, yyjson_mut_strn(in->doc, text, name.len));
}

/* Adds an item to an array, or to an object if there is a key. Ignores a NULL value. */
static void add(yyjson_mut_val *container, yyjson_mut_val *key, yyjson_mut_val *value)
{
    if (value != NULL && yyjson_mut_is_arr(container)) {
        (void)yyjson_mut_arr_append(container, value); /* fails only for NULL */
    } else if (value != NULL) {
        (void)yyjson_mut_obj_add(container, key, value);
    }
}

static void add_member(struct reader *in, yyjson_mut_val *object, yyjson_val *name,
                       yyjson_mut_val *value)
{
    add(object, value != NULL ? result_name(in, tt_json_str_of(name)) : NULL, value);
}

static yyjson_mut_val *new_container(struct reader *in, struct aws_shape shape)
{
    return checked(in, shape.type == AWS_LIST ? yyjson_mut_arr(in->doc) : yyjson_mut_obj(in->doc));
}

/* ---- scalars ---- */

static yyjson_mut_val *read_time(struct reader *in, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf rfc3339;
    int64_t ms;
    tt_buf_init(&rfc3339, 64);
    if (!aws_time_parse(text, &ms)) {
        return NULL;
    }
    if (in->operation->style != TT_AWS_STYLE_SDK) {
        return checked(in, yyjson_mut_sint(in->doc, ms));
    }
    aws_time_write(&rfc3339, ms, TT_STR("iso8601"));
    return text_value(in, tt_buf_view(&rfc3339));
}

static yyjson_mut_val *read_base64(struct reader *in, struct tt_str text)
{
    TT_AUTO_FREE char *bytes = tt_xmalloc(text.len + 1);
    ptrdiff_t size = tt_base64_decode(text, bytes, text.len);
    return text_value(in, size >= 0 ? tt_str(bytes, (size_t)size) : text);
}

static yyjson_mut_val *read_number(struct reader *in, struct tt_str text)
{
    int64_t integer;
    if (tt_str_to_i64(text, &integer)) {
        return checked(in, yyjson_mut_sint(in->doc, integer));
    }
    /* NaN and the infinities stay strings. */
    return text.len == 0
               ? NULL
               : checked(in, tt_aws_bytes_value(in->operation->arena, in->doc, text, true));
}

static yyjson_mut_val *read_scalar(struct reader *in, struct aws_shape shape, struct tt_str text)
{
    struct tt_str word = tt_str_trim(text);
    switch (shape.type) {
    case AWS_INTEGER:
    case AWS_FLOAT:
        return read_number(in, word);
    case AWS_BOOLEAN:
        return checked(in, yyjson_mut_bool(in->doc, tt_str_eq_nocase(word, TT_STR("true"))));
    case AWS_TIMESTAMP:
        return read_time(in, word);
    case AWS_BLOB:
        return in->operation->style == TT_AWS_STYLE_SDK ? read_base64(in, word)
                                                        : text_value(in, word);
    default:
        return text_value(in, text);
    }
}

/* ---- JSON ---- */

static yyjson_mut_val *read_json(struct reader *in, struct aws_shape shape, yyjson_val *json);

static void read_json_members(struct reader *in, struct aws_shape shape, yyjson_val *json,
                              yyjson_mut_val *object)
{
    yyjson_val *name, *node;
    size_t i, count;
    yyjson_obj_foreach(shape.members, i, count, name, node)
    {
        struct aws_shape member = aws_shape_of(in->operation, node);
        struct tt_str key = aws_trait(member, "n", tt_json_str_of(name));
        add_member(in, object, name,
                   read_json(in, member, yyjson_obj_getn(json, key.ptr, key.len)));
    }
}

static void read_json_items(struct reader *in, struct aws_shape shape, yyjson_val *json,
                            yyjson_mut_val *container)
{
    yyjson_val *key, *item;
    size_t i, count;
    yyjson_arr_foreach(json, i, count, item)
    {
        add(container, NULL, read_json(in, shape, item));
    }
    yyjson_obj_foreach(json, i, count, key, item)
    {
        add(container, text_value(in, tt_json_str_of(key)), read_json(in, shape, item));
    }
}

static yyjson_mut_val *read_json(struct reader *in, struct aws_shape shape, yyjson_val *json)
{
    if (json == NULL || yyjson_is_null(json) || in->is_full) {
        return NULL;
    }
    if (shape.type == AWS_DOCUMENT) {
        return checked(in, yyjson_val_mut_copy(in->doc, json));
    }
    if (shape.type != AWS_STRUCTURE && shape.type != AWS_LIST && shape.type != AWS_MAP) {
        struct tt_str text = aws_text_of(in->operation->arena, json);
        return text.ptr != NULL ? read_scalar(in, shape, text) : checked(in, NULL);
    }
    if (!(shape.type == AWS_LIST ? yyjson_is_arr(json) : yyjson_is_obj(json))) {
        return NULL;
    }
    yyjson_mut_val *container = new_container(in, shape);
    if (shape.type == AWS_STRUCTURE) {
        read_json_members(in, shape, json, container);
    } else {
        read_json_items(in, aws_shape_part(in->operation, shape, "e"), json, container);
    }
    return container;
}

/* ---- XML ---- */

static struct tt_str local_name(struct tt_str name)
{
    return tt_str_skip(name, (size_t)(tt_str_find(name, ':') + 1));
}

/* Returns the first of `node` and its later siblings that is called `name`, or NULL. */
static const struct xml_node *find(const struct xml_node *node, struct tt_str name)
{
    struct tt_str local = local_name(name); /* the response may have chosen a long prefix */
    while (node != NULL && !tt_str_eq(local_name(node->name), local)) {
        node = node->next;
    }
    return node;
}

static yyjson_mut_val *read_xml(struct reader *in, struct aws_shape shape,
                                const struct xml_node *node);

static void read_xml_members(struct reader *in, struct aws_shape shape, const struct xml_node *xml,
                             yyjson_mut_val *object)
{
    yyjson_val *name, *node;
    size_t i, count;
    yyjson_obj_foreach(shape.members, i, count, name, node)
    {
        struct aws_shape member = aws_shape_of(in->operation, node);
        struct tt_str key = aws_trait(member, "n", tt_json_str_of(name));
        const struct xml_node *first = aws_has_trait(member, "a") ? xml->attributes : xml->first;
        const struct xml_node *found = find(first, key);
        if (found == NULL && member.type == AWS_LIST && aws_has_trait(member, "f")) {
            found = find(first, aws_trait(aws_shape_part(in->operation, member, "e"), "n", key));
        }
        add_member(in, object, name, read_xml(in, member, found));
    }
}

/* Reads the children of `node` or, if the shape is flattened, `node` and its namesakes. */
static void read_xml_items(struct reader *in, struct aws_shape shape, const struct xml_node *node,
                           yyjson_mut_val *container)
{
    bool is_flat = aws_has_trait(shape, "f");
    struct aws_shape item = aws_shape_part(in->operation, shape, "e");
    struct tt_str key_name =
        aws_trait(aws_shape_part(in->operation, shape, "k"), "n", TT_STR("key"));
    for (node = is_flat ? node : node->first; node != NULL;
         node = is_flat ? find(node->next, node->name) : node->next) {
        const struct xml_node *key = find(node->first, key_name);
        if (shape.type == AWS_LIST) {
            add(container, NULL, read_xml(in, item, node));
        } else if (key != NULL) {
            add(container, text_value(in, key->content),
                read_xml(in, item, find(node->first, aws_trait(item, "n", TT_STR("value")))));
        }
    }
}

static yyjson_mut_val *read_xml(struct reader *in, struct aws_shape shape,
                                const struct xml_node *node)
{
    if (node == NULL || in->is_full) {
        return NULL;
    }
    if (shape.type != AWS_STRUCTURE && shape.type != AWS_LIST && shape.type != AWS_MAP) {
        return read_scalar(in, shape, node->content);
    }
    yyjson_mut_val *container = new_container(in, shape);
    if (shape.type == AWS_STRUCTURE) {
        read_xml_members(in, shape, node, container);
    } else {
        read_xml_items(in, shape, node, container);
    }
    return container;
}

/* ---- headers ---- */

static struct tt_str header(const struct reader *in, struct tt_str name)
{
    return tt_aws_header(in->response->headers, in->response->header_count, name);
}

/* Moves the next item of a list in a header to `item`. An HTTP date contains one comma. */
static void cut_item(struct tt_str *rest, bool is_date, struct tt_buf *item)
{
    bool is_quoted = false;
    size_t i = 0, commas = is_date;
    *rest = tt_str_trim(*rest);
    for (; i < rest->len && (is_quoted || rest->ptr[i] != ',' || commas-- > 0); i++) {
        if (rest->ptr[i] == '"') {
            is_quoted = !is_quoted;
            continue;
        }
        i += is_quoted && rest->ptr[i] == '\\' && i + 1 < rest->len;
        tt_buf_char(item, rest->ptr[i]);
    }
    *rest = tt_str_skip(*rest, i + 1);
}

static yyjson_mut_val *read_header(struct reader *in, struct aws_shape shape, struct tt_str text)
{
    if (text.ptr == NULL) {
        return NULL;
    }
    if (shape.type != AWS_LIST) {
        return aws_has_trait(shape, "j") ? read_base64(in, text) : read_scalar(in, shape, text);
    }
    struct aws_shape item = aws_shape_part(in->operation, shape, "e");
    yyjson_mut_val *list = new_container(in, shape);
    TT_AUTO_BUF struct tt_buf one;
    tt_buf_init(&one, text.len);
    while (text.len > 0) {
        tt_buf_reset(&one);
        cut_item(&text, item.type == AWS_TIMESTAMP && !aws_has_trait(item, "d"), &one);
        add(list, NULL, read_scalar(in, item, tt_buf_view(&one)));
    }
    return list;
}

static yyjson_mut_val *read_prefixed(struct reader *in, struct tt_str prefix)
{
    yyjson_mut_val *map = checked(in, yyjson_mut_obj(in->doc));
    for (size_t i = 0; i < in->response->header_count; i++) {
        const struct tt_aws_header *one = &in->response->headers[i];
        if (tt_str_eq_nocase(tt_str_head(one->name, prefix.len), prefix)) {
            add(map, text_value(in, tt_str_skip(one->name, prefix.len)),
                text_value(in, one->value));
        }
    }
    return map;
}

/* ---- the response ---- */

static bool uses_json(const struct reader *in)
{
    return aws_uses(in->operation, "json") || aws_uses(in->operation, "rest-json");
}

static int parse_body(struct reader *in, struct tt_err *err)
{
    struct tt_str body = tt_str_trim(in->response->body);
    yyjson_doc *doc = NULL;
    if (body.len == 0) {
        return TT_OK;
    }
    if (!uses_json(in)) {
        return xml_read(in->operation->arena, body, &in->xml, err);
    }
    int r = tt_json_read(in->operation->arena, body, &doc, err);
    in->json = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r == TT_EBADREQUEST ? TT_EPROTO : r;
}

static yyjson_mut_val *read_payload(struct reader *in, struct aws_shape shape)
{
    struct tt_str body = in->response->body;
    enum tt_aws_style style = in->operation->style;
    if (shape.type != AWS_BLOB && shape.type != AWS_STRING) {
        return uses_json(in) ? read_json(in, shape, in->json) : read_xml(in, shape, in->xml);
    }
    if (shape.type == AWS_STRING || style != TT_AWS_STYLE_OPTIMIZED) {
        return checked(in, tt_aws_bytes_value(in->operation->arena, in->doc, body,
                                              style == TT_AWS_STYLE_JSON_BODY));
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 2 * body.len + 8);
    aws_write_base64(&text, body);
    return text_value(in, tt_buf_view(&text));
}

/* Returns the element whose children are the members of the output. */
static const struct xml_node *xml_output(const struct reader *in, struct xml_node *wrapper)
{
    if (in->xml != NULL && tt_str_eq_c(in->operation->name, "GetBucketLocation")) {
        *wrapper = *in->xml; /* S3 returns the only member as the root */
        wrapper[1] = (struct xml_node){.first = wrapper};
        return &wrapper[1];
    }
    if (in->xml == NULL || !aws_uses(in->operation, "query")) {
        return in->xml;
    }
    const struct xml_node *result = in->xml->first; /* beside ResponseMetadata */
    while (result != NULL && !tt_str_ends(result->name, TT_STR("Result"))) {
        result = result->next;
    }
    return result != NULL ? result : in->xml;
}

/* Reads a member that is bound to a header, the status or the whole body; NULL for any other. */
static yyjson_mut_val *read_bound(struct reader *in, struct aws_shape member, struct tt_str name)
{
    if (aws_is_in(member, "header")) {
        return read_header(in, member, header(in, aws_trait(member, "n", name)));
    }
    if (aws_is_in(member, "headers")) {
        return read_prefixed(in, aws_trait(member, "n", TT_STR("")));
    }
    if (aws_is_in(member, "statusCode")) {
        return checked(in, yyjson_mut_uint(in->doc, in->response->status));
    }
    return aws_is_in(member, "payload") ? read_payload(in, member) : NULL;
}

/* Returns the output's member that is the whole body; its type is 0 if there is none. */
static struct aws_shape payload_of(const struct reader *in, struct aws_shape output)
{
    yyjson_val *name, *node;
    size_t i, count;
    yyjson_obj_foreach(output.members, i, count, name, node)
    {
        if (aws_is_in(aws_shape_of(in->operation, node), "payload")) {
            return aws_shape_of(in->operation, node);
        }
    }
    return (struct aws_shape){0};
}

static yyjson_mut_val *read_output(struct reader *in, struct aws_shape output)
{
    struct xml_node wrapper[2];
    yyjson_mut_val *object = NULL;
    yyjson_val *name, *node;
    size_t i, count;
    if (payload_of(in, output).type == 0) {
        object = uses_json(in) ? read_json(in, output, in->json)
                               : read_xml(in, output, xml_output(in, wrapper));
    }
    object = object != NULL ? object : new_container(in, output);
    bool is_rest = aws_uses(in->operation, "rest-json") || aws_uses(in->operation, "rest-xml");
    yyjson_obj_foreach(is_rest ? output.members : NULL, i, count, name, node)
    {
        yyjson_mut_val *value =
            read_bound(in, aws_shape_of(in->operation, node), tt_json_str_of(name));
        if (value != NULL) { /* replaces a value from the body */
            (void)yyjson_mut_obj_put(object, result_name(in, tt_json_str_of(name)), value);
        }
    }
    return object;
}

/* Returns the first of the JSON members in the space-separated list that is a string. */
static struct tt_str first_string(yyjson_val *json, const char *names)
{
    struct tt_str rest = tt_str_c(names), name, text = TT_STR_NONE;
    while (text.ptr == NULL && tt_str_cut(&rest, ' ', &name)) {
        text = tt_json_str_of(yyjson_obj_getn(json, name.ptr, name.len));
    }
    return text;
}

/* Returns the error element, whose location depends on the protocol. */
static const struct xml_node *xml_error(const struct xml_node *root)
{
    const struct xml_node *error = xml_get(root, "Errors.Error");
    error = error != NULL ? error : xml_get(root, "Error");
    return error != NULL ? error : root;
}

/* Returns the error code, without the namespace and the URL that JSON services may add. */
static struct tt_str error_code(const struct reader *in)
{
    struct tt_str text = header(in, TT_STR("x-amzn-errortype")), code = TT_STR("");
    if (!uses_json(in)) {
        text = xml_text(xml_error(in->xml), "Code");
    } else if (text.len == 0) {
        text = first_string(in->json, "__type code Code");
    }
    if (text.len == 0 && in->response->status == 404 && tt_str_eq_c(in->operation->title, "S3")) {
        /* The response to HEAD has no body. */
        return tt_str_eq_c(in->operation->name, "HeadBucket") ? TT_STR("NoSuchBucket")
                                                              : TT_STR("NoSuchKey");
    }
    (void)tt_str_cut(&text, ':', &code); /* may be absent */
    return tt_str_head(tt_str_skip(code, (size_t)(tt_str_find(code, '#') + 1)),
                       ERROR_CODE_SIZE_MAX);
}

static yyjson_mut_val *read_error(struct reader *in)
{
    struct tt_str code = error_code(in);
    struct tt_str message = uses_json(in) ? first_string(in->json, "message Message errorMessage")
                                          : xml_text(xml_error(in->xml), "Message");
    yyjson_val *errors = yyjson_obj_get(in->operation->service, "errors");
    yyjson_val *exception = yyjson_obj_getn(errors, code.ptr, code.len);
    /* A service that has moved from Query to JSON also sends its former code. */
    struct tt_str former = header(in, TT_STR("x-amzn-query-error"));
    (void)tt_str_cut(&former, ';', &code); /* keeps `code` if the header is absent */
    message = in->json == NULL && in->xml == NULL ? in->response->body : message;
    return TT_JSON_BUILD(in->doc, "{service: %, code: %, exception: %?, message: %}",
                         TT_IN(in->operation->title), TT_IN(text_value(in, code)), TT_IN(exception),
                         TT_IN(text_value(in, tt_utf8_head(message, ERROR_TEXT_SIZE_MAX))));
}

static struct tt_str request_id(const struct reader *in)
{
    struct tt_str id = header(in, TT_STR("x-amzn-requestid"));
    id = id.len > 0 ? id : header(in, TT_STR("x-amz-request-id"));
    return tt_str_head(id, ERROR_CODE_SIZE_MAX);
}

int tt_aws_response_read(const struct tt_aws_operation *operation,
                         const struct tt_aws_response *response, yyjson_mut_doc *doc,
                         yyjson_mut_val **ret_result, struct tt_err *err)
{
    struct reader in = {.operation = operation, .response = response, .doc = doc};
    struct aws_shape output = aws_shape_of(operation, yyjson_obj_get(operation->model, "o"));
    char payload = payload_of(&in, output).type;
    bool is_error = response->status >= 300;
    if (is_error) {
        (void)parse_body(&in, NULL); /* a proxy may have responded with anything */
    } else if (payload != AWS_BLOB && payload != AWS_STRING &&
               yyjson_obj_size(output.members) > 0) {
        int r = parse_body(&in, err);
        if (r != TT_OK) {
            return r;
        }
    }
    /* S3 reports the failure of a long copy after it has sent the status 200. */
    is_error |=
        in.xml != NULL && tt_str_eq_c(in.xml->name, "Error") && tt_str_eq_c(operation->title, "S3");
    yyjson_mut_val *result =
        is_error ? read_error(&in)
                 : TT_JSON_BUILD(doc, "{output: %}", TT_IN(read_output(&in, output)));
    *ret_result = result;
    return tt_json_put_i64(doc, result, TT_STR("status"), response->status) &&
                   tt_json_put(doc, result, TT_STR("requestId"),
                               text_value(&in, request_id(&in))) &&
                   !in.is_full
               ? TT_OK
               : TT_TOO_LARGE(err, "the response");
}
