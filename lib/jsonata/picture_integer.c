/* Writes and reads integers as digits, letters, Roman numerals or English words. */
#include <math.h>

#include "lib/jsonata/picture.h"

static const struct word {
    double value;
    const char *cardinal, *ordinal;
} WORDS[] = {
    {0, "Zero", "Zeroth"},
    {1, "One", "First"},
    {2, "Two", "Second"},
    {3, "Three", "Third"},
    {4, "Four", "Fourth"},
    {5, "Five", "Fifth"},
    {6, "Six", "Sixth"},
    {7, "Seven", "Seventh"},
    {8, "Eight", "Eighth"},
    {9, "Nine", "Ninth"},
    {10, "Ten", "Tenth"},
    {11, "Eleven", "Eleventh"},
    {12, "Twelve", "Twelfth"},
    {13, "Thirteen", "Thirteenth"},
    {14, "Fourteen", "Fourteenth"},
    {15, "Fifteen", "Fifteenth"},
    {16, "Sixteen", "Sixteenth"},
    {17, "Seventeen", "Seventeenth"},
    {18, "Eighteen", "Eighteenth"},
    {19, "Nineteen", "Nineteenth"},
    {20, "Twenty", "Twentieth"},
    {30, "Thirty", "Thirtieth"},
    {40, "Forty", "Fortieth"},
    {50, "Fifty", "Fiftieth"},
    {60, "Sixty", "Sixtieth"},
    {70, "Seventy", "Seventieth"},
    {80, "Eighty", "Eightieth"},
    {90, "Ninety", "Ninetieth"},
    {100, "Hundred", "Hundredth"},
    {1e3, "Thousand", "Thousandth"},
    {1e6, "Million", "Millionth"},
    {1e9, "Billion", "Billionth"},
    {1e12, "Trillion", "Trillionth"},
};
enum { WORD_COUNT = sizeof WORDS / sizeof WORDS[0] };

static const struct {
    double value;
    const char *text;
} NUMERALS[] = {{1000, "m"}, {900, "cm"}, {500, "d"}, {400, "cd"}, {100, "c"},
                {90, "xc"},  {50, "l"},   {40, "xl"}, {10, "x"},   {9, "ix"},
                {5, "v"},    {4, "iv"},   {1, "i"}};

/* ---- pictures ---- */

/* Returns the zero of the Unicode digit family of `character`, or 0 if it is not a digit. */
static uint32_t zero_of(uint32_t character)
{
    static const uint16_t zeros[] = {'0',    0x660,  0x6f0,  0x7c0,  0xe50,  0xed0,  0xf20,
                                     0x1040, 0x1090, 0x17e0, 0x1810, 0x1946, 0x19d0, 0x1a80,
                                     0x1a90, 0x1b50, 0x1bb0, 0x1c40, 0x1c50, 0xa620, 0xa8d0,
                                     0xa900, 0xa9d0, 0xa9f0, 0xaa50, 0xabf0, 0xff10};
    if (character >= 0x966 && character <= 0xdef && (character - 0x966) % 0x80 < 10) {
        return character - (character - 0x966) % 0x80; /* the scripts of India and Sri Lanka */
    }
    for (size_t i = 0; i < sizeof zeros / sizeof zeros[0]; i++) {
        if (character - zeros[i] < 10) {
            return zeros[i];
        }
    }
    return 0;
}

void jn_grouping_finish(struct jn_grouping *grouping)
{
    const uint32_t *separators = grouping->separators;
    size_t first = 0, last = 0;
    bool is_regular = true;
    for (size_t i = 1; i <= JN_PICTURE_MAX; i++) {
        if (separators[i] != 0) {
            first = first > 0 ? first : i;
            is_regular &= i == last + first && separators[i] == separators[first];
            last = i;
        }
    }
    grouping->interval = is_regular ? first : 0;
}

static void parse_digits(struct jn_run *run, struct tt_str picture, struct jn_integer_format *ret)
{
    uint32_t characters[JN_PICTURE_MAX];
    size_t count = 0;
    while (picture.len > 0 && count < JN_PICTURE_MAX) {
        characters[count++] = jn_take_character(&picture);
    }
    if (picture.len > 0) {
        jn_exceed(run, "limit on the length of a picture");
    }
    while (count > 0) {
        uint32_t character = characters[--count], zero = zero_of(character);
        if (zero != 0 && ret->mandatory > 0 && zero != ret->zero) {
            (void)jn_fail(run, "D3131: The digits of a picture must be of one digit family");
        } else if (zero != 0) {
            ret->zero = zero;
            ret->mandatory++;
        } else if (character == '#') {
            ret->optional++;
        } else {
            ret->grouping.separators[ret->mandatory + ret->optional] = character;
        }
    }
    ret->style = ret->mandatory > 0 ? '1' : 0;
    jn_grouping_finish(&ret->grouping);
}

