#include "lib/json/find.h"

#ifdef __SSE2__
#include <emmintrin.h>
#endif

enum { BLOCK = 64 }; /* bytes scanned at a time */

/* Returns the offset after the closing quote of the string whose content starts at text[at], or the
 * end of the text. */
static size_t string_end(struct tt_str text, size_t at)
{
    for (;;) {
        const char *quote = memchr(text.ptr + at, '"', text.len - at);
        if (quote == NULL) {
            return text.len;
        }
        size_t end = (size_t)(quote - text.ptr), slashes = 0;
        while (end - slashes > at && text.ptr[end - slashes - 1] == '\\') {
            slashes++;
        }
        if (slashes % 2 == 0) {
            return end + 1;
        }
        at = end + 1; /* skip the escaped quote and its backslashes */
    }
}

static unsigned bit_of(struct tt_str name, const struct tt_str names[], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (tt_str_eq(name, names[i])) {
            return 1u << i;
        }
    }
    return 0;
}

/* Bitmasks of the structural characters in one 64-byte block. */
struct marks {
    uint64_t quotes, slashes; /* quotes and backslashes */
    uint64_t opens, closes;   /* both braces and square brackets */
};

#ifdef __SSE2__
static inline uint64_t equal(const __m128i part[4], char c)
{
    const __m128i needle = _mm_set1_epi8(c);
    uint64_t a = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[0], needle));
    uint64_t b = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[1], needle));
    uint64_t d = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[2], needle));
    uint64_t e = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[3], needle));
    return a | b << 16 | d << 32 | e << 48;
}

static struct marks marks_of(const char text[BLOCK])
{
    const __m128i_u *at = (const __m128i_u *)text;
    const __m128i part[4] = {at[0], at[1], at[2], at[3]};
    const __m128i space = _mm_set1_epi8(' '); /* folds [ to { and ] to } */
    const __m128i folded[4] = {_mm_or_si128(at[0], space), _mm_or_si128(at[1], space),
                               _mm_or_si128(at[2], space), _mm_or_si128(at[3], space)};
    return (struct marks){equal(part, '"'), equal(part, '\\'), equal(folded, '{'),
                          equal(folded, '}')};
}
#else
static struct marks marks_of(const char text[BLOCK])
{
    struct marks marks = {0, 0, 0, 0};
    for (unsigned i = 0; i < BLOCK; i++) {
        char c = text[i];
        marks.quotes |= (uint64_t)(c == '"') << i;
        marks.slashes |= (uint64_t)(c == '\\') << i;
        marks.opens |= (uint64_t)(c == '{' || c == '[') << i;
        marks.closes |= (uint64_t)(c == '}' || c == ']') << i;
    }
    return marks;
}
#endif

/* Scanner state carried from one block to the next. */
struct scan {
    uint64_t in_string;  /* all ones or zero */
    uint64_t is_escaped; /* 1: the block's first byte follows a backslash */
    uint64_t depth;      /* open brackets */
};

/* Returns the mask of unescaped quotes. */
static uint64_t unescaped_quotes(struct scan *scan, const struct marks *marks)
{
    uint64_t escaped = scan->is_escaped;
    scan->is_escaped = 0;
    for (uint64_t rest = marks->slashes; rest != 0; rest &= rest - 1) {
        uint64_t slash = rest & -rest;
        if ((escaped & slash) == 0) {
            escaped |= slash << 1;
            scan->is_escaped = slash >> (BLOCK - 1);
        }
    }
    return marks->quotes & ~escaped;
}

/* Clears the brackets that are inside strings. */
static void drop_strings(struct scan *scan, struct marks *marks)
{
    uint64_t inside = unescaped_quotes(scan, marks); /* prefix XOR marks the string interiors */
    inside ^= inside << 1;
    inside ^= inside << 2;
    inside ^= inside << 4;
    inside ^= inside << 8;
    inside ^= inside << 16;
    inside ^= inside << 32;
    inside ^= scan->in_string;
    scan->in_string = 0 - (inside >> (BLOCK - 1));
    marks->opens &= ~inside;
    marks->closes &= ~inside;
}

/* Scans the block at text[at], which the end of the text may shorten. */
static inline struct marks scan_block(struct scan *scan, struct tt_str text, size_t at)
{
    char rest[BLOCK] = {0};
    const char *block = text.ptr + at;
    if (text.len - at < BLOCK) {
        block = memcpy(rest, block, text.len - at);
    }
    struct marks marks = marks_of(block);
    drop_strings(scan, &marks);
    return marks;
}

/* Counts opening brackets, including those in strings, until the count exceeds `limit`. */
static size_t count_openings(struct tt_str text, size_t limit)
{
    typedef int8_t bytes __attribute__((vector_size(16), aligned(1)));
    typedef uint64_t words __attribute__((vector_size(16)));
    size_t total = 0, at = 0;
    for (; at + BLOCK <= text.len && total <= limit; at += BLOCK) {
        const bytes *part = (const bytes *)(text.ptr + at);
        /* Setting 0x20 folds [ to {, and a matching lane is -1. */
        words counts = (words)(-((part[0] | 0x20) == '{') - ((part[1] | 0x20) == '{') -
                               ((part[2] | 0x20) == '{') - ((part[3] | 0x20) == '{'));
        total += ((counts[0] + counts[1]) * UINT64_C(0x0101010101010101)) >> 56; /* sums bytes */
    }
    for (; at < text.len && total <= limit; at++) {
        total += (text.ptr[at] | 0x20) == '{';
    }
    return total;
}

