/* The evaluator has one function per node type, dispatched through a table.
 * Errors propagate, except that `&&`, `||`, all and exists ignore an error if another operand
 * determines the result. Every step is charged to the budget, so no input can make an expression
 * exceed it. */
#include <stdarg.h>
#include <stdio.h>

#include "lib/cel/library.h"

static int eval(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret);

int cel_fail(struct cel_run *run, const char *fmt, ...)
{
    enum { ERROR_COST = 4 }; /* a comprehension can ignore an error for each item */
    char text[TT_ERR_MSG_SIZE];
    va_list args;
    cel_charge(run, ERROR_COST);
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args); /* truncation is acceptable */
    va_end(args);
    tt_err_init(&run->err);
    return TT_FAIL(&run->err, TT_EINVALID, "%s", text);
}

int cel_raise(struct cel_run *run, const struct tt_cel_value *failed)
{
    run->failed_use_count += !failed->truth;
    return cel_fail(run, "%.*s", TT_STR_ARG(failed->text));
}

int cel_no_overload(struct cel_run *run)
{
    return cel_fail(run, "no such overload");
}

int cel_out_of_memory(struct cel_run *run)
{
    tt_err_init(&run->err);
    return TT_FAIL(&run->err, TT_ETOOLARGE, "the expression exceeds the memory limit");
}

int cel_out_of_budget(struct cel_run *run)
{
    *run->budget = 0;
    tt_err_init(&run->err);
    return TT_FAIL(&run->err, TT_ETOOLARGE, "operation cancelled: actual cost limit exceeded");
}

static int eval_bool(struct cel_run *run, const struct cel_node *node, bool *ret_truth)
{
    struct tt_cel_value value;
    int r = eval(run, node, &value);
    if (r == TT_OK && value.type != TT_CEL_BOOL) {
        r = cel_no_overload(run);
    }
    *ret_truth = r == TT_OK && value.truth;
    return r;
}

/* ---- values ---- */

static int eval_literal(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    (void)run;
    *ret = node->literal;
    return TT_OK;
}

static const struct tt_cel_value *variable(const struct cel_run *run, const struct cel_node *node)
{
    return node->slot < run->declared_count ? &run->values[node->slot] : &run->slots[node->slot];
}

static int eval_name(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    *ret = *variable(run, node);
    return ret->type == TT_CEL_FAILED ? cel_raise(run, ret) : TT_OK;
}

/* Evaluates all children into a list, or into a map of alternating keys and values. */
static int eval_items(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value *items = tt_arena_alloc(run->arena, (node->count + 1) * sizeof *items);
    size_t count = 0;
    if (items == NULL) {
        return cel_out_of_memory(run);
    }
    for (const struct cel_node *child = node->first; child != NULL; child = child->next) {
        struct tt_cel_value *item = &items[count++];
        int r = eval(run, child, item);
        if (r) {
            return r;
        }
        if (child->op == CEL_OPT_ENTRY && item->count > 0) {
            *item = *item->items;
        } else if (child->op == CEL_OPT_ENTRY) {
            count -= node->op == CEL_MAP ? 2 : 1;
        }
    }
    *ret = (struct tt_cel_value){
        .type = node->op == CEL_MAP ? TT_CEL_MAP : TT_CEL_LIST, .items = items, .count = count};
    ret->text = node->literal.text;
    return TT_OK;
}

static int eval_map(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    int r = eval_items(run, node, ret);
    for (size_t i = 0; r == TT_OK && i < ret->count; i += 2) {
        const struct tt_cel_value *key = &ret->items[i];
        if (key->type < TT_CEL_BOOL || key->type > TT_CEL_STRING || key->type == TT_CEL_DOUBLE) {
            return cel_fail(run, "unsupported key type: %s", cel_type_name(key->type));
        }
    }
    return r;
}

static int eval_opt_entry(struct cel_run *run, const struct cel_node *node,
                          struct tt_cel_value *ret)
{
    int r = eval(run, node->first, ret);
    return r || ret->type == TT_CEL_OPTIONAL ? r : cel_no_overload(run);
}

static bool accepts(const struct cel_overload *overload, const struct cel_call *call)
{
    for (size_t i = 0; i < call->count; i++) {
        if (overload->types[i] != TT_CEL_FAILED && overload->types[i] != call->args[i].type) {
            return false;
        }
    }
    return true;
}

