/* The parsed form of a JSONPath, private to lib/json.
 *
 * Ownership: as in path.h.
 * Thread: any; immutable once parsed.
 * Errors: none. */
#ifndef LIB_JSON_PATH_PARSED_H
#define LIB_JSON_PATH_PARSED_H

#include "lib/json/path.h"

enum step_kind { STEP_NAME, STEP_INDEX, STEP_ALL, STEP_SLICE, STEP_FILTER };

struct step {
    enum step_kind kind;         /* determines which members below are used */
    bool is_deep;                /* after "..": also applies to all descendants */
    struct tt_str name;          /* STEP_NAME */
    int64_t index;               /* STEP_INDEX (negative: from the end); STEP_SLICE: start */
    int64_t end;                 /* STEP_SLICE: exclusive end; INT64_MAX: none */
    int64_t stride;              /* STEP_SLICE: positive */
    const struct filter *filter; /* STEP_FILTER */
    struct step *next_selector;  /* next selector of a union such as ['a','b']; may be NULL */
    struct step *next;           /* NULL: the last */
};

struct tt_json_path {
    struct step *first; /* NULL: the root itself */
};

enum filter_kind { FILTER_OR, FILTER_AND, FILTER_NOT, FILTER_EXISTS, FILTER_COMPARE };
enum compare {
    COMPARE_EQ,
    COMPARE_NE,
    COMPARE_LE,
    COMPARE_GE,
    COMPARE_LT,
    COMPARE_GT,
    COMPARE_IN, /* this and the following operators exist only in Jayway's dialect */
    COMPARE_NIN,
    COMPARE_SUBSETOF,
    COMPARE_ANYOF,
    COMPARE_NONEOF,
    COMPARE_CONTAINS,
    COMPARE_SIZE,
    COMPARE_EMPTY,
};

struct operand {
    const struct tt_json_path *path; /* NULL: a constant */
    bool is_from_root;               /* "$": relative to the document, not the element */
    yyjson_mut_val *constant;        /* NULL: a path */
};

struct filter {
    enum filter_kind kind;       /* determines which members below are used */
    enum compare compare;        /* FILTER_COMPARE */
    const struct filter *first;  /* FILTER_OR, _AND, _NOT */
    const struct filter *second; /* FILTER_OR, _AND */
    struct operand left;         /* FILTER_EXISTS, _COMPARE */
    struct operand right;        /* FILTER_COMPARE */
};

/* Reports whether `left compare right` holds, where `compare` is COMPARE_IN or a later operator. A
 * NULL operand stands for a path that matched nothing. */
bool json_path_relates(enum compare compare, yyjson_mut_val *left, yyjson_mut_val *right);

#endif
