/* Latency measurement: the clock, timestamp marks in written values, and the histogram. */
#include <endian.h>

#include "base/clock.h"
#include "tests/bench/load.h"

uint64_t load_now(void)
{
    return tt_clock_ns(tt_clock_real());
}

void load_mark(struct tt_buf *out, uint64_t ns)
{
    char mark[LOAD_MARK_SIZE] = "@t=";
    char digits[LOAD_MARK_DIGITS + 1];
    uint64_t big_endian = htobe64(ns);
    (void)tt_hex_encode(&big_endian, sizeof big_endian, digits);
    memcpy(mark + LOAD_MARK_AT, digits, LOAD_MARK_DIGITS);
    mark[LOAD_MARK_SIZE - 1] = '@';
    tt_buf_append(out, mark, sizeof mark);
}

bool load_mark_next(struct tt_str *bytes, uint64_t *ret_ns)
{
    ptrdiff_t at;
    while ((at = tt_str_find_str(*bytes, TT_STR("@t="))) >= 0) {
        struct tt_str mark = tt_str_skip(*bytes, (size_t)at);
        *bytes = mark;
        if (mark.len < LOAD_MARK_SIZE) {
            return false;
        }
        *bytes = tt_str_skip(mark, LOAD_MARK_SIZE);
        if (mark.ptr[LOAD_MARK_SIZE - 1] != '@') {
            continue;
        }
        *ret_ns = 0;
        for (size_t i = LOAD_MARK_AT; i < LOAD_MARK_AT + LOAD_MARK_DIGITS; i++) {
            char c = mark.ptr[i];
            *ret_ns = *ret_ns << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
        }
        return true;
    }
    return false;
}

/* Returns the bucket for a value, which is determined by its power of two and the next
 * LOAD_HIST_SUB_BITS bits. */

static size_t bucket_of(uint64_t ns)
{
    enum { SUB = 1 << LOAD_HIST_SUB_BITS };
    if (ns < SUB) {
        return (size_t)ns;
    }
    unsigned exponent = 63u - (unsigned)__builtin_clzll(ns);
    unsigned shift = exponent - LOAD_HIST_SUB_BITS;
    size_t bucket = ((size_t)(shift + 1) << LOAD_HIST_SUB_BITS) + (size_t)((ns >> shift) - SUB);
    return bucket < LOAD_HIST_SIZE ? bucket : LOAD_HIST_SIZE - 1;
}

static uint64_t bucket_value(size_t bucket)
{
    enum { SUB = 1 << LOAD_HIST_SUB_BITS };
    if (bucket < SUB) {
        return bucket;
    }
    size_t shift = (bucket >> LOAD_HIST_SUB_BITS) - 1;
    return ((uint64_t)(bucket & (SUB - 1)) + SUB) << shift;
}

void load_hist_add(struct load_hist *hist, uint64_t ns)
{
    hist->count[bucket_of(ns)]++;
    hist->total++;
    hist->max_ns = ns > hist->max_ns ? ns : hist->max_ns;
}

uint64_t load_hist_quantile(const struct load_hist *hist, double quantile)
{
    uint64_t rank = (uint64_t)(quantile * (double)hist->total);
    uint64_t seen = 0;
    for (size_t i = 0; i < LOAD_HIST_SIZE; i++) {
        seen += hist->count[i];
        if (seen > rank) {
            return bucket_value(i);
        }
    }
    return hist->max_ns;
}