bool tt_json_exceeds_depth(struct tt_str text, uint32_t depth_max)
{
    if (count_openings(text, depth_max) <= depth_max) {
        return false;
    }
    struct scan scan = {0};
    int64_t depth = 0; /* negative in malformed text */
    for (size_t at = 0; at < text.len; at += BLOCK) {
        struct marks marks = scan_block(&scan, text, at);
        for (uint64_t rest = marks.opens | marks.closes; rest != 0; rest &= rest - 1) {
            depth += (marks.opens & rest & -rest) != 0 ? 1 : -1;
            if (depth > depth_max) {
                return true;
            }
        }
    }
    return false;
}

/* Returns the bit of the bracket that brings the depth to 0, or 0 if it is in a later block. */
static uint64_t last_close(struct scan *scan, const struct marks *marks)
{
    for (uint64_t rest = marks->opens | marks->closes; rest != 0; rest &= rest - 1) {
        uint64_t bracket = rest & -rest;
        scan->depth += (marks->opens & bracket) != 0 ? 1 : UINT64_MAX;
        if (scan->depth == 0) {
            return bracket;
        }
    }
    return 0;
}

/* Returns the offset after the bracket that closes the one at text[at], or the end of the text.
 * Scans by blocks, because most of a document is nested below the members being searched. */
static size_t nested_end(struct tt_str text, size_t at)
{
    struct scan scan = {.depth = 0};
    for (; at < text.len; at += BLOCK) {
        struct marks marks = scan_block(&scan, text, at);
        uint64_t close = last_close(&scan, &marks);
        if (close != 0) {
            return at + (size_t)__builtin_ctzll(close) + 1;
        }
    }
    return text.len;
}

/* Implements tt_json_find_members and sets *ret_value to the offset of the last matching member's
 * value. */
static unsigned find_members(struct tt_str text, size_t at, const struct tt_str names[],
                             size_t count, size_t *ret_value)
{
    const unsigned all = UINT32_MAX >> (32 - count);
    unsigned found = 0;
    while (at < text.len && found != all && text.ptr[at] != '}') {
        char c = text.ptr[at];
        if (c == '"') {
            size_t begin = at + 1;
            at = string_end(text, begin);
            if (at < text.len && text.ptr[at] == ':') {
                unsigned bit = bit_of(tt_str(text.ptr + begin, at - 1 - begin), names, count);
                found |= bit;
                *ret_value = bit != 0 ? at + 1 : *ret_value;
            }
        } else {
            at = c == '{' || c == '[' ? nested_end(text, at) : at + 1;
        }
    }
    return found;
}

unsigned tt_json_find_members(struct tt_str text, size_t at, const struct tt_str names[],
                              size_t count)
{
    size_t value = 0;
    TT_ASSERT(count > 0 && count <= 32);
    return find_members(text, at, names, count, &value);
}

struct tt_str tt_json_find_str(struct tt_str text, struct tt_str part, struct tt_str name)
{
    size_t at = 0;
    if (find_members(text, 1, &part, 1, &at) == 0 || at == text.len || text.ptr[at] != '{' ||
        find_members(text, at + 1, &name, 1, &at) == 0 || at == text.len || text.ptr[at] != '"') {
        return TT_STR("");
    }
    size_t end = string_end(text, at + 1); /* the text may be truncated right after the quote */
    return end > at + 1 ? tt_str(text.ptr + at + 1, end - at - 2) : TT_STR("");
}

/* Returns the offset after the value that starts at text[at]. */
static size_t value_end(struct tt_str text, size_t at)
{
    char c = at < text.len ? text.ptr[at] : '\0';
    if (c == '"') {
        return string_end(text, at + 1);
    }
    if (c == '{' || c == '[') {
        return nested_end(text, at);
    }
    while (at < text.len && text.ptr[at] != ',' && text.ptr[at] != '}' && text.ptr[at] != ']') {
        at++; /* a number or literal */
    }
    return at;
}

struct tt_str tt_json_find_first(struct tt_str text)
{
    return tt_str_head(text, value_end(text, 0));
}

struct tt_str tt_json_find_value(struct tt_str text, struct tt_str name)
{
    size_t at = 0;
    if (find_members(text, 1, &name, 1, &at) == 0) {
        return TT_STR("");
    }
    return tt_str(text.ptr + at, value_end(text, at) - at);
}

/* The extent of a member, including the comma before it. Both offsets are 0 if it is absent. */
struct extent {
    size_t begin, end; /* offsets */
};

static struct extent find_member(struct tt_str text, struct tt_str name)
{
    size_t value = 0;
    if (find_members(text, 1, &name, 1, &value) == 0) {
        return (struct extent){0, 0};
    }
    size_t begin = value - name.len - 3; /* two quotes and the colon */
    return (struct extent){begin - (text.ptr[begin - 1] == ','), value_end(text, value)};
}

bool tt_json_find_equal_except(struct tt_str a, struct tt_str b, struct tt_str name)
{
    struct extent in_a = find_member(a, name), in_b = find_member(b, name);
    if (in_a.end == 0) {
        in_a = (struct extent){in_b.begin, in_b.begin};
    } else if (in_b.end == 0) {
        in_b = (struct extent){in_a.begin, in_a.begin};
    }
    return in_a.begin <= a.len && in_b.begin <= b.len &&
           tt_str_eq(tt_str_head(a, in_a.begin), tt_str_head(b, in_b.begin)) &&
           tt_str_eq(tt_str_skip(a, in_a.end), tt_str_skip(b, in_b.end));
}

size_t tt_json_find_count(struct tt_str text)
{
    size_t count = text.len > 0;
    bool in_string = false;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (in_string) {
            in_string = c != '"';
            i += c == '\\';
        } else if (c == '{' || c == '[') {
            count += i + 1 < text.len && text.ptr[i + 1] != '}' && text.ptr[i + 1] != ']';
        } else {
            in_string = c == '"';
            count += c == ',' || c == ':';
        }
    }
    return count;
}
