/* The tree of a regular expression: what pattern_parse.c reads and pattern.c turns into a program.
 *
 * Ownership: in the arena of the pattern. Thread: one. Errors: as of pattern.h. */
#ifndef LIB_REGEX_REGEX_TREE_H
#define LIB_REGEX_REGEX_TREE_H

#include "base/mem.h"
#include "base/str.h"

enum pattern_kind {
    PATTERN_EMPTY,  /* matches nothing at all, successfully */
    PATTERN_SET,    /* one character of a set */
    PATTERN_THEN,   /* left, then right */
    PATTERN_EITHER, /* left or right */
    PATTERN_REPEAT, /* left, min to max times */
    PATTERN_PLACE,  /* no character: a place in the text */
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
    uint32_t count;                     /* of ranges */
    bool is_negated;                    /* all characters but these */
};
struct pattern_node {
    enum pattern_kind kind;                  /* says which members below count */
    const struct pattern_node *left, *right; /* parts */
    struct pattern_set set;                  /* SET */
    int min, max;                            /* REPEAT; max PATTERN_ENDLESS: no end */
    enum pattern_place place;                /* PLACE */
};
int pattern_parse(struct tt_arena *arena, struct tt_str text, const struct pattern_node **ret_root,
                  struct tt_err *err) TT_MUST_USE;

#endif