void jn_integer_format_parse(struct jn_run *run, struct tt_str picture,
                             struct jn_integer_format *ret)
{
    const char *semicolon = picture.len > 0 ? memrchr(picture.ptr, ';', picture.len) : NULL;
    *ret = (struct jn_integer_format){.zero = '0'};
    (void)jn_spend(run, 8 + picture.len);
    if (semicolon != NULL) {
        size_t size = (size_t)(semicolon - picture.ptr);
        ret->is_ordinal = tt_str_starts(tt_str_skip(picture, size), TT_STR(";o"));
        picture.len = size;
    }
    ret->is_title = tt_str_eq_c(picture, "Ww");
    if (ret->is_title || (picture.len == 1 && jn_is_one_of((uint8_t)picture.ptr[0], "AaIiWw"))) {
        ret->style = picture.ptr[0] | 0x20;
        ret->is_upper = picture.ptr[0] != ret->style;
    } else {
        parse_digits(run, picture, ret);
    }
}

static bool is_supported(struct jn_run *run, const struct jn_integer_format *format)
{
    if (format->style == 0) {
        (void)jn_fail(run, "D3130: The picture denotes an unsupported numbering sequence");
    }
    return run->code == TT_OK;
}

/* ---- writing ---- */

void jn_set_case(struct tt_buf *buf, size_t from, bool is_upper)
{
    for (size_t i = from; i < buf->len; i++) {
        if ((buf->ptr[i] | 0x20) >= 'a' && (buf->ptr[i] | 0x20) <= 'z') {
            buf->ptr[i] = (char)(is_upper ? buf->ptr[i] & ~0x20 : buf->ptr[i] | 0x20);
        }
    }
}

void jn_digits_write(struct tt_buf *buf, struct tt_str digits, size_t width, uint32_t zero,
                     const struct jn_grouping *grouping)
{
    for (size_t left = digits.len > width ? digits.len : width; left-- > 0;) {
        uint32_t digit = left < digits.len ? (uint32_t)digits.ptr[digits.len - 1 - left] - '0' : 0;
        size_t at =
            grouping->interval > 0 && left % grouping->interval == 0 ? grouping->interval : left;
        jn_write_character(buf, zero + digit);
        if (left > 0 && at <= JN_PICTURE_MAX && grouping->separators[at] != 0) {
            jn_write_character(buf, grouping->separators[at]);
        }
    }
}

static void write_digits(struct tt_buf *buf, const struct jn_integer_format *format, double number)
{
    static const char *const suffixes[] = {"th", "st", "nd", "rd"};
    char digits[320];
    (void)snprintf(digits, sizeof digits, "%.0f", number);
    jn_digits_write(buf, tt_str_c(digits), format->mandatory, format->zero, &format->grouping);
    if (format->is_ordinal) {
        int last = (int)fmod(number, 100);
        tt_buf_c(buf, suffixes[last % 10 < 4 && last / 10 != 1 ? last % 10 : 0]);
    }
}

/* Each level of recursion removes a word's value from the number, or divides it by that value. */
static void write_words(struct jn_run *run, struct tt_buf *buf, double number, bool is_ordinal)
{
    const struct word *word = &WORDS[WORD_COUNT - 1];
    if (!jn_enter(run)) {
        return;
    }
    while (word > WORDS && word->value > number) {
        word--;
    }
    double times = word->value >= 100 ? floor(number / word->value) : 1;
    double rest = number - times * word->value;
    if (word->value >= 100) {
        write_words(run, buf, times, false);
        tt_buf_char(buf, ' ');
    }
    tt_buf_c(buf, is_ordinal && rest <= 0 ? word->ordinal : word->cardinal);
    if (rest > 0) {
        tt_buf_c(buf, word->value < 100 ? "-" : rest < 100 ? " and " : ", ");
        write_words(run, buf, rest, is_ordinal);
    }
    jn_leave(run);
}

static void write_letters(struct jn_run *run, struct tt_buf *buf, double number)
{
    char letters[256]; /* 26 to the power of 256 exceeds every number */
    size_t at = sizeof letters;
    for (; number > 0 && at > 0; number = floor((number - 1) / 26)) {
        letters[--at] = (char)('a' + (int)jn_remainder(run, number - 1, 26));
    }
    tt_buf_append(buf, letters + at, sizeof letters - at);
}

