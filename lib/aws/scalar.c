/* Converts scalars to and from the text that the protocols use. */
#include "lib/aws/model.h"

#include <stdlib.h>

#include "base/clock.h"

static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
static const int64_t year_1_s = -62135596800, year_10000_s = 253402300800;

struct tt_str aws_keep(struct tt_arena *arena, const struct tt_buf *buf)
{
    char *copy = tt_buf_ok(buf) ? tt_arena_alloc(arena, buf->len + 1) : NULL;
    if (copy == NULL) {
        return TT_STR_NONE;
    }
    memcpy(copy, buf->len > 0 ? buf->ptr : "", buf->len);
    copy[buf->len] = '\0';
    return tt_str(copy, buf->len);
}

struct tt_str aws_text_of(struct tt_arena *arena, yyjson_val *json)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, AWS_TEXT_SIZE_MAX);
    if (yyjson_is_str(json)) {
        return tt_json_str_of(json);
    }
    tt_json_write(&text, json);
    return aws_keep(arena, &text);
}

void aws_escape(struct tt_buf *out, struct tt_str text, const char *kept)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        bool is_alnum = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (is_alnum || (c != '\0' && (strchr("-._~", c) != NULL || strchr(kept, c) != NULL))) {
            tt_buf_char(out, c);
        } else {
            tt_buf_printf(out, "%%%02X", (unsigned char)c);
        }
    }
}

void aws_write_base64(struct tt_buf *out, struct tt_str bytes)
{
    char *text = tt_buf_reserve(out, tt_base64_encoded_size(bytes.len) + 1);
    if (text != NULL) {
        out->len += tt_base64_encode(bytes.ptr, bytes.len, text);
    }
}

/* Parses seconds such as "-12.5" or "1.4E9". */
static bool parse_seconds(struct tt_str text, int64_t *ret_ms)
{
    char copy[64], *end = NULL;
    if (text.len == 0 || text.len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    double seconds = strtod(copy, &end);
    if (end != copy + text.len || !(seconds > -1e15 && seconds < 1e15)) {
        return false;
    }
    /* Optimized integrations return milliseconds, which a later state may pass on. */
    double ms = seconds >= (double)year_10000_s ? seconds : seconds * 1000;
    *ret_ms = (int64_t)(ms + (ms < 0 ? -0.5 : 0.5));
    return true;
}

/* Rewrites "Sun, 02 Jan 2000 20:34:56 GMT" or "2000-01-02" in RFC 3339, and copies other text. */
static void to_rfc3339(struct tt_buf *out, struct tt_str text)
{
    struct tt_str rest = text, parts[5] = {0};
    size_t count = 0;
    while (count < 5 && tt_str_cut(&rest, ' ', &parts[count])) {
        count++;
    }
    ptrdiff_t at = parts[2].len == 3 ? tt_str_find_str(tt_str_c(months), parts[2]) : -1;
    if (count == 5 && at >= 0) {
        tt_buf_printf(out, "%.*s-%02d-%s%.*sT%.*sZ", TT_STR_ARG(parts[3]), (int)at / 3 + 1,
                      parts[1].len == 1 ? "0" : "", TT_STR_ARG(parts[1]), TT_STR_ARG(parts[4]));
        return;
    }
    bool has_zone =
        tt_str_ends(text, TT_STR("Z")) ||
        tt_str_find(tt_str_skip(text, 19), '+') + tt_str_find(tt_str_skip(text, 19), '-') > -2;
    tt_buf_str(out, text);
    tt_buf_c(out, text.len == 10 ? "T00:00:00Z" : has_zone ? "" : "Z");
}

bool aws_time_parse(struct tt_str text, int64_t *ret_ms)
{
    TT_AUTO_BUF struct tt_buf rfc3339;
    struct tt_time time;
    tt_buf_init(&rfc3339, 100);
    if (!parse_seconds(text, ret_ms)) {
        to_rfc3339(&rfc3339, text);
        if (!tt_buf_ok(&rfc3339) || !tt_time_read(tt_buf_view(&rfc3339), &time)) {
            return false;
        }
        *ret_ms = time.wall_s * 1000 + time.fraction;
    }
    return *ret_ms >= year_1_s * 1000 && *ret_ms < year_10000_s * 1000;
}

void aws_time_write(struct tt_buf *out, int64_t ms, struct tt_str format)
{
    int64_t fraction = (ms % 1000 + 1000) % 1000;
    const struct tt_time time = {(ms - fraction) / 1000, (uint32_t)fraction, fraction > 0 ? 3 : 0};
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_write(&time, text);
    if (tt_str_eq_c(format, "unixTimestamp")) {
        tt_buf_printf(out, "%.*f", time.digits, (double)ms / 1000);
    } else if (tt_str_eq_c(format, "rfc822")) {
        int64_t days = (time.wall_s - year_1_s) / 86400; /* since a Monday */
        int month = (text[5] - '0') * 10 + text[6] - '0';
        tt_buf_printf(out, "%.3s, %.2s %.3s %.4s %.8s GMT", &"MonTueWedThuFriSatSun"[days % 7 * 3],
                      text + 8, &months[(month - 1) * 3], text, text + 11);
    } else {
        tt_buf_append(out, text, size);
    }
}

void aws_write_scalar(struct tt_buf *out, const struct aws_value *value, const char *format)
{
    if (value->shape.type == AWS_TIMESTAMP) {
        aws_time_write(out, value->time_ms, aws_trait(value->shape, "d", tt_str_c(format)));
    } else if (value->shape.type == AWS_BLOB) {
        aws_write_base64(out, value->text);
    } else {
        tt_buf_str(out, value->text);
    }
}

struct tt_str tt_aws_header(const struct tt_aws_header *headers, size_t count, struct tt_str name)
{
    for (size_t i = 0; i < count; i++) {
        if (tt_str_eq_nocase(headers[i].name, name)) {
            return headers[i].value;
        }
    }
    return TT_STR_NONE;
}

yyjson_mut_val *tt_aws_bytes_value(struct tt_arena *arena, yyjson_mut_doc *doc, struct tt_str bytes,
                                   bool parses)
{
    yyjson_doc *json = NULL;
    if (parses && bytes.len > 0 && tt_json_read(arena, bytes, &json, NULL) == TT_OK) {
        return yyjson_val_mut_copy(doc, yyjson_doc_get_root(json));
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 3 * bytes.len);
    while (bytes.len > 0) {
        size_t size = bytes.ptr[0] != '\0' ? tt_utf8_sequence(bytes) : 0;
        tt_buf_str(&text, size > 0 ? tt_str_head(bytes, size) : TT_STR("\xef\xbf\xbd"));
        bytes = tt_str_skip(bytes, size > 0 ? size : 1);
    }
    return yyjson_mut_strncpy(doc, text.len > 0 ? text.ptr : "", text.len);
}
