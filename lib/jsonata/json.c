/* Converts values from and to JSON. A container that passes through an expression unchanged is
 * shared with the input, so it costs nothing and its numbers keep their digits. */
#include <math.h>

#include "lib/json/path.h"
#include "lib/jsonata/value.h"

static struct jn_value unread(yyjson_mut_val *json)
{
    return (struct jn_value){.type = JN_JSON, .json = json};
}

static struct jn_value from_container(struct jn_run *run, yyjson_mut_val *json)
{
    size_t i, count = yyjson_mut_arr_size(json) + 2 * yyjson_mut_obj_size(json);
    yyjson_mut_val *key, *item;
    struct jn_value value = yyjson_mut_is_arr(json) ? jn_array(run, 0) : jn_object(run);
    struct jn_container *c = value.container;
    if (!jn_scan(run, 2 * count) || !jn_reserve(run, value, count)) {
        return JN_NONE;
    }
    yyjson_mut_arr_foreach(json, i, count, item)
    {
        c->slots[c->count++] = unread(item);
    }
    yyjson_mut_obj_foreach(json, i, count, key, item)
    {
        c->slots[c->count++] = jn_string(tt_json_mut_str_of(key));
        c->slots[c->count++] = unread(item);
    }
    c->source = json;
    return value;
}

struct jn_value jn_from_json(struct jn_run *run, yyjson_mut_val *json)
{
    if (yyjson_mut_is_ctn(json)) {
        return from_container(run, json);
    }
    if (yyjson_mut_is_raw(json)) {
        struct tt_str text = tt_str(yyjson_mut_get_raw(json), yyjson_mut_get_len(json));
        return jn_number(jn_parse_number(run, text));
    }
    if (yyjson_mut_is_num(json)) {
        return jn_number(yyjson_mut_get_num(json));
    }
    if (yyjson_mut_is_bool(json)) {
        return jn_boolean(yyjson_mut_is_true(json));
    }
    return yyjson_mut_is_str(json) ? jn_string(tt_json_mut_str_of(json))
                                   : (struct jn_value){.type = json ? JN_NULL : JN_UNDEFINED};
}

/* ---- results ---- */

static yyjson_mut_val *to_string(struct jn_run *run, struct tt_str text)
{
    if (!jn_scan(run, text.len)) {
        return NULL;
    }
    if (!tt_utf8_valid(text) || tt_str_find(text, '\0') >= 0) {
        (void)jn_fail(run, "U1002: The result contains a NUL character or an unpaired surrogate");
        return NULL;
    }
    return yyjson_mut_strncpy(run->env.doc, text.ptr, text.len);
}

static yyjson_mut_val *to_container(struct jn_run *run, struct jn_value value)
{
    const struct jn_container *c = value.container;
    yyjson_mut_doc *doc = run->env.doc;
    if (c->source != NULL) {
        return tt_json_share(doc, c->source);
    }
    yyjson_mut_val *out = value.type == JN_ARRAY ? yyjson_mut_arr(doc) : yyjson_mut_obj(doc);
    for (size_t i = 0; i < c->count; i++) {
        yyjson_mut_val *first = jn_to_json(run, c->slots[i]);
        if (value.type == JN_ARRAY
                ? !yyjson_mut_arr_append(out, first)
                : !yyjson_mut_obj_add(out, first, jn_to_json(run, c->slots[++i]))) {
            return NULL;
        }
    }
    return out;
}

static yyjson_mut_val *convert(struct jn_run *run, struct jn_value value)
{
    char out[JN_NUMBER_SIZE];
    struct tt_str text;
    switch (value.type) {
    case JN_BOOLEAN:
        return yyjson_mut_bool(run->env.doc, value.boolean);
    case JN_NUMBER:
        if (!isfinite(value.number)) {
            (void)jn_fail(run, "D1001: The result contains a number that is out of range");
        }
        text = jn_format_number(run, value.number, 17, out);
        return yyjson_mut_rawncpy(run->env.doc, text.ptr, text.len);
    case JN_STRING:
        return to_string(run, jn_text(value));
    case JN_ARRAY:
    case JN_OBJECT:
        return to_container(run, value);
    case JN_JSON:
        return tt_json_share(run->env.doc, value.json);
    case JN_FUNCTION:
        (void)jn_fail(run, "U1002: The result contains a function, which is not a JSON value");
        return NULL;
    default:
        return yyjson_mut_null(run->env.doc);
    }
}

