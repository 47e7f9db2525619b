/* One walk over the schema validates each node and then its children. Recursion is bounded by the
 * depth limit of parsed documents. One cost budget covers the whole schema (patterns, and defaults
 * validated against their schema). */
#include "model/crd/structural.h"

#include "lib/regex/regex.h"
#include "model/crd/cel_rules.h"
#include "model/crd/validate.h"

enum {
    RULE_WORK = 128,   /* steps for compiling a CEL rule and its patterns */
    KEYWORDS_MAX = 64, /* more than exist; they are searched again for each value */
    LIST_KEYS_MAX = 32,
};

struct checker {
    struct rule_check rule; /* causes and arena */
    uint64_t work;          /* remaining budget for defaults and CEL rules */
    bool is_junctor;        /* inside allOf, anyOf, oneOf or not */
    bool is_uncorrelatable; /* inside a list that has no map keys */
    bool is_untrusted;      /* the author is not an administrator */
};

static void check(struct checker *ctx, yyjson_mut_val *schema, const struct tt_field_path *path);

static yyjson_mut_val *keyword(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_obj_get(schema, name);
}

static bool is_on(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_get_bool(keyword(schema, name));
}

static void forbid(struct checker *ctx, yyjson_mut_val *schema, const struct tt_field_path *path,
                   const char *name, const char *why)
{
    if (keyword(schema, name) != NULL) {
        rule_cause(&ctx->rule, TT_ISSUE_FORBIDDEN, path, name, "Forbidden: %s", why);
    }
}

/* Rejects keywords that a structural schema cannot have, or that are not allowed inside a
 * junctor. */
static void check_keywords(struct checker *ctx, yyjson_mut_val *schema,
                           const struct tt_field_path *path)
{
    static const char *const unsupported[] = {"$ref",           "$schema",      "id",
                                              "definitions",    "dependencies", "patternProperties",
                                              "additionalItems"};
    static const char *const outside[] = {"default",
                                          "nullable",
                                          "additionalProperties",
                                          "x-kubernetes-preserve-unknown-fields",
                                          "x-kubernetes-embedded-resource",
                                          "x-kubernetes-validations"};
    for (size_t i = 0; i < sizeof unsupported / sizeof unsupported[0]; i++) {
        forbid(ctx, schema, path, unsupported[i], "is not supported");
    }
    for (size_t i = 0; ctx->is_junctor && i < sizeof outside / sizeof outside[0]; i++) {
        forbid(ctx, schema, path, outside[i], "must not be set within a junctor, to be structural");
    }
    if (is_on(schema, "uniqueItems")) {
        rule_cause(&ctx->rule, TT_ISSUE_FORBIDDEN, path, "uniqueItems",
                   "Forbidden: uniqueItems cannot be set to true since the runtime complexity "
                   "becomes quadratic");
    }
    if (keyword(schema, "properties") != NULL && keyword(schema, "additionalProperties") != NULL) {
        rule_cause(&ctx->rule, TT_ISSUE_FORBIDDEN, path, "additionalProperties",
                   "Forbidden: additionalProperties and properties are mutual exclusive");
    }
}

static void check_type(struct checker *ctx, yyjson_mut_val *schema,
                       const struct tt_field_path *path)
{
    static const char *const types[] = {"array",  "boolean", "integer",
                                        "number", "object",  "string"};
    struct tt_str type = tt_json_mut_str_of(keyword(schema, "type"));
    bool is_free = is_on(schema, "x-kubernetes-int-or-string") ||
                   is_on(schema, "x-kubernetes-preserve-unknown-fields") || ctx->is_junctor;
    if (type.len == 0) {
        if (!is_free) {
            rule_cause(&ctx->rule, TT_ISSUE_REQUIRED, path, "type",
                       "Required value: must not be empty for specified object fields");
        }
        return;
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (tt_str_eq_c(type, types[i])) {
            return;
        }
    }
    rule_cause(&ctx->rule, TT_ISSUE_NOT_SUPPORTED, path, "type",
               "Unsupported value: %s: supported values: \"array\", \"boolean\", \"integer\", "
               "\"number\", \"object\", \"string\"",
               rule_format_value(&ctx->rule, keyword(schema, "type")));
}

