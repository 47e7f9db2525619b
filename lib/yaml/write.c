/* Writes JSON values as block-style YAML. A string is a plain scalar only if no parser could read
 * it as another type. Multi-line text becomes a literal block, and any other string is quoted as in
 * JSON, with the further escapes that YAML needs. A server stores at most 64 levels of nesting;
 * values deeper than DEPTH_MAX are written as JSON. */
#include "lib/yaml/write.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/printable.h"
#include "lib/yaml/input.h"

enum { DEPTH_MAX = 80, PLAIN_SIZE_MAX = 1024, INDENT_MAX = DEPTH_MAX * 2 };

static void write_value(struct tt_buf *buf, yyjson_val *val, unsigned depth, unsigned indent);

static struct tt_str text_of(yyjson_val *val)
{
    return tt_str(yyjson_get_str(val), yyjson_get_len(val));
}

static void write_indent(struct tt_buf *buf, unsigned indent)
{
    const struct tt_str spaces = TT_STR("                                ");
    for (size_t i = 0; i < indent && tt_buf_ok(buf); i += spaces.len) {
        tt_buf_str(buf, tt_str_head(spaces, indent - i));
    }
}

static bool is_keyword(struct tt_str s)
{
    static const char *const words[] = {"null", "true", "false", "yes", "no",   "on",
                                        "off",  "y",    "n",     "~",   ".inf", ".nan"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (tt_str_eq_nocase(s, tt_str_c(words[i]))) {
            return true;
        }
    }
    return false;
}

/* Reports whether `s` may parse as a number or date: it starts with a digit, sign or dot, and
 * contains only characters that occur in numbers and dates. */
static bool looks_numeric(struct tt_str s)
{
    if (strchr("0123456789+-.", s.ptr[0]) == NULL) {
        return false;
    }
    for (size_t i = 0; i < s.len; i++) {
        if (strchr("0123456789+-.:_eExXoOabcdefABCDEFTtZz ", s.ptr[i]) == NULL) {
            return false;
        }
    }
    return true;
}

/* Reports whether `s` starts or ends with characters that are significant in YAML. */
static bool has_indicator(struct tt_str s)
{
    return strchr("-?:,[]{}#&*!|>'\"%@` =<", s.ptr[0]) != NULL || s.ptr[s.len - 1] == ' ' ||
           s.ptr[s.len - 1] == ':' || tt_str_starts(s, TT_STR("..."));
}

static bool is_plain(struct tt_str s)
{
    if (s.len == 0 || s.len > PLAIN_SIZE_MAX || is_keyword(s) || looks_numeric(s) ||
        has_indicator(s)) {
        return false;
    }
    for (size_t i = 0; i < s.len; i++) {
        unsigned char c = (unsigned char)s.ptr[i];
        char next = i + 1 < s.len ? s.ptr[i + 1] : 0;
        if (c < 0x20 || c >= 0x7f || (c == ':' && next == ' ') || (c == ' ' && next == '#')) {
            return false;
        }
    }
    return true;
}

/* Reports whether `s` is multi-line printable text that a literal block preserves exactly. */
static bool is_block(struct tt_str s)
{
    if (s.len < 2 || tt_str_find(s, '\n') < 0 || strchr(" \n\t", s.ptr[0]) != NULL ||
        !tt_utf8_valid(s)) {
        return false;
    }
    for (size_t i = 0; i < s.len; i++) {
        unsigned char c = (unsigned char)s.ptr[i];
        if ((c < 0x20 && c != '\n' && c != '\t') || c == 0x7f || c == 0xc2 || c == 0xe2 ||
            c == 0xef) {
            return false; /* lead bytes of C1 controls, line separators, BOM */
        }
    }
    return true;
}

static void write_block(struct tt_buf *buf, struct tt_str s, unsigned indent)
{
    bool ends = s.ptr[s.len - 1] == '\n';
    bool keeps = ends && s.ptr[s.len - 2] == '\n';
    tt_buf_c(buf, keeps ? "|+\n" : ends ? "|\n" : "|-\n");
    struct tt_str rest = ends ? tt_str_head(s, s.len - 1) : s;
    struct tt_str line;
    while (tt_str_cut(&rest, '\n', &line)) {
        if (line.len > 0) {
            write_indent(buf, indent);
            tt_buf_str(buf, line);
        }
        tt_buf_char(buf, '\n');
    }
}

