/* Evaluation is one walk over the schema and the value, together with the old value wherever the
 * two can be correlated. Recursion is bounded by the depth of the schema, which is a parsed
 * document. A rule that fails to evaluate or exceeds the cost budget rejects the object. */
#include "model/crd/cel_rules.h"

#include <stdlib.h>

#include "base/elided.h"
#include "model/crd/validate.h"
#include "model/schema/cel.h"

#define RULES "x-kubernetes-validations"
#define ADVICE                                                                                     \
    "try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, "    \
    "maps, and strings are declared"

enum { SELF, OLD_SELF, VARIABLES, SCRATCH_SIZE_MAX = 16 << 20, SHOWN_SIZE_MAX = 256 };
/* Kubernetes' limits on the estimated cost of one expression and of a whole schema. */
enum { RULE_COST_MAX = 10000000, SCHEMA_COST_MAX = 100000000 };

static yyjson_mut_val *keyword(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_obj_get(schema, name);
}

static int compile(struct tt_arena *arena, struct tt_str text, struct tt_cel **ret_cel,
                   struct tt_err *err)
{
    static const struct tt_str names[VARIABLES] = {
        [SELF] = {"self", 4},
        [OLD_SELF] = {"oldSelf", 7},
    };
    const struct tt_cel_names known = {names, VARIABLES};
    return tt_schema_cel_compile(arena, text, &known, ret_cel, err);
}

/* Sets the types of `self` and `oldSelf` for the rule `source` of `schema`. */
static void declare(struct tt_arena *arena, yyjson_mut_val *schema, bool is_root,
                    yyjson_mut_val *source, const struct tt_cel_decl *types[VARIABLES])
{
    types[SELF] = types[OLD_SELF] = tt_schema_cel_type(arena, schema, is_root);
    if (yyjson_mut_get_bool(keyword(source, "optionalOldSelf"))) {
        types[OLD_SELF] = tt_cel_decl_new(
            arena, (struct tt_cel_decl){.type = TT_CEL_OPTIONAL, .item = types[SELF]});
    }
}

static bool never(void *ctx, const struct tt_str *names, size_t count)
{
    (void)ctx;
    (void)names;
    (void)count;
    return false;
}

static bool uses_old(const struct tt_cel *cel)
{
    return !tt_cel_each_path(cel, OLD_SELF, never, NULL);
}

/* ---- paths ---- */

/* Returns the schema of the nested field with the given names, or NULL if there is no such
 * field. */
static yyjson_mut_val *find_schema(yyjson_mut_val *schema, const struct tt_str *names, size_t count)
{
    for (size_t i = 0; schema != NULL && i < count; i++) {
        yyjson_mut_val *own = tt_json_member(keyword(schema, "properties"), names[i]);
        yyjson_mut_val *others = keyword(schema, "additionalProperties");
        bool is_open =
            yyjson_mut_get_bool(keyword(schema, "x-kubernetes-preserve-unknown-fields")) ||
            yyjson_mut_get_bool(keyword(schema, "x-kubernetes-embedded-resource")) ||
            yyjson_mut_get_bool(others);
        if (own == NULL && is_open) {
            return schema; /* any field is allowed here */
        }
        schema = own != NULL ? own : yyjson_mut_is_obj(others) ? others : NULL;
    }
    return schema;
}

/* Removes the first step from a path such as .a.b['c.d']. Returns false if there is no valid step.
 * Quotes inside a name are not supported. */
static bool cut_step(struct tt_str *path, struct tt_str *ret_name)
{
    bool is_quoted = tt_str_starts(*path, TT_STR("['"));
    if (!is_quoted && !tt_str_starts(*path, TT_STR("."))) {
        return false;
    }
    struct tt_str rest = tt_str_skip(*path, is_quoted ? 2 : 1);
    size_t size = 0;
    while (size < rest.len && strchr(is_quoted ? "'" : ".[", rest.ptr[size]) == NULL) {
        size++;
    }
    *ret_name = tt_str_head(rest, size);
    rest = tt_str_skip(rest, size);
    *path = tt_str_skip(rest, is_quoted ? 2 : 0);
    return is_quoted ? tt_str_starts(rest, TT_STR("']")) : size > 0;
}