void jn_integer_write(struct jn_run *run, struct tt_buf *buf,
                      const struct jn_integer_format *format, double number)
{
    if (!isfinite(number)) {
        (void)jn_fail(run, "D3001: Infinity and NaN cannot be converted to a string");
    }
    if (!is_supported(run, format)) {
        return;
    }
    tt_buf_c(buf, number < 0 ? "-" : "");
    size_t start = buf->len;
    number = fabs(number);
    if (format->style == '1') {
        write_digits(buf, format, number);
    } else if (format->style == 'w') {
        write_words(run, buf, number, format->is_ordinal);
    } else if (format->style == 'a') {
        write_letters(run, buf, number);
    }
    for (size_t i = 0; format->style == 'i' && i < sizeof NUMERALS / sizeof NUMERALS[0]; i++) {
        for (; number >= NUMERALS[i].value && jn_spend(run, 1); number -= NUMERALS[i].value) {
            tt_buf_c(buf, NUMERALS[i].text);
        }
    }
    if (format->style != '1' && !format->is_title) {
        jn_set_case(buf, start, format->is_upper);
    }
    (void)jn_spend(run, (buf->len - start) * (format->style == 'a' ? 4 : 1));
}

/* ---- reading ---- */

void jn_words_pattern(struct tt_buf *buf)
{
    tt_buf_c(buf, "(?:and|[-, ]");
    for (size_t i = 0; i < WORD_COUNT; i++) {
        tt_buf_printf(buf, "|%s|%s", WORDS[i].ordinal, WORDS[i].cardinal);
    }
    tt_buf_c(buf, ")+");
}

static double word_value(struct tt_str text)
{
    for (size_t i = 0; i < WORD_COUNT; i++) {
        if (tt_str_eq_nocase(text, tt_str_c(WORDS[i].cardinal)) ||
            tt_str_eq_nocase(text, tt_str_c(WORDS[i].ordinal))) {
            return WORDS[i].value;
        }
    }
    return NAN;
}

static double read_words(struct tt_str text)
{
    double total = 0, group = 0; /* a group is multiplied by the words that follow it */
    while (text.len > 0) {
        size_t size = 0;
        while (size < text.len && !jn_is_one_of((uint8_t)text.ptr[size], " ,-")) {
            size++;
        }
        struct tt_str word = tt_str_head(text, size);
        text = tt_str_skip(text, size + 1);
        if (size == 0 || tt_str_eq_nocase(word, TT_STR("and"))) {
            continue;
        }
        double value = word_value(word);
        if (value < 100 && group >= 1000) {
            total += group;
            group = 0;
        }
        group = value < 100 ? group + value : group * value;
    }
    return total + group;
}

static double read_numerals(struct tt_str text)
{
    double total = 0;
    for (size_t i = 0; i < sizeof NUMERALS / sizeof NUMERALS[0]; i++) {
        struct tt_str numeral = tt_str_c(NUMERALS[i].text);
        while (tt_str_eq_nocase(tt_str_head(text, numeral.len), numeral)) {
            total += NUMERALS[i].value;
            text = tt_str_skip(text, numeral.len);
        }
    }
    return text.len == 0 ? total : NAN;
}

static double read_digits(const struct jn_integer_format *format, struct tt_str text)
{
    double total = NAN, sign = jn_take(&text, "-") ? -1 : 1;
    while (text.len > 0) {
        uint32_t character = jn_take_character(&text);
        bool is_separator = false;
        /* The width of a date component can raise `mandatory` beyond the picture's digits. */
        for (size_t i = 0; i <= format->mandatory + format->optional && i <= JN_PICTURE_MAX; i++) {
            is_separator |= format->grouping.separators[i] == character;
        }
        if (character - format->zero < 10) {
            total = (isnan(total) ? 0 : total * 10) + (character - format->zero);
        } else if (!is_separator) {
            break;
        }
    }
    return sign * total;
}

double jn_integer_read(struct jn_run *run, const struct jn_integer_format *format,
                       struct tt_str text)
{
    double total = 0;
    if (!jn_spend(run, 2 * text.len) || !is_supported(run, format)) {
        return NAN;
    }
    if (format->style != 'a') {
        return format->style == 'w'   ? read_words(text)
               : format->style == 'i' ? read_numerals(text)
                                      : read_digits(format, text);
    }
    for (size_t i = 0; i < text.len; i++) {
        int letter = (text.ptr[i] | 0x20) - 'a' + 1;
        total = letter >= 1 && letter <= 26 ? total * 26 + letter : NAN;
    }
    return total;
}
