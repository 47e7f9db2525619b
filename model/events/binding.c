/* In binary mode, the attributes are percent-encoded headers and the body is the data. A JSON body
 * is stored as a value, so that filters can read it; text is stored as a string, and anything else
 * as base64. */
#include "model/events/binding.h"

static int decode_header(yyjson_mut_doc *doc, yyjson_mut_val *event,
                         const struct tt_event_header *header, struct tt_err *err)
{
    struct tt_str name = tt_str_skip(header->name, 3), text = tt_str_trim(header->value);
    bool is_quoted = text.len >= 2 && text.ptr[0] == '"' && text.ptr[text.len - 1] == '"';
    TT_AUTO_FREE char *value = tt_xmalloc(text.len + 1);
    size_t size = 0;
    text = is_quoted ? tt_str(text.ptr + 1, text.len - 2) : text;
    for (size_t i = 0; i < text.len; i++) {
        i += is_quoted && text.ptr[i] == '\\' && i + 1 < text.len;
        /* Several SDKs do not encode, so a '%' that starts no escape stands for itself. */
        if (text.ptr[i] == '%' && i + 2 < text.len &&
            tt_hex_decode(tt_str(text.ptr + i + 1, 2), value + size, 1) == 1) {
            i += 2;
        } else {
            value[size] = text.ptr[i];
        }
        size++;
    }
    if (!tt_utf8_valid(name) || tt_event_is_data(name) || tt_json_member(event, name) != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "header %.*s is repeated or not an attribute",
                       TT_STR_ARG(tt_utf8_valid(name) ? header->name : TT_STR("ce-")));
    }
    return tt_json_put_str(doc, event, name, tt_str(value, size)) ? TT_OK
                                                                  : TT_TOO_LARGE(err, "the event");
}

static int decode_data(struct tt_arena *arena, yyjson_mut_doc *doc, yyjson_mut_val *event,
                       const struct tt_event_message *message, struct tt_err *err)
{
    struct tt_str body = message->body;
    yyjson_mut_doc *data = NULL;
    bool is_json = tt_event_is_json_type(message->content_type), ok;
    bool is_declared = message->content_type.len > 0;
    int r = is_json ? tt_json_parse(arena, body, TT_JSON_DUPLICATES_REJECT, NULL, &data,
                                    is_declared ? err : NULL)
                    : TT_OK;
    if (r != TT_OK && is_declared) {
        return TT_WRAP(err, r, "the content type is JSON, but the body is not");
    }
    if (is_json && r == TT_OK) {
        ok = tt_json_put(doc, event, TT_STR("data"), yyjson_mut_doc_get_root(data));
    } else if (!is_json && tt_utf8_valid(body) && tt_str_find(body, '\0') < 0) {
        ok = tt_json_put_str(doc, event, TT_STR("data"), body);
    } else {
        TT_AUTO_FREE char *text = tt_xmalloc(tt_base64_encoded_size(body.len) + 1);
        ok = tt_json_put_str(doc, event, TT_STR("data_base64"),
                             tt_str(text, tt_base64_encode(body.ptr, body.len, text)));
    }
    return ok ? TT_OK : TT_TOO_LARGE(err, "the event");
}

static int decode_binary(struct tt_arena *arena, const struct tt_event_message *message,
                         yyjson_mut_val **ret_event, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *event = *ret_event = yyjson_mut_obj(doc);
    for (size_t i = 0; i < message->header_count; i++) {
        int r = tt_str_starts(message->headers[i].name, TT_STR("ce-"))
                    ? decode_header(doc, event, &message->headers[i], err)
                    : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    if (yyjson_mut_obj_size(event) == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the request is not a CloudEvent: set the headers ce-specversion, ce-id, "
                       "ce-source and ce-type, or the content type application/cloudevents+json");
    }
    if (message->content_type.len > 0 &&
        !tt_json_put_str(doc, event, TT_STR("datacontenttype"), message->content_type)) {
        return TT_TOO_LARGE(err, "the event");
    }
    return message->body.len > 0 ? decode_data(arena, doc, event, message, err) : TT_OK;
}