/* ---- compilation ---- */

/* Calls visit for each direct child schema, properties first. */
static void each_child(yyjson_mut_val *schema, void (*visit)(void *ctx, yyjson_mut_val *part),
                       void *ctx)
{
    static const char *const parts[] = {"items", "additionalProperties"};
    size_t i, n;
    yyjson_mut_val *key, *part;
    yyjson_mut_obj_foreach(keyword(schema, "properties"), i, n, key, part)
    {
        visit(ctx, part);
    }
    for (i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        part = keyword(schema, parts[i]);
        if (yyjson_mut_is_obj(part)) {
            visit(ctx, part);
        }
    }
}

static void count_rule_sets(void *ctx, yyjson_mut_val *schema)
{
    size_t *count = ctx;
    *count += yyjson_mut_arr_size(keyword(schema, RULES)) > 0;
    each_child(schema, count_rule_sets, count);
}

struct compiler {
    struct tt_arena *arena; /* borrowed */
    yyjson_mut_val *root;
    struct schema_rules *rules; /* output */
};

/* Compiles an expression so that it reads values as their schema declares them, such as a
 * date-time as a timestamp. An expression with a type error reads plain JSON values. Returns NULL
 * if the expression does not compile. */
static struct tt_cel *compile_typed(const struct compiler *compiler, yyjson_mut_val *schema,
                                    yyjson_mut_val *source, const char *member)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(4 << 10, SCRATCH_SIZE_MAX);
    struct tt_str text = tt_json_mut_get_text(source, member);
    const struct tt_cel_decl *types[VARIABLES];
    struct tt_cel_checked checked;
    struct tt_cel *cel = NULL;
    declare(scratch, schema, schema == compiler->root, source, types);
    int r = compile(compiler->arena, text, &cel, NULL);
    if (r == TT_OK && tt_cel_check(scratch, cel, types, &checked, NULL) != TT_OK) {
        r = compile(compiler->arena, text, &cel, NULL);
    }
    return r == TT_OK ? cel : NULL;
}

/* Compiles one rule. A rule that does not compile was stored before rules were validated, and is
 * left unenforced. */
static void compile_rule(const struct compiler *compiler, yyjson_mut_val *schema,
                         yyjson_mut_val *source, struct schema_rule *ret_rule)
{
    *ret_rule = (struct schema_rule){.source = source,
                                     .rule = compile_typed(compiler, schema, source, "rule")};
    ret_rule->is_transition = ret_rule->rule != NULL && uses_old(ret_rule->rule);
    if (keyword(source, "messageExpression") != NULL) {
        ret_rule->message = compile_typed(compiler, schema, source, "messageExpression");
    }
}

static void compile_rule_sets(void *ctx, yyjson_mut_val *schema)
{
    struct compiler *compiler = ctx;
    yyjson_mut_val *list = keyword(schema, RULES), *source;
    size_t count = yyjson_mut_arr_size(list), i, n;
    if (count > 0) {
        struct schema_rule_set *set = &compiler->rules->items[compiler->rules->count++];
        *set = (struct schema_rule_set){.schema = schema};
        set->items = tt_arena_alloc(compiler->arena, count * sizeof *set->items);
        yyjson_mut_arr_foreach(list, i, n, source)
        {
            if (set->items != NULL) {
                compile_rule(compiler, schema, source, &set->items[set->count++]);
            }
        }
    }
    each_child(schema, compile_rule_sets, compiler);
}

static int by_schema(const void *left, const void *right)
{
    const struct schema_rule_set *a = left, *b = right;
    return ((uintptr_t)a->schema > (uintptr_t)b->schema) -
           ((uintptr_t)a->schema < (uintptr_t)b->schema);
}

