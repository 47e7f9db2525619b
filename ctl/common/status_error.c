/* A Status names fields either in details.causes (validation) or in its message. A message is a
 * list of parts, each of which starts with a field ("spec.x: Required value") or quotes one
 * (unknown field "spec.x"). */
#include "ctl/common/status_error.h"

#include "base/elide.h"

enum { ARENA_MAX = 16 << 20, CAUSES_MAX = 100, FORMAT_SIZE = 4096 };

static void begin_line(struct tt_buf *buf, struct ctl_location at, struct tt_str label)
{
    tt_buf_printf(buf, "%s:%u: %.*s: ", at.source, at.line, TT_STR_ARG(label));
}

static size_t add_causes(struct tt_buf *buf, const struct ctl_object *object, struct tt_str label,
                         yyjson_val *root)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(tt_json_get(root, "details.causes"));
    yyjson_val *cause;
    size_t count = 0;
    while (count < CAUSES_MAX && (cause = yyjson_arr_iter_next(&iter)) != NULL) {
        struct tt_str field = tt_json_get_str(cause, "field");
        begin_line(buf, ctl_field_location(object, field), label);
        if (field.len > 0) {
            tt_buf_printf(buf, "%.*s: ", TT_STR_ARG(field));
        }
        tt_buf_printf(buf, "%.*s\n", TT_STR_ARG(tt_json_get_str(cause, "message")));
        count++;
    }
    return count;
}

/* Returns the text between `before` and `after`, or "" if `text` does not contain both. */
static struct tt_str text_between(struct tt_str text, const char *before, const char *after)
{
    ptrdiff_t begin = tt_str_find_str(text, tt_str_c(before));
    struct tt_str rest = tt_str_skip(text, begin >= 0 ? (size_t)begin + strlen(before) : text.len);
    ptrdiff_t end = tt_str_find_str(rest, tt_str_c(after));
    return tt_str_head(rest, end >= 0 ? (size_t)end : 0);
}

/* Returns the path that starts `text`, as in "spec.ports[0]: Required value", or "". */
static struct tt_str leading_field(struct tt_str text)
{
    ptrdiff_t end = tt_str_find(text, ' ');
    struct tt_str word = tt_str_head(text, end > 0 ? (size_t)end : 0);
    bool is_path = tt_str_ends(word, TT_STR(":")) &&
                   (tt_str_find(word, '.') > 0 || tt_str_find(word, '[') > 0);
    return tt_str_head(word, is_path ? word.len - 1 : 0);
}

static bool starts_part(struct tt_str text)
{
    return leading_field(text).len > 0 || tt_str_starts(text, TT_STR("unknown field \"")) ||
           tt_str_starts(text, TT_STR("duplicate field \""));
}

/* Returns the size of the quoted Stack expression "${...}: " that starts `text`, whose commas
 * separate no parts, or 1 if there is none. */
static size_t step_size(struct tt_str text)
{
    ptrdiff_t end = tt_str_starts(text, TT_STR("${")) ? tt_str_find_str(text, TT_STR("}: ")) : -1;
    return end > 0 ? (size_t)end : 1;
}

/* Removes the first part from *message and returns it. */
static struct tt_str cut_part(struct tt_str *message)
{
    size_t size = 0;
    while (size < message->len &&
           !(size + 2 < message->len && strchr(",;", message->ptr[size]) != NULL &&
             message->ptr[size + 1] == ' ' && starts_part(tt_str_skip(*message, size + 2)))) {
        size += step_size(tt_str_skip(*message, size));
    }
    struct tt_str part = tt_str_head(*message, size);
    *message = tt_str_skip(*message, size + 2);
    return part;
}

/* Removes the text that Kubernetes puts around a list of parts. */
static struct tt_str unwrap(struct tt_str message)
{
    static const char *const heads[] = {"strict decoding error: ", "\" is invalid: "};
    for (size_t i = 0; i < sizeof heads / sizeof heads[0]; i++) {
        ptrdiff_t at = tt_str_find_str(message, tt_str_c(heads[i]));
        if (at >= 0 && leading_field(message).len == 0) {
            message = tt_str_skip(message, (size_t)at + strlen(heads[i]));
        }
    }
    bool is_list = tt_str_starts(message, TT_STR("[")) && tt_str_ends(message, TT_STR("]"));
    return is_list ? tt_str(message.ptr + 1, message.len - 2) : message;
}

/* Appends the path of the resource `name` of `stack` and returns its object, or NULL if there is
 * no such resource. `path` is empty or leads to the resource whose object is `stack`. */
static yyjson_mut_val *enter_resource(struct tt_buf *path, yyjson_mut_val *stack,
                                      struct tt_str name)
{
    yyjson_mut_val *entry;
    size_t i, n;
    ptrdiff_t key_at = tt_str_find(name, '['); /* an instance is named NAME[KEY] */
    name = key_at < 0 ? name : tt_str_head(name, (size_t)key_at);
    yyjson_mut_arr_foreach(tt_json_mut_get(stack, "spec.resources"), i, n, entry)
    {
        if (name.len > 0 && tt_str_eq(tt_json_mut_get_str(entry, "name"), name)) {
            tt_buf_printf(path, "%sspec.resources[%zu]", path->len > 0 ? ".object." : "", i);
            return yyjson_mut_obj_get(entry, "object");
        }
    }
    return NULL;
}