static int eval_call(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value args[CEL_ARGUMENTS_MAX] __attribute__((uninitialized));
    struct cel_call call = {.run = run, .args = args, .pattern = node->pattern};
    const struct cel_overload *overload = node->overloads;
    for (const struct cel_node *child = node->first; child != NULL; child = child->next) {
        int r = eval(run, child, &args[call.count++]);
        if (r) {
            return r;
        }
        if (overload->function->cost == CEL_COST_LAZY && args[0].type == TT_CEL_OPTIONAL &&
            args[0].count > 0) {
            break;
        }
    }
    while (overload != NULL && !accepts(overload, &call)) {
        overload = overload->next;
    }
    if (overload == NULL) {
        return cel_no_overload(run);
    }
    call.variant = overload->function->variant;
    return overload->function->call(&call, ret);
}

static int eval_library_call(struct cel_run *run, const struct cel_node *node,
                             struct tt_cel_value *ret)
{
    struct tt_cel_value args;
    int r = eval_items(run, node, &args);
    return r ? r : cel_library_call(run, node->library_function, &args, ret);
}

/* Evaluates try or can. Neither hides an exceeded limit or an unavailable variable, because the
 * fallback would then replace a value that merely is not known yet. */
static int eval_try(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    size_t failed_use_count = run->failed_use_count;
    int r = TT_EINVALID;
    for (const struct cel_node *child = node->first; r != TT_OK && child != NULL;
         child = child->next) {
        r = eval(run, child, ret);
        if (r == TT_ETOOLARGE || (r != TT_OK && run->failed_use_count != failed_use_count)) {
            return r;
        }
    }
    if (node->op == CEL_CAN) {
        *ret = cel_bool(r == TT_OK);
        return TT_OK;
    }
    return r;
}

/* ---- members ---- */

static int fail_missing(struct cel_run *run, const struct tt_cel_value *of,
                        const struct tt_cel_value *key)
{
    if (of->type == TT_CEL_LIST) {
        return cel_fail(run, "index out of bounds: %lld", (long long)key->i);
    }
    return key->type == TT_CEL_STRING
               ? cel_fail(run, "no such key: %.*s", TT_STR_ARG(tt_str_head(key->text, 64)))
               : cel_fail(run, "no such key");
}

/* Looks up `key` in `of`, or in its content if it is an optional value. As in Kubernetes, a value
 * that is not a list or a map, such as null, has no fields. */
static int find_member(struct cel_run *run, const struct tt_cel_value *of,
                       const struct tt_cel_value *key, struct tt_cel_value *ret, bool *ret_found)
{
    *ret_found = false;
    of = of->type == TT_CEL_OPTIONAL && of->count > 0 ? of->items : of;
    if (of->type == TT_CEL_AUTHORIZER && tt_str_eq_c(key->text, "requestResource")) {
        *ret = (struct tt_cel_value){.type = TT_CEL_RESOURCE_CHECK, .access = of->access};
        *ret_found = true;
    }
    if (of->type != TT_CEL_MAP && of->type != TT_CEL_LIST) {
        return TT_OK;
    }
    int r = cel_find(run, of, key, ret, ret_found);
    return r == TT_OK && *ret_found && ret->type == TT_CEL_FAILED ? cel_raise(run, ret) : r;
}

/* Looks up `key` in `of`. Selecting from an optional value yields an optional value. */
static int find(struct cel_run *run, const struct tt_cel_value *of, const struct tt_cel_value *key,
                bool is_optional, struct tt_cel_value *ret)
{
    bool is_present;
    int r = find_member(run, of, key, ret, &is_present);
    if (r == TT_OK && (is_optional || of->type == TT_CEL_OPTIONAL)) {
        return cel_optional(run, is_present ? ret : NULL, ret);
    }
    return r == TT_OK && !is_present ? fail_missing(run, of, key) : r;
}

/* Returns the member of `object` that `node` selects, or NULL, and adds the cost to *steps. */
static yyjson_mut_val *find_field(yyjson_mut_val *object, const struct cel_node *node,
                                  uint64_t *steps)
{
    *steps += cel_name_cost(yyjson_mut_obj_size(object), node->literal.text);
    return tt_json_member(object, node->literal.text);
}

/* Returns the JSON object that `node` yields if it is a variable or a chain of fields of one, and
 * adds its cost to *steps. Otherwise returns NULL. Most selections take this shortcut, which
 * creates no intermediate values. */
