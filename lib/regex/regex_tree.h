/* The syntax tree of a regular expression, which regex_parse.c builds and regex.c compiles.
 *
 * Ownership: nodes live in the pattern's arena.
 * Thread: one.
 * Errors: as in regex.h. */
#ifndef LIB_REGEX_REGEX_TREE_H
#define LIB_REGEX_REGEX_TREE_H

#include "base/mem.h"
#include "base/str.h"

enum pattern_kind {
    PATTERN_EMPTY,  /* matches the empty string */
    PATTERN_SET,    /* one character of a set */
    PATTERN_THEN,   /* left, then right */
    PATTERN_EITHER, /* left or right */
    PATTERN_REPEAT, /* left, min to max times */
    PATTERN_PLACE,  /* a zero-width assertion */
};
enum pattern_place {
    PATTERN_TEXT_BEGIN,
    PATTERN_TEXT_END,
    PATTERN_LINE_BEGIN,
    PATTERN_LINE_END,
    PATTERN_WORD_EDGE,
    PATTERN_WORD_INSIDE,
};
enum { PATTERN_REPEAT_MAX = 1000, PATTERN_ENDLESS = -1 };

struct pattern_range {
    uint32_t first, last; /* code points, inclusive */
};
struct pattern_set {
    const struct pattern_range *ranges; /* in any order */
    uint32_t count;
    bool is_negated;                    /* matches all characters except these */
};
struct pattern_node {
    enum pattern_kind kind;                  /* determines which members below are used */
    const struct pattern_node *left, *right; /* children */
    struct pattern_set set;                  /* SET */
    int min, max;                            /* REPEAT; max may be REGEX_UNBOUNDED */
    enum pattern_place place;                /* ASSERT */
};
int pattern_parse(struct tt_arena *arena, struct tt_str text, const struct pattern_node **ret_root,
                  struct tt_err *err) TT_MUST_USE;

#endif
