/* Evaluates the binary operators. */
#include <math.h>

#include "lib/jsonata/function.h"

double jn_remainder(struct jn_run *run, double a, double b)
{
    double bits = logb(a) - logb(b); /* fmod takes one iteration for each */
    return !isfinite(bits) || bits <= 0 || jn_scan(run, 4 * (size_t)bits) ? fmod(a, b) : 0;
}

static struct jn_value calculate(struct jn_run *run, int op, struct jn_value a, struct jn_value b)
{
    if (jn_is_defined(a) && !jn_is_numeric(run, a)) {
        return jn_fail(run, "T2001: The left side of the \"%c\" operator must be a number", op);
    }
    if (jn_is_defined(b) && !jn_is_numeric(run, b)) {
        return jn_fail(run, "T2002: The right side of the \"%c\" operator must be a number", op);
    }
    if (!jn_is_defined(a) || !jn_is_defined(b)) {
        return JN_NONE;
    }
    return jn_number(op == '+'   ? a.number + b.number
                     : op == '-' ? a.number - b.number
                     : op == '*' ? a.number * b.number
                     : op == '/' ? a.number / b.number
                                 : jn_remainder(run, a.number, b.number));
}

static bool is_comparable(struct jn_value value)
{
    return value.type == JN_NUMBER || value.type == JN_STRING || !jn_is_defined(value);
}

static struct jn_value compare(struct jn_run *run, int op, struct jn_value a, struct jn_value b)
{
    if (!is_comparable(a) || !is_comparable(b)) {
        return jn_fail(run, "T2010: Only numbers and strings can be compared by order");
    }
    if (!jn_is_defined(a) || !jn_is_defined(b)) {
        return JN_NONE;
    }
    if (a.type != b.type) {
        return jn_fail(run, "T2009: A number cannot be compared with a string");
    }
    int order = jn_compare(run, a, b);
    if (order == 0) {
        return jn_boolean(op != '<' && op != '>' && jn_equal(run, a, b)); /* NaN is unequal */
    }
    return jn_boolean((order < 0) == (op == '<' || op == JN_TOKEN_AT_MOST));
}

static struct jn_value concatenate(struct jn_run *run, struct jn_value a, struct jn_value b)
{
    struct tt_str left = jn_text(jn_stringify(run, a, false));
    struct tt_str right = jn_text(jn_stringify(run, b, false));
    char *text = jn_alloc(run, left.len + right.len);
    if (text == NULL) {
        return JN_NONE;
    }
    memcpy(text, left.ptr, left.len);
    memcpy(text + left.len, right.ptr, right.len);
    return jn_string(tt_str(text, left.len + right.len));
}

/* Implements "in", which compares arrays and objects by identity. */
static bool includes(struct jn_run *run, struct jn_value items, struct jn_value value)
{
    bool is_container = value.type == JN_ARRAY || value.type == JN_OBJECT;
    for (size_t i = 0; i < jn_count(items) && jn_is_defined(value) && jn_scan(run, 8); i++) {
        struct jn_value item = jn_item(run, items, i);
        if (is_container ? item.type == value.type && item.container == value.container
                         : jn_equal(run, item, value)) {
            return true;
        }
    }
    return false;
}

static struct jn_value combine(struct jn_run *run, int op, struct jn_value a, struct jn_value b)
{
    switch (op) {
    case '=':
    case JN_TOKEN_NOT_EQUAL:
        return jn_boolean(jn_is_defined(a) && jn_is_defined(b) &&
                          jn_equal(run, a, b) == (op == '='));
    case '<':
    case '>':
    case JN_TOKEN_AT_LEAST:
    case JN_TOKEN_AT_MOST:
        return compare(run, op, a, b);
    case '&':
        return concatenate(run, a, b);
    case JN_TOKEN_IN:
        return jn_boolean(includes(run, b, a));
    default:
        return calculate(run, op, a, b);
    }
}

struct jn_value jn_eval_binary(const struct jn_context *c, const struct jn_node *node)
{
    struct jn_run *run = c->run;
    struct jn_value left = jn_eval(c, node->left);
    switch (node->op) {
    case JN_TOKEN_AND:
        return jn_boolean(jn_is_true(run, left) && jn_is_true(run, jn_eval(c, node->right)));
    case JN_TOKEN_OR:
        return jn_boolean(jn_is_true(run, left) || jn_is_true(run, jn_eval(c, node->right)));
    case JN_TOKEN_DEFAULT:
        return jn_is_true(run, left) ? left : jn_eval(c, node->right);
    case JN_TOKEN_COALESCE:
        return jn_is_defined(left) ? left : jn_eval(c, node->right);
    default:
        return combine(run, node->op, left, jn_eval(c, node->right));
    }
}
