/* Parses metrics. A response that is partly malformed fails as a whole, because a total with a
 * missing part would be too low. */
#include "reconciler/autoscaling/source_parse.h"

#include <math.h>
#include <stdlib.h>

#include "base/json.h"
#include "lib/json/json.h"

enum { LABELS_SIZE_MAX = 2048, NUMBER_SIZE = 64, JSON_ARENA_MAX = 32 << 20 };

int series_add(struct series_list *list, struct tt_str labels, double value, struct tt_err *err)
{
    /* The metric store would drop the series, and the total would be too low. */
    if (list->name.len + labels.len > TT_METRICS_SERIES_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the name and labels of a series exceed %d bytes",
                       TT_METRICS_SERIES_SIZE_MAX);
    }
    if (list->items == NULL) {
        list->items = tt_arena_alloc(list->arena, SOURCE_SERIES_MAX * sizeof *list->items);
    }
    const char *copy = tt_arena_strndup(list->arena, labels.ptr, labels.len);
    if (list->items == NULL || copy == NULL || list->count == SOURCE_SERIES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "there are more than %d series", SOURCE_SERIES_MAX);
    }
    list->items[list->count++] =
        (struct tt_series){list->name, tt_str(copy, labels.len), isfinite(value) ? value : -1};
    return TT_OK;
}

