#include "model/stack/reference.h"

#define OPENING "${"

size_t tt_skip_literal(struct tt_str text, size_t at)
{
    const char triple[] = {text.ptr[at], text.ptr[at], text.ptr[at]};
    struct tt_str quote = tt_str(triple, 3);
    bool is_raw = at > 0 && (text.ptr[at - 1] == 'r' || text.ptr[at - 1] == 'R');
    quote.len = tt_str_starts(tt_str_skip(text, at), quote) ? 3 : 1;
    for (at += quote.len; at < text.len; at++) {
        if (tt_str_starts(tt_str_skip(text, at), quote)) {
            return at + quote.len;
        }
        at += !is_raw && text.ptr[at] == '\\';
    }
    return text.len;
}

ptrdiff_t tt_find_closing(struct tt_str text, char open, char close)
{
    size_t depth = 0;
    for (size_t at = 0; at < text.len;) {
        char c = text.ptr[at];
        if (c == close && depth-- == 0) {
            return (ptrdiff_t)at;
        }
        depth += c == open;
        at = c == '\'' || c == '"' ? tt_skip_literal(text, at) : at + 1;
    }
    return -1;
}

struct tt_str tt_name_without_key(struct tt_str name)
{
    ptrdiff_t at = tt_str_find(name, '[');
    return at < 0 ? name : tt_str_head(name, (size_t)at);
}

bool tt_reference_is_external(struct tt_str text)
{
    size_t at = 0;
    while (at < text.len && text.ptr[at] != '/' && text.ptr[at] != '.' && text.ptr[at] != '[') {
        at++;
    }
    return at < text.len && text.ptr[at] == '/';
}

enum tt_segment tt_segment_next(struct tt_str *rest, struct tt_str *ret_segment)
{
    ptrdiff_t at = tt_str_find_str(*rest, TT_STR(OPENING));
    if (rest->len == 0) {
        return TT_SEGMENT_END;
    }
    if (at != 0) { /* leading text; a preceding $ escapes the ${ */
        bool is_text = at > 0 && rest->ptr[at - 1] == '$';
        size_t size = at < 0 ? rest->len : (size_t)at - is_text;
        if (is_text && size == 0) {
            *ret_segment = TT_STR(OPENING);
            *rest = tt_str_skip(*rest, 1 + sizeof OPENING - 1);
            return TT_SEGMENT_TEXT;
        }
        *ret_segment = tt_str_head(*rest, size);
        *rest = tt_str_skip(*rest, size);
        return TT_SEGMENT_TEXT;
    }
    ptrdiff_t end = tt_find_closing(tt_str_skip(*rest, sizeof OPENING - 1), '{', '}');
    size_t size = end < 0 ? rest->len : (size_t)end + sizeof OPENING - 1;
    *ret_segment = tt_str_skip(tt_str_head(*rest, size), sizeof OPENING - 1);
    *rest = tt_str_skip(*rest, size + 1);
    return end < 0 ? TT_SEGMENT_OPEN : TT_SEGMENT_REFERENCE;
}

bool tt_is_reference(struct tt_str text, struct tt_str *ret_reference)
{
    return tt_str_starts(text, TT_STR(OPENING)) &&
           tt_segment_next(&text, ret_reference) == TT_SEGMENT_REFERENCE && text.len == 0;
}

/* "secret/zone-key:data.secret" */
static bool parse_object(struct tt_str text, struct tt_reference *ret_reference)
{
    ptrdiff_t slash = tt_str_find(text, '/'), colon = tt_str_find(text, ':');
    if (slash <= 0 || colon <= slash + 1) {
        return false;
    }
    *ret_reference =
        (struct tt_reference){.kind = TT_REFERENCE_OBJECT,
                              .type = tt_str_head(text, (size_t)slash),
                              .name = tt_str(text.ptr + slash + 1, (size_t)(colon - slash - 1)),
                              .path = tt_str_skip(text, (size_t)colon + 1)};
    return ret_reference->path.len > 0;
}