static yyjson_mut_val *find_object(const struct cel_run *run, const struct cel_node *node,
                                   uint64_t *steps)
{
    yyjson_mut_val *object = NULL;
    if (node->op == CEL_NAME) {
        const struct tt_cel_value *value = variable(run, node);
        object = value->type == TT_CEL_MAP ? value->json : NULL;
    } else if (node->op == CEL_SELECT) {
        object = find_object(run, node->first, steps);
        object = object != NULL && *steps < *run->budget ? find_field(object, node, steps) : NULL;
    }
    *steps += 1;
    if (object == NULL || !yyjson_mut_is_obj(object)) {
        return NULL;
    }
    *steps += yyjson_mut_obj_size(object) / 8;
    return object;
}

static int eval_select(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    uint64_t steps = 0;
    yyjson_mut_val *object = node->op == CEL_SELECT ? find_object(run, node->first, &steps) : NULL;
    yyjson_mut_val *member = object != NULL ? find_field(object, node, &steps) : NULL;
    if (member != NULL) {
        *ret = cel_from_json(run, member);
        return cel_spend(run, steps);
    }
    struct tt_cel_value of;
    int r = cel_spend(run, steps); /* each field of a chain repeats a shortcut that fails */
    r = r ? r : eval(run, node->first, &of);
    return r ? r : find(run, &of, &node->literal, node->op == CEL_OPT_SELECT, ret);
}

static int eval_has(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    uint64_t steps = 0;
    yyjson_mut_val *object = find_object(run, node->first, &steps);
    if (object != NULL) {
        *ret = cel_bool(find_field(object, node, &steps) != NULL);
        return cel_spend(run, steps);
    }
    struct tt_cel_value of, found;
    bool is_present = false;
    int r = cel_spend(run, steps);
    r = r ? r : eval(run, node->first, &of);
    r = r ? r : find_member(run, &of, &node->literal, &found, &is_present);
    *ret = cel_bool(is_present);
    return r;
}

static int eval_index(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value of, key;
    int r = eval(run, node->first, &of);
    r = r ? r : eval(run, node->last, &key);
    return r ? r : find(run, &of, &key, node->op == CEL_OPT_INDEX, ret);
}

/* ---- logic ---- */

static int eval_not(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    bool truth;
    int r = eval_bool(run, node->first, &truth);
    *ret = cel_bool(!truth);
    return r;
}

/* Evaluates `&&` or `||`. An operand that determines the result overrides an error in the other,
 * unless that has exceeded a limit. */
static int eval_logic(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    bool deciding = node->op == CEL_OR;
    bool left, right;
    int r = eval_bool(run, node->first, &left);
    if (r == TT_ETOOLARGE || (r == TT_OK && left == deciding)) {
        *ret = cel_bool(deciding);
        return r;
    }
    int other = eval_bool(run, node->last, &right);
    bool is_decided = other == TT_OK && right == deciding;
    *ret = cel_bool(is_decided ? deciding : !deciding);
    return is_decided || other == TT_ETOOLARGE || r == TT_OK ? other : r;
}

static int eval_if(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    bool truth;
    int r = eval_bool(run, node->first, &truth);
    return r ? r : eval(run, truth ? node->first->next : node->last, ret);
}

static int eval_equal(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value a, b;
    bool is_equal = false;
    int r = eval(run, node->first, &a);
    r = r ? r : eval(run, node->last, &b);
    r = r ? r : cel_equal(run, &a, &b, &is_equal);
    *ret = cel_bool(is_equal == (node->op == CEL_EQUAL));
    return r;
}

static int eval_order(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value a, b;
    int order = 0;
    int r = eval(run, node->first, &a);
    r = r ? r : eval(run, node->last, &b);
    r = r ? r : cel_spend(run, a.text.len / 64);
    if (r) {
        return r;
    }
    if (!cel_compare(&a, &b, &order)) {
        *ret = cel_bool(false); /* NaN */
        return cel_is_number(&a) && cel_is_number(&b) ? TT_OK : cel_no_overload(run);
    }
    *ret = cel_bool(node->op == CEL_LESS         ? order < 0
                    : node->op == CEL_LESS_EQUAL ? order <= 0
                    : node->op == CEL_GREATER    ? order > 0
                                                 : order >= 0);
    return TT_OK;
}

static int eval_in(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value item, of, other;
    struct cel_cursor cursor;
    bool is_in = false;
    int r = eval(run, node->first, &item);
    r = r ? r : eval(run, node->last, &of);
    if (r == TT_OK && of.type == TT_CEL_MAP) {
        r = cel_find(run, &of, &item, &other, &is_in);
    } else if (r == TT_OK && of.type != TT_CEL_LIST) {
        r = cel_no_overload(run);
    } else if (r == TT_OK) {
        cel_cursor_init(run, &cursor, &of);
        while (r == TT_OK && !is_in && cel_next(&cursor, &other)) {
            r = cel_equal(run, &item, &other, &is_in);
        }
    }
    *ret = cel_bool(is_in);
    return r;
}