static void check_pattern(struct checker *ctx, yyjson_mut_val *schema,
                          const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_str_of(keyword(schema, "pattern"));
    struct tt_err err;
    tt_err_init(&err);
    if (text.ptr == NULL) {
        return;
    }
    if (tt_regex_check(text, false, NULL, &err) != TT_OK) {
        rule_cause(&ctx->rule, TT_ISSUE_INVALID, path, "pattern",
                   "Invalid value: %s: must be a valid regular expression, but isn't: %s",
                   rule_format_value(&ctx->rule, keyword(schema, "pattern")), tt_err_cause(&err));
    }
}

/* Reports whether a schema or a rule has few enough members, and adds a cause otherwise. */
static bool check_keyword_count(struct checker *ctx, yyjson_mut_val *object,
                                const struct tt_field_path *path, const char *name)
{
    if (yyjson_mut_obj_size(object) > KEYWORDS_MAX) {
        rule_cause(&ctx->rule, TT_ISSUE_TOO_MANY, path, name,
                   "Too many: must have at most %d keywords", KEYWORDS_MAX);
        return false;
    }
    return true;
}

/* Returns the steps for compiling the `rules` of a schema. Each field that a rule selects searches
 * the schema for its type. */
static uint64_t rules_cost(const struct checker *ctx, yyjson_mut_val *schema, yyjson_mut_val *rules)
{
    uint64_t cost = yyjson_mut_arr_size(rules) * RULE_WORK;
    if (cost == 0 || !ctx->is_untrusted) {
        return cost;
    }
    uint64_t own = schema_weight(rules);
    return cost + own * (schema_weight(schema) - own) / 4;
}

static void check_rules(struct checker *ctx, yyjson_mut_val *schema,
                        const struct tt_field_path *path)
{
    yyjson_mut_val *rules = keyword(schema, "x-kubernetes-validations"), *rule;
    size_t i, n;
    yyjson_mut_arr_foreach(rules, i, n, rule)
    {
        if (!check_keyword_count(ctx, rule, path, "x-kubernetes-validations")) {
            return;
        }
    }
    uint64_t cost = rules_cost(ctx, schema, rules);
    if (cost > ctx->work) {
        rule_cause(&ctx->rule, TT_ISSUE_TOO_MANY, path, "x-kubernetes-validations",
                   "Too many: compiling the rules exceeds the cost budget");
        return;
    }
    ctx->work -= cost;
    schema_rules_check(&ctx->rule, schema, !ctx->is_uncorrelatable, path);
}

static void check_list(struct checker *ctx, yyjson_mut_val *schema,
                       const struct tt_field_path *path)
{
    struct tt_str type = tt_json_mut_str_of(keyword(schema, "x-kubernetes-list-type"));
    yyjson_mut_val *items = keyword(schema, "items"), *keys, *key;
    size_t i, n;
    if (tt_str_eq_c(tt_json_mut_str_of(keyword(schema, "type")), "array") &&
        !yyjson_mut_is_obj(items) && !ctx->is_junctor) {
        rule_cause(&ctx->rule, TT_ISSUE_REQUIRED, path, "items",
                   "Required value: must be specified");
    }
    if (type.len > 0 && !tt_str_eq_c(type, "atomic") && !tt_str_eq_c(type, "set") &&
        !tt_str_eq_c(type, "map")) {
        rule_cause(&ctx->rule, TT_ISSUE_NOT_SUPPORTED, path, "x-kubernetes-list-type",
                   "Unsupported value: %s: supported values: \"atomic\", \"map\", \"set\"",
                   rule_format_value(&ctx->rule, keyword(schema, "x-kubernetes-list-type")));
    }
    keys = keyword(schema, "x-kubernetes-list-map-keys");
    if (tt_str_eq_c(type, "map") && yyjson_mut_arr_size(keys) == 0) {
        rule_cause(&ctx->rule, TT_ISSUE_REQUIRED, path, "x-kubernetes-list-map-keys",
                   "Required value: must not be empty if x-kubernetes-list-type is map");
    }
    if (yyjson_mut_arr_size(keys) > LIST_KEYS_MAX) {
        rule_cause(&ctx->rule, TT_ISSUE_TOO_MANY, path, "x-kubernetes-list-map-keys",
                   "Too many: must have at most %d items", LIST_KEYS_MAX);
        return;
    }
    yyjson_mut_arr_foreach(keys, i, n, key)
    {
        if (tt_json_member(keyword(items, "properties"), tt_json_mut_str_of(key)) == NULL) {
            rule_cause(&ctx->rule, TT_ISSUE_INVALID, path, "x-kubernetes-list-map-keys",
                       "Invalid value: %s: entries have to be defined as properties of the items",
                       rule_format_value(&ctx->rule, key));
        }
    }
}

