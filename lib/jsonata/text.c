/* Builds and scans UTF-8 text, and converts between numbers and text. */
#include <math.h>
#include <stdlib.h>

#include "lib/jsonata/value.h"

bool jn_write(struct jn_run *run, struct tt_buf *buf, struct tt_str text)
{
    if (text.len > 0 && jn_scan(run, 8 + text.len / 8)) {
        tt_buf_str(buf, text);
    }
    if (!tt_buf_ok(buf)) {
        jn_exceed(run, "memory limit");
    }
    return run->code == TT_OK;
}

struct jn_value jn_string_copy(struct jn_run *run, struct tt_str text)
{
    char *copy = text.len > 0 ? jn_alloc(run, text.len) : NULL;
    return jn_string(copy != NULL ? tt_str(memcpy(copy, text.ptr, text.len), text.len)
                                  : TT_STR_NONE);
}

struct jn_value jn_string_of(struct jn_run *run, const struct tt_buf *buf)
{
    if (!tt_buf_ok(buf)) {
        jn_exceed(run, "memory limit");
    }
    return jn_string_copy(run, tt_buf_view(buf));
}

void jn_write_character(struct tt_buf *buf, uint32_t character)
{
    static const unsigned char lead[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = character < 0x80 ? 0 : character < 0x800 ? 1 : character < 0x10000 ? 2 : 3;
    tt_buf_char(buf, (char)(lead[more] | character >> 6 * more));
    while (more-- > 0) {
        tt_buf_char(buf, (char)(0x80 | (character >> 6 * more & 0x3f)));
    }
}

size_t jn_offset(struct tt_str text, size_t count)
{
    size_t size = 0;
    for (; count > 0 && size < text.len; count--) {
        do {
            size++;
        } while (size < text.len && (text.ptr[size] & 0xc0) == 0x80);
    }
    return size;
}

uint32_t jn_take_character(struct tt_str *text)
{
    size_t size = jn_offset(tt_str_head(*text, 4), 1);
    uint32_t character = (uint8_t)text->ptr[0] & (size > 1 ? 0x7fu >> size : 0xffu);
    for (size_t i = 1; i < size; i++) {
        character = character << 6 | ((uint8_t)text->ptr[i] & 0x3fu);
    }
    *text = tt_str_skip(*text, size);
    return character;
}

bool jn_take(struct tt_str *text, const char *prefix)
{
    bool is_there = tt_str_starts(*text, tt_str_c(prefix));
    *text = tt_str_skip(*text, is_there ? strlen(prefix) : 0);
    return is_there;
}

struct tt_str jn_take_digits(struct tt_str *text)
{
    size_t size = 0;
    while (size < text->len && text->ptr[size] >= '0' && text->ptr[size] <= '9') {
        size++;
    }
    struct tt_str digits = tt_str_head(*text, size);
    *text = tt_str_skip(*text, size);
    return digits;
}

bool jn_is_one_of(uint32_t character, const char *set)
{
    return character > 0 && character < 0x80 && strchr(set, (int)character) != NULL;
}

double jn_parse_number(struct jn_run *run, struct tt_str text)
{
    int64_t integer;
    if (text.len < 16 && tt_str_to_i64(text, &integer)) {
        return (double)integer;
    }
    if (text.len == 0 || !jn_spend(run, 2 + text.len / 4)) {
        return NAN;
    }
    TT_AUTO_FREE char *copy = tt_str_xdup(text);
    return strtod(copy, NULL);
}

/* Stores the shortest digits that identify the positive `number`. Returns the position of the
 * decimal point, counted from the first digit. */
static int shortest_digits(double number, int digits_max, char digits[JN_NUMBER_SIZE])
{
    for (int count = 15; count <= digits_max; count++) {
        (void)snprintf(digits, JN_NUMBER_SIZE, "%.*e", (count - 1) & 31, number);
        if (strtod(digits, NULL) == number) {
            break;
        }
    }
    size_t end = strcspn(digits, "e");
    int point = (int)strtol(digits + end + 1, NULL, 10) + 1;
    memmove(digits + 1, digits + 2, end - 2);
    for (end--; end > 1 && digits[end - 1] == '0';) {
        end--;
    }
    digits[end] = '\0';
    return point;
}

struct tt_str jn_format_number(struct jn_run *run, double number, int digits_max,
                               char out[JN_NUMBER_SIZE])
{
    static const char zeros[] = "000000000000000000000";
    char digits[JN_NUMBER_SIZE] = "";
    size_t sign = number < 0, room = JN_NUMBER_SIZE - sign;
    out[0] = '-';
    number = fabs(number);
    if (!isfinite(number)) {
        return TT_STR("null");
    }
    if (number < 1e15 && number == floor(number)) {
        return tt_str(out, sign + tt_u64_digits((uint64_t)number, out + sign));
    }
    (void)jn_spend(run, 16);
    int point = shortest_digits(number, digits_max, digits), count = (int)strlen(digits), size;
    if (point > 21 || point <= -6) {
        size = snprintf(out + sign, room, "%c%s%se%+d", digits[0], count > 1 ? "." : "", digits + 1,
                        point - 1);
    } else if (point <= 0) {
        size = snprintf(out + sign, room, "0.%.*s%s", -point, zeros, digits);
    } else if (point >= count) {
        size = snprintf(out + sign, room, "%s%.*s", digits, point - count, zeros);
    } else {
        size = snprintf(out + sign, room, "%.*s.%s", point, digits, digits + point);
    }
    return tt_str(out, sign + (size_t)size);
}