/* Enters the nested Stacks that `text` names innermost first, each as " (within NAME)". Returns the
 * innermost one, or NULL if the manifest lacks it. */
static yyjson_mut_val *enter_named(struct tt_buf *path, yyjson_mut_val *stack, struct tt_str text)
{
    const struct tt_str mark = TT_STR(" (within ");
    for (size_t end = text.len, at = end; at-- > 0;) {
        if (tt_str_starts(tt_str_skip(text, at), mark) && end > at + mark.len) {
            stack =
                enter_resource(path, stack, tt_str_skip(tt_str_head(text, end - 1), at + mark.len));
            end = at;
        }
    }
    return stack;
}

/* Locates the field that `part` names. `change` is the plan's change that the field is relative to,
 * or NULL. */
static struct ctl_location line_of(const struct ctl_object *object, yyjson_val *change,
                                   struct tt_str part)
{
    const struct tt_str subject = TT_STR("stacks.infra.tutti.dev: "); /* resembles a field */
    part = tt_str_skip(part, tt_str_starts(part, subject) ? subject.len : 0);
    TT_AUTO_BUF struct tt_buf path;
    struct tt_str field = leading_field(part), resource = tt_json_get_str(change, "resource");
    struct tt_str mistyped = text_between(part, " into field ", " of type ");
    yyjson_arr_iter within = yyjson_arr_iter_with(yyjson_obj_get(change, "within"));
    yyjson_mut_val *stack = object->root;
    tt_buf_init(&path, FORMAT_SIZE);
    field = field.len > 0 ? field : text_between(part, " field \"", "\"");
    bool has_field = field.len + mistyped.len > 0;
    for (yyjson_val *name; (name = yyjson_arr_iter_next(&within)) != NULL;) {
        stack = enter_resource(&path, stack, tt_json_str_of(name));
    }
    if (resource.len == 0 && !has_field) {
        stack = enter_named(&path, stack, part);
        resource = text_between(part, "resource ", " ");
    }
    (void)enter_resource(&path, stack, resource); /* an ancestor remains otherwise */
    if (path.len > 0 && has_field && !tt_str_starts(field, TT_STR("object."))) {
        tt_buf_c(&path, ".object");
    }
    tt_buf_printf(&path, "%s%.*s.%.*s", field.len > 0 ? "." : "", TT_STR_ARG(field),
                  TT_STR_ARG(mistyped));
    return ctl_field_location(object, tt_buf_view(&path));
}

/* Appends a line for each part of the message. Returns the number of lines. */
static size_t add_parts(struct tt_buf *buf, const struct ctl_object *object, struct tt_str label,
                        yyjson_val *change, struct tt_str message)
{
    size_t count = 0;
    for (message = unwrap(message); message.len > 0 && count < CAUSES_MAX; count++) {
        struct tt_str part = cut_part(&message);
        begin_line(buf, line_of(object, change, part), label);
        tt_buf_printf(buf, "%.*s\n", TT_STR_ARG(part));
    }
    return count;
}

/* `message` is that of the server's Status; it is empty if the server sent none. */
static const char *hint_for(int code, struct tt_str message)
{
    if (tt_str_find_str(message, TT_STR("strict decoding error")) >= 0) {
        return "correct the manifest and apply again (--validate=ignore drops unknown fields)";
    }
    if (code == TT_ENOTFOUND && message.len == 0) {
        return "correct apiVersion and kind, or first apply the CustomResourceDefinition or "
               "Provider that defines the kind";
    }
    switch (code) {
    case TT_EFORBIDDEN:
        return "correct the problem above, contact an administrator, or use other credentials "
               "(--kubeconfig)";
    case TT_ECONFLICT:
        return "the object was modified concurrently: inspect it (tuttictl get … -o yaml) and "
               "apply again";
    case TT_ENOTFOUND:
        return tt_str_starts(message, TT_STR("namespaces "))
                   ? "check that the namespace exists: tuttictl get namespaces"
                   : NULL;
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
    struct tt_str message = TT_STR("");
    if (status.len > 0 && tt_json_read(arena, status, &doc, NULL) == TT_OK) {
        yyjson_val *root = yyjson_doc_get_root(doc);
        message = tt_json_get_str(root, "message");
        bool is_strict = tt_str_find_str(message, TT_STR("strict decoding error")) >= 0;
        count = is_strict ? 0 : add_causes(buf, object, label, root);
        count = count > 0 ? count : add_parts(buf, object, label, NULL, message);
    }
    if (count == 0) {
        TT_AUTO_FREE char *text = tt_err_text(err);
        begin_line(buf,
                   ctl_field_location(object, tt_str_c(err->code == TT_ENOTFOUND ? "kind" : "")),
                   label);
        tt_buf_printf(buf, "%s\n", text);
    }
    const char *next = hint_for(err->code, message);
    if (next != NULL) {
        tt_buf_printf(buf, "  next: %s\n", next);
    }
}

void ctl_explain_change(struct tt_buf *buf, const struct ctl_object *object, yyjson_val *change)
{
    TT_AUTO_FREE char *label =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(tt_json_get_str(change, "kind")),
                     TT_STR_ARG(tt_json_get_str(change, "name")));
    (void)add_parts(buf, object, tt_str_c(label), change, tt_json_get_str(change, "why"));
}