/* Validates a default against its own schema, because an invalid default would make every object
 * invalid. */
static void check_default(struct checker *ctx, yyjson_mut_val *schema,
                          const struct tt_field_path *path)
{
    yyjson_mut_val *fallback = keyword(schema, "default");
    const struct tt_field_path here = {.parent = path, .name = TT_STR("default")};
    if (fallback != NULL && ctx->work > 0) {
        (void)schema_value_check(ctx->rule.causes, schema, fallback, NULL, &here, &ctx->work);
    }
}

static void check_members(struct checker *ctx, yyjson_mut_val *schemas, struct tt_str name,
                          const struct tt_field_path *path)
{
    const struct tt_field_path list = {.parent = path, .name = name};
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(schemas, i, n, key, item)
    {
        const struct tt_field_path here = {
            .parent = &list, .name = tt_json_mut_str_of(key), .is_key = true};
        check(ctx, item, &here);
    }
}

static void check_child(struct checker *ctx, yyjson_mut_val *schema, const char *name,
                        const struct tt_field_path *path)
{
    const struct tt_field_path here = {.parent = path, .name = tt_str_c(name)};
    yyjson_mut_val *part = keyword(schema, name);
    if (yyjson_mut_is_obj(part)) {
        check(ctx, part, &here);
    }
}

static void check_items(struct checker *ctx, yyjson_mut_val *schema,
                        const struct tt_field_path *path)
{
    struct tt_str type = tt_json_mut_str_of(keyword(schema, "x-kubernetes-list-type"));
    bool outer = ctx->is_uncorrelatable;
    ctx->is_uncorrelatable = outer || !tt_str_eq_c(type, "map");
    check_child(ctx, schema, "items", path);
    ctx->is_uncorrelatable = outer;
}

static void check_junctors(struct checker *ctx, yyjson_mut_val *schema,
                           const struct tt_field_path *path)
{
    static const char *const junctors[] = {"allOf", "anyOf", "oneOf"};
    bool outer = ctx->is_junctor;
    size_t n;
    yyjson_mut_val *part;
    ctx->is_junctor = true;
    for (size_t i = 0; i < sizeof junctors / sizeof junctors[0]; i++) {
        const struct tt_field_path list = {.parent = path, .name = tt_str_c(junctors[i])};
        struct tt_field_path here = {.parent = &list};
        yyjson_mut_arr_foreach(keyword(schema, junctors[i]), here.index, n, part)
        {
            check(ctx, part, &here);
        }
    }
    check_child(ctx, schema, "not", path);
    ctx->is_junctor = outer;
}

static void check(struct checker *ctx, yyjson_mut_val *schema, const struct tt_field_path *path)
{
    if (tt_issues_total(ctx->rule.causes) >= TT_ISSUES_MAX) {
        return; /* further causes would be dropped */
    }
    if (!check_keyword_count(ctx, schema, path, "")) {
        return;
    }
    check_keywords(ctx, schema, path);
    check_type(ctx, schema, path);
    check_pattern(ctx, schema, path);
    check_list(ctx, schema, path);
    check_rules(ctx, schema, path);
    check_members(ctx, keyword(schema, "properties"), TT_STR("properties"), path);
    check_items(ctx, schema, path);
    check_child(ctx, schema, "additionalProperties", path);
    check_junctors(ctx, schema, path);
    if (tt_issues_total(ctx->rule.causes) == 0) {
        check_default(ctx, schema, path); /* requires a valid schema */
    }
}

void schema_check(struct tt_issues *causes, yyjson_mut_val *schema,
                  const struct tt_field_path *path)
{
    struct checker ctx = {.rule = {.causes = causes, .arena = causes->arena, .root = schema},
                          .work = SCHEMA_WORK_MAX};
    if (!tt_str_eq_c(tt_json_mut_str_of(keyword(schema, "type")), "object")) {
        rule_cause(&ctx.rule, TT_ISSUE_INVALID, path, "type",
                   "Invalid value: %s: must be object at the root",
                   rule_format_value(&ctx.rule, schema));
        return;
    }
    check(&ctx, schema, path);
}

void schema_check_field(struct tt_issues *causes, yyjson_mut_val *schema,
                        const struct tt_field_path *path, uint64_t *work)
{
    struct checker ctx = {.rule = {.causes = causes, .arena = causes->arena, .root = schema},
                          .work = *work,
                          .is_uncorrelatable = true,
                          .is_untrusted = true};
    check(&ctx, schema, path);
    *work = ctx.work;
}