bool schema_rules_compile(struct tt_arena *arena, yyjson_mut_val *schema,
                          struct schema_rules *ret_rules)
{
    struct compiler compiler = {.arena = arena, .root = schema, .rules = ret_rules};
    size_t count = 0, failure_count = tt_arena_failure_count(arena);
    count_rule_sets(&count, schema);
    *ret_rules = (struct schema_rules){.count = 0};
    if (count == 0) {
        return true;
    }
    ret_rules->items = tt_arena_alloc(arena, count * sizeof *ret_rules->items);
    if (ret_rules->items == NULL) {
        return false;
    }
    compile_rule_sets(&compiler, schema);
    qsort(ret_rules->items, ret_rules->count, sizeof *ret_rules->items, by_schema);
    return tt_arena_failure_count(arena) == failure_count; /* or a rule may be missing */
}

/* ---- evaluation ---- */

struct evaluation {
    struct tt_issues *causes;         /* borrowed; its arena holds the results */
    const struct schema_rules *rules; /* borrowed */
    uint64_t *work;                   /* remaining cost budget, in steps */
    bool is_over_budget;              /* budget exhausted; skip remaining rules */
};

static void walk(struct evaluation *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                 yyjson_mut_val *old, const struct tt_field_path *path);

static int evaluate(const struct evaluation *ctx, const struct tt_cel *cel,
                    const struct tt_cel_value *values, struct tt_cel_value *ret_value,
                    struct tt_err *err)
{
    const struct tt_cel_run run = {
        .arena = ctx->causes->arena, .values = values, .budget = ctx->work};
    *ret_value = (struct tt_cel_value){.type = TT_CEL_NULL};
    return tt_cel_eval(cel, &run, ret_value, err);
}

/* Returns the failure message: messageExpression, else message, else the text of the rule. */
static struct tt_str message_of(const struct evaluation *ctx, const struct schema_rule *rule,
                                const struct tt_cel_value *values)
{
    struct tt_cel_value value;
    struct tt_str message = tt_str_trim(tt_json_mut_get_text(rule->source, "message"));
    if (rule->message != NULL && evaluate(ctx, rule->message, values, &value, NULL) == TT_OK &&
        value.type == TT_CEL_STRING && tt_str_trim(value.text).len > 0 &&
        tt_str_find(value.text, '\n') < 0) {
        return tt_str_trim(value.text);
    }
    if (message.len > 0) {
        return message;
    }
    const char *text =
        tt_arena_printf(ctx->causes->arena, "failed rule: %.*s",
                        TT_STR_ARG(tt_str_trim(tt_json_mut_get_text(rule->source, "rule"))));
    return tt_str_c(text != NULL ? text : "failed rule");
}

/* Returns the field to report: path, extended by the rule's fieldPath if it has one. */
static struct tt_str field_of(const struct evaluation *ctx, const struct schema_rule *rule,
                              yyjson_mut_val *schema, const struct tt_field_path *path)
{
    struct tt_arena *arena = ctx->causes->arena;
    struct tt_str below = tt_json_mut_get_text(rule->source, "fieldPath"), name;
    struct tt_field_path *here;
    while (cut_step(&below, &name) && (here = tt_arena_alloc(arena, sizeof *here)) != NULL) {
        bool is_field = tt_json_member(keyword(schema, "properties"), name) != NULL;
        bool is_key = !is_field && yyjson_mut_is_obj(keyword(schema, "additionalProperties"));
        *here = (struct tt_field_path){.parent = path, .name = name, .is_key = is_key};
        path = here;
        yyjson_mut_val *next = find_schema(schema, &name, 1);
        schema = next != schema ? next : NULL; /* an unknown field has no schema */
    }
    struct tt_str field = tt_field_path_format(path, arena);
    return field.len > 0 ? field : TT_STR("<nil>");
}

