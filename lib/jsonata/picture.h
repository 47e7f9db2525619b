/* Picture strings: the formats of numbers in "XPath and XQuery Functions and Operators 3.1"
 * (w3.org/TR/xpath-functions-31), sections 4.6 and 4.7.
 *
 * Ownership: as in value.h.
 * Thread: one.
 * Errors: as in value.h. */
#ifndef LIB_JSONATA_PICTURE_H
#define LIB_JSONATA_PICTURE_H

#include "lib/jsonata/function.h"

enum { JN_PICTURE_MAX = 128 }; /* characters of a picture, and digits of a width */

/* The grouping separators of a picture, by the number of digits between each and the point. */
struct jn_grouping {
    uint32_t separators[JN_PICTURE_MAX + 1]; /* 0: none */
    size_t interval;                         /* of a separator that repeats; 0: irregular */
};
/* Sets `interval` to N if the separators are the same character and are at N, 2N and so on without
 * a gap. Sets it to 0 otherwise, or if there are none. */
void jn_grouping_finish(struct jn_grouping *grouping);
/* Appends the ASCII `digits` of an integer, padded with leading zeros to `width` digits and with
 * the separators of `grouping`. Writes each digit d as the Unicode code point `zero` + d. */
void jn_digits_write(struct tt_buf *buf, struct tt_str digits, size_t width, uint32_t zero,
                     const struct jn_grouping *grouping);

struct jn_integer_format {
    char style; /* '1': digits, 'a': letters, 'i': Roman numerals, 'w': words, 0: unsupported */
    bool is_upper, is_title, is_ordinal;
    uint32_t zero;              /* the first of the digits */
    size_t mandatory, optional; /* digits */
    struct jn_grouping grouping;
};
void jn_integer_format_parse(struct jn_run *run, struct tt_str picture,
                             struct jn_integer_format *ret);
void jn_integer_write(struct jn_run *run, struct tt_buf *buf,
                      const struct jn_integer_format *format, double number);
/* Returns the integer that `text` denotes, or NaN. In the digit style, ignores the text from the
 * first character that is neither a digit nor a separator. An unsupported format fails the run. */
double jn_integer_read(struct jn_run *run, const struct jn_integer_format *format,
                       struct tt_str text);
/* Appends a regular expression that matches any sequence of number words. */
void jn_words_pattern(struct tt_buf *buf);
/* Converts the ASCII letters of `buf` from the offset `from` on to upper or lower case. */
void jn_set_case(struct tt_buf *buf, size_t from, bool is_upper);

/* Implements $formatNumber(number, picture, options): returns the number as a string in the format
 * of the picture, whose symbols the options may override. An invalid picture fails the run. */
struct jn_value jn_format_decimal(const struct jn_call *call);

#endif