/* ---- numbers ---- */

static int eval_arithmetic(struct cel_run *run, const struct cel_node *node,
                           struct tt_cel_value *ret)
{
    struct tt_cel_value a, b, result = {.type = TT_CEL_NULL};
    int r = eval(run, node->first, &a);
    r = r ? r : eval(run, node->last, &b);
    r = r ? r : cel_calculate(run, node->op, &a, &b, &result);
    *ret = result;
    return r;
}

static int eval_negate(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value value;
    int r = eval(run, node->first, &value);
    if (r == TT_OK && value.type == TT_CEL_DOUBLE) {
        *ret = (struct tt_cel_value){.type = TT_CEL_DOUBLE, .d = -value.d};
        return TT_OK;
    }
    const struct tt_cel_value zero = cel_int(0);
    *ret = zero; /* initialize fully: functions read `text` before checking the type */
    return r                          ? r
           : value.type == TT_CEL_INT ? cel_calculate(run, CEL_SUBTRACT, &zero, &value, ret)
                                      : cel_no_overload(run);
}

/* ---- comprehensions ---- */

static int begin_loop(struct cel_run *run, const struct cel_node *node, struct cel_cursor *cursor)
{
    struct tt_cel_value range;
    int r = eval(run, node->first, &range);
    if (r == TT_OK && range.type != TT_CEL_LIST && range.type != TT_CEL_MAP) {
        r = cel_no_overload(run);
    }
    if (r == TT_OK) {
        cel_cursor_init(run, cursor, &range);
    }
    return r;
}

/* Binds the comprehension's variables to the next item. Returns false at the end. */
static bool bind_next(struct cel_run *run, const struct cel_node *node, struct cel_cursor *cursor)
{
    struct tt_cel_value *slot = &run->slots[node->slot];
    return node->has_two_variables ? cel_next_entry(cursor, slot, slot + 1)
                                   : cel_next(cursor, slot);
}

/* Evaluates all or exists, stopping at the first item that determines the result. */
static int eval_search(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    bool deciding = node->op == CEL_EXISTS;
    struct cel_cursor cursor;
    int r = begin_loop(run, node, &cursor), failed = TT_OK;
    while (r == TT_OK && bind_next(run, node, &cursor)) {
        bool truth;
        int here = eval_bool(run, node->last, &truth);
        if (here == TT_OK && truth == deciding) {
            *ret = cel_bool(deciding);
            return TT_OK;
        }
        failed = here ? here : failed;
        r = here == TT_ETOOLARGE ? here : TT_OK;
    }
    *ret = cel_bool(!deciding);
    return r ? r : failed;
}

static int eval_exists_one(struct cel_run *run, const struct cel_node *node,
                           struct tt_cel_value *ret)
{
    struct cel_cursor cursor;
    size_t count = 0;
    int r = begin_loop(run, node, &cursor);
    while (r == TT_OK && bind_next(run, node, &cursor)) {
        bool truth;
        r = eval_bool(run, node->last, &truth);
        count += truth ? 1 : 0;
    }
    *ret = cel_bool(count == 1);
    return r;
}

/* Evaluates filter(x, predicate), map(x, value) or map(x, predicate, value). */
static int eval_map_filter(struct cel_run *run, const struct cel_node *node,
                           struct tt_cel_value *ret)
{
    const struct cel_node *predicate =
        node->op == CEL_FILTER || node->count == 3 ? node->first->next : NULL;
    const struct cel_node *value = node->op == CEL_MAPPED ? node->last : NULL;
    struct cel_cursor cursor;
    int r = begin_loop(run, node, &cursor);
    if (r) {
        return r;
    }
    size_t capacity = cel_count(&cursor.of), count = 0;
    struct tt_cel_value *items = tt_arena_alloc(run->arena, (capacity + 1) * sizeof *items);
    if (items == NULL) {
        return cel_out_of_memory(run);
    }
    while (r == TT_OK && count < capacity && bind_next(run, node, &cursor)) {
        bool is_selected = true;
        r = predicate != NULL ? eval_bool(run, predicate, &is_selected) : TT_OK;
        if (r == TT_OK && is_selected) {
            items[count] = run->slots[node->slot];
            r = value != NULL ? eval(run, value, &items[count]) : TT_OK;
            count++;
        }
    }
    *ret = (struct tt_cel_value){.type = TT_CEL_LIST, .items = items, .count = count};
    return r;
}