bool tt_reference_parse(struct tt_str text, struct tt_reference *ret_reference)
{
    struct tt_str path = text, first;
    if (tt_reference_is_external(text)) {
        return parse_object(text, ret_reference);
    }
    if (!tt_path_next(&path, &first)) {
        return false;
    }
    *ret_reference = (struct tt_reference){TT_REFERENCE_RESOURCE, TT_STR_NONE, first, path};
    if (tt_str_eq_c(first, "parameters")) {
        ret_reference->kind = TT_REFERENCE_PARAMETER;
        return tt_path_next(&ret_reference->path, &ret_reference->name);
    }
    return path.len > 0;
}

bool tt_path_next(struct tt_str *path, struct tt_str *ret_member)
{
    bool is_quoted = path->len > 0 && path->ptr[0] == '[';
    size_t from = is_quoted ? 1 : 0, size = 0;
    while (from + size < path->len) {
        char c = path->ptr[from + size];
        if (is_quoted ? c == ']' : c == '.' || c == '[') {
            break;
        }
        size++;
    }
    if (size == 0 || (is_quoted && from + size == path->len)) {
        return false;
    }
    *ret_member = tt_str(path->ptr + from, size);
    *path = tt_str_skip(*path, from + size + (is_quoted ? 1 : 0));
    if (path->len > 1 && path->ptr[0] == '.') {
        *path = tt_str_skip(*path, 1);
    }
    return true;
}

yyjson_val *tt_path_value(yyjson_val *root, struct tt_str path)
{
    struct tt_str member;
    while (root != NULL && path.len > 0) {
        uint64_t index;
        if (!tt_path_next(&path, &member)) {
            return NULL;
        }
        if (yyjson_is_arr(root)) {
            root = tt_str_to_u64(member, &index) ? yyjson_arr_get(root, (size_t)index) : NULL;
        } else {
            root = yyjson_obj_getn(root, member.ptr, member.len);
        }
    }
    return yyjson_is_null(root) ? NULL : root;
}

const struct tt_type *tt_path_type(const struct tt_type *type, struct tt_str path)
{
    struct tt_str member;
    while (type != NULL && path.len > 0 && type->kind != TT_TYPE_ANY) {
        uint64_t index;
        if (!tt_path_next(&path, &member)) {
            return NULL;
        }
        if (type->kind == TT_TYPE_OBJECT) {
            const struct tt_field *field = tt_type_field(type, member);
            type = field != NULL ? field->type : NULL;
        } else if (type->kind == TT_TYPE_MAP ||
                   (type->kind == TT_TYPE_LIST && tt_str_to_u64(member, &index))) {
            type = type->item;
        } else {
            type = NULL;
        }
    }
    return type;
}

struct tt_str tt_path_rename(const struct tt_kind *kind, struct tt_str path, enum tt_spelling to,
                             struct tt_buf *buf)
{
    enum { RENAMED_DEPTH_MAX = 16 }; /* no renamed field is nested more deeply */
    struct tt_str rest = path, member;
    const char *copied = path.ptr;
    uint64_t index;
    if (kind == NULL || !tt_renames_affect(kind)) {
        return path;
    }
    TT_AUTO_BUF struct tt_buf parent;
    tt_buf_init(&parent, TT_JSON_SIZE_MAX);
    tt_buf_reset(buf);
    for (unsigned depth = 0; depth < RENAMED_DEPTH_MAX && tt_path_next(&rest, &member); depth++) {
        struct tt_str name =
            tt_renames_field(kind, tt_buf_view(&parent), member, TT_SPELLING_CURRENT);
        tt_buf_append(buf, copied, (size_t)(member.ptr - copied));
        tt_buf_str(buf, to == TT_SPELLING_CURRENT
                            ? name
                            : tt_renames_field(kind, tt_buf_view(&parent), name, to));
        copied = member.ptr + member.len;
        tt_buf_c(&parent, parent.len > 0 ? "." : "");
        tt_buf_str(&parent, tt_str_to_u64(member, &index) ? TT_STR("*") : name);
    }
    tt_buf_str(buf, tt_str_skip(path, (size_t)(copied - path.ptr)));
    return tt_buf_ok(buf) ? tt_buf_view(buf) : path;
}
