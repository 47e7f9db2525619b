/* Walks the object depth first with an explicit stack, and writes one pair for each scalar. */
#include "reconciler/provider/form.h"

#include "lib/curl/url.h"

enum {
    DEPTH_MAX = 64, /* a deeper value is written as JSON text */
    TEXT_SIZE_MAX = 512 << 10,
};

struct level {
    yyjson_val *container, *next; /* next: an item, or the key of a member */
    size_t index;                 /* of next */
    size_t name_size;             /* of the container's name */
};

static struct level level_of(yyjson_val *container, size_t name_size)
{
    return (struct level){container, unsafe_yyjson_get_first(container), 0, name_size};
}

static void write_value(struct tt_buf *out, yyjson_val *value)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (yyjson_is_str(value)) {
        url_escape(out, tt_json_str_of(value));
    } else if (!yyjson_is_null(value)) {
        tt_json_write(&text, value);
        url_escape(out, tt_buf_view(&text));
    }
}

/* Returns the level's next value, and sets `name` to its unescaped name. */
static yyjson_val *advance(struct level *level, bool is_top, struct tt_str format,
                           struct tt_buf *name)
{
    bool is_member = yyjson_is_obj(level->container);
    yyjson_val *value = is_member ? level->next + 1 : level->next;
    name->len = level->name_size;
    if (is_member) {
        tt_buf_printf(name, is_top ? "%.*s" : "[%.*s]", TT_STR_ARG(tt_json_str_of(level->next)));
    } else if (tt_str_eq_c(format, "BRACKETS")) {
        tt_buf_c(name, "[]");
    } else if (!tt_str_eq_c(format, "REPEAT")) {
        tt_buf_printf(name, "[%zu]", level->index);
    }
    level->next = unsafe_yyjson_get_next(value);
    level->index++;
    return value;
}

static void write_pair(struct tt_buf *out, struct tt_str name, yyjson_val *value)
{
    size_t i, count;
    yyjson_val *item;
    url_escape(out, name);
    tt_buf_char(out, '=');
    if (!yyjson_is_arr(value)) {
        write_value(out, value);
    }
    yyjson_arr_foreach(value, i, count, item)
    {
        tt_buf_c(out, i > 0 ? "," : "");
        write_value(out, item);
    }
}

void form_write(struct tt_buf *out, yyjson_val *object, struct tt_str array_format)
{
    struct level stack[DEPTH_MAX];
    size_t depth = 0, start = out->len;
    bool joins_lists = tt_str_eq_c(array_format, "COMMAS");
    TT_AUTO_BUF struct tt_buf name;
    tt_buf_init(&name, TEXT_SIZE_MAX);
    if (yyjson_is_obj(object)) {
        stack[depth++] = level_of(object, 0);
    }
    while (depth > 0 && tt_buf_ok(out)) {
        struct level *level = &stack[depth - 1];
        if (level->index == yyjson_get_len(level->container)) {
            depth--;
            continue;
        }
        yyjson_val *value = advance(level, depth == 1, array_format, &name);
        if (depth < DEPTH_MAX && (yyjson_is_obj(value) || (yyjson_is_arr(value) && !joins_lists))) {
            stack[depth++] = level_of(value, name.len);
        } else {
            tt_buf_c(out, out->len > start ? "&" : "");
            write_pair(out, tt_buf_view(&name), value);
        }
    }
}