yyjson_mut_val *jn_to_json(struct jn_run *run, struct jn_value value)
{
    if (!jn_enter(run)) {
        return NULL;
    }
    yyjson_mut_val *json = convert(run, value);
    jn_leave(run);
    if (json == NULL) {
        jn_exceed(run, "memory limit");
    }
    return run->code == TT_OK ? json : NULL;
}

struct jn_value jn_clone(struct jn_run *run, struct jn_value value)
{
    if ((value.type != JN_ARRAY && value.type != JN_OBJECT) || !jn_enter(run)) {
        return value;
    }
    struct jn_value copy = value.type == JN_ARRAY ? jn_array(run, 0) : jn_object(run);
    struct jn_value slots = {.type = JN_ARRAY, .container = value.container};
    (void)jn_reserve(run, copy, jn_count(slots));
    for (size_t i = 0; i < jn_count(slots) && jn_spend(run, 1); i++) {
        jn_push(run, copy, jn_clone(run, jn_item(run, slots, i)));
    }
    jn_leave(run);
    return copy;
}

/* ---- $string ---- */

struct printer {
    struct jn_run *run;
    struct tt_buf *buf;
    bool is_indented;
    int level;
};

static void print_string(struct printer *p, struct tt_str text)
{
    static const char plain[] = "\"\\\b\f\n\r\t", escaped[] = "\"\\bfnrt";
    tt_buf_char(p->buf, '"');
    for (size_t i = 0; i < text.len && jn_scan(p->run, 2); i++) {
        const char *special = memchr(plain, text.ptr[i], sizeof plain - 1);
        if (special != NULL) {
            tt_buf_char(p->buf, '\\');
            tt_buf_char(p->buf, escaped[special - plain]);
        } else if ((uint8_t)text.ptr[i] < 0x20 && jn_spend(p->run, 2)) {
            tt_buf_printf(p->buf, "\\u%04x", (unsigned)text.ptr[i]);
        } else {
            tt_buf_char(p->buf, text.ptr[i]);
        }
    }
    tt_buf_char(p->buf, '"');
}

static void print_break(struct printer *p)
{
    if (p->is_indented && jn_scan(p->run, 64 + 2 * (size_t)p->level)) {
        tt_buf_printf(p->buf, "\n%*s", 2 * p->level, "");
    }
}

static void print_value(struct printer *p, struct jn_value value);

static void print_container(struct printer *p, struct jn_value value)
{
    bool is_array = value.type == JN_ARRAY;
    size_t count = is_array ? jn_count(value) : jn_member_count(value);
    tt_buf_char(p->buf, is_array ? '[' : '{');
    p->level++;
    for (size_t i = 0; i < count && jn_write(p->run, p->buf, tt_str(",", i > 0)); i++) {
        print_break(p);
        if (!is_array) {
            print_string(p, jn_name_at(value, i));
            tt_buf_c(p->buf, p->is_indented ? ": " : ":");
        }
        print_value(p, is_array ? jn_item(p->run, value, i) : jn_value_at(p->run, value, i));
    }
    p->level--;
    if (count > 0) {
        print_break(p);
    }
    tt_buf_char(p->buf, is_array ? ']' : '}');
}

static void print_value(struct printer *p, struct jn_value value)
{
    char out[JN_NUMBER_SIZE];
    if (!jn_enter(p->run)) {
        return;
    }
    if (jn_is_numeric(p->run, value)) {
        int digits_max = value.number == floor(value.number) ? 17 : 15;
        tt_buf_str(p->buf, jn_format_number(p->run, value.number, digits_max, out));
    } else if (value.type == JN_STRING || value.type == JN_FUNCTION) {
        print_string(p, jn_text(value));
    } else if (value.type == JN_ARRAY || value.type == JN_OBJECT) {
        print_container(p, value);
    } else {
        tt_buf_c(p->buf, value.type != JN_BOOLEAN ? "null" : value.boolean ? "true" : "false");
    }
    jn_leave(p->run);
}

struct jn_value jn_stringify(struct jn_run *run, struct jn_value value, bool is_indented)
{
    if (value.type == JN_STRING || value.type == JN_FUNCTION || !jn_is_defined(value)) {
        return jn_string(jn_text(value));
    }
    if (value.type == JN_NUMBER && !isfinite(value.number)) {
        return jn_fail(run, "D3001: Infinity and NaN cannot be converted to a string");
    }
    JN_BUF(run, buf);
    struct printer p = {.run = run, .buf = &buf, .is_indented = is_indented};
    print_value(&p, value.flags & JN_WRAPPER ? jn_item(run, value, 0) : value);
    return jn_string_of(run, &buf);
}
