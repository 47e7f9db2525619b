/* A rule is a comparison or a combination of rules, so recursion is bounded by the depth of the
 * definition. A comparison is false if a value does not have the operator's type. */
#include "lib/asl/choice.h"

#include "base/clock.h"
#include "lib/asl/expression.h"

bool asl_operator_parse(struct tt_str name, struct asl_operator *ret)
{
    static const struct {
        const char *name; /* prefix of the type's operators */
        enum asl_type type;
    } types[] = {{"String", ASL_STRING},       {"Numeric", ASL_NUMERIC}, {"Boolean", ASL_BOOLEAN},
                 {"Timestamp", ASL_TIMESTAMP}, {"Null", ASL_NULL},       {"Present", ASL_PRESENT}};
    static const char *const relations[] = {
        [ASL_EQUALS] = "Equals",
        [ASL_LESS] = "LessThan",
        [ASL_GREATER] = "GreaterThan",
        [ASL_LESS_EQUALS] = "LessThanEquals",
        [ASL_GREATER_EQUALS] = "GreaterThanEquals",
        [ASL_MATCHES] = "Matches",
    };
    bool is_test = tt_str_starts(name, TT_STR("Is"));
    struct tt_str rest = is_test ? tt_str_skip(name, 2) : name;
    size_t type = 0;
    while (type < 6 && !tt_str_starts(rest, tt_str_c(types[type].name))) {
        type++;
    }
    if (type == 6) {
        return false;
    }
    rest = tt_str_skip(rest, strlen(types[type].name));
    *ret = (struct asl_operator){.type = types[type].type, .relation = ASL_IS};
    if (is_test) {
        return rest.len == 0;
    }
    ret->is_path = tt_str_ends(rest, TT_STR("Path"));
    rest = tt_str_head(rest, ret->is_path ? rest.len - 4 : rest.len);
    for (size_t i = ASL_EQUALS; i <= ASL_MATCHES; i++) {
        if (tt_str_eq_c(rest, relations[i])) {
            ret->relation = (enum asl_relation)i;
            bool is_equality = ret->type == ASL_BOOLEAN && i != ASL_EQUALS;
            bool is_match = i == ASL_MATCHES && (ret->type != ASL_STRING || ret->is_path);
            return ret->type <= ASL_TIMESTAMP && !is_equality && !is_match;
        }
    }
    return false;
}

bool asl_timestamp(yyjson_mut_val *val, uint64_t *ret_ms)
{
    struct tt_str text = tt_json_mut_str_of(val);
    /* The language requires the uppercase T and Z that RFC 3339 only recommends. */
    return text.len > 10 && text.ptr[10] == 'T' && text.ptr[text.len - 1] != 'z' &&
           tt_time_parse(text, ret_ms);
}

static bool has_type(yyjson_mut_val *val, enum asl_type type)
{
    uint64_t ms;
    switch (type) {
    case ASL_STRING:
        return yyjson_mut_is_str(val);
    case ASL_NUMERIC:
        return tt_json_is_number(val);
    case ASL_BOOLEAN:
        return yyjson_mut_is_bool(val);
    case ASL_TIMESTAMP:
        return asl_timestamp(val, &ms);
    case ASL_NULL:
        return yyjson_mut_is_null(val);
    case ASL_PRESENT:
        return val != NULL;
    }
    return false;
}

/* Matches `text` against a pattern in which "*" matches any characters and "\*" a literal star. On
 * a mismatch, the last star consumes one more character. Every step is charged to the budget. */
static bool matches(struct asl_eval *e, struct tt_str text, struct tt_str pattern)
{
    size_t t = 0, p = 0, star = SIZE_MAX, star_text = 0;
    while (t < text.len) {
        bool is_escaped = p + 1 < pattern.len && pattern.ptr[p] == '\\' &&
                          strchr("*\\", pattern.ptr[p + 1]) != NULL;
        size_t at = is_escaped ? p + 1 : p;
        if (!asl_spend(e, 1)) {
            return false;
        }
        if (!is_escaped && p < pattern.len && pattern.ptr[p] == '*') {
            star = p++;
            star_text = t;
        } else if (at < pattern.len && pattern.ptr[at] == text.ptr[t]) {
            p = at + 1;
            t++;
        } else if (star != SIZE_MAX) {
            p = star + 1;
            t = ++star_text;
        } else {
            return false;
        }
    }
    while (p < pattern.len && pattern.ptr[p] == '*') {
        p++;
    }
    return p == pattern.len;
}