static void reject(const struct evaluation *ctx, const struct schema_rule *rule,
                   yyjson_mut_val *schema, const struct tt_field_path *path, struct tt_str why)
{
    static const struct {
        const char *reason; /* the rule's `reason` */
        enum tt_issue_kind kind;
        const char *text; /* message prefix */
        bool shows_type;  /* the value's type follows the prefix */
    } reasons[] = {{"FieldValueInvalid", TT_ISSUE_INVALID, "Invalid value: ", true},
                   {"FieldValueForbidden", TT_ISSUE_FORBIDDEN, "Forbidden: ", false},
                   {"FieldValueRequired", TT_ISSUE_REQUIRED, "Required value: ", false},
                   {"FieldValueDuplicate", TT_ISSUE_DUPLICATE, "Duplicate value: ", true}};
    struct tt_str type = tt_json_mut_get_text(schema, "type");
    size_t at = 0;
    for (size_t i = 1; i < sizeof reasons / sizeof reasons[0]; i++) {
        at = tt_str_eq_c(tt_json_mut_get_text(rule->source, "reason"), reasons[i].reason) ? i : at;
    }
    bool shows_type = reasons[at].shows_type;
    tt_issues_add(ctx->causes, reasons[at].kind, field_of(ctx, rule, schema, path),
                  "%s%s%.*s%s%.*s", reasons[at].text, shows_type ? "\"" : "",
                  TT_STR_ARG(shows_type ? type : TT_STR("")), shows_type ? "\": " : "",
                  TT_STR_ARG(why));
}

static void evaluate_rule(struct evaluation *ctx, const struct schema_rule *rule,
                          yyjson_mut_val *schema, const struct tt_cel_value *values,
                          const struct tt_field_path *path)
{
    struct tt_cel_value value;
    struct tt_err err;
    tt_err_init(&err);
    int r = evaluate(ctx, rule->rule, values, &value, &err);
    if (r == TT_ETOOLARGE) {
        ctx->is_over_budget = true;
        reject(ctx, rule, schema, path,
               TT_STR("call cost exceeds limit: validation failed due to running out of cost "
                      "budget, no further validation rules will be run"));
    } else if (tt_issues_total(ctx->causes) >= TT_ISSUES_MAX) {
        /* Formatting a cause is not charged, and it would be dropped. */
        ctx->causes->dropped += r != TT_OK || value.type != TT_CEL_BOOL || !value.truth;
    } else if (r != TT_OK || value.type != TT_CEL_BOOL) {
        const char *text = tt_arena_printf(
            ctx->causes->arena, "%s evaluating rule: %.*s",
            r != TT_OK ? tt_err_cause(&err) : "non-boolean result",
            TT_STR_ARG(TT_ELIDED(tt_json_mut_get_text(rule->source, "rule"), SHOWN_SIZE_MAX)));
        reject(ctx, rule, schema, path, tt_str_c(text != NULL ? text : "failed rule"));
    } else if (!value.truth) {
        reject(ctx, rule, schema, path, message_of(ctx, rule, values));
    }
}

static void evaluate_rule_set(struct evaluation *ctx, const struct schema_rule_set *set,
                              yyjson_mut_val *val, yyjson_mut_val *old,
                              const struct tt_field_path *path)
{
    bool is_same = old != NULL && tt_json_equal(val, old);
    const struct tt_cel_value before = tt_cel_json(old);
    for (size_t i = 0; !ctx->is_over_budget && i < set->count; i++) {
        const struct schema_rule *rule = &set->items[i];
        bool is_optional = yyjson_mut_get_bool(keyword(rule->source, "optionalOldSelf"));
        bool is_due = rule->is_transition ? old != NULL || is_optional : !is_same;
        const struct tt_cel_value values[VARIABLES] = {
            [SELF] = tt_cel_json(val),
            [OLD_SELF] = is_optional ? (struct tt_cel_value){.type = TT_CEL_OPTIONAL,
                                                             .items = &before,
                                                             .count = old != NULL}
                                     : before};
        if (rule->rule != NULL && is_due) {
            evaluate_rule(ctx, rule, set->schema, values, path);
        }
    }
}

static void walk_fields(struct evaluation *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                        yyjson_mut_val *old, const struct tt_field_path *path)
{
    yyjson_mut_val *others = keyword(schema, "additionalProperties"), *key, *item;
    yyjson_mut_obj_iter at = {.max = 0};
    size_t i, n;
    (void)yyjson_mut_obj_iter_init(old, &at); /* a NULL object has no fields */
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(key)};
        yyjson_mut_val *own = tt_json_member(keyword(schema, "properties"), here.name);
        if (own == NULL && yyjson_mut_is_obj(others)) {
            own = others;
            here.is_key = path != NULL; /* format the path as a map key */
        }
        if (own != NULL) {
            walk(ctx, own, item, schema_old_field(&at, here.name, ctx->work), &here);
        }
    }
}

