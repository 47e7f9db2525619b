#include "lib/json/find.h"

#ifdef __SSE2__
#include <emmintrin.h>
#endif

enum { BLOCK = 64 }; /* bytes that are looked at together */

/* Behind the quote that ends the string that starts at text[at]; the text's end when none does. */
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
        at = end + 1; /* what lies before is an escaped quote: no slash to count again */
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

/* Where brackets and quotes are in 64 bytes of text: a bit each. */
struct marks {
    uint64_t quotes, slashes; /* " and \ */
    uint64_t opens, closes;   /* of either kind */
};

#ifdef __SSE2__
static inline uint64_t equal(const __m128i part[4], char c)
{
    const __m128i wanted = _mm_set1_epi8(c);
    uint64_t a = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[0], wanted));
    uint64_t b = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[1], wanted));
    uint64_t d = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[2], wanted));
    uint64_t e = (uint16_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part[3], wanted));
    return a | b << 16 | d << 32 | e << 48;
}

static struct marks marks_of(const char text[BLOCK])
{
    const __m128i_u *at = (const __m128i_u *)text;
    const __m128i part[4] = {at[0], at[1], at[2], at[3]};
    const __m128i space = _mm_set1_epi8(' '); /* makes { of [, and } of ] */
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

/* What a block begins with, as the one before it left it. */
struct scan {
    uint64_t in_string;  /* all bits, or none */
    uint64_t is_escaped; /* 1: its first byte follows a backslash */
    uint64_t depth;      /* brackets that are open */
};

/* The quotes that no backslash precedes. */
static uint64_t real_quotes(struct scan *scan, const struct marks *marks)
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

/* Takes the marks within strings away. */
static void drop_strings(struct scan *scan, struct marks *marks)
{
    uint64_t inside = real_quotes(scan, marks); /* becomes: from each quote to the next */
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

/* The bit of the bracket that closes the last one that is open; 0: it is in a later block. */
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

/* Behind the bracket that closes the one at text[at]; the text's end when none does. Most of a text
 * lies deeper than what is looked for: it is passed over by blocks. */
static size_t nested_end(struct tt_str text, size_t at)
{
    struct scan scan = {.depth = 0};
    for (; at < text.len; at += BLOCK) {
        char rest[BLOCK] = {0};
        const char *block = text.ptr + at;
        if (text.len - at < BLOCK) {
            block = memcpy(rest, block, text.len - at);
        }
        struct marks marks = marks_of(block);
        drop_strings(&scan, &marks);
        uint64_t close = last_close(&scan, &marks);
        if (close != 0) {
            return at + (size_t)__builtin_ctzll(close) + 1;
        }
    }
    return text.len;
}

/* Which of these has the object whose members begin at text[at]? Written by our own encoder: valid
 * and without blanks. *ret_value: where the value of the last one found begins. */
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
    size_t value;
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
    size_t end = string_end(text, at + 1); /* no further than the quote where the text is cut */
    return end > at + 1 ? tt_str(text.ptr + at + 1, end - at - 2) : TT_STR("");
}

/* Behind the value that begins at text[at]. */
static size_t value_end(struct tt_str text, size_t at)
{
    char c = at < text.len ? text.ptr[at] : '\0';
    if (c == '"') {
        return string_end(text, at + 1);
    }
    if (c == '{' || c == '[') {
        return nested_end(text, at);
    }
    while (at < text.len && text.ptr[at] != ',' && text.ptr[at] != '}') {
        at++; /* a number, or a word */
    }
    return at;
}

struct tt_str tt_json_find_value(struct tt_str text, struct tt_str name)
{
    size_t at = 0;
    if (find_members(text, 1, &name, 1, &at) == 0) {
        return TT_STR("");
    }
    return tt_str(text.ptr + at, value_end(text, at) - at);
}

/* Where a member lies, with the comma before it; both 0: it is not there. */
struct place {
    size_t begin, end; /* offsets */
};

static struct place find_member(struct tt_str text, struct tt_str name)
{
    size_t value = 0;
    if (find_members(text, 1, &name, 1, &value) == 0) {
        return (struct place){0, 0};
    }
    size_t begin = value - name.len - 3; /* its quotes, and the colon */
    return (struct place){begin - (text.ptr[begin - 1] == ','), value_end(text, value)};
}

bool tt_json_find_same_but(struct tt_str a, struct tt_str b, struct tt_str name)
{
    struct place in_a = find_member(a, name), in_b = find_member(b, name);
    if (in_a.end == 0) {
        in_a = (struct place){in_b.begin, in_b.begin};
    } else if (in_b.end == 0) {
        in_b = (struct place){in_a.begin, in_a.begin};
    }
    return in_a.begin <= a.len && in_b.begin <= b.len &&
           tt_str_eq(tt_str_head(a, in_a.begin), tt_str_head(b, in_b.begin)) &&
           tt_str_eq(tt_str_skip(a, in_a.end), tt_str_skip(b, in_b.end));
}