/* Sets *ret to a negative, zero or positive order. Returns false if the values are not
 * comparable. */
static bool compare(yyjson_mut_val *a, yyjson_mut_val *b, enum asl_type type, int *ret)
{
    uint64_t x, y;
    if (!has_type(a, type) || !has_type(b, type)) {
        return false;
    }
    if (type == ASL_TIMESTAMP) {
        bool are_times = asl_timestamp(a, &x) && asl_timestamp(b, &y);
        *ret = are_times ? (x > y) - (x < y) : 0;
        return are_times;
    }
    if (type == ASL_BOOLEAN) {
        *ret = yyjson_mut_is_true(a) - yyjson_mut_is_true(b);
        return true;
    }
    return tt_json_compare(a, b, ret);
}

static bool compares(struct asl_eval *e, const struct asl_operator *op, yyjson_mut_val *val,
                     yyjson_mut_val *other)
{
    int order;
    bool is_scalar = !yyjson_mut_is_ctn(val) && !yyjson_mut_is_ctn(other);
    if (is_scalar &&
        !asl_spend(e, tt_json_compare_cost(other, e->budget) +
                          (op->type == ASL_TIMESTAMP ? tt_json_compare_cost(val, e->budget) : 0))) {
        return false;
    }
    if (op->relation == ASL_MATCHES) {
        return yyjson_mut_is_str(val) &&
               matches(e, tt_json_mut_str_of(val), tt_json_mut_str_of(other));
    }
    if (!compare(val, other, op->type, &order)) {
        return false;
    }
    switch (op->relation) {
    case ASL_EQUALS:
        return order == 0;
    case ASL_LESS:
        return order < 0;
    case ASL_GREATER:
        return order > 0;
    case ASL_LESS_EQUALS:
        return order <= 0;
    case ASL_GREATER_EQUALS:
        return order >= 0;
    case ASL_IS:
    case ASL_MATCHES:
        break;
    }
    return false;
}

static yyjson_mut_val *resolve_required(struct asl_eval *e, struct tt_str path)
{
    yyjson_mut_val *val = asl_lookup(e, path);
    if (val == NULL) {
        (void)asl_fail(e, ASL_RUNTIME,
                       "Invalid path '%.*s': The choice state's condition path references an "
                       "invalid value.",
                       TT_STR_ARG(path));
    }
    return val;
}

static bool comparison_holds(struct asl_eval *e, yyjson_mut_val *rule)
{
    struct tt_str variable = tt_json_mut_get_str(rule, "Variable");
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(rule);
    yyjson_mut_val *key;
    while ((key = yyjson_mut_obj_iter_next(&members)) != NULL) {
        yyjson_mut_val *operand = yyjson_mut_obj_iter_get_val(key);
        struct asl_operator op;
        if (!asl_operator_parse(tt_json_mut_str_of(key), &op)) {
            continue;
        }
        yyjson_mut_val *val =
            op.type == ASL_PRESENT ? asl_lookup(e, variable) : resolve_required(e, variable);
        if (op.relation == ASL_IS) {
            if (op.type == ASL_TIMESTAMP && yyjson_mut_is_str(val)) {
                (void)asl_spend(e, tt_json_compare_cost(val, e->budget));
            }
            return !asl_has_failed(e) && has_type(val, op.type) == yyjson_mut_is_true(operand);
        }
        yyjson_mut_val *other =
            op.is_path && val != NULL ? resolve_required(e, tt_json_mut_str_of(operand)) : operand;
        return !asl_has_failed(e) && compares(e, &op, val, other);
    }
    return false;
}

bool asl_rule_holds(struct asl_eval *e, yyjson_mut_val *rule)
{
    yyjson_mut_val *all = tt_json_member(rule, TT_STR("And"));
    yyjson_mut_val *any = tt_json_member(rule, TT_STR("Or"));
    yyjson_mut_val *not = tt_json_member(rule, TT_STR("Not"));
    yyjson_mut_val *list = all != NULL ? all : any;
    size_t i, count;
    yyjson_mut_val *item;
    if (not != NULL) {
        return !asl_rule_holds(e, not ) && !asl_has_failed(e);
    }
    if (list == NULL) {
        return comparison_holds(e, rule);
    }
    yyjson_mut_arr_foreach(list, i, count, item)
    {
        bool holds = asl_rule_holds(e, item);
        if (asl_has_failed(e) || holds != (all != NULL)) {
            return holds && !asl_has_failed(e);
        }
    }
    return all != NULL;
}