static void walk_items(struct evaluation *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                       yyjson_mut_val *old, const struct tt_field_path *path)
{
    bool is_map = tt_str_eq_c(tt_json_mut_get_text(schema, "x-kubernetes-list-type"), "map");
    yyjson_mut_val *keys = keyword(schema, "x-kubernetes-list-map-keys"), *item;
    yyjson_mut_val *items = keyword(schema, "items");
    struct tt_field_path here = {.parent = path};
    yyjson_mut_arr_iter at = {.idx = 0};
    size_t n;
    (void)yyjson_mut_arr_iter_init(old, &at); /* a NULL list is never iterated */
    yyjson_mut_arr_foreach(val, here.index, n, item)
    {
        walk(ctx, items, item, is_map ? schema_old_item(&at, item, keys, ctx->work) : NULL, &here);
    }
}

static void walk(struct evaluation *ctx, yyjson_mut_val *schema, yyjson_mut_val *val,
                 yyjson_mut_val *old, const struct tt_field_path *path)
{
    const struct schema_rule_set probe = {.schema = schema};
    if (ctx->is_over_budget || val == NULL || yyjson_mut_is_null(val)) {
        return;
    }
    old = yyjson_mut_is_null(old) ? NULL : old;
    const struct schema_rule_set *set =
        keyword(schema, RULES) != NULL
            ? bsearch(&probe, ctx->rules->items, ctx->rules->count, sizeof probe, by_schema)
            : NULL;
    if (set != NULL) {
        evaluate_rule_set(ctx, set, val, old, path);
    }
    if (yyjson_mut_is_obj(val)) {
        walk_fields(ctx, schema, val, old, path);
    } else if (yyjson_mut_is_arr(val) && keyword(schema, "items") != NULL) {
        walk_items(ctx, schema, val, old, path);
    }
}

void schema_rules_evaluate(struct tt_issues *causes, const struct schema_rules *rules,
                           yyjson_mut_val *schema, yyjson_mut_val *val, yyjson_mut_val *old,
                           uint64_t *work)
{
    struct evaluation ctx = {.causes = causes, .rules = rules, .work = work};
    if (rules->count == 0) {
        return;
    }
    walk(&ctx, schema, val, old, NULL);
    /* The search for an old value may have been cut short. */
    if (*work == 0 && !ctx.is_over_budget) {
        tt_issues_add(causes, TT_ISSUE_TOO_MANY, TT_STR("<nil>"),
                      "Too many: the validation rules exceed the cost budget of one object");
    }
}

/* ---- CRD validation ---- */

struct field_check {
    yyjson_mut_val *schema; /* schema of `self` */
    bool is_root;           /* apiVersion, kind and metadata are implicit */
    struct tt_str missing;  /* first undefined field; "" if none */
};

static bool check_field_defined(void *ctx, const struct tt_str *names, size_t count)
{
    static const char *const own[] = {"apiVersion", "kind", "metadata"};
    struct field_check *field_check = ctx;
    for (size_t i = 0; field_check->is_root && count > 0 && i < sizeof own / sizeof own[0]; i++) {
        if (tt_str_eq_c(names[0], own[i])) {
            return true;
        }
    }
    for (size_t i = 1; i <= count; i++) {
        if (find_schema(field_check->schema, names, i) == NULL) {
            field_check->missing = names[i - 1];
            return false;
        }
    }
    return true;
}

/* Compiles an expression and checks its fields. Returns an error message in the arena, or "" if it
 * is valid. */
static const char *check_expression(struct tt_arena *arena, struct field_check *field_check,
                                    struct tt_str text, enum tt_cel_type expected,
                                    struct tt_cel **ret_cel)
{
    struct tt_err err;
    const char *error = "";
    tt_err_init(&err);
    *ret_cel = NULL;
    int r = compile(arena, text, ret_cel, &err);
    if (r != TT_OK) {
        *ret_cel = NULL;
        error = tt_arena_printf(arena, "compilation failed: %s", tt_err_cause(&err));
    } else if (!tt_cel_may_be(*ret_cel, expected)) {
        error = expected == TT_CEL_BOOL ? "must evaluate to a bool" : "must evaluate to a string";
    } else if (!tt_cel_each_path(*ret_cel, SELF, check_field_defined, field_check)) {
        error = tt_arena_printf(arena, "compilation failed: ERROR: undefined field '%.*s'",
                                TT_STR_ARG(TT_ELIDED(field_check->missing, SHOWN_SIZE_MAX)));
    }
    return error != NULL ? error : "the expression is too large";
}

