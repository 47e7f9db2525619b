/* The arithmetic operators, and the concatenation of strings, bytes and lists.
 * Failure modes: integer overflow and division by zero are errors. */
#include "lib/cel/function.h"

static int overflow(struct cel_run *run, bool overflows, enum tt_cel_type type)
{
    return overflows
               ? cel_fail(run, "%s overflow", type == TT_CEL_INT ? "integer" : "unsigned integer")
               : TT_OK;
}

static int calculate_ints(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                          const struct tt_cel_value *b, struct tt_cel_value *ret)
{
    bool overflows = (op == CEL_DIVIDE || op == CEL_MODULO) && a->i == INT64_MIN && b->i == -1;
    ret->type = TT_CEL_INT;
    if (op == CEL_ADD) {
        overflows = __builtin_add_overflow(a->i, b->i, &ret->i);
    } else if (op == CEL_SUBTRACT) {
        overflows = __builtin_sub_overflow(a->i, b->i, &ret->i);
    } else if (op == CEL_MULTIPLY) {
        overflows = __builtin_mul_overflow(a->i, b->i, &ret->i);
    } else if (!overflows) {
        ret->i = op == CEL_DIVIDE ? a->i / b->i : a->i % b->i;
    }
    return overflow(run, overflows, TT_CEL_INT);
}

static int calculate_uints(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                           const struct tt_cel_value *b, struct tt_cel_value *ret)
{
    bool overflows = false;
    ret->type = TT_CEL_UINT;
    if (op == CEL_ADD) {
        overflows = __builtin_add_overflow(a->u, b->u, &ret->u);
    } else if (op == CEL_SUBTRACT) {
        overflows = __builtin_sub_overflow(a->u, b->u, &ret->u);
    } else if (op == CEL_MULTIPLY) {
        overflows = __builtin_mul_overflow(a->u, b->u, &ret->u);
    } else {
        ret->u = op == CEL_DIVIDE ? a->u / b->u : a->u % b->u;
    }
    return overflow(run, overflows, TT_CEL_UINT);
}

static int calculate_doubles(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                             const struct tt_cel_value *b, struct tt_cel_value *ret)
{
    ret->type = TT_CEL_DOUBLE;
    ret->d = op == CEL_ADD        ? a->d + b->d
             : op == CEL_SUBTRACT ? a->d - b->d
             : op == CEL_MULTIPLY ? a->d * b->d
                                  : a->d / b->d;
    return op == CEL_MODULO ? cel_no_overload(run) : TT_OK;
}

static int join(struct cel_run *run, const struct tt_cel_value *a, const struct tt_cel_value *b,
                struct tt_cel_value *ret)
{
    size_t size = a->text.len + b->text.len;
    char *text = tt_arena_alloc(run->arena, size + 1);
    if (text == NULL) {
        return cel_out_of_memory(run);
    }
    if (a->text.len > 0) {
        memcpy(text, a->text.ptr, a->text.len);
    }
    if (b->text.len > 0) {
        memcpy(text + a->text.len, b->text.ptr, b->text.len);
    }
    *ret = (struct tt_cel_value){.type = a->type, .text = tt_str(text, size)};
    return cel_spend(run, size / 64);
}

static int join_lists(struct cel_run *run, const struct tt_cel_value *a,
                      const struct tt_cel_value *b, struct tt_cel_value *ret)
{
    size_t count = cel_count(a) + cel_count(b), filled = 0;
    struct tt_cel_value *items = tt_arena_alloc(run->arena, (count + 1) * sizeof *items);
    const struct tt_cel_value *parts[] = {a, b};
    if (items == NULL) {
        return cel_out_of_memory(run);
    }
    for (size_t i = 0; i < 2; i++) {
        struct cel_cursor cursor;
        cel_cursor_init(run, &cursor, parts[i]);
        while (filled < count && cel_next(&cursor, &items[filled])) {
            filled++;
        }
    }
    *ret = (struct tt_cel_value){.type = TT_CEL_LIST, .items = items, .count = filled};
    return cel_spend(run, count);
}

static int join_any(struct cel_run *run, const struct tt_cel_value *a, const struct tt_cel_value *b,
                    struct tt_cel_value *ret)
{
    if (a->type == TT_CEL_STRING || a->type == TT_CEL_BYTES) {
        return join(run, a, b, ret);
    }
    return a->type == TT_CEL_LIST ? join_lists(run, a, b, ret) : cel_no_overload(run);
}

int cel_calculate(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                  const struct tt_cel_value *b, struct tt_cel_value *ret)
{
    bool is_quotient = op == CEL_DIVIDE || op == CEL_MODULO;
    if (a->type == TT_CEL_TIMESTAMP || a->type == TT_CEL_DURATION) {
        return cel_time_calculate(run, op, a, b, ret);
    }
    if (a->type != b->type) {
        return cel_no_overload(run);
    }
    if (is_quotient && a->type != TT_CEL_DOUBLE && cel_is_number(b) && b->u == 0) {
        return cel_fail(run, op == CEL_DIVIDE ? "division by zero" : "modulus by zero");
    }
    return a->type == TT_CEL_INT      ? calculate_ints(run, op, a, b, ret)
           : a->type == TT_CEL_UINT   ? calculate_uints(run, op, a, b, ret)
           : a->type == TT_CEL_DOUBLE ? calculate_doubles(run, op, a, b, ret)
           : op == CEL_ADD            ? join_any(run, a, b, ret)
                                      : cel_no_overload(run);
}
