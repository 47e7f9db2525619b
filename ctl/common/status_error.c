/* A Status names fields either in details.causes (validation) or in its message (strict decoding:
 * unknown field "spec.x"). */
#include "ctl/common/status_error.h"

enum { ARENA_MAX = 16 << 20, CAUSES_MAX = 100, FORMAT_SIZE = 2048 };

static void begin_line(struct tt_buf *buf, const struct ctl_object *object, unsigned line,
                       struct tt_str label)
{
    tt_buf_printf(buf, "%s:%u: %.*s: ", object->source, line, TT_STR_ARG(label));
}

static size_t add_causes(struct tt_buf *buf, const struct ctl_object *object, struct tt_str label,
                         yyjson_val *root)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(tt_json_get(root, "details.causes"));
    yyjson_val *cause;
    size_t count = 0;
    while (count < CAUSES_MAX && (cause = yyjson_arr_iter_next(&iter)) != NULL) {
        struct tt_str field = tt_json_get_str(cause, "field");
        begin_line(buf, object, ctl_object_line(object, field), label);
        if (field.len > 0) {
            tt_buf_printf(buf, "%.*s: ", TT_STR_ARG(field));
        }
        tt_buf_printf(buf, "%.*s\n", TT_STR_ARG(tt_json_get_str(cause, "message")));
        count++;
    }
    return count;
}

/* Appends a line for each `unknown field "A"` or `duplicate field "B"` in the message. Returns the
 * number of lines. */
static size_t add_fields(struct tt_buf *buf, const struct ctl_object *object, struct tt_str label,
                         struct tt_str message)
{
    const struct tt_str marker = TT_STR(" field \"");
    size_t count = 0;
    ptrdiff_t at;
    while (count < CAUSES_MAX && (at = tt_str_find_str(message, marker)) >= 0) {
        bool is_unknown = tt_str_ends(tt_str_head(message, (size_t)at), TT_STR("unknown"));
        message = tt_str_skip(message, (size_t)at + marker.len);
        ptrdiff_t end = tt_str_find(message, '"');
        struct tt_str field = tt_str_head(message, end >= 0 ? (size_t)end : message.len);
        begin_line(buf, object, ctl_object_line(object, field), label);
        tt_buf_printf(buf, "%s field \"%.*s\"\n", is_unknown ? "unknown" : "duplicate",
                      TT_STR_ARG(field));
        count++;
    }
    return count;
}

/* Returns the field named in "... cannot unmarshal number into field data[a] of type string", or ""
 * if the message names none. */
static struct tt_str mistyped_field(struct tt_str message)
{
    const struct tt_str before = TT_STR(" into field ");
    ptrdiff_t begin = tt_str_find_str(message, before);
    struct tt_str rest =
        tt_str_skip(message, begin >= 0 ? (size_t)begin + before.len : message.len);
    ptrdiff_t end = tt_str_find_str(rest, TT_STR(" of type "));
    return tt_str_head(rest, end >= 0 ? (size_t)end : 0);
}

static const char *hint_for(int code, bool has_fields)
{
    if (has_fields) {
        return "correct the manifest and apply again (--validate=ignore drops unknown fields)";
    }
    switch (code) {
    case TT_EFORBIDDEN:
        return "correct the problem above, contact an administrator, or use other credentials "
               "(--kubeconfig)";
    case TT_ECONFLICT:
        return "the object was modified concurrently: inspect it (tuttictl get … -o yaml) and "
               "apply again";
    case TT_ENOTFOUND:
        return "check that the namespace exists: tuttictl get namespaces";
    case TT_EINVALID:
    case TT_EBADREQUEST:
        return "correct the manifest and apply again";
    case TT_EUNAVAILABLE:
    case TT_ETIMEOUT:
    case TT_ECLOSED:
    case TT_EBUSY:
        return "check \"tuttictl cluster status\", then apply again (apply is idempotent)";
    default:
        return NULL;
    }
}

void ctl_explain_rejection(struct tt_buf *buf, const struct ctl_object *object, struct tt_str label,
                           struct tt_str status, const struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    yyjson_doc *doc = NULL;
    size_t count = 0;
    size_t fields = 0;
    if (status.len > 0 && tt_json_read(arena, status, &doc, NULL) == TT_OK) {
        yyjson_val *root = yyjson_doc_get_root(doc);
        struct tt_str message = tt_json_get_str(root, "message");
        fields = add_fields(buf, object, label, message);
        count = fields > 0 ? fields : add_causes(buf, object, label, root);
        if (count == 0 && message.len > 0) {
            begin_line(buf, object, ctl_object_line(object, mistyped_field(message)), label);
            tt_buf_printf(buf, "%.*s\n", TT_STR_ARG(message));
            count = 1;
        }
    }
    if (count == 0) {
        char text[FORMAT_SIZE];
        (void)tt_err_format(err, text, sizeof text);
        begin_line(buf, object, object->line, label);
        tt_buf_printf(buf, "%s\n", text);
    }
    const char *next = hint_for(err->code, fields > 0);
    if (next != NULL) {
        tt_buf_printf(buf, "  next: %s\n", next);
    }
}