/* Reports whether path names a field, relative to the value that the rule validates. */
static bool is_field_path(yyjson_mut_val *schema, struct tt_str path)
{
    struct tt_str name;
    while (schema != NULL && path.len > 0) {
        schema = cut_step(&path, &name) ? find_schema(schema, &name, 1) : NULL;
    }
    return schema != NULL;
}

static void check_rule_fields(struct rule_check *ctx, yyjson_mut_val *schema,
                              yyjson_mut_val *source, const struct tt_field_path *path)
{
    struct tt_str message = tt_str_trim(tt_json_mut_get_text(source, "message"));
    struct tt_str field = tt_json_mut_get_text(source, "fieldPath");
    if (tt_str_find(message, '\n') >= 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "message",
                   "Invalid value: %s: message must not contain line breaks",
                   rule_format_value(ctx, keyword(source, "message")));
    } else if (message.len == 0 &&
               tt_str_find(tt_str_trim(tt_json_mut_get_text(source, "rule")), '\n') >= 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "message",
                   "Required value: message must be specified if rule contains line breaks");
    }
    if (field.len > 0 && !is_field_path(schema, field)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "fieldPath",
                   "Invalid value: %s: fieldPath must be a valid path",
                   rule_format_value(ctx, keyword(source, "fieldPath")));
    }
}

static void check_rule(struct rule_check *ctx, yyjson_mut_val *schema, yyjson_mut_val *source,
                       bool is_correlatable, const struct tt_field_path *path)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, SCRATCH_SIZE_MAX);
    const struct tt_field_path *at = path->parent->parent; /* path of the schema node */
    struct field_check field_check = {
        .schema = schema, .is_root = at != NULL && tt_str_eq_c(at->name, "openAPIV3Schema")};
    struct tt_str message = tt_json_mut_get_text(source, "messageExpression");
    struct tt_cel *rule, *unused;
    const char *error = check_expression(arena, &field_check, tt_json_mut_get_text(source, "rule"),
                                         TT_CEL_BOOL, &rule);
    bool is_transition = rule != NULL && uses_old(rule);
    if (error[0] != '\0') {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "rule", "Invalid value: %s: %s",
                   rule_format_value(ctx, keyword(source, "rule")), error);
    } else if (is_transition && !is_correlatable) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "rule",
                   "Invalid value: %s: oldSelf cannot be used on the uncorrelatable portion of the "
                   "schema",
                   rule_format_value(ctx, keyword(source, "rule")));
    } else if (rule != NULL && !is_transition && keyword(source, "optionalOldSelf") != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "optionalOldSelf",
                   "Invalid value: %s: may not be set if oldSelf is not used in rule",
                   rule_format_value(ctx, keyword(source, "optionalOldSelf")));
    }
    error = message.len > 0 ? check_expression(arena, &field_check, message, TT_CEL_STRING, &unused)
                            : "";
    if (error[0] != '\0') {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "messageExpression", "Invalid value: %s: %s",
                   rule_format_value(ctx, keyword(source, "messageExpression")), error);
    }
    check_rule_fields(ctx, schema, source, path);
}

void schema_rules_check(struct rule_check *ctx, yyjson_mut_val *schema, bool is_correlatable,
                        const struct tt_field_path *path)
{
    const struct tt_field_path list = {.parent = path, .name = TT_STR(RULES)};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *source;
    size_t n;
    yyjson_mut_arr_foreach(keyword(schema, RULES), here.index, n, source)
    {
        check_rule(ctx, schema, source, is_correlatable, &here);
    }
}

/* ---- types and estimated costs ---- */

struct estimate {
    struct rule_check *ctx;
    struct tt_arena *arena; /* reset for each expression */
    yyjson_mut_val *root;
    uint64_t total;
};