static bool read_number(struct tt_str text, double *ret_value)
{
    char copy[NUMBER_SIZE] = "", *end = NULL;
    if (text.len == 0 || text.len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    *ret_value = strtod(copy, &end);
    return end == copy + text.len;
}

/* Consumes a label value with its quotes. Its escapes are a subset of those of JSON. */
static bool take_quoted(struct tt_str *line, struct tt_str *ret_quoted)
{
    size_t end = 1;
    while (end < line->len && line->ptr[end] != '"') {
        bool is_escape = line->ptr[end] == '\\';
        char c = end + is_escape < line->len ? line->ptr[end + is_escape] : '\0';
        if ((unsigned char)c < ' ' || (is_escape && strchr("\\\"n", c) == NULL)) {
            return false;
        }
        end += is_escape ? 2 : 1;
    }
    if (end >= line->len || line->ptr[0] != '"') {
        return false;
    }
    *ret_quoted = tt_str_head(*line, end + 1);
    *line = tt_str_trim(tt_str_skip(*line, end + 1));
    return tt_utf8_valid(*ret_quoted);
}

/* Consumes the labels at the start of `line`, if any, and writes them as a JSON object. */
static bool take_labels(struct tt_str *line, struct tt_str pod, struct tt_buf *json)
{
    tt_buf_char(json, '{');
    if (pod.len > 0) {
        tt_buf_printf(json, "\"pod\":\"%.*s\"", TT_STR_ARG(pod));
    }
    if (tt_str_starts(*line, TT_STR("{"))) {
        *line = tt_str_trim(tt_str_skip(*line, 1));
        while (!tt_str_starts(*line, TT_STR("}"))) {
            struct tt_str name, quoted;
            if (tt_str_find(*line, '=') <= 0 || !tt_str_cut(line, '=', &name) ||
                !tt_utf8_valid(name)) {
                return false;
            }
            *line = tt_str_trim(*line);
            if (!take_quoted(line, &quoted)) {
                return false;
            }
            *line = tt_str_trim(tt_str_skip(*line, tt_str_starts(*line, TT_STR(","))));
            name = tt_str_trim(name);
            tt_buf_c(json, json->len > 1 ? "," : "");
            /* As in Prometheus, a pod cannot report on behalf of another. */
            tt_json_quote(json,
                          pod.len > 0 && tt_str_eq_c(name, "pod") ? TT_STR("exported_pod") : name);
            tt_buf_char(json, ':');
            tt_buf_str(json, quoted);
        }
        *line = tt_str_skip(*line, 1);
    }
    tt_buf_char(json, '}');
    return tt_buf_ok(json);
}

/* Appends a sample from what follows the metric's name on its line. */
static int add_sample(struct series_list *list, struct tt_str rest, struct tt_str pod,
                      struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf labels;
    double value = 0;
    tt_buf_init(&labels, LABELS_SIZE_MAX);
    rest = tt_str_trim(rest);
    bool ok = take_labels(&rest, pod, &labels);
    rest = tt_str_trim(rest);
    size_t size = 0;
    while (size < rest.len && rest.ptr[size] != ' ' && rest.ptr[size] != '\t') {
        size++;
    }
    return ok && read_number(tt_str_head(rest, size), &value)
               ? series_add(list, tt_buf_view(&labels), value, err)
               : TT_FAIL(err, TT_EPROTO, "a sample in the response is malformed");
}

int series_parse_text(struct series_list *list, struct tt_str body, struct tt_str family,
                      struct tt_str pod, struct tt_err *err)
{
    size_t before = list->count;
    double value;
    if (read_number(tt_str_trim(body), &value)) {
        return add_sample(list, body, pod, err);
    }
    for (struct tt_str line; body.len > 0 && tt_str_cut(&body, '\n', &line);) {
        line = tt_str_trim(line);
        bool is_match = line.len > family.len && tt_str_starts(line, family) &&
                        tt_str_find(TT_STR("{ \t"), line.ptr[family.len]) >= 0;
        int r = is_match ? add_sample(list, tt_str_skip(line, family.len), pod, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    return list->count > before ? TT_OK
                                : TT_FAIL(err, TT_ENOTFOUND,
                                          "the response is not a number and has no sample of %.*s",
                                          TT_STR_ARG(family));
}

static yyjson_val *read_json(struct tt_arena *arena, struct tt_str body)
{
    yyjson_doc *doc = NULL;
    return tt_json_read(arena, body, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
}

/* Appends a series whose value is a JSON number or a string with one. `labels` may be NULL. */
static int add_json(struct series_list *list, yyjson_val *labels, yyjson_val *number,
                    struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    double value = yyjson_get_num(number);
    tt_buf_init(&text, LABELS_SIZE_MAX);
    if (yyjson_is_obj(labels)) {
        tt_json_write(&text, labels);
    } else {
        tt_buf_c(&text, "{}");
    }
    struct tt_str digits = yyjson_is_raw(number)
                               ? tt_str(yyjson_get_raw(number), yyjson_get_len(number))
                               : tt_json_str_of(number);
    return tt_buf_ok(&text) && (yyjson_is_num(number) || read_number(digits, &value))
               ? series_add(list, tt_buf_view(&text), value, err)
               : TT_FAIL(err, TT_EPROTO, "the response has no number in the expected place");
}

int series_parse_query(struct series_list *list, struct tt_str body, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, JSON_ARENA_MAX);
    yyjson_val *root = read_json(arena, body), *result = tt_json_get(root, "data.result"), *item;
    struct tt_str type = tt_json_get_str(root, "data.resultType");
    size_t i, count;
    if (tt_str_eq_c(type, "scalar")) {
        return add_json(list, NULL, yyjson_arr_get(result, 1), err);
    }
    if (!tt_str_eq_c(type, "vector")) {
        return TT_FAIL(err, TT_EPROTO, "the query did not return an instant vector or a scalar");
    }
    yyjson_arr_foreach(result, i, count, item)
    {
        int r = add_json(list, yyjson_obj_get(item, "metric"),
                         yyjson_arr_get(yyjson_obj_get(item, "value"), 1), err);
        if (r != TT_OK) {
            return r;
        }
    }
    return count > 0
               ? TT_OK
               : TT_FAIL(
                     err, TT_ENOTFOUND,
                     "the query returned no series; append \"or vector(0)\" if that means zero");
}

int series_parse_json(struct series_list *list, struct tt_str body, const char *path,
                      struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, JSON_ARENA_MAX);
    return add_json(list, NULL, tt_json_get(read_json(arena, body), path), err);
}