/* Adds the entries of the map `entries` to `items`, which alternates keys and values. */
static int insert_entries(struct cel_run *run, const struct tt_cel_value *entries,
                          struct cel_list *items)
{
    struct cel_cursor cursor;
    struct tt_cel_value key, value, other;
    int r = entries->type == TT_CEL_MAP ? TT_OK : cel_no_overload(run);
    if (r) {
        return r;
    }
    cel_cursor_init(run, &cursor, entries);
    while (r == TT_OK && cel_next_entry(&cursor, &key, &value)) {
        const struct tt_cel_value map = cel_list_value(items, TT_CEL_MAP);
        bool exists = false;
        r = cel_find(run, &map, &key, &other, &exists);
        if (r == TT_OK && exists) {
            return cel_fail(run, "insert failed: key already exists");
        }
        r = r ? r : cel_list_add_entry(run, items, key, value);
    }
    return r;
}

/* Evaluates transformMap or transformMapEntry. */
static int eval_transform_map(struct cel_run *run, const struct cel_node *node,
                              struct tt_cel_value *ret)
{
    struct cel_list items = {0};
    struct cel_cursor cursor;
    int r = begin_loop(run, node, &cursor);
    while (r == TT_OK && bind_next(run, node, &cursor)) {
        struct tt_cel_value value;
        bool is_selected = true;
        r = node->count == 3 ? eval_bool(run, node->first->next, &is_selected) : TT_OK;
        if (r || !is_selected) {
            continue;
        }
        r = eval(run, node->last, &value);
        if (r == TT_OK) {
            r = node->op == CEL_TRANSFORM_MAP
                    ? cel_list_add_entry(run, &items, run->slots[node->slot], value)
                    : insert_entries(run, &value, &items);
        }
    }
    *ret = cel_list_value(&items, TT_CEL_MAP);
    return r;
}

/* Evaluates optMap or optFlatMap. An empty optional stays empty. */
static int eval_opt_map(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value of, result = {.type = TT_CEL_NULL};
    int r = eval(run, node->first, &of);
    if (r || of.type != TT_CEL_OPTIONAL || of.count == 0) {
        *ret = of;
        return r || of.type == TT_CEL_OPTIONAL ? r : cel_no_overload(run);
    }
    run->slots[node->slot] = *of.items;
    r = eval(run, node->last, &result);
    if (r || node->op == CEL_OPT_MAP) {
        return r ? r : cel_optional(run, &result, ret);
    }
    *ret = result;
    return result.type == TT_CEL_OPTIONAL ? TT_OK : cel_no_overload(run);
}

static int eval_sort_by(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct cel_list pairs = {0};
    struct cel_cursor cursor;
    int r = begin_loop(run, node, &cursor);
    while (r == TT_OK && bind_next(run, node, &cursor)) {
        struct tt_cel_value key;
        r = eval(run, node->last, &key);
        r = r ? r : cel_list_add_entry(run, &pairs, key, run->slots[node->slot]);
    }
    return r ? r : cel_sort_pairs(run, cel_list_value(&pairs, TT_CEL_LIST), ret);
}

static int eval_bind(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    struct tt_cel_value value;
    int r = eval(run, node->first, &value);
    if (r) {
        return r;
    }
    run->slots[node->slot] = value;
    return eval(run, node->last, ret);
}

/* ---- dispatch ---- */

/* Converts a JSON value, or the content of an optional one, to the type that its schema
 * declares. */