/* Writes a double-quoted scalar. YAML requires more escapes than JSON. */
static void write_quoted(struct tt_buf *buf, struct tt_str s)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 6 * s.len + 3); /* an escape has up to six bytes */
    tt_json_quote(&json, s);
    yaml_input_from_json_string(buf, tt_buf_view(&json));
}

/* Writes a key and its colon. A key that could exceed 1,024 characters must be explicit. */
static void write_key(struct tt_buf *buf, struct tt_str name, unsigned indent)
{
    if (is_plain(name)) {
        tt_buf_str(buf, name);
    } else if (6 * name.len + 2 <= PLAIN_SIZE_MAX) {
        write_quoted(buf, name);
    } else {
        tt_buf_c(buf, "? ");
        write_quoted(buf, name);
        tt_buf_char(buf, '\n');
        write_indent(buf, indent);
    }
    tt_buf_char(buf, ':');
}

/* Writes a string and the newline that ends it. */
static void write_string(struct tt_buf *buf, struct tt_str s, unsigned indent)
{
    if (indent > 0 && is_block(s)) { /* YAML 1.1 has no block without indentation */
        write_block(buf, s, indent);
        return;
    }
    if (is_plain(s)) {
        tt_buf_str(buf, s);
    } else {
        write_quoted(buf, s);
    }
    tt_buf_char(buf, '\n');
}

static void write_json_line(struct tt_buf *buf, yyjson_val *val)
{
    size_t size = 0;
    char *text = yyjson_val_write(val, YYJSON_WRITE_NOFLAG, &size);
    if (text == NULL) {
        buf->failed = true;
        return;
    }
    tt_buf_printable_json(buf, tt_str(text, size));
    tt_buf_char(buf, '\n');
    tt_free(text);
}

static bool is_container(yyjson_val *val)
{
    return (yyjson_is_obj(val) || yyjson_is_arr(val)) && yyjson_get_len(val) > 0;
}

static void write_scalar(struct tt_buf *buf, yyjson_val *val, unsigned indent)
{
    if (yyjson_is_str(val)) {
        write_string(buf, text_of(val), indent);
    } else {
        write_json_line(buf, val); /* numbers, booleans, null, {} and [] */
    }
}

/* Writes an object. The first member starts at the cursor, after "- " or the indentation; the
 * others are indented. */
static void write_object(struct tt_buf *buf, yyjson_val *obj, unsigned depth, unsigned indent)
{
    yyjson_obj_iter iter = yyjson_obj_iter_with(obj);
    yyjson_val *key;
    bool first = true;
    while ((key = yyjson_obj_iter_next(&iter)) != NULL) {
        yyjson_val *val = yyjson_obj_iter_get_val(key);
        write_indent(buf, first ? 0 : indent);
        first = false;
        write_key(buf, text_of(key), indent);
        if (!is_container(val) || depth >= DEPTH_MAX) {
            tt_buf_char(buf, ' ');
            if (is_container(val)) {
                write_json_line(buf, val);
            } else {
                write_scalar(buf, val, indent + 2);
            }
            continue;
        }
        unsigned below = yyjson_is_arr(val) ? indent : indent + 2;
        tt_buf_char(buf, '\n');
        write_indent(buf, below);
        write_value(buf, val, depth + 1, below);
    }
}

static void write_array(struct tt_buf *buf, yyjson_val *arr, unsigned depth, unsigned indent)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(arr);
    yyjson_val *item;
    bool first = true;
    while ((item = yyjson_arr_iter_next(&iter)) != NULL) {
        write_indent(buf, first ? 0 : indent);
        first = false;
        tt_buf_c(buf, "- ");
        if (is_container(item) && depth >= DEPTH_MAX) {
            write_json_line(buf, item);
        } else {
            write_value(buf, item, depth + 1, indent + 2);
        }
    }
}

/* Writes a value. The cursor must be at its start, in column `indent`. */
static void write_value(struct tt_buf *buf, yyjson_val *val, unsigned depth, unsigned indent)
{
    if (yyjson_is_obj(val) && is_container(val)) {
        write_object(buf, val, depth, indent);
    } else if (yyjson_is_arr(val) && is_container(val)) {
        write_array(buf, val, depth, indent);
    } else {
        write_scalar(buf, val, indent);
    }
}

void tt_yaml_write(struct tt_buf *buf, yyjson_val *val)
{
    write_value(buf, val, 0, 0);
}