static int read_batch(yyjson_mut_val *list, struct tt_str publisher, struct tt_buf *records,
                      size_t *ret_count, struct tt_err *err)
{
    if (!yyjson_mut_is_arr(list)) {
        return TT_FAIL(err, TT_EBADREQUEST, "a batch must be a JSON array of events");
    }
    yyjson_mut_arr_iter events = yyjson_mut_arr_iter_with(list);
    *ret_count = 0;
    for (yyjson_mut_val *event; (event = yyjson_mut_arr_iter_next(&events)); ++*ret_count) {
        int r = tt_event_encode(records, event, publisher, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "the batch is rejected at index %zu", *ret_count);
        }
    }
    return TT_OK;
}

int tt_event_read_message(struct tt_arena *arena, const struct tt_event_message *message,
                          struct tt_str publisher, struct tt_buf *records, size_t *ret_count,
                          struct tt_err *err)
{
    const struct tt_str prefix = TT_STR("application/cloudevents");
    struct tt_str rest = message->content_type, type = TT_STR("");
    yyjson_mut_val *event = NULL;
    yyjson_mut_doc *doc = NULL;
    (void)tt_str_cut(&rest, ';', &type); /* the header may be absent */
    *ret_count = 1;
    if (!tt_str_eq_nocase(tt_str_head(type, prefix.len), prefix)) {
        int r = decode_binary(arena, message, &event, err);
        return r == TT_OK ? tt_event_encode(records, event, publisher, err) : r;
    }
    struct tt_str format = tt_str_trim(tt_str_skip(type, prefix.len));
    bool is_batch = tt_str_eq_nocase(format, TT_STR("-batch+json"));
    if (!is_batch && !tt_str_eq_nocase(format, TT_STR("+json"))) {
        return TT_FAIL(err, TT_EMEDIATYPE,
                       "only the JSON event format is supported: application/cloudevents+json or "
                       "application/cloudevents-batch+json");
    }
    int r = tt_json_parse(arena, message->body, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    event = yyjson_mut_doc_get_root(doc);
    return is_batch ? read_batch(event, publisher, records, ret_count, err)
                    : tt_event_encode(records, event, publisher, err);
}

void tt_event_write_headers(yyjson_mut_val *event, struct tt_buf *headers)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(event);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        yyjson_mut_val *value = yyjson_mut_obj_iter_get_val(key);
        struct tt_str name = tt_json_mut_str_of(key), text = tt_json_mut_str_of(value);
        if (tt_event_is_data(name) || tt_str_eq_c(name, "datacontenttype")) {
            continue;
        }
        tt_buf_c(headers, "ce-");
        tt_buf_str(headers, name);
        tt_buf_c(headers, ": ");
        if (!yyjson_mut_is_str(value)) {
            tt_json_mut_write(headers, value);
        }
        for (size_t i = 0; i < text.len; i++) {
            unsigned char c = (unsigned char)text.ptr[i];
            if (c <= ' ' || c >= 0x7f || c == '"' || c == '%') {
                tt_buf_printf(headers, "%%%02X", c);
            } else {
                tt_buf_char(headers, (char)c);
            }
        }
        tt_buf_c(headers, "\r\n");
    }
}

struct tt_str tt_event_write_data(yyjson_mut_val *event, struct tt_buf *body)
{
    struct tt_str type = tt_json_mut_get_str(event, "datacontenttype");
    struct tt_str encoded = tt_json_mut_get_str(event, "data_base64");
    yyjson_mut_val *data = yyjson_mut_obj_get(event, "data");
    char *bytes = encoded.len > 0 ? tt_buf_reserve(body, encoded.len) : NULL;
    if (bytes != NULL) {
        ptrdiff_t size = tt_base64_decode(encoded, bytes, encoded.len);
        body->len += size > 0 ? (size_t)size : 0;
    } else if (yyjson_mut_is_str(data) && !tt_event_is_json_type(type)) {
        tt_buf_str(body, tt_json_mut_str_of(data));
    } else if (data != NULL) {
        tt_json_mut_write(body, data);
    }
    return type.len > 0   ? type
           : data != NULL ? TT_STR("application/json")
                          : TT_STR("application/octet-stream");
}