/* `count` is how many values of `schema` an object can hold, or 0 if that is unbounded. */
static void estimate_expression(struct estimate *estimate, yyjson_mut_val *schema,
                                yyjson_mut_val *source, const char *member, uint64_t count,
                                const struct tt_field_path *path)
{
    bool is_rule = strcmp(member, "rule") == 0;
    const struct tt_cel_decl *types[VARIABLES];
    struct tt_cel_checked checked;
    struct tt_cel *cel;
    struct tt_err err;
    tt_err_init(&err);
    tt_arena_reset(estimate->arena);
    if (compile(estimate->arena, tt_json_mut_get_text(source, member), &cel, NULL) != TT_OK) {
        return; /* absent, or reported by schema_rules_check */
    }
    declare(estimate->arena, schema, schema == estimate->root, source, types);
    int r = tt_cel_check(estimate->arena, cel, types, &checked, &err);
    uint64_t cost = tt_cel_cost_times(checked.cost, !is_rule    ? 1
                                                    : count > 0 ? count
                                                                : tt_schema_cel_fit(schema));
    estimate->total = tt_cel_cost_add(estimate->total, cost);
    if (r != TT_OK || !tt_cel_decl_may_be(checked.type, is_rule ? TT_CEL_BOOL : TT_CEL_STRING)) {
        rule_cause(estimate->ctx, TT_ISSUE_INVALID, path, member, "Invalid value: %s: %s%s",
                   rule_format_value(estimate->ctx, keyword(source, member)),
                   r != TT_OK ? "compilation failed: " : "must evaluate to a ",
                   r != TT_OK ? tt_err_cause(&err)
                   : is_rule  ? "bool"
                              : "string");
    } else if (cost > RULE_COST_MAX) {
        rule_cause(estimate->ctx, TT_ISSUE_FORBIDDEN, path, member,
                   "Forbidden: estimated %s cost exceeds budget by factor of %.1fx (" ADVICE ")",
                   member, (double)cost / RULE_COST_MAX);
    }
}

static void estimate_schema(struct estimate *estimate, yyjson_mut_val *schema, uint64_t count,
                            const struct tt_field_path *path)
{
    static const char *const parts[][2] = {{"items", "maxItems"},
                                           {"additionalProperties", "maxProperties"}};
    struct tt_field_path list = {.parent = path, .name = TT_STR(RULES)}, here = {.parent = &list};
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_arr_foreach(keyword(schema, RULES), here.index, n, item)
    {
        estimate_expression(estimate, schema, item, "rule", count, &here);
        estimate_expression(estimate, schema, item, "messageExpression", count, &here);
    }
    list.name = TT_STR("properties");
    yyjson_mut_obj_foreach(keyword(schema, "properties"), i, n, key, item)
    {
        here = (struct tt_field_path){
            .parent = &list, .name = tt_json_mut_str_of(key), .is_key = true};
        estimate_schema(estimate, item, count, &here);
    }
    for (i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        int64_t limit = tt_json_mut_get_i64(schema, parts[i][1], 0);
        list.name = tt_str_c(parts[i][0]);
        if (yyjson_mut_is_obj(keyword(schema, parts[i][0]))) {
            estimate_schema(estimate, keyword(schema, parts[i][0]),
                            tt_cel_cost_times(count, limit > 0 ? (uint64_t)limit : 0), &list);
        }
    }
}

void schema_rules_estimate(struct rule_check *ctx, yyjson_mut_val *schema,
                           const struct tt_field_path *path)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, SCRATCH_SIZE_MAX);
    struct estimate estimate = {.ctx = ctx, .arena = arena, .root = schema};
    estimate_schema(&estimate, schema, 1, path);
    if (estimate.total > SCHEMA_COST_MAX && tt_issues_total(ctx->causes) == 0) {
        rule_cause(
            ctx, TT_ISSUE_FORBIDDEN, path, "",
            "Forbidden: x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 "
            "schema exceeds budget by factor of %.1fx (" ADVICE ")",
            (double)estimate.total / SCHEMA_COST_MAX);
    }
}