__attribute__((noinline)) static int convert(struct cel_run *run, enum tt_cel_type type,
                                             struct tt_cel_value *value)
{
    if (value->type == TT_CEL_OPTIONAL && value->count > 0) {
        struct tt_cel_value content = *value->items;
        int r = convert(run, type, &content);
        return r ? r : cel_optional(run, &content, value);
    }
    if (type == TT_CEL_DOUBLE && value->type == TT_CEL_INT) {
        *value = (struct tt_cel_value){.type = type, .d = (double)value->i};
    }
    if (type == TT_CEL_DOUBLE || value->type != TT_CEL_STRING) {
        return TT_OK;
    }
    if (type == TT_CEL_TIMESTAMP && value->text.len == sizeof "2006-01-02" - 1) {
        int r = cel_printf(run, value, "%.*sT00:00:00Z", TT_STR_ARG(value->text));
        return r ? r : cel_time_parse(run, type, value->text, value);
    }
    if (type != TT_CEL_BYTES) {
        return cel_time_parse(run, type, value->text, value);
    }
    char *bytes = tt_arena_alloc(run->arena, value->text.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(value->text, bytes, value->text.len) : -1;
    if (size < 0) {
        return bytes != NULL ? cel_fail(run, "invalid base64") : cel_out_of_memory(run);
    }
    *value = (struct tt_cel_value){.type = type, .text = tt_str(bytes, (size_t)size)};
    return cel_spend(run, value->text.len / CEL_BYTES_PER_STEP);
}

static int eval(struct cel_run *run, const struct cel_node *node, struct tt_cel_value *ret)
{
    static int (*const by_op[CEL_OPS])(struct cel_run *, const struct cel_node *,
                                       struct tt_cel_value *) = {
        [CEL_LITERAL] = eval_literal,
        [CEL_NAME] = eval_name,
        [CEL_SELECT] = eval_select,
        [CEL_HAS] = eval_has,
        [CEL_OPT_SELECT] = eval_select,
        [CEL_INDEX] = eval_index,
        [CEL_OPT_INDEX] = eval_index,
        [CEL_LIST] = eval_items,
        [CEL_MAP] = eval_map,
        [CEL_OPT_ENTRY] = eval_opt_entry,
        [CEL_SORT_BY] = eval_sort_by,
        [CEL_BIND] = eval_bind,
        [CEL_NOT] = eval_not,
        [CEL_NEGATE] = eval_negate,
        [CEL_AND] = eval_logic,
        [CEL_OR] = eval_logic,
        [CEL_IF] = eval_if,
        [CEL_EQUAL] = eval_equal,
        [CEL_NOT_EQUAL] = eval_equal,
        [CEL_LESS] = eval_order,
        [CEL_LESS_EQUAL] = eval_order,
        [CEL_GREATER] = eval_order,
        [CEL_GREATER_EQUAL] = eval_order,
        [CEL_IN] = eval_in,
        [CEL_ADD] = eval_arithmetic,
        [CEL_SUBTRACT] = eval_arithmetic,
        [CEL_MULTIPLY] = eval_arithmetic,
        [CEL_DIVIDE] = eval_arithmetic,
        [CEL_MODULO] = eval_arithmetic,
        [CEL_CALL] = eval_call,
        [CEL_LIBRARY_CALL] = eval_library_call,
        [CEL_TRY] = eval_try,
        [CEL_CAN] = eval_try,
        [CEL_TRANSFORM_MAP] = eval_transform_map,
        [CEL_TRANSFORM_MAP_ENTRY] = eval_transform_map,
        [CEL_ALL] = eval_search,
        [CEL_EXISTS] = eval_search,
        [CEL_EXISTS_ONE] = eval_exists_one,
        [CEL_FILTER] = eval_map_filter,
        [CEL_MAPPED] = eval_map_filter,
        [CEL_OPT_MAP] = eval_opt_map,
        [CEL_OPT_FLAT_MAP] = eval_opt_map,
    };
    int r = cel_spend(run, 1);
    if (r || node->conversion == TT_CEL_NULL) {
        return r ? r : by_op[node->op](run, node, ret);
    }
    r = by_op[node->op](run, node, ret);
    return r ? r : convert(run, node->conversion, ret);
}

int tt_cel_eval(const struct tt_cel *cel, const struct tt_cel_run *params,
                struct tt_cel_value *ret_value, struct tt_err *err)
{
    enum { LOCAL_SLOTS = 16 };
    struct tt_cel_value slots[LOCAL_SLOTS] __attribute__((uninitialized));
    struct cel_run run __attribute__((uninitialized)); /* not zeroed, because `err` is large */
    run.arena = params->arena;
    run.budget = params->budget;
    run.failed_use_count = 0;
    run.depth = 0;
    run.values = params->values;
    run.declared_count = cel->declared_count;
    tt_err_init(&run.err);
    run.slots = cel->slot_count <= LOCAL_SLOTS
                    ? slots
                    : tt_arena_alloc(params->arena, cel->slot_count * sizeof *run.slots);
    if (run.slots == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the expression exceeds the memory limit");
    }
    int r = eval(&run, cel->root, ret_value);
    return r ? TT_FAIL(err, r, "%s", tt_err_cause(&run.err)) : TT_OK;
}
