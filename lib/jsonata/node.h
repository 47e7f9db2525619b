/* The syntax tree of an expression, and the parser that builds it.
 *
 * Ownership: nodes are allocated in the run's arena and borrow the expression's text.
 * Thread: one.
 * Errors: as in value.h. The parser never returns NULL, but a tree with errors is incomplete. */
#ifndef LIB_JSONATA_NODE_H
#define LIB_JSONATA_NODE_H

#include "lib/jsonata/value.h"

enum jn_kind {
    JN_NODE_LITERAL,     /* value */
    JN_NODE_NAME,        /* the member `text`; always a step of a path */
    JN_NODE_VARIABLE,    /* $text */
    JN_NODE_REGEX,       /* value: the matcher function */
    JN_NODE_WILDCARD,    /* "*" */
    JN_NODE_DESCENDANTS, /* "**" */
    JN_NODE_PARENT,      /* "%"; `text` names the hidden variable that holds the parent */
    JN_NODE_PATH,        /* items: steps */
    JN_NODE_NEGATE,      /* -left */
    JN_NODE_BINARY,      /* left op right */
    JN_NODE_ARRAY,       /* [items] */
    JN_NODE_OBJECT,      /* {items}: names and values in turn */
    JN_NODE_BLOCK,       /* (items) */
    JN_NODE_CONDITION,   /* left ? right : third */
    JN_NODE_BIND,        /* $text := right */
    JN_NODE_LAMBDA,      /* function(items)<text>{right} */
    JN_NODE_CALL,        /* left(items) */
    JN_NODE_PARTIAL,     /* left(items), with placeholders */
    JN_NODE_APPLY,       /* left ~> right */
    JN_NODE_TRANSFORM,   /* |left|right, third| */
    /* The following kinds are evaluated by the node that contains them. */
    JN_NODE_PLACEHOLDER, /* "?" */
    JN_NODE_RANGE,       /* left..right */
    JN_NODE_SORT,        /* ^(items) */
    JN_NODE_INDEX,       /* #$text, after a filter */
};

/* Operators and other tokens. An operator of one character is that character. */
enum jn_token {
    JN_TOKEN_END = 0,
    JN_TOKEN_RANGE = 128,
    JN_TOKEN_BIND,
    JN_TOKEN_NOT_EQUAL,
    JN_TOKEN_AT_LEAST,
    JN_TOKEN_AT_MOST,
    JN_TOKEN_DESCENDANTS,
    JN_TOKEN_APPLY,
    JN_TOKEN_DEFAULT,
    JN_TOKEN_COALESCE,
    JN_TOKEN_AND,
    JN_TOKEN_OR,
    JN_TOKEN_IN,
    JN_TOKEN_NAME,
    JN_TOKEN_VARIABLE,
    JN_TOKEN_LITERAL,
};

struct jn_nodes {
    struct jn_node **at;
    uint32_t count, capacity;
};

struct jn_node {
    enum jn_kind kind;
    int op;    /* BINARY: the token */
    int level; /* PARENT: steps still to go back to find the parent */
    struct tt_str text;
    struct jn_value value;
    struct jn_node *left, *right, *third; /* NULL: none */
    struct jn_nodes items;
    struct jn_nodes filters;    /* applied to the node's result */
    struct jn_nodes stages;     /* of a step: filters and INDEX nodes */
    struct jn_node *group;      /* an OBJECT that groups the result; NULL: none */
    struct jn_nodes unresolved; /* PARENT nodes that refer to a step outside this node */
    /* The variables that a step binds to its result ("@"), to its position ("#") and to its input
     * (for "%"). ptr NULL: none. */
    struct tt_str focus, index, ancestor;
    struct tt_str member; /* VARIABLE: the name that follows it in a path */
    bool has_tuples;      /* binds variables for later steps */
    bool keeps_array;     /* followed by "[]" */
    bool keeps_singleton; /* PATH: a step is followed by "[]" */
    bool is_constructor;  /* an array constructor at either end of a path */
    bool is_descending;   /* a sort key */
    bool is_tail;         /* CALL: the last action of a function */
    bool is_called;       /* VARIABLE */
};

struct jn_parser {
    struct jn_run *run;
    struct tt_str source, rest; /* all text, and that after the current token */
    int token;                  /* enum jn_token, or a character */
    struct tt_str text;         /* of the token; for names and variables, without the syntax */
    struct jn_value value;      /* of JN_TOKEN_LITERAL */
    struct jn_nodes variables;  /* all VARIABLE nodes */
    struct jn_value bound;      /* an object with the names of the variables that are bound */
    unsigned parent_count;
    bool has_literal_step; /* an error that syntax errors take precedence over */
    bool is_check;         /* the tree is not evaluated, so patterns are not compiled */
};

/* ---- token.c ---- */

/* Reads the next token. After an error, every token is JN_TOKEN_END. */
void jn_advance(struct jn_parser *p);
/* Records a syntax error at the current token and discards the remaining text, which ends
 * parsing. */
void jn_reject(struct jn_parser *p, const char *message);
/* Consumes the regular expression and its flags (i, m) after the current token, "/", and returns it
 * as a matcher function, or undefined if p->is_check. Fails the run if it is invalid. Does not read
 * the next token. */
struct jn_value jn_read_regex(struct jn_parser *p);

/* ---- steps.c: the construction of paths ---- */

struct jn_node *jn_node_new(struct jn_parser *p, enum jn_kind kind);
void jn_nodes_add(struct jn_parser *p, struct jn_nodes *nodes, struct jn_node *node);
/* Appends the parent operators ("%") in child->unresolved to node->unresolved, and returns `child`.
 * Does not attach `child` to `node`. */
struct jn_node *jn_adopt(struct jn_parser *p, struct jn_node *node, struct jn_node *child);
/* Returns `node` if it is a path, and otherwise a path with `node` as its only step. */
struct jn_node *jn_path_of(struct jn_parser *p, struct jn_node *node);
struct jn_node *jn_add_step(struct jn_parser *p, struct jn_node *left, struct jn_node *right);
struct jn_node *jn_add_filter(struct jn_parser *p, struct jn_node *left, struct jn_node *filter);
struct jn_node *jn_add_focus(struct jn_parser *p, struct jn_node *left, struct tt_str variable);
struct jn_node *jn_add_index(struct jn_parser *p, struct jn_node *left, struct tt_str variable);

/* ---- parse.c ---- */

/* Parses p->source and returns the root of its syntax tree; check p->run->code for errors. Set
 * `run` and `source`, and zero the other members of `p`. */
struct jn_node *jn_parse(struct jn_parser *p);

#endif
